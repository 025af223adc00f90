//! Security is switched on beside a pair of NameNodes, HBase and Flink, which go on using ZooKeeper in plaintext.

use crate::lab::Done;
use crate::lab::hosts::Lab;

use super::cluster::{SecuredCluster, USERS};
use super::leaks::{ProcessWatch, expect_no_leaks};

const SERVICES: &str = "services:
  zookeeper: { servers: [pi1, pi2, pi3] }
  kafka: { brokers: [pi1] }
  hdfs: { namenodes: [pi2, pi3], journalnodes: [pi1, pi2, pi3], datanodes: [pi4], heap: 256M }
  hbase: { masters: [pi4], regionservers: [pi4], heap: 256M }
  flink: { jobmanagers: [pi5], taskmanagers: [pi5], heap: 256M }
";
/// The job that copies orders. Like all clients' files, it may contain a password.
const JOB: &str = "jobs: { copy: { engine: flink, file: client-copy.sql } }\n";

/// Goes from plaintext to `closed`; then a job logs in as the documentation shows.
pub fn stack(lab: &mut Lab) -> Done {
    let cluster = SecuredCluster::new(lab, &format!("security: off\n{SERVICES}{USERS}"));
    let processes = ProcessWatch::start();
    cluster.change("deploy");
    cluster.change("security on");
    cluster.change("security on --finalize");

    let password = &cluster.secrets().passwords["shop"];
    let script = include_str!("copy.sql").replace("PASSWORD", password);
    cluster.laptop.write("client-copy.sql", &script);
    cluster.run("topics create shop-copies --partitions 1");
    cluster.run("produce shop-orders two-bikes");
    cluster.edit("inventory.yaml", "topics:", &format!("{JOB}topics:"));
    cluster.change("deploy");
    cluster.run("consume shop-copies").says(&["two-bikes"]);
    cluster.run("status");
    cluster.expect_ports_as_promised(lab);
    expect_no_leaks(&cluster, lab, processes);
    Done::Passed
}
