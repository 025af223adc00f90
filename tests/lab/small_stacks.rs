//! Single instances without ZooKeeper, HDFS and HAProxy, and their growth.

use std::path::PathBuf;

use crate::support::cli::{Cli, run_with_timeout};
use crate::support::dashboard::{send_request, wait_for};
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{Lab, address, grafana};

use super::connect::{psql_command, wait_for_query_result};

const KAFKA: &str = "  kafka: { mode: kraft, combined: true, brokers: [pi1] }\n";
const TOPICS: &str = "topics: { numbers: {}, copies: {} }\n";

/// The usual stack of students.
pub fn kafka_spark_and_postgresql_share_a_host_and_postgresql_grows(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    cli.write("copy.py", include_str!("jobs/copy.py"));
    let services = format!(
        "{KAFKA}  spark: {{ masters: [pi1], workers: [pi1], python: true, heap: 1536M }}\n  \
         postgresql: {{ servers: [pi1] }}\n{TOPICS}\
         jobs:\n  copy: {{ file: copy.py, args: ['${{kafka.bootstrap}}'] }}\n"
    );
    let inventory = deploy_to_one_host(lab, &cli, &services, &["spark", "postgresql"]);
    let rows = "create table notes as select generate_series(1, 1000)";
    lab.on("pi1", &psql_command(rows));
    assert_job_outlives_a_power_cut(lab, &cli);

    let text = std::fs::read_to_string(&inventory).unwrap();
    let grown = text.replace("servers: [pi1]", "servers: [pi1, pi2]");
    cli.write_inventory(&grown);
    cli.run(&["plan"])
        .assert_code(2)
        .assert_contains(&["add `zookeeper: {}` under `services`"]);
    cli.write_inventory(&grown.replace("services:\n", "services:\n  zookeeper: {}\n"));
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);
    wait_for_query_result(lab, "pi2", "select count(*) from notes", "1000");
    assert_copied(&cli, "3");

    lab.on(
        "pi1",
        "systemctl kill -s KILL postgresql-server; systemctl stop postgresql-server",
    );
    let state = "select pg_is_in_recovery(), count(*) from notes";
    wait_for_query_result(lab, "pi2", state, "f|1000");
}

pub fn flink_and_grafana_need_no_other_service(lab: &mut Lab) {
    lab.recreate_hosts_with_packages(grafana::PACKAGES);
    let cli = Cli::new();
    grafana::write_archive(&cli);
    cli.write("copy.sql", include_str!("jobs/copy.sql"));
    let services = format!(
        "{KAFKA}  flink: {{ jobmanagers: [pi1], taskmanagers: [pi1] }}\n  \
         grafana: {{ servers: [pi1], {} }}\n{TOPICS}\
         jobs:\n  copy: {{ file: copy.sql }}\n",
        grafana::PACKAGE_SETTING
    );
    let inventory = deploy_to_one_host(lab, &cli, &services, &["flink", "grafana"]);
    let grafana = format!("{}:3000", address("pi1"));
    assert_eq!(
        send_request(&grafana, "GET /api/health", &[], "").status,
        200
    );

    assert_job_outlives_a_power_cut(lab, &cli);
    cli.run(&["restart", "--only", "flink", "--yes"])
        .assert_success();
    assert_copied(&cli, "3");
    cli.write(
        "copy.sql",
        &include_str!("jobs/copy.sql").replace("v1", "v2"),
    );
    cli.deploy(&inventory).assert_success();
    assert_copied(&cli, "4");
    // Each start resumed from the checkpoint, and none from the first message.
    let copies = cli.run(&["consume", "copies"]).stdout;
    assert_eq!(copies, "1,v1\n2,v1\n3,v1\n4,v2\n");

    let text = std::fs::read_to_string(&inventory).unwrap();
    cli.write_inventory(&text.replace("jobmanagers: [pi1]", "jobmanagers: [pi1, pi2]"));
    cli.run(&["plan"])
        .assert_code(2)
        .assert_contains(&["can't read the checkpoints"]);
}

/// Deploys to `pi1` with 4 GB. The plan must warn that the `single` services are not highly
/// available.
fn deploy_to_one_host(lab: &mut Lab, cli: &Cli, services: &str, single: &[&str]) -> PathBuf {
    lab.run(&["memory", "pi1", "4096"]);
    let text = Inventory::new().with_services(&format!("services:\n{services}"));
    let inventory = cli.write_inventory(&text.replace("memory: 1G", "memory: 4G"));

    let deploy = run_with_timeout(&mut cli.sdtd(&["deploy", "--yes"]), 1500).assert_success();
    for service in single {
        let note = format!("{service} is not highly available");
        assert!(deploy.combined().contains(&note), "{deploy}");
    }
    cli.assert_up_to_date(&inventory);
    inventory
}

/// Cuts the power, after which the job must resume by itself, without a deploy.
fn assert_job_outlives_a_power_cut(lab: &mut Lab, cli: &Cli) {
    assert_copied(cli, "1");
    lab.run(&["unplug", "pi1"]);
    lab.run(&["boot", "pi1"]);
    wait_for("all is well", 300, || {
        let status = cli.run(&["status"]);
        (status.code == Some(0)).then_some(()).ok_or(status.stdout)
    });
    assert_copied(cli, "2");
}

/// Writes a number, and waits until the job has copied it.
fn assert_copied(cli: &Cli, number: &str) {
    cli.run(&["produce", "numbers", number]).assert_success();
    wait_for(&format!("a copy of {number}"), 240, || {
        let copies = cli.run(&["consume", "copies"]).combined();
        let is_copied = copies.contains(&format!("{number},v"));
        is_copied.then_some(()).ok_or(copies)
    });
}
