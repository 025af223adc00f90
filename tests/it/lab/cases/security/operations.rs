//! A closed cluster gets a new board, leaves ZooKeeper and is upgraded, while a program writes from outside.

use crate::lab::Done;
use crate::lab::cases::replace::new_card;
use crate::lab::hosts::{HOSTS, Lab, address};

use super::cluster::{SecuredCluster, USERS};
use super::leaks::{ProcessWatch, expect_no_leaks};
use super::programs::ShopProgram;

const SERVICES: &str = "services:
  zookeeper: { servers: [pi1, pi2, pi3] }
  kafka: { version: 3.9.1, brokers: [pi1, pi2, pi3] }
";

/// Runs `replace`, `migrate kraft` and `upgrade`; afterwards the cluster is still closed.
pub fn operations(lab: &mut Lab) -> Done {
    let cluster = SecuredCluster::new(lab, &format!("security: on\n{SERVICES}{USERS}"));
    for address in HOSTS.map(address) {
        let inside = format!("address: {address},");
        let outside = format!("{inside} outside: '{address}:19092',");
        cluster.edit("inventory.yaml", &inside, &outside);
    }
    let processes = ProcessWatch::start();
    cluster.change("deploy");
    let show = ["users", "show", "shop", "--client", "python", "--outside"];
    let settings = cluster.laptop.run(&show).expect(0).says(&[":19092"]).stdout;
    let program = ShopProgram::start(&cluster, &settings);

    lab.run(&["kill", "pi2"]);
    new_card(lab, "pi2");
    cluster.change("replace pi2");
    cluster.change("migrate kraft");
    cluster.change("migrate kraft --finalize");
    cluster.change("upgrade kafka 4.1.1");
    program.finish();
    cluster.expect_ports_as_promised(lab);
    expect_no_leaks(&cluster, lab, processes);
    Done::Passed
}
