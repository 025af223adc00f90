//! Cassandra on real hosts: servers die, restart, join, leave and are replaced, while a client writes and reads rows.
//! No request fails, and no row is lost.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::lab::cql::RowWriter;
use crate::lab::hosts::{HOSTS, Lab};
use crate::lab::inventory::Inventory;
use crate::lab::laptop::{Laptop, text};
use crate::lab::say;

use super::Done;

/// Without these options servers wait half a minute before they join, and some seconds at each start.
const SERVICES: &str = "services:
  cassandra:
    servers: 3
    jvm: [-Dcassandra.ring_delay_ms=5000, -Dcassandra.skip_wait_for_gossip_to_settle=0]
";
const UNIT: &str = "cassandra-server";
const DATA: &str = "/var/lib/cassandra/server";

/// Deploys three servers and changes them under a load; with `SDTD_FULL=1` one loses its disk, too.
pub fn cassandra(lab: &mut Lab) -> Done {
    lab.bare();
    lab.spoiled();
    let laptop = Laptop::new();
    let inventory = laptop.inventory(&Inventory::new().with_services(SERVICES));
    laptop.deploy(&inventory).expect(0);
    laptop.expect_settled(&inventory);

    let writer = RowWriter::start();
    for host in &HOSTS[..3] {
        lab.on(host, &format!("systemctl kill --signal=KILL {UNIT}"));
        wait_until_healthy(&laptop, &inventory);
        lab.on(host, "for i in $(seq 20); do [ \"$(/opt/cassandra/bin/nodetool status | grep -c '^UN ')\" != 3 ] || exit 0; done; exit 1");
        writer.expect_all_rows(&format!("the server on {host} was killed"));
    }

    run(&laptop, &inventory, &["restart", "--only", "cassandra"]);
    writer.expect_all_rows("all servers restarted");

    for (servers, change) in [("5", "two servers joined"), ("4", "a server left")] {
        run(&laptop, &inventory, &["scale", "--cassandras", servers]);
        writer.expect_all_rows(change);
        laptop.expect_settled(&inventory);
        assert_eq!(hosts_with_server(lab).len().to_string(), servers);
    }
    lab.run(&["kill", "pi3"]);
    run(&laptop, &inventory, &["replace", "pi3", "--with", "pi5"]);
    writer.expect_all_rows("a dead host was replaced");
    if crate::full() {
        lose_disk(lab, &laptop, &inventory);
        writer.expect_all_rows("a server lost its disk");
    }
    Done::Passed
}

/// Runs a command that changes the cluster, and says how long it took.
fn run(laptop: &Laptop, inventory: &Path, words: &[&str]) {
    let ran = laptop.run(&[words, &[text(inventory), "--yes"]].concat());
    let took = ran.expect(0).took.as_secs_f64();
    say(&format!("cassandra: {}: {took:.1} s", words.join(" ")));
}

/// Waits until `sdtd status` finds nothing wrong.
fn wait_until_healthy(laptop: &Laptop, inventory: &Path) {
    let until = Instant::now() + Duration::from_secs(300);
    while laptop.run(&["status", text(inventory)]).code != Some(0) {
        assert!(Instant::now() < until, "the cluster is not healthy again");
        std::thread::sleep(Duration::from_secs(2));
    }
}

/// Returns the hosts on which a server has data.
fn hosts_with_server(lab: &Lab) -> Vec<&'static str> {
    let has_data = |host: &&str| lab.try_on(host, &format!("test -e {DATA}")).code == Some(0);
    HOSTS.into_iter().filter(has_data).collect()
}

/// Takes the data of a seed away. It never starts empty by itself, and gets its old place in the ring back.
fn lose_disk(lab: &Lab, laptop: &Laptop, inventory: &Path) {
    lab.on(
        "pi1",
        &format!(
            "systemctl stop {UNIT} && rm -rf {DATA} && install -d -o cassandra -g cassandra -m 750 {DATA}"
        ),
    );
    let deploy = ["deploy", text(inventory), "--yes"];
    laptop.run(&deploy).expect(6).says(&["--reinitialize"]);
    let reinitialize = ["--reinitialize", "cassandra.server@pi1"];
    laptop.run(&[&deploy[..], &reinitialize].concat()).expect(0);
    let nodetool = "/opt/cassandra/bin/nodetool status | grep -c '^UN '";
    assert_eq!(lab.on("pi1", nodetool).trim(), "4");
}
