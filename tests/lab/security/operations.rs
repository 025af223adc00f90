//! A secured cluster has a host replaced, migrates to KRaft and is upgraded, while an external
//! client writes.

use crate::lab::replace::boot_with_empty_disk;
use crate::support::lab::{HOSTS, Lab, address};

use super::cluster::{SecuredCluster, USERS};
use super::leaks::{ProcessWatch, assert_no_leaks};
use super::programs::ShopProgram;

const SERVICES: &str = "services:
  zookeeper: { servers: [pi1, pi2, pi3] }
  kafka: { version: 3.9.1, brokers: [pi1, pi2, pi3] }
";

/// Runs `replace`, `migrate kraft` and `upgrade`; afterwards authentication is still required.
pub fn security_holds_through_replace_migrate_and_upgrade(lab: &mut Lab) {
    let cluster = SecuredCluster::new(lab, &format!("security: on\n{SERVICES}{USERS}"));
    for address in HOSTS.map(address) {
        let inside = format!("address: {address},");
        let outside = format!("{inside} outside: '{address}:19092',");
        cluster.edit("inventory.yaml", &inside, &outside);
    }

    let processes = ProcessWatch::start();
    cluster.change("deploy");

    let show = ["users", "show", "shop", "--client", "python", "--outside"];
    let settings = cluster
        .cli
        .run(&show)
        .assert_success()
        .assert_contains(&[":19092"])
        .stdout;
    let program = ShopProgram::start(&cluster, &settings);

    lab.run(&["kill", "pi2"]);
    boot_with_empty_disk(lab, "pi2");
    cluster.change("replace pi2");
    cluster.change("migrate kraft");
    cluster.change("migrate kraft --finalize");
    cluster.change("upgrade kafka 4.1.1");
    program.finish();
    cluster.assert_only_reported_ports_are_open(lab);
    assert_no_leaks(&cluster, lab, processes);
}
