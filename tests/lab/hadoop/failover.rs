//! A short journey of HDFS, HBase and HAProxy, with their defaults.

use std::time::{Duration, Instant};

use crate::support::cli::Cli;
use crate::support::dashboard::wait_for;
use crate::support::harness::report_progress;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{Lab, address};

use super::hbase::run_client;
use super::pages::get;

/// The NameNodes' hosts have no DataNode and no region server, whose loss takes minutes to notice.
const SERVICES: &str = "services:
  zookeeper: { servers: [pi1, pi2, pi3] }
  hdfs: { namenodes: [pi1, pi2], journalnodes: [pi1, pi2, pi3], datanodes: [pi3, pi4, pi5] }
  hbase: { masters: [pi3], regionservers: [pi4, pi5] }
  haproxy: { on: [pi3] }
";
const NAMENODE_HOSTS: [&str; 2] = ["pi1", "pi2"];
/// The host of the load balancer and of HBase's client.
const CLIENT_HOST: &str = "pi3";

pub fn hbase_and_haproxy_follow_a_failover_of_the_namenode(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let text = Inventory::new().with_services(SERVICES);
    let inventory = cli.write_inventory(&text.replace("memory: 1G", "memory: 4G"));
    let deployed = cli.deploy(&inventory).assert_success();
    report_progress(&format!("deployed in {:.0?}", deployed.took));
    run_client(lab, CLIENT_HOST, "put 0 500");
    wait_until_haproxy_lists_the_table();

    let active = find_active_namenode();
    let began = Instant::now();
    lab.run(&["kill", active]);
    wait_until_haproxy_lists_the_table();
    assert_ne!(find_active_namenode(), active);
    run_client(lab, CLIENT_HOST, "put 500 1000");
    // Each client tries the ZooKeeper servers in an order of its own, so some begin with the dead one.
    for _ in 0..3 {
        run_client(lab, CLIENT_HOST, "check 0 1000");
    }
    report_progress(&format!("rows without {active}: {:.0?}", began.elapsed()));

    lab.run(&["boot", active]);
    wait_for("the cluster heals without a deploy", 180, || {
        std::thread::sleep(Duration::from_secs(3));
        let status = cli.run(&["status"]);
        (status.code == Some(0)).then_some(()).ok_or(status.stdout)
    });
    cli.assert_up_to_date(&inventory);

    lab.run(&["kill", "pi5"]);
    let status = cli.run(&["status"]).assert_code(4);
    status.assert_contains(&["pi5 does not answer;", "Clients wait for its regions"]);
    lab.mark_changed();
}

/// Only the active NameNode lists a folder, and only if HBase keeps its tables in HDFS.
fn wait_until_haproxy_lists_the_table() {
    let balancer = format!("{}:19870", address(CLIENT_HOST));
    let path = "/webhdfs/v1/hbase/data/default?op=LISTSTATUS&user.name=hdfs";
    wait_for("WebHDFS lists HBase's table", 120, || {
        let response = get(&balancer, path, "").unwrap_or_default();
        let has_table = response.contains(r#""pathSuffix":"rows""#);
        has_table.then_some(()).ok_or(response)
    });
}

fn find_active_namenode() -> &'static str {
    let is_active = |host: &&str| {
        let response = get(&format!("{}:9870", address(host)), "/isActive", "");
        response.is_some_and(|response| response.contains("I am Active"))
    };
    let active = NAMENODE_HOSTS.into_iter().find(is_active);
    active.expect("one NameNode is active")
}
