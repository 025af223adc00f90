//! Cassandra on real hosts: servers die, restart, join, leave and are replaced, while a client
//! writes and reads rows. No request fails, and no row is lost.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::support::cli::{Cli, path_str};
use crate::support::harness::report_progress;
use crate::support::lab::cql::RowWriter;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab};

/// Without these options servers wait half a minute before they join, and some seconds at each
/// start.
const SERVICES: &str = "services:
  cassandra:
    servers: 3
    jvm: [-Dcassandra.ring_delay_ms=5000, -Dcassandra.skip_wait_for_gossip_to_settle=0]
";
const UNIT: &str = "cassandra-server";
const DATA_FOLDER: &str = "/var/lib/cassandra/server";

/// Deploys three servers and changes them under load. Last, a server loses its disk.
pub fn no_row_is_lost_through_faults_roll_and_scale(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().with_services(SERVICES));
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);

    let writer = RowWriter::start();
    for host in &HOSTS[..3] {
        lab.on(host, &format!("systemctl kill --signal=KILL {UNIT}"));
        wait_until_healthy(&cli, &inventory);
        lab.on(host, "for i in $(seq 20); do [ \"$(/opt/cassandra/bin/nodetool status | grep -c '^UN ')\" != 3 ] || exit 0; done; exit 1");
        writer.assert_all_rows(&format!("the server on {host} was killed"));
    }

    run_change(&cli, &inventory, &["restart", "--only", "cassandra"]);
    writer.assert_all_rows("all servers restarted");

    for (servers, change) in [("5", "two servers joined"), ("4", "a server left")] {
        run_change(&cli, &inventory, &["scale", "--cassandras", servers]);
        writer.assert_all_rows(change);
        cli.assert_up_to_date(&inventory);
        assert_eq!(hosts_with_server(lab).len().to_string(), servers);
    }

    lab.run(&["kill", "pi3"]);
    run_change(&cli, &inventory, &["replace", "pi3", "--with", "pi5"]);
    writer.assert_all_rows("a dead host was replaced");
    lose_disk(lab, &cli, &inventory);
    writer.assert_all_rows("a server lost its disk");
}

/// Runs a command that changes the cluster, and reports how long it took.
fn run_change(cli: &Cli, inventory: &Path, args: &[&str]) {
    let output = cli.run(&[args, &[path_str(inventory), "--yes"]].concat());
    let took = output.assert_success().took.as_secs_f64();
    report_progress(&format!("cassandra: {}: {took:.1} s", args.join(" ")));
}

/// Waits until `sdtd status` finds nothing wrong.
fn wait_until_healthy(cli: &Cli, inventory: &Path) {
    let until = Instant::now() + Duration::from_secs(300);
    while cli.run(&["status", path_str(inventory)]).code != Some(0) {
        assert!(Instant::now() < until, "the cluster is not healthy again");
        std::thread::sleep(Duration::from_secs(2));
    }
}

/// Returns the hosts on which a server has data.
fn hosts_with_server(lab: &Lab) -> Vec<&'static str> {
    let has_data =
        |host: &&str| lab.try_on(host, &format!("test -e {DATA_FOLDER}")).code == Some(0);
    HOSTS.into_iter().filter(has_data).collect()
}

/// Deletes the data of a seed node. The node must not start empty by itself; with `--reinitialize`
/// it gets its old place in the ring back.
fn lose_disk(lab: &Lab, cli: &Cli, inventory: &Path) {
    lab.on(
        "pi1",
        &format!(
            "systemctl stop {UNIT} && rm -rf {DATA_FOLDER} && install -d -o cassandra -g cassandra -m 750 {DATA_FOLDER}"
        ),
    );

    let deploy = ["deploy", path_str(inventory), "--yes"];
    cli.run(&deploy)
        .assert_code(6)
        .assert_contains(&["--reinitialize"]);

    let reinitialize = ["--reinitialize", "cassandra.server@pi1"];
    cli.run(&[&deploy[..], &reinitialize].concat())
        .assert_success();
    let nodetool = "/opt/cassandra/bin/nodetool status | grep -c '^UN '";
    assert_eq!(lab.on("pi1", nodetool).trim(), "4");
}
