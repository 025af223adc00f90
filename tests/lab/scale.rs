//! A live cluster grows and shrinks while clients write and read.

use std::io::Write as _;
use std::path::PathBuf;
use std::process::Stdio;

use crate::support::cli::{Cli, RunningCommand, path_str};
use crate::support::harness::report_progress;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::quorum::{
    QuorumExpectation, QuorumWatch, find_unsafe_stops, format_timeline,
};
use crate::support::lab::{HOSTS, Lab};
use crate::support::load::{Load, SESSION_TIMEOUT_MS, assert_pause_within};

/// The first broker holds sole replicas, so writes pause for its whole restart. Class archives are
/// off, since the other hosts would dump theirs just then and take half of that broker's CPU time:
/// lab hosts share their cores, and `nice` has no effect across their cgroups.
const INITIAL_SERVICES: &str = "services:
  zookeeper: { jvm: [-Xshare:off], servers: 1 } # one is enough
  kafka: { jvm: [-Xshare:off], brokers: 1 }
";

/// One server and one broker become three and five. Then there are three brokers again, and the
/// ensemble goes through five and three servers back to one.
pub fn brokers_and_zookeeper_grow_and_shrink_under_load(lab: &mut Lab) {
    let (cli, inventory) = grow_and_shrink(lab);
    for servers in ["5", "3", "1"] {
        let load = Load::start(&cli, &inventory, &format!("servers-{servers}"));
        // Each broker restarts for this, and the first load's topic still has a single replica.
        let args = ["--zookeepers", servers, "--accept-unavailable"];
        scale_under_load(lab, &cli, &inventory, load, &args);
        cli.assert_up_to_date(&inventory);
    }
}

/// `produce` and `consume` start before the scale-out, so their inventory lacks the new broker.
pub fn produce_and_consume_find_a_new_broker(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let services = "services:\n  zookeeper: { servers: [pi1] }\n  kafka: { brokers: 3 }\n\
                    topics:\n  notes: { partitions: 4, replication: 1 }\n";
    let inventory = cli.write_inventory(&Inventory::new().with_services(services));
    cli.deploy(&inventory).assert_success();

    let consume = ["consume", "notes", "-f", "--from", "start", "-n", "9"];
    let consumer = RunningCommand::start(&mut cli.sdtd(&consume));
    let mut producer = RunningCommand::start(cli.sdtd(&["produce", "notes"]).stdin(Stdio::piped()));
    let mut input = producer.take_stdin();
    // The messages are so large that the producer switches to the next partition after each.
    let line = format!("{}\n", "x".repeat(20_000));
    input.write_all(line.as_bytes()).unwrap();
    producer.wait_until("a message is read", || !consumer.stdout_so_far().is_empty());

    cli.run(&["scale", "--brokers", "4", "--yes"])
        .assert_success();
    let has_partition = |host: &&str| {
        lab.try_on(host, "ls /var/lib/kafka/broker | grep -x 'notes-.'")
            .code
            == Some(0)
    };
    assert_eq!(HOSTS.into_iter().filter(has_partition).count(), 4);

    input.write_all(line.repeat(8).as_bytes()).unwrap();
    drop(input);
    producer.wait(900).assert_success();
    consumer.wait(900).assert_success();
}

/// Returns the operator's machine and its inventory, with three servers and three brokers.
fn grow_and_shrink(lab: &mut Lab) -> (Cli, PathBuf) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().with_services(INITIAL_SERVICES));
    cli.deploy(&inventory).assert_success();

    let load = Load::start(&cli, &inventory, "out");
    let args = ["--zookeepers", "3", "--brokers", "5"];
    scale_under_load(lab, &cli, &inventory, load, &args);
    let written = std::fs::read_to_string(&inventory).unwrap();
    assert!(
        written.contains("servers: 3 } # one is enough"),
        "{written}"
    );
    assert!(written.contains("brokers: 5 }"), "{written}");
    for host in HOSTS {
        lab.on(
            host,
            "systemctl is-active kafka-broker && test -d /var/lib/kafka/broker",
        );
    }
    cli.assert_up_to_date(&inventory);

    // Now there are enough brokers for replicas, so no message may be lost and no partition may
    // stall.
    let load = Load::start(&cli, &inventory, "in");
    scale_under_load(lab, &cli, &inventory, load, &["--brokers", "3"]);
    let gone =
        "! test -e /var/lib/kafka && ! test -e /etc/kafka && ! test -e /opt/kafka && ! pgrep java";
    for host in HOSTS {
        let brokers = lab.on(host, "systemctl is-active kafka-broker || true");
        if brokers.trim() != "active" && lab.try_on(host, "test -e /etc/zookeeper").code != Some(0)
        {
            lab.on(host, gone);
        }
    }
    cli.assert_up_to_date(&inventory);
    (cli, inventory)
}

/// Scales under load. No acknowledged message may be lost, and no voter may be stopped while
/// another is down.
fn scale_under_load(
    lab: &Lab,
    cli: &Cli,
    inventory: &std::path::Path,
    mut load: Load<'_>,
    args: &[&str],
) {
    let watch = QuorumWatch::start();
    load.mark_begin();
    let all = [&["scale", path_str(inventory), "--yes"], args].concat();
    let output = cli.run(&all).assert_success();
    load.mark_end();

    // Between one and three servers there are two, and both must restart before either can serve.
    let timeline = watch.stop(lab, cli);
    let violations = find_unsafe_stops(&timeline, QuorumExpectation::Waits);
    assert!(
        violations.is_empty(),
        "{args:?}: {violations:?}\n{}",
        format_timeline(&timeline)
    );

    let pause = load.longest_pause();
    let verdict = load.finish();
    report_progress(&format!(
        "scale {}: {:.1} s, {pause:?}, {} messages acknowledged",
        args.join(" "),
        output.took.as_secs_f64(),
        verdict.acked
    ));
    // With one or two servers, a restart pauses writes. The plan warns of that.
    assert_pause_within(pause.ms, SESSION_TIMEOUT_MS);
}
