//! A broker is killed under load and restarted, and no acknowledged message is lost. `drill check`
//! reports a loss when there is one.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use crate::support::cli::{Cli, path_str};
use crate::support::load::{Load, now, parse_verdict};

use super::{DestroyOnDrop, address, read_pid_files};

fn write_inventory(cli: &Cli, services: &str) -> PathBuf {
    let host = |n: u32| {
        let address = address(40 + n, 0);
        format!("  n{n}: {{ connection: local, address: {address}, memory: 1G }}\n")
    };
    let hosts: String = (1..=3).map(host).collect();
    cli.write_inventory(&format!(
        "cluster: tried\nhosts:\n{hosts}services:\n{services}"
    ))
}

pub fn no_message_is_lost_when_a_kraft_broker_is_killed() {
    kill_broker_under_load("  kafka: { version: 4.1.1, combined: true, brokers: 3 }\n");
}

pub fn no_message_is_lost_when_a_broker_of_kafka_2_is_killed() {
    kill_broker_under_load(
        "  zookeeper: { version: 3.6.2, servers: 3 }\n  kafka: { version: 2.7.0, brokers: 3 }\n",
    );
}

fn kill_broker_under_load(services: &str) {
    let cli = Cli::new();
    let path = write_inventory(&cli, services);
    let cleanup = DestroyOnDrop(&cli, path.clone());
    cli.run(&["deploy", path_str(&path), "--yes"])
        .assert_success();

    let record = cli.path("none");
    let args = ["drill", "load", path_str(&path), "--topic", "t", "--record"];
    cli.run(&[&args[..], &[path_str(&record)]].concat())
        .assert_code(6)
        .assert_contains(&["drills are not allowed", "drills: allowed"]);
    assert!(!record.exists());

    let mut load = Load::start(&cli, &path, "t");
    load.mark_begin();
    kill_broker(&cli);
    // Longer than a broker's session timeout, so that the others take over its partitions.
    std::thread::sleep(Duration::from_secs(10));
    load.wait_for_acks(now());
    cli.run(&["start", "--yes"]).assert_success();
    load.mark_end();

    let record = load.stop();
    let output = load.check(&record, &[]).assert_success();
    let found = parse_verdict(&output);
    eprintln!("this machine: {found:#?}");
    assert!(found.good);
    assert_eq!(found.rounds.len(), 3, "one reading under each replica");
    assert!(found.acked > 1000, "{}", found.acked);
    assert!(found.healed_ms.is_some());

    // The same fault as a drill, which must restart the broker itself: local hosts have no systemd.
    let inventory = cli.path("drill-inventory.yaml");
    cli.run(&["drill", "run", "kill-leader", path_str(&inventory)])
        .assert_success()
        .assert_contains(&[
            "came back as a new process",
            "new leader",
            "1 passed, 0 failed",
        ]);

    assert_loss_is_reported(&cli, &load, &record);

    let throttle = "leader.replication.throttled.replicas=*";
    cli.run(&["topics", "alter", "t", "--config", throttle, "--yes"])
        .assert_success();
    load.check(&record, &["--within", "1"])
        .assert_code(4)
        .assert_contains(&["a throttle was not removed: topic t"]);

    assert_stall_is_reported(&cli, &record);
    cli.run(&["stop", "--yes", "--only", "n3"]).assert_success();
    load.check(&record, &["--within", "1"])
        .assert_code(4)
        .assert_contains(&["not healthy: broker 3 does not answer"]);

    cli.run(&["destroy", "--yes"]).assert_success();
    drop(cleanup);
}

/// Checks the same record as if the fault had been at its end, so that nothing was acknowledged
/// afterwards.
fn assert_stall_is_reported(cli: &Cli, record: &Path) {
    let (from, to) = (now().to_string(), (now() + 1).to_string());
    let inventory = cli.path("drill-inventory.yaml");
    let args = [
        "drill",
        "check",
        path_str(&inventory),
        "--record",
        path_str(record),
    ];
    let window = ["--from", &from, "--to", &to, "--stalls"];
    cli.run(&[&args[..], &window].concat())
        .assert_code(4)
        .assert_contains(&[
            "after: a partition acknowledged only 0 messages",
            "after: the consumer read nothing",
        ]);
}

/// Sends SIGKILL to the second host's broker, found by its pid file.
fn kill_broker(cli: &Cli) {
    let all = read_pid_files(cli);
    let is_broker = |unit: &&String| unit.starts_with("kafka") && unit.ends_with("@n2");
    let unit = all.keys().find(is_broker).unwrap();
    let pid = all[unit].split(' ').next().unwrap();
    let status = Command::new("kill").args(["-9", pid]).status();
    assert!(status.is_ok_and(|s| s.success()), "{unit} was not killed");
}

/// Changes the offset of one acknowledgement in the record, which the check must report as a loss.
fn assert_loss_is_reported(cli: &Cli, load: &Load<'_>, record: &Path) {
    let original = std::fs::read_to_string(record).unwrap();
    let ack = original
        .lines()
        .filter(|l| l.contains("\"k\":\"ack\""))
        .nth(99);
    let ack = ack.expect("the record has 100 acknowledgements");
    let mut changed: serde_json::Value = serde_json::from_str(ack).unwrap();
    let offset = changed["o"].as_i64().unwrap();

    for (other, message) in [
        (offset + 1_000_000, "acknowledged messages are lost"),
        (offset - 1, "have another message than was acknowledged"),
    ] {
        changed["o"] = other.into();
        let text = original.replace(ack, &changed.to_string());
        let record = cli.write("changed.record", &text);
        load.check(&record, &[])
            .assert_code(4)
            .assert_contains(&[message]);
    }
}
