//! `sdtd drill all` breaks the default cluster under load, and no message is lost. A drill whose
//! fault has no effect fails.
//!
//! `SDTD_LAB_DRILLS=cut-network,power-off` runs only those drills.

use std::path::{Path, PathBuf};

use crate::support::cli::{Cli, RunningCommand, path_str, run_with_timeout};
use crate::support::harness::{report_progress, wait_until};
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{DEFAULT_CLUSTER, HOSTS, Lab};
use crate::support::load::slack;

/// The timeouts in seconds: for one drill, and for all drills.
const TIMEOUTS: (u64, u64) = (400, 2400);

/// The host that may get a small disk for the data of its broker.
const SMALL_DISK_HOST: &str = "pi5";

/// Creates the files of an earlier drill that was never cleaned up.
const CREATE_LEFTOVERS: &str = "mkdir -p /run/sdtd-drill && echo old >/run/sdtd-drill/id && \
    echo 'touch /run/drill-was-ended' >/run/sdtd-drill/end";

/// A drill whose pause is too short to have the expected effect.
const DRILL_WITHOUT_EFFECT: &str = "title: A fault without effect\n\
    target: { roles: [kafka.broker], which: leads }\n\
    do: pause\nseconds: 3\nstalls: true\nexpect: { in-sync: shrinks }\n";

/// A drill that fills a disk briefly.
const DISK_FULL_DRILL: &str = "title: A full disk\ntarget: { roles: [kafka.broker], which: leads }\n\
    do: disk-full\nseconds: 10\n";

fn write_drill_inventory(cli: &Cli) -> PathBuf {
    let text = Inventory::new().text();
    cli.write("drills.yaml", &format!("drills: allowed\n{text}"))
}

pub fn drills_lose_no_message_and_leave_nothing_behind(lab: &mut Lab) {
    let cli = Cli::new();
    let chosen = std::env::var("SDTD_LAB_DRILLS").ok();
    let only = chosen.as_deref();
    let fills_disk = only.is_none_or(|only| only.split(',').any(|name| name == "disk-full"));
    if fills_disk {
        deploy_with_small_disk(lab, &cli);
    } else {
        lab.use_default_cluster(&cli);
    }

    let refused = cli.write_inventory(&Inventory::new().text());
    cli.run(&["drill", "run", "kill-leader", path_str(&refused)])
        .assert_code(6)
        .assert_contains(&["drills: allowed"]);

    lab.mark_changed();
    let path = write_drill_inventory(&cli);
    lab.on("pi4", CREATE_LEFTOVERS);

    let slack = slack().to_string();
    let mut args = vec!["drill", "all", path_str(&path), "--json", "--slack", &slack];
    args.extend(only.into_iter().flat_map(|only| ["--only", only]));
    let output = run_with_timeout(&mut cli.sdtd(&args), TIMEOUTS.1);

    let last = output.stdout.lines().last().unwrap_or_default();
    let summary: serde_json::Value = serde_json::from_str(last).unwrap_or_default();
    let drills = summary["drills"].as_array().cloned().unwrap_or_default();
    drills.iter().for_each(report_drill);
    let output = output.assert_success();

    assert!(!drills.is_empty(), "{}", output.combined());
    let good = drills.iter().filter(|drill| drill["ended"] == "good");
    for drill in good {
        assert_ne!(drill["evidence"], serde_json::json!([]), "{drill}");
        let is_broker = drill["target"].to_string().contains("kafka.");
        let led = drill["evidence"].to_string().contains("was the leader of");
        assert!(is_broker || !led, "only brokers lead partitions: {drill}");
        let readings = drill["verdict"]["rounds"].as_array().map(Vec::len);
        assert_eq!(readings, Some(3), "each replica must be read once: {drill}");
    }
    lab.on("pi4", "rm /run/drill-was-ended");

    // The check must be able to fail: this drill loses messages on purpose.
    let args = ["drill", "run", "lose", path_str(&path)];
    run_with_timeout(&mut cli.sdtd(&args), TIMEOUTS.0)
        .assert_success()
        .assert_contains(&[
            "was in sync",
            "acknowledged messages are lost, in each of 3 readings",
            "1 passed, 0 failed",
        ]);

    let file = cli.write("nothing.yaml", DRILL_WITHOUT_EFFECT);
    let output = cli.run(&["drill", "run", path_str(&file), path_str(&path)]);
    output.assert_code(4).assert_contains(&[
        "the fault was not observed",
        "fell out of sync",
        "1 failed",
    ]);

    for host in HOSTS {
        lab.on(host, "! test -e /run/sdtd-drill");
    }
    cli.run(&["verify", path_str(&refused)]).assert_success();
    cli.assert_up_to_date(&refused);
    if fills_disk {
        assert_disk_is_freed_after_kill(lab, &cli, &path);
    } else {
        lab.mark_intact(DEFAULT_CLUSTER);
    }
}

/// Kills a drill while it fills a disk. The host must free the space by itself.
fn assert_disk_is_freed_after_kill(lab: &Lab, cli: &Cli, path: &Path) {
    let free_kib = || {
        let free = lab.on(SMALL_DISK_HOST, "df -Pk /var/lib/kafka | tail -n 1");
        let kib = free.split_whitespace().nth(3).map(str::to_owned);
        kib.and_then(|kib| kib.parse::<u64>().ok()).unwrap()
    };
    let before = free_kib();
    assert!(before > 100_000, "{before}");

    let file = cli.write("full.yaml", DISK_FULL_DRILL);
    let mut running =
        RunningCommand::start(&mut cli.sdtd(&["drill", "run", path_str(&file), path_str(path)]));
    running.wait_until("the disk is full", || free_kib() == 0);
    running.kill();

    wait_until("the disk has free space again", 150, || {
        free_kib() > before / 2
    });
    lab.on(SMALL_DISK_HOST, "! ls -A /var/lib/kafka | grep sdtd-drill");
    let has_leftovers = "test -e /run/sdtd-drill";
    wait_until("the drill's files are removed", 150, || {
        lab.try_on(SMALL_DISK_HOST, has_leftovers).code == Some(1)
    });
    let verify = ["verify", path_str(path)];
    wait_until("the cluster is healthy", 150, || {
        cli.run(&verify).code == Some(0)
    });
}

/// Deploys the default cluster, with a small separate disk for one broker's data.
fn deploy_with_small_disk(lab: &mut Lab, cli: &Cli) {
    lab.reset_hosts();
    lab.run(&["loop", SMALL_DISK_HOST, "/var/lib/kafka", "600"]);
    let inventory = cli.write_inventory(&Inventory::new().text());
    cli.deploy(&inventory).assert_success();
}

fn report_drill(drill: &serde_json::Value) {
    let verdict = &drill["verdict"];
    let phases = verdict["phases"].as_array().cloned().unwrap_or_default();
    let overall = phases
        .iter()
        .find(|phase| phase["name"] == "whole")
        .cloned();
    let overall = overall.unwrap_or_default();
    report_progress(&format!(
        "drill {}: {} at {}; {} acknowledged, pauses {} (of {}) and {} ms, healthy after {} ms, took {} ms; seen {}; wrong {}",
        drill["name"],
        drill["ended"],
        drill["target"],
        verdict["acked"],
        drill["pause_ms"],
        drill["allowed_ms"],
        overall["reader_pause_ms"],
        drill["recovery_ms"],
        drill["took_ms"],
        drill["evidence"],
        drill["wrong"],
    ));
}
