//! sdtd only reports "verified" and "no alerts" if it could check that. The tests use a service on
//! a local host.

use crate::support::cli::{Cli, CommandOutput, run_with_timeout};

const DESCRIPTOR: &str = r#"title: A service whose check needs the lock
versions: { "1": {} }
roles:
  server:
    count: { key: { name: servers, default: 1 } }
    data: {}
    files: [{ template: motto.j2, path: "{{ paths.config }}/motto" }]
    run: { command: [/bin/sleep, "600"], stop_within: 5 }
verify:
  - { exec: { hook: hooks/check.sh, within: 5 } }
"#;

/// A deployed cluster, which is destroyed when dropped.
struct Cluster(Cli);

impl Cluster {
    fn deploy(check: &str) -> (Self, CommandOutput) {
        let cli = Cli::new();
        cli.write("my/idler/service.yaml", DESCRIPTOR);
        cli.write("my/idler/motto.j2", "");
        cli.write("my/idler/hooks/check.sh", &format!("#!/bin/sh\n{check}\n"));
        cli.write_inventory(
            "cluster: c\nhosts:\n  a: { connection: local, address: 127.0.9.5 }\nservices:\n  idler: {}\n",
        );
        let cluster = Self(cli);
        let deployed = cluster.run(&["deploy"]);
        (cluster, deployed)
    }

    fn run(&self, arguments: &[&str]) -> CommandOutput {
        self.0
            .run(&[arguments, &["--templates", "my", "--yes"]].concat())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.0.write("my/idler/motto.j2", "");
        self.run(&["destroy"]);
    }
}

#[test]
#[ignore = "slow"]
fn a_deploy_holds_the_lock_while_it_verifies() {
    let (cluster, deployed) = Cluster::deploy(r#"[ -e "$SDTD_DATA/../../sdtd/c/lock/owner" ]"#);

    deployed.assert_success();
    cluster.run(&["verify"]).assert_code(4);
}

#[test]
fn a_local_host_does_not_get_the_variables_of_the_operator() {
    let (cluster, _) = Cluster::deploy(r#"[ -z "$PGPASSWORD" ]"#);

    let mut verify = cluster.0.sdtd(&["verify", "--templates", "my"]);

    run_with_timeout(verify.env("PGPASSWORD", "mine"), 300).assert_success();
}

#[test]
fn watch_raises_an_alert_when_planning_fails() {
    let (cluster, deployed) = Cluster::deploy("true");
    deployed.assert_success();

    cluster.0.write("my/idler/motto.j2", "{{ no.such.value }}");

    let checked = cluster.run(&["watch", "--once"]).assert_code(4);
    checked.assert_contains(&["could not be compared with its inventory", "motto.j2"]);
}

/// Nothing listens on the SSH port of this host.
const UNREACHABLE_CLUSTER: &str = r#"cluster: c
ssh: { port: 1 }
hosts: { a: { address: 127.0.9.5, memory: 8G } }
services:
  kafka: { mode: kraft, combined: true, brokers: 1 }
  connect: { workers: 1 }
  flink: { jobmanagers: 1, taskmanagers: 1 }
topics: { t: {} }
connectors:
  poll: { class: HttpSource, config: { url: "http://127.0.9.5/", topic: t } }
jobs:
  count: { engine: flink, file: count.sql }
"#;

#[test]
fn connectors_and_jobs_are_unknown_while_no_host_responds() {
    let cli = Cli::new();
    cli.write_inventory(UNREACHABLE_CLUSTER);
    cli.write("count.sql", "INSERT INTO b SELECT * FROM a;");

    let output = cli.run(&["status", "--json"]).assert_code(3);

    let status: serde_json::Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(status["connectors"][0]["state"], "unknown");
    assert_eq!(status["jobs"][0]["state"], "unknown");
}

#[test]
fn a_missing_ssh_client_is_not_blamed_on_the_hosts() {
    let cli = Cli::new();
    cli.write_inventory(
        "cluster: c\nhosts: { a: 127.0.9.5 }\nservices: { zookeeper: { servers: 1 } }\n",
    );

    for command in ["deploy", "status"] {
        let output = run_with_timeout(cli.sdtd(&[command]).env("PATH", cli.path("")), 300)
            .assert_code(3)
            .assert_contains(&["SDTD-SSH-06", "openssh-client"]);
        assert!(!output.combined().contains("refuses"));
    }
}
