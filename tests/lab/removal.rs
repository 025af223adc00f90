//! Services are added to a running cluster, removed again, and redeployed on their kept data.

use std::path::Path;
use std::time::{Duration, Instant};

use crate::support::cli::{Cli, CommandOutput, path_str};
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab};
use crate::support::load::Load;

const KAFKA: &str = "services:\n  zookeeper: { servers: 3 }\n  kafka: { brokers: 3 }\n";
const POSTGRESQL: &str = "  postgresql: { servers: [pi4, pi5] }\n";
const HAPROXY: &str = "  haproxy: { on: [pi1, pi2] }\n";

/// A user-defined service that keeps its state in PostgreSQL, like Airflow and Grafana.
const TENANT_DESCRIPTOR: &str = "
title: A program with a database
needs: [postgresql]
versions: { '1': {} }
settings: { database_password: { type: secret, help: its password } }
external_state: [{ in: postgresql, paths: [tenant], is_data: true }]
roles: { main: { count: { key: { name: 'on', default: 1 } }, run: { command: [/bin/sleep, infinity] } } }
";

/// Writes the inventory with these services, and deploys it with these further arguments.
#[track_caller]
fn deploy(cli: &Cli, services: &[&str], arguments: &[&str]) -> CommandOutput {
    let inventory = cli.write_inventory(&Inventory::new().with_services(&services.concat()));
    let deploy = ["deploy", path_str(&inventory), "--yes"];
    cli.run(&[&deploy, arguments].concat()).assert_success()
}

/// Returns the children of a znode, as `[a, b]`.
fn list_znodes(lab: &Lab, path: &str) -> String {
    let output = lab.on(
        "pi1",
        &format!("/opt/zookeeper/bin/zkCli.sh ls {path} 2>/dev/null"),
    );
    let mut lines = output.lines();
    lines
        .rfind(|line| line.starts_with('['))
        .unwrap()
        .to_owned()
}

/// Lists the units, users and paths that match `pattern`, in the places where sdtd creates them.
/// The distribution's packages stay installed, as after `destroy`.
fn list_traces(lab: &Lab, host: &str, pattern: &str) -> Vec<String> {
    let script = format!(
        "{{ find /etc /opt /opt/sdtd/store /var/log /var/lib /var/lib/*/ /var/lib/sdtd/lab/hooks \
         /etc/systemd/system /etc/systemd/system/multi-user.target.wants -mindepth 1 -maxdepth 1; \
         systemctl list-units --all --plain --no-legend | cut -d ' ' -f 1; \
         cut -d : -f 1 /etc/passwd | sed 's/^/user /'; grep -v '^#' /etc/profile; \
         }} 2>/dev/null | grep -E '{pattern}' | sort"
    );
    lab.on(host, &script).lines().map(str::to_owned).collect()
}

fn psql(lab: &Lab, host: &str, statement: &str) -> String {
    let psql = "/opt/postgresql/bin/psql -h /var/lib/sdtd-postgresql/tmp -U postgres";
    lab.on(host, &format!("{psql} -qAtc \"{statement}\""))
        .trim()
        .to_owned()
}

/// Waits until one of these hosts has the primary, and returns it.
fn wait_for_primary<'a>(lab: &Lab, hosts: &[&'a str]) -> &'a str {
    let began = Instant::now();
    let script =
        "python3 -c 'import urllib.request as r; r.urlopen(\"http://127.0.0.1:8008/primary\")'";
    loop {
        if let Some(host) = hosts
            .iter()
            .find(|host| lab.try_on(host, script).code == Some(0))
        {
            return host;
        }
        assert!(began.elapsed() < Duration::from_secs(120), "no primary");
        std::thread::sleep(Duration::from_secs(1));
    }
}

fn read_status(cli: &Cli, inventory: &Path) -> String {
    cli.run(&["status", path_str(inventory)]).combined()
}

pub fn postgresql_and_haproxy_are_added_and_removed_under_kafka_load(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    deploy(&cli, &[KAFKA], &[]);
    let inventory = cli.write_inventory(&Inventory::new().with_services(KAFKA));
    let starts = lab.unit_start_times();
    let mut load = Load::start(&cli, &inventory, "beside");
    load.mark_begin();

    let services = cli.path("services");
    std::fs::create_dir_all(services.join("tenant")).unwrap();
    cli.write("services/tenant/service.yaml", TENANT_DESCRIPTOR);
    let with_folder = ["--templates", path_str(&services)];
    deploy(
        &cli,
        &[KAFKA, POSTGRESQL, HAPROXY, "  tenant: {}\n"],
        &with_folder,
    );
    std::fs::remove_dir_all(&services).unwrap();
    deploy(&cli, &[KAFKA, POSTGRESQL, HAPROXY], &[])
        .assert_contains(&["the data of tenant are kept in postgresql"]);

    // The last row is written after a failover, so that only one server has it.
    let first = wait_for_primary(lab, &["pi4", "pi5"]);
    psql(lab, first, "create table kept as select 1 as n");
    lab.on(first, "systemctl stop postgresql-server");
    let second = wait_for_primary(lab, &["pi4", "pi5"]);
    psql(lab, second, "insert into kept values (2)");

    lab.on(second, "systemctl stop postgresql-server");
    let began = Instant::now();
    while !read_status(&cli, &inventory).contains("postgresql-primary") {
        assert!(
            began.elapsed() < Duration::from_secs(30),
            "no backend is named"
        );
    }

    // Removing the service also removes its routes from HAProxy.
    deploy(&cli, &[KAFKA, HAPROXY], &[])
        .assert_contains(&["Remove   postgresql.server on pi4, pi5"]);
    lab.on("pi1", "! grep postgresql /var/lib/sdtd-haproxy/running.cfg");
    let nodes = list_znodes(lab, "/patroni/lab");
    assert!(
        nodes.contains("sync") && !nodes.contains("members"),
        "{nodes}"
    );
    deploy(&cli, &[KAFKA], &[]);
    let pattern = "sdtd-postgresql|postgresql-server|opt/postgresql|hooks/postgresql|user postgresql\
        |sdtd-haproxy|haproxy-proxy|opt/haproxy|hooks/haproxy|tenant";
    for host in HOSTS {
        let kept: &[&str] = match host {
            "pi4" | "pi5" => &[
                "/var/lib/sdtd-postgresql",
                "/var/lib/sdtd-postgresql/server",
                "user postgresql",
            ],
            _ => &[],
        };
        assert_eq!(list_traces(lab, host, pattern), kept, "{host}");
    }
    assert!(read_status(&cli, &inventory).contains("the data of postgresql are kept on pi4, pi5"));

    deploy(&cli, &[KAFKA, POSTGRESQL], &[]);
    let primary = wait_for_primary(lab, &["pi4", "pi5"]);
    assert_eq!(psql(lab, primary, "select sum(n) from kept"), "3");
    let tenants = "select count(*) from pg_database where datname = 'tenant'";
    assert_eq!(psql(lab, primary, tenants), "1");
    deploy(&cli, &[KAFKA, POSTGRESQL], &["--delete-data", "tenant"]);
    assert_eq!(psql(lab, primary, tenants), "0");

    deploy(&cli, &[KAFKA], &["--delete-data", "postgresql"]);
    assert_eq!(list_znodes(lab, "/"), "[kafka, zookeeper]");
    for host in HOSTS {
        assert_eq!(list_traces(lab, host, pattern), [""; 0], "{host}");
    }
    load.mark_end();
    load.finish();
    assert_eq!(lab.unit_start_times(), starts, "nothing else restarted");
}

/// HBase keeps all its data in ZooKeeper and HDFS, so `--delete-data` must delete it there, after
/// HBase itself has been removed.
pub fn removed_hbase_keeps_its_tables_until_its_data_is_deleted(lab: &mut Lab) {
    const STORAGE_SERVICES: &str = "services:\n  zookeeper: { servers: [pi1] }\n  \
        hdfs: { namenodes: [pi2], datanodes: [pi3] }\n";
    const HBASE: &str = "  hbase: { masters: [pi4], regionservers: [pi5] }\n";
    let hdfs = |lab: &Lab, command: &str| {
        lab.on(
            "pi2",
            &format!("/opt/hadoop/bin/hdfs dfs {command} 2>/dev/null"),
        )
    };
    lab.reset_hosts();
    let cli = Cli::new();
    deploy(&cli, &[STORAGE_SERVICES], &[]);
    deploy(&cli, &[STORAGE_SERVICES, HBASE], &[]);
    let id = hdfs(lab, "-cat /hbase/hbase.id | sha256sum");

    deploy(&cli, &[STORAGE_SERVICES], &[])
        .assert_contains(&["the data of hbase are kept in hdfs and in zookeeper"]);
    for host in ["pi4", "pi5"] {
        assert_eq!(
            list_traces(lab, host, "hbase|HBASE|opt/java|store/java|user java"),
            [""; 0]
        );
    }

    // The deploy verifies that each region of the tables can be read.
    deploy(&cli, &[STORAGE_SERVICES, HBASE], &[]);
    assert_eq!(hdfs(lab, "-cat /hbase/hbase.id | sha256sum"), id);
    assert!(hdfs(lab, "-ls /").contains("/hbase"));

    deploy(&cli, &[STORAGE_SERVICES], &[]);
    deploy(&cli, &[STORAGE_SERVICES], &["--delete-data", "hbase"])
        .assert_contains(&["/hbase in hdfs"]);
    assert!(!hdfs(lab, "-ls /").contains("/hbase"));
    assert_eq!(list_znodes(lab, "/"), "[zookeeper]");
}

/// With security, ACLs let only Kafka delete its znodes. A new Kafka cluster would not start on the
/// old znodes.
pub fn deleting_a_secured_kafka_removes_its_znodes(lab: &mut Lab) {
    const ZOOKEEPER: &str = "security: on\nservices:\n  zookeeper: { servers: [pi1] }\n";
    const BROKER: &str = "  kafka: { brokers: [pi2] }\n";
    let read_id = |lab: &Lab| {
        lab.on(
            "pi2",
            "grep cluster.id /var/lib/kafka/broker/meta.properties",
        )
    };
    lab.reset_hosts();
    let cli = Cli::new();
    deploy(&cli, &[ZOOKEEPER, BROKER], &[]);
    let id = read_id(lab);

    deploy(&cli, &[ZOOKEEPER], &[]);
    lab.on("pi2", "! test -e /etc/kafka");
    deploy(&cli, &[ZOOKEEPER, BROKER], &[]);
    assert_eq!(read_id(lab), id);

    deploy(&cli, &[ZOOKEEPER], &["--delete-data", "kafka"]);
    assert_eq!(list_traces(lab, "pi2", "kafka|KAFKA"), [""; 0]);
    lab.on("pi1", "! find /var/lib/sdtd -name '*delete*' | grep .");
    deploy(&cli, &[ZOOKEEPER, BROKER], &[]);
    assert_ne!(read_id(lab), id);
}
