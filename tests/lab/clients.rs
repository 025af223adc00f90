//! Uses the cluster with an independent client, kcat, from outside the hosts.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::process::{Command, Output, Stdio};

use crate::support::cli::{Cli, path_str, run_with_timeout};
use crate::support::harness::skip_unless_installed;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab, address};

const TOPIC: &str = "kcat-probe";

/// With each broker as the only bootstrap server, a message is written to and read from every
/// leader.
pub fn kcat_reaches_every_leader_through_every_broker(lab: &mut Lab) {
    skip_unless_installed("kcat");
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    let inventory = cli.write_inventory(&Inventory::new().text());
    let path = path_str(&inventory);

    let create = [
        "topics",
        "create",
        TOPIC,
        path,
        "--partitions",
        "10",
        "--yes",
    ];
    cli.run(&create).assert_success();

    let described = cli
        .run(&["topics", "describe", TOPIC, path, "--json"])
        .assert_success();
    let topic: serde_json::Value = serde_json::from_str(&described.stdout).unwrap();
    let partitions = topic["partitions"].as_array().unwrap();
    let leader_and_partition: Vec<(i64, i64)> = partitions
        .iter()
        .map(|p| (p["leader"].as_i64().unwrap(), p["index"].as_i64().unwrap()))
        .collect();
    let leaders: BTreeSet<i64> = leader_and_partition
        .iter()
        .map(|(leader, _)| *leader)
        .collect();
    assert_eq!(
        leaders.len(),
        HOSTS.len(),
        "every broker must lead a partition: {leader_and_partition:?}"
    );

    for host in HOSTS {
        for leader in &leaders {
            let (_, partition) = leader_and_partition
                .iter()
                .find(|(l, _)| l == leader)
                .unwrap();
            let message = format!("by {host} to leader {leader}");
            produce(host, *partition, &message);
            let read = consume(host, *partition);
            assert!(read.contains(&message), "{message} is not among {read:?}");
        }
    }

    cli.run(&["topics", "delete", TOPIC, "--inventory", path, "--yes"])
        .assert_success();
    cli.assert_up_to_date(&inventory);
}

/// Writes one message with `acks=all`, with this host as the bootstrap server.
pub fn produce(host: &str, partition: i64, message: &str) {
    produce_to(TOPIC, host, partition, message);
}

/// Produces one message to a topic; fails unless it is acknowledged.
pub fn produce_to(topic: &str, host: &str, partition: i64, message: &str) {
    let output = try_produce(topic, host, partition, message);
    let stderr_text = String::from_utf8_lossy(&output.stderr);
    assert!(
        output.status.success(),
        "kcat through {host}: {stderr_text}"
    );
}

/// Tries to write one message, and returns kcat's exit status and output.
pub fn try_produce(topic: &str, host: &str, partition: i64, message: &str) -> Output {
    let mut child = Command::new("kcat")
        .args(["-P", "-b", &format!("{}:9092", address(host)), "-t", topic])
        .args([
            "-p",
            &partition.to_string(),
            "-X",
            "acks=all",
            "-X",
            "message.timeout.ms=15000",
        ])
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .expect("kcat is installed");

    let mut stdin = child.stdin.take().unwrap();
    stdin.write_all(message.as_bytes()).unwrap();
    drop(stdin);
    child.wait_with_output().unwrap()
}

fn consume(host: &str, partition: i64) -> Vec<String> {
    consume_from(TOPIC, host, partition)
}

/// Reads all messages of a partition, in order.
pub fn consume_from(topic: &str, host: &str, partition: i64) -> Vec<String> {
    let mut command = Command::new("kcat");
    command
        .args([
            "-C",
            "-q",
            "-e",
            "-b",
            &format!("{}:9092", address(host)),
            "-t",
            topic,
        ])
        .args(["-p", &partition.to_string(), "-o", "beginning"])
        .stdin(Stdio::null());
    let kcat = run_with_timeout(&mut command, 30).assert_success();
    kcat.stdout.lines().map(str::to_owned).collect()
}
