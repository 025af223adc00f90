//! Security beside a pair of NameNodes, HBase, Flink and Spark, which keep using ZooKeeper in
//! plaintext.

use crate::support::lab::Lab;

use super::cluster::{SecuredCluster, USERS};
use super::leaks::{ProcessWatch, assert_no_leaks};

const SERVICES: &str = "services:
  zookeeper: { servers: [pi1, pi2, pi3] }
  kafka: { brokers: [pi1] }
  hdfs: { namenodes: [pi2, pi3], journalnodes: [pi1, pi2, pi3], datanodes: [pi4], heap: 256M }
  hbase: { masters: [pi4], regionservers: [pi4], heap: 256M }
  flink: { jobmanagers: [pi5], taskmanagers: [pi5], heap: 256M }
";
const SPARK_SERVICES: &str = "services:
  zookeeper: { servers: [pi1] }
  kafka: { brokers: [pi1] }
  hdfs: { namenodes: [pi2], datanodes: [pi2], heap: 256M }
  spark: { masters: [pi3], workers: [pi4], history_servers: 0, python: true, heap: 1536M }
";

/// Goes from plaintext to `closed`; then a job authenticates as the documentation shows.
pub fn hadoop_and_flink_work_beside_a_secured_kafka(lab: &mut Lab) {
    let cluster = SecuredCluster::new(lab, &format!("security: off\n{SERVICES}{USERS}"));
    let processes = ProcessWatch::start();
    cluster.change("deploy");
    cluster.change("security on");
    cluster.change("security on --finalize");

    copy_orders_by_job(
        &cluster,
        "client-copy.sql",
        include_str!("copy.sql"),
        "engine: flink",
    );
    cluster.assert_only_reported_ports_are_open(lab);
    assert_no_leaks(&cluster, lab, processes);
}

/// A Spark job authenticates to a secured cluster as the documentation shows.
pub fn a_spark_job_authenticates_to_kafka(lab: &mut Lab) {
    let cluster = SecuredCluster::new(lab, &format!("security: on\n{SPARK_SERVICES}{USERS}"));
    let processes = ProcessWatch::start();
    cluster.change("deploy");
    let keys = "engine: spark, args: ['${kafka.secure}', '${cluster.ca}']";
    copy_orders_by_job(&cluster, "client-copy.py", include_str!("copy.py"), keys);
    assert_no_leaks(&cluster, lab, processes);
}

/// Deploys a job with these keys that authenticates as `shop`, and checks that it copies an order.
/// The job's file contains a password, so it is named `client-*`, which the leak search skips.
fn copy_orders_by_job(cluster: &SecuredCluster, file: &str, program: &str, keys: &str) {
    let password = &cluster.secrets().passwords["shop"];
    cluster
        .cli
        .write(file, &program.replace("PASSWORD", password));
    cluster.run("topics create shop-copies --partitions 1");
    cluster.run("produce shop-orders two-bikes");
    let job = format!("jobs: {{ copy: {{ file: {file}, {keys} }} }}\ntopics:");
    cluster.edit("inventory.yaml", "topics:", &job);
    cluster.change("deploy");
    cluster
        .run("consume shop-copies")
        .assert_contains(&["two-bikes"]);
    cluster.run("status");
}
