//! Rolls of real brokers. An unhealthy broker restarts first, a topic with one replica needs
//! consent, and another tool's reassignment blocks the roll.

use std::time::Duration;

use crate::support::cli::{Cli, path_str, run_with_timeout};

use super::{
    CURRENT_VERSIONS, DestroyOnDrop, first_address, read_pid_files, run_tool, write_inventory,
};

/// A limit below the size of any request, so that the broker rejects all clients.
const REJECT_ALL_REQUESTS: &str = "socket.request.max.bytes=10";

pub fn unhealthy_brokers_and_single_replicas_are_rolled_safely() {
    let cli = Cli::new();
    let path = write_inventory(&cli, &CURRENT_VERSIONS, "");
    let cleanup = DestroyOnDrop(&cli, path.clone());
    cli.run(&["deploy", path_str(&path), "--yes"])
        .assert_success();

    assert_unhealthy_broker_restarts_first(&cli);
    assert_single_replicas_need_consent(&cli, &first_address(&path));
    cli.run(&["destroy", "--yes"]).assert_success();
    drop(cleanup);
}

/// A bad setting leaves a broker running but unusable. The next roll restarts that broker first.
fn assert_unhealthy_broker_restarts_first(cli: &Cli) {
    let root = cli.path("local/tried/n2");
    let file = root.join("etc/kafka/server.properties");
    let good = std::fs::read_to_string(&file).unwrap();
    let bad: String = good
        .lines()
        .map(|line| {
            if line.starts_with("socket.request.max.bytes=") {
                format!("{REJECT_ALL_REQUESTS}\n")
            } else {
                format!("{line}\n")
            }
        })
        .collect();
    assert!(bad.contains(REJECT_ALL_REQUESTS));
    std::fs::write(&file, bad).unwrap();

    let ctl = root.join("var/lib/sdtd/tried/units/kafka-broker/ctl");
    for action in ["stop", "start"] {
        let mut command = std::process::Command::new("sh");
        run_with_timeout(command.arg(&ctl).arg(action), 120).assert_success();
    }
    // sdtd does not treat the broker as unhealthy while it may still be starting.
    std::thread::sleep(Duration::from_secs(20));
    cli.run(&["status"]).assert_code(4);

    let before = read_pid_files(cli);
    write_inventory(cli, &CURRENT_VERSIONS, "queued.max.requests: 401");
    let output = cli.run(&["deploy", "--yes", "--json"]).assert_success();
    let order = output.events().host_order("restart kafka.broker");
    assert_eq!(order.len(), 3, "{order:?}");
    assert_eq!(order[0], "n2", "{order:?}");
    let after = read_pid_files(cli);
    assert!(
        before
            .iter()
            .filter(|(unit, _)| unit.starts_with("kafka"))
            .all(|(unit, process)| after[unit] != *process)
    );
    cli.run(&["verify"]).assert_success();
}

/// A topic with one replica blocks a restart, unless `--accept-unavailable` is given.
fn assert_single_replicas_need_consent(cli: &Cli, address: &str) {
    let server = format!("--bootstrap-server {address}:9092");
    let create = "--create --topic alone --partitions 3 --replication-factor 1";
    run_tool(cli, &format!("kafka-topics.sh {server} {create}"));

    let before = read_pid_files(cli);
    cli.run(&["restart", "--yes", "--only", "kafka"])
        .assert_code(6)
        .assert_contains(&[
            "topic alone, partition ",
            "only on broker 1",
            "--accept-unavailable",
        ]);
    cli.run(&[
        "restart",
        "--yes",
        "--only",
        "kafka",
        "--max-unavailable",
        "0",
    ])
    .assert_code(2);
    assert_eq!(read_pid_files(cli), before, "no process may restart");

    assert_foreign_reassignment_blocks_restart(cli, &server);
    cli.run(&[
        "restart",
        "--yes",
        "--only",
        "kafka",
        "--accept-unavailable",
        "--min-isr-only",
    ])
    .assert_success();
    cli.run(&["verify"]).assert_success();
}

/// Nothing is stopped during a reassignment that sdtd did not start.
fn assert_foreign_reassignment_blocks_restart(cli: &Cli, server: &str) {
    let before = read_pid_files(cli);
    // The move must last, so it needs more data than one fetch, which is never throttled.
    run_tool(
        cli,
        &format!(
            "yes $(printf %0200d 0) | head -60000 | kafka-console-producer.sh {server} --topic alone >/dev/null"
        ),
    );

    let described = run_tool(
        cli,
        &format!("kafka-topics.sh {server} --describe --topic alone"),
    );
    let partition_led_by = |n: u32| {
        described
            .lines()
            .find(|l| l.contains(&format!("Leader: {n}")))
            .expect("each broker leads a partition")
            .to_owned()
    };
    let index = partition_led_by(1)
        .split("Partition: ")
        .nth(1)
        .and_then(|rest| rest.split_whitespace().next().map(str::to_owned))
        .unwrap();

    let plan = format!(
        r#"{{"version":1,"partitions":[{{"topic":"alone","partition":{index},"replicas":[2]}}]}}"#
    );
    let file = cli.path("moves.json");
    std::fs::write(&file, plan).unwrap();
    let reassign = format!(
        "kafka-reassign-partitions.sh {server} --reassignment-json-file {}",
        file.display()
    );
    run_tool(cli, &format!("{reassign} --execute --throttle 1000"));

    cli.run(&[
        "restart",
        "--yes",
        "--only",
        "kafka",
        "--accept-unavailable",
    ])
    .assert_code(6)
    .assert_contains(&[
        "somebody else is moving replicas now",
        &format!("alone-{index} (to broker 2)"),
    ]);
    assert_eq!(read_pid_files(cli), before, "no process may restart");
    run_tool(cli, &format!("{reassign} --cancel"));
}
