//! Every service behind the firewall, in its hardened unit and with authentication. One test has
//! the processing engines, the other the data stores.

use crate::support::cli::{Cli, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::harness::report_progress;
use crate::support::lab::{Lab, grafana};

use super::{assert_reachable, inventory, run};

/// Preinstalled packages. Installing them through this machine would take most of the test's time.
const PACKAGES: &str = "nftables,haproxy,python3";

const ENGINE_SERVICES: &str = "firewall: { allow: { all: [10.77.0.254], zeppelin: [10.77.0.5] } }
x: &quick [-XX:TieredStopAtLevel=1]
services:
  zookeeper: { servers: [pi1], heap: 96M }
  hdfs: { namenodes: [pi1], datanodes: [pi1], heap: 192M, jvm: *quick }
  hbase: { masters: [pi1], regionservers: [pi2], heap: 384M, jvm: *quick }
  flink: { jobmanagers: [pi2], taskmanagers: [pi3], password: flink-password, jvm: *quick }
  spark: { masters: [pi2], workers: [pi3], password: 'spark-word, \"#1\"' }
  zeppelin: { servers: [pi1], heap: 256M, ports: { web: 80 }, password: 'notes-word, \"#1\"', jvm: *quick }
  haproxy: { on: [pi1] }
";

const STORAGE_SERVICES: &str = "firewall: { allow: { all: [10.77.0.254], site: [10.77.0.0/24] } }
security: on
users: { telegraf: { read: [points], groups: [telegraf-*] } }
topics: { points: { partitions: 1, replication: 1 } }
services:
  zookeeper: { servers: [pi1], heap: 96M }
  kafka: { brokers: [pi2], heap: 256M }
  postgresql: { servers: [pi1] }
  cassandra:
    servers: [pi2, pi3]
    heap: 256M
    jvm: [-Dcassandra.ring_delay_ms=5000, -Dcassandra.skip_wait_for_gossip_to_settle=0]
  influxdb: { servers: [pi1], password: points-password }
  telegraf: { database: seen, topics: { points: { numbers: [n] } }, kafka_password: telegraf-password }
  grafana: { servers: [pi1], PACKAGE }
  airflow: { apis: [pi1], schedulers: [pi1], dags: ./dags, python: requirements.lock }
  haproxy: { on: [pi1] }
  keepalived: { on: [pi1], address: 10.77.0.100/24, interface: host0 }
  dashboard: { on: [pi3] }
apps:
  site: { from: ./site, static: true, port: 8001, route: { port: 80, path: / }, on: [pi3] }
  clock: { from: ./site, run: sleep infinity, runs: one, on: [pi3] }
";

const DAG: &str = r#"
from datetime import datetime, timedelta

import roman
from airflow.providers.postgres.hooks.postgres import PostgresHook
from airflow.sdk import dag, task

@dag(schedule="@once", start_date=datetime(2025, 1, 1))
def question():
    @task(retries=10, retry_delay=timedelta(seconds=20))
    def ask():
        print("the answer is", PostgresHook("postgresql").get_first("select 6 * 7")[0])

    ask()

question()
"#;

pub fn engines_reject_unauthenticated_and_cross_origin_requests(lab: &mut Lab) {
    lab.recreate_hosts_with_packages(PACKAGES);
    let cli = Cli::new();
    cli.write_inventory(&inventory(3, ENGINE_SERVICES));
    run(&cli, "deploy").assert_contains(&["anyone at 10.77.0.254 can run programs through spark"]);

    assert_units_are_hardened(lab);
    assert_reachable(lab, "pi1", &[22, 80, 8080]);
    assert_reachable(lab, "pi2", &[22]);
    assert_reachable(lab, "pi3", &[22]);

    let foreign = "-H 'Origin: http://other.example'";
    for (port, password) in [(19081, "flink-password"), (19080, "spark-word, \"#1\"")] {
        let url = format!("http://10.77.0.1:{port}");
        let login = format!("-u 'admin:{password}' {url}");
        assert_status(&cli, &url, 401);
        assert_status(&cli, &format!("-u admin:wrong {url}"), 401);
        assert_status(&cli, &format!("{login} -H 'Origin: {url}'"), 200);
        assert_status(&cli, &format!("{login} {foreign}"), 403);
    }
    let headers = assert_status(&cli, "http://10.77.0.2:8081/config", 200).to_lowercase();
    assert!(!headers.contains("allow-origin: *"), "{headers}");

    let create = r#"-d '{"name": "mine"}' http://10.77.0.1"#;
    assert_status(&cli, &format!("{create}:8080/api/notebook"), 302);
    let login = "-c jar -d userName=admin --data-urlencode 'password=notes-word, \"#1\"' http://10.77.0.1/api/login";
    assert!(assert_status(&cli, login, 200).contains("SameSite=strict"));
    assert_status(
        &cli,
        &format!("-b jar {foreign} {create}/api/notebook"),
        403,
    );
    assert_status(&cli, &format!("-b jar {create}/api/notebook"), 200);

    let kept = lab.on("pi3", "cat /var/lib/sdtd/lab/secrets.json");
    assert!(kept.contains("flink.password") && !kept.contains("zeppelin"));
    run(&cli, "backup --to backups");
}

pub fn stores_are_firewalled_and_require_authentication(lab: &mut Lab) {
    lab.recreate_hosts_with_packages(&format!("{PACKAGES},{}", grafana::PACKAGES));
    let cli = Cli::new();
    grafana::write_archive(&cli);
    let files = "mkdir site dags; echo hello >site/index.html
        echo roman >dags/requirements.txt; sdtd lock-requirements dags/requirements.txt
        umask 077; echo 'passwords: { telegraf: telegraf-password }' >lab.secrets.yaml";
    run_with_timeout(&mut cli.shell(files), 120).assert_success();
    cli.write("dags/question.py", DAG);
    cli.write_inventory(&inventory(
        3,
        &STORAGE_SERVICES.replace("PACKAGE", grafana::PACKAGE_SETTING),
    ));
    run(&cli, "deploy --patience 3");
    run(&cli, "security status").assert_contains(&[
        "anyone on this network can take over the floating address",
        "any program on the hosts can control the server through cassandra (port 7199)",
    ]);
    run(&cli, r#"produce points {"n":4711}"#);

    assert_units_are_hardened(lab);
    assert_reachable(lab, "pi1", &[22, 80]);
    assert_reachable(lab, "pi2", &[22]);
    // 8001 and 28001 belong to the app `site`, which tells HAProxy on 28001 whether it is stopping.
    assert_reachable(lab, "pi3", &[22, 8001, 28001]);
    lab.on("pi1", "ip address show host0 | grep 10.77.0.100/");

    let query = "'http://10.77.0.1:8086/query?db=seen&q=SELECT+n+FROM+points'";
    assert_status(&cli, query, 401);
    assert!(
        assert_status(&cli, &format!("-u admin:points-password {query}"), 200).contains("4711")
    );

    let queries = grafana::run_queries("10.77.0.1:3000");
    assert_eq!(
        queries,
        Ok((2, 0)),
        "both data sources take Grafana's logins"
    );

    // With a wrong password, this client also tries Cassandra's default credentials.
    let cql = "cd /tmp; cp /etc/cassandra/cql.pl .; echo wrong >password
        SDTD_PORT_CQL=9042 perl ./cql.pl 10.77.0.3 ONE 'select key from system.local'";
    lab.try_on("pi2", cql)
        .assert_contains(&["username cassandra and/or password are incorrect"]);

    // The app `clock` keeps ZooKeeper open to clients without a certificate.
    let take_over = "from kazoo.client import KazooClient as K; k = K(); k.start(); k.delete('/patroni/lab/leader')";
    lab.try_on("pi1", &format!("python3 -c \"{take_over}\""))
        .assert_contains(&["NoAuthError"]);

    // Airflow passes all its checks even if its unit lets no task start.
    wait_for("the answer of Airflow's task", 300, || {
        let found = lab.try_on("pi1", "grep -r 'the answer is 42' /var/log/airflow/tasks");
        (found.code == Some(0)).then_some(()).ok_or(found.stderr)
    });
    run(&cli, "backup --to backups");
}

/// Runs curl and asserts the HTTP status. Returns the response's headers and body.
#[track_caller]
fn assert_status(cli: &Cli, arguments: &str, status: u16) -> String {
    let script = format!("curl --silent --include --noproxy '*' {arguments}");
    let response = run_with_timeout(&mut cli.shell(&script), 60).assert_success();
    assert!(
        response.stdout.starts_with(&format!("HTTP/1.1 {status}")),
        "{response}"
    );
    response.stdout
}

fn assert_units_are_hardened(lab: &Lab) {
    let script = "cd /etc/systemd/system
        for unit in $(grep -l 'Written by sdtd' *.service); do
          systemd-analyze security --threshold=39 $unit >/tmp/score || { cat /tmp/score; exit 1; }
          tail -n 1 /tmp/score
        done";
    for host in ["pi1", "pi2", "pi3"] {
        let scores = lab.on(host, script);
        assert!(scores.contains("sdtd-firewall-lab"), "{scores}");
        report_progress(&scores);
    }
}
