//! KRaft clusters lose their active controller: its data, or its whole host.

use std::time::Duration;

use crate::support::cli::{Cli, path_str};
use crate::support::lab::Lab;
use crate::support::lab::inventory::{Inventory, TOPIC};

use super::clients::{consume_from, produce_to};

/// Writes an inventory of three controllers and five brokers.
fn write_inventory(cli: &Cli, requests: u32) -> std::path::PathBuf {
    cli.write_inventory(&Inventory::new().with_services(&format!(
        "services:\n  kafka:\n    version: 4.1.1\n    controllers: 3\n    brokers: 5\n    \
         config: {{ queued.max.requests: {requests} }}\n\
         topics:\n  {TOPIC}: {{ partitions: 10, replication: 3 }}\n"
    )))
}

/// Returns the host of the active controller, according to `status`.
fn find_active_controller(cli: &Cli, path: &str) -> String {
    let status = cli.run(&["status", path]).assert_success().stdout;
    let line = status.lines().find(|line| line.contains(" controller "));
    let line = line.unwrap_or_else(|| panic!("no controller is active:\n{status}"));
    let instance = line.split_whitespace().next().unwrap();
    instance.trim_start_matches("kafka.controller@").to_owned()
}

pub fn a_kraft_cluster_is_rolled_and_survives_a_lost_host(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let path = write_inventory(&cli, 400);
    let path = path_str(&path);
    let deploy = ["deploy", path, "--yes", "--json"];
    cli.run(&deploy).assert_success();
    cli.run(&["plan", "--check", path]).assert_success();

    let messages: Vec<String> = (0..10).map(|n| format!("kept {n}")).collect();
    for (n, message) in (0..).zip(&messages) {
        produce_to(TOPIC, "pi1", n, message);
    }

    // The controllers restart first, with the active one last; then the brokers.
    let leader = find_active_controller(&cli, path);
    write_inventory(&cli, 401);
    let events = cli.run(&deploy).assert_success().events();
    let order = events.host_order("restart kafka.controller");
    assert_eq!((order.len(), order.last()), (3, Some(&leader)), "{order:?}");
    assert_eq!(events.host_order("restart kafka.broker").len(), 5);

    // The active controller's host loses its data. Its unit refuses to start, and a deploy is
    // refused too.
    let leader = find_active_controller(&cli, path);
    for unit in ["kafka-broker", "kafka-controller"] {
        lab.on(&leader, &format!("systemctl stop {unit}"));
    }
    lab.on(
        &leader,
        "rm -rf /var/lib/kafka/broker /var/lib/kafka/controller",
    );
    lab.on(
        &leader,
        "install -d -o kafka -g kafka -m 750 /var/lib/kafka/broker /var/lib/kafka/controller",
    );
    lab.on(&leader, "! systemctl start kafka-controller");
    cli.run(&deploy).assert_code(6);

    cli.run(&["replace", &leader, path, "--yes"])
        .assert_success();
    cli.run(&["plan", "--check", path]).assert_success();
    for (n, message) in (0..).zip(&messages) {
        let read = consume_from(TOPIC, &leader, n);
        assert!(read.contains(message), "{message} is not among {read:?}");
    }

    cli.run(&["destroy", path, "--yes"]).assert_success();
}

/// A cut link, like a power cut, closes no connection. So the broker forwards its next request to
/// the controller that is gone.
pub fn a_topic_is_changed_after_the_active_controller_has_vanished(lab: &mut Lab) {
    const ELECTION_WAIT: Duration = Duration::from_secs(15);

    lab.reset_hosts();
    let cli = Cli::new();
    let path = cli.write_inventory(&Inventory::new().with_services(
        "services:\n  kafka: { version: 4.1.1, controllers: [pi1, pi2, pi3], brokers: [pi4] }\n",
    ));
    cli.deploy(&path).assert_success();
    cli.run(&["topics", "create", "tries", "--partitions", "1", "--yes"])
        .assert_success();

    let leader = find_active_controller(&cli, path_str(&path));
    lab.run(&["cut", &leader]);
    std::thread::sleep(ELECTION_WAIT);
    cli.run(&["topics", "alter", "tries", "--partitions", "2", "--yes"])
        .assert_success();
    cli.run(&["topics", "describe", "tries"])
        .assert_success()
        .assert_contains(&["tries: 2 partitions"]);
    lab.run(&["join", &leader]);
}
