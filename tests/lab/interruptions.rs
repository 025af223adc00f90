//! Runs that are interrupted midway. The next run continues from there.

use std::path::Path;
use std::time::Duration;

use crate::support::cli::{Cli, RunningCommand, path_str};
use crate::support::harness::report_progress;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{DEFAULT_CLUSTER, HOSTS, Lab};
use crate::support::random::seeded_rng;

/// The range of kill times, in ms: from the first connections to the last checks.
const FIRST_DEPLOY_MS: (u64, u64) = (300, 26_000);
const ROLL_MS: (u64, u64) = (300, 45_000);

/// First deploys get SIGKILL at random times.
pub fn a_first_deploy_continues_after_kills(lab: &mut Lab) {
    let mut rng = seeded_rng();
    for n in 0..3 {
        // Cover each third of a first deploy, whatever the random numbers are.
        let third = (FIRST_DEPLOY_MS.1 - FIRST_DEPLOY_MS.0) / 3;
        let from = FIRST_DEPLOY_MS.0 + n * third;

        lab.reset_hosts();
        let cli = Cli::new();
        let inventory = cli.write_inventory(&Inventory::new().text());
        kill_deploy_after(&cli, &inventory, rng.u64(from..from + third));
        assert_next_deploy_converges(&cli, &inventory);
    }
    lab.mark_intact(DEFAULT_CLUSTER);
}

/// sdtd gets SIGKILL while it restarts the brokers of a live cluster.
pub fn a_roll_continues_after_a_kill(lab: &mut Lab) {
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    lab.mark_changed();

    let changed = Inventory {
        requests: 401,
        ..Inventory::new()
    };
    let inventory = cli.write_inventory(&changed.text());
    kill_deploy_after(&cli, &inventory, seeded_rng().u64(ROLL_MS.0..ROLL_MS.1));
    assert_next_deploy_converges(&cli, &inventory);
    for host in HOSTS {
        let script = "grep -qx queued.max.requests=401 /etc/kafka/server.properties";
        lab.on(host, script);
    }
}

/// Starts a deploy, and kills it after this many milliseconds.
fn kill_deploy_after(cli: &Cli, inventory: &Path, after: u64) {
    let mut running = start_deploy(cli, inventory);
    while running.elapsed() < Duration::from_millis(after) && !running.has_exited() {
        std::thread::sleep(Duration::from_millis(5));
    }
    let note = if running.has_exited() {
        ", but it had already ended"
    } else {
        ""
    };
    running.kill();
    report_progress(&format!("killed after {after} ms{note}"));
}

/// After one Ctrl-C, the run finishes its current steps, reports the interruption and exits with
/// 130.
pub fn ctrl_c_finishes_the_current_step(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().text());

    let mut running = start_deploy(&cli, &inventory);
    running.wait_until("the deploy has begun to install", || {
        lab.try_on("pi3", "test -e /opt/sdtd/store").code == Some(0)
    });
    running.interrupt();
    let sent = running.elapsed();
    let output = running.wait(180).assert_code(130);
    let lasted = output.took.saturating_sub(sent);

    assert!(
        lasted < Duration::from_secs(60),
        "the run continued for {lasted:?}"
    );

    let events = output.events();
    assert!(
        events.summary()["headline"]
            .as_str()
            .is_some_and(|h| h.contains("interrupted")),
        "{}",
        events.summary()
    );
    let failed_steps = events
        .named("step-finished")
        .filter(|e| e["outcome"]["outcome"] == "failed")
        .count();
    assert_eq!(failed_steps, 0, "no step may be aborted");

    assert_next_deploy_converges(&cli, &inventory);
    lab.mark_intact(DEFAULT_CLUSTER);
}

/// A short link outage does no harm. A long outage soon fails only that host, and the next run
/// uploads only the missing part.
pub fn an_upload_resumes_after_a_cut_link(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().text());
    for host in ["pi4", "pi5"] {
        lab.run(&["limit", host, "40"]);
    }

    let mut running = start_deploy(&cli, &inventory);
    let java = "test -e /opt/sdtd/store/java-*";
    running.wait_until("the last package is partly uploaded", || {
        lab.try_on("pi5", java).code == Some(0) && lab.bytes_uploaded("pi5") > 20 << 20
    });

    for host in ["pi4", "pi5"] {
        lab.run(&["cut", host]);
    }
    let cut = running.elapsed();
    std::thread::sleep(Duration::from_secs(4));
    lab.run(&["join", "pi4"]);

    let output = running.wait(180).assert_code(3);
    let lasted = output.took.saturating_sub(cut);
    assert!(lasted < Duration::from_secs(90), "it took {lasted:?}");
    let output = output.assert_contains(&[
        "pi5: package kafka 3.9.2: the connection was lost",
        "unreachable",
    ]);
    for host in ["pi1", "pi2", "pi3", "pi4"] {
        lab.on(host, "systemctl is-active kafka-broker");
    }

    lab.run(&["join", "pi5"]);
    lab.run(&["limit", "pi5", "0"]);
    let events = output.events();
    let kafka = |e: &&serde_json::Value| e["what"] == "kafka 3.9.2" && e["host"] == "pi5";
    let total = events
        .named("transfer")
        .find(kafka)
        .map(|e| e["total"].as_u64());
    let total = total
        .flatten()
        .expect("a transfer event has the package's size");

    let (uploaded, before) = (lab.bytes_uploaded("pi5"), lab.bytes_received("pi5"));
    assert_next_deploy_converges(&cli, &inventory);
    let sent = lab.bytes_received("pi5") - before;
    let limit = total - uploaded + (uploaded >> 1);
    report_progress(&format!(
        "cut-link: {lasted:?} after the cut; of {total} bytes {uploaded} had arrived, {sent} were sent afterwards"
    ));
    assert!(
        sent < limit,
        "of {total} bytes {uploaded} had arrived, and {sent} more were sent"
    );
    lab.mark_intact(DEFAULT_CLUSTER);
}

/// Starts `deploy --yes --json`.
pub fn start_deploy(cli: &Cli, inventory: &Path) -> RunningCommand {
    RunningCommand::start(&mut cli.sdtd(&["deploy", path_str(inventory), "--yes", "--json"]))
}

fn assert_next_deploy_converges(cli: &Cli, inventory: &Path) {
    let next = cli.deploy(inventory).assert_success();
    let headline = next.events().summary()["headline"].clone();
    let headline = headline.as_str().unwrap_or_default();
    assert!(
        headline == "deployed and verified" || headline.starts_with("no change"),
        "{headline}"
    );
    cli.run(&["verify", path_str(inventory)]).assert_success();
    cli.assert_up_to_date(inventory);
}
