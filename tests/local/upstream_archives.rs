//! Each service starts from archives in upstream's layout, on a machine without Maven, Go, pip or
//! a JDK. `tests/fixtures/upstream-archives.sh` builds the archives, and explains how they differ
//! from upstream's.

use std::process::Command;

use super::{DestroyOnDrop, address, cluster_index};
use crate::support::cli::{Cli, path_str, path_without_build_tools, run_with_timeout};
use crate::support::dashboard::send_request;
use crate::support::file_server::serve_files;
use crate::support::golden::project_path;
use crate::support::harness::skip_unless_root;

/// Writes an inventory of one host; `rest` follows the key `services`.
fn write_inventory(cli: &Cli, rest: &str) {
    let address = address(21 + 3 * cluster_index(cli), 0);
    cli.write_inventory(&format!(
        "cluster: tried\nhosts: {{ n1: {{ connection: local, address: {address}, memory: 8G }} }}\n\
         services:\n{rest}"
    ));
}

/// Builds archives for the services `locked` from their locked packages, and for `others` without
/// such packages. Then deploys the inventory from the archives, and returns the cluster.
fn deploy_from_archives<'a>(
    cli: &'a Cli,
    locked: &str,
    others: &[&str],
    inventory: &str,
) -> DestroyOnDrop<'a> {
    write_inventory(cli, locked);
    // The Python version selects the Debian release for which the bundle is built.
    let bundle = "sdtd bundle --out locked.tar --python $(/usr/bin/python3 -V | grep -o '3\\.[0-9]*' | head -n 1)";
    run_with_timeout(&mut cli.shell(bundle), 1800).assert_success();

    let mut script = Command::new("bash");
    script
        .arg(project_path("tests/fixtures/upstream-archives.sh"))
        .args([
            path_str(&project_path("templates")),
            &serve_files(cli.path("www")),
        ])
        .args(others)
        .current_dir(cli.path(""));
    run_with_timeout(&mut script, 1800).assert_success();

    // From here on, the machine has an empty cache.
    std::fs::remove_file(cli.path("cache")).unwrap();
    write_inventory(cli, inventory);
    let cluster = DestroyOnDrop(cli, cli.path("inventory.yaml"));
    let output = run_without_tools(cli, &["deploy", "--yes"]);
    assert!(output.contains("deployed and verified"), "{output}");
    assert!(
        !output.contains("jlink") && !output.contains("locked)"),
        "{output}"
    );
    run_without_tools(cli, &["plan", "--check"]);
    cluster
}

fn run_without_tools(cli: &Cli, arguments: &[&str]) -> String {
    let mut command = cli.sdtd(arguments);
    command
        .env("SDTD_TEMPLATES", "catalog")
        .env("PATH", path_without_build_tools(&cli.path("bin")))
        .env_remove("JAVA_HOME");
    run_with_timeout(&mut command, 1200)
        .assert_success()
        .combined()
}

const ZOOKEEPER: &str = "  zookeeper: { servers: 1, heap: 128M }\n";
const HDFS: &str = "  hdfs: { datanodes: 1, heap: 160M }\n";
const KAFKA: &str = "  kafka: { brokers: 1, heap: 256M }\n";

pub fn kafka_zookeeper_cassandra_and_zeppelin_start_from_archives() {
    let services = format!(
        "{ZOOKEEPER}{KAFKA}  cassandra: {{ servers: 1, heap: 512M }}\n  \
         zeppelin: {{ servers: 1, heap: 256M, ports: {{ http: 8090 }} }}\n"
    );
    let cli = Cli::new();
    let _cluster = deploy_from_archives(&cli, &services, &[], &services);
    let shell = ["shell", "cassandra", "--", "-e", "describe keyspaces"];
    assert!(run_without_tools(&cli, &shell).contains("system_schema"));

    let script = "cd local/tried/n1/opt; kafka/bin/kafka-server-stop.sh || true; \
                  grep ^listeners= kafka/config/server.properties && cassandra/bin/nodetool status";
    run_with_timeout(&mut cli.shell(script), 120)
        .assert_success()
        .assert_contains(&["sdtd runs the servers here", "UN "]);
}

pub fn hdfs_and_hbase_start_from_archives() {
    let services =
        format!("{ZOOKEEPER}{HDFS}  hbase: {{ masters: 1, regionservers: 1, heap: 256M }}\n");
    let cli = Cli::new();
    let _cluster = deploy_from_archives(&cli, &services, &[], &services);

    let log = run_without_tools(&cli, &["logs", "--only", "hbase.master"]);
    assert!(log.contains(" INFO  ["), "{log}");
    let page = format!("{}:16010", address(21 + 3 * cluster_index(&cli), 0));
    let page = send_request(&page, "GET /index.html", &[], "").text();
    assert_eq!(page, "upstream's page\n");

    // The backup hooks are compiled on the host, against the jars in upstream's folders.
    run_without_tools(&cli, &["backup", "--to", "saved"]);
}

// The verification of a deploy runs a job on each engine.
pub fn flink_runs_a_job_from_archives() {
    let locked = format!("{ZOOKEEPER}{HDFS}");
    let services = format!("{locked}  flink: {{ jobmanagers: 1, taskmanagers: 1, heap: 256M }}\n");
    let cli = Cli::new();
    let _cluster = deploy_from_archives(&cli, &locked, &["flink"], &services);
    let shell = [
        "shell",
        "flink",
        "--",
        "echo 'select 6000 + 42;' | sql-client.sh",
    ];
    assert!(run_without_tools(&cli, &shell).contains("6042"));
}

pub fn spark_runs_a_python_job_from_archives() {
    let locked = format!("{ZOOKEEPER}{HDFS}");
    let services = format!(
        "{locked}  spark: {{ masters: 1, workers: 1, history_servers: 0, heap: 1536M, python: true }}\n"
    );
    let cli = Cli::new();
    let _cluster = deploy_from_archives(&cli, &locked, &["spark"], &services);

    cli.write(
        "sum.py",
        "from pyspark import SparkContext\nprint('sum', SparkContext().range(10).sum())\n",
    );
    let mut submit = cli.shell("local/tried/n1/opt/spark/bin/spark-submit --master local sum.py");
    run_with_timeout(&mut submit, 300)
        .assert_success()
        .assert_contains(&["sum 45"]);
}

pub fn telegraf_starts_from_its_archive() {
    skip_unless_root("to install InfluxDB");
    let locked = format!("{ZOOKEEPER}{KAFKA}");
    let services = format!(
        "{locked}  influxdb: {{ servers: 1 }}\n  telegraf: {{ topics: {{ readings: {{ numbers: [value] }} }} }}\n\
         topics:\n  readings: {{ partitions: 1 }}\n"
    );
    let cli = Cli::new();
    let _cluster = deploy_from_archives(&cli, &locked, &["telegraf"], &services);

    // A boolean that reached InfluxDB first would fix the field's type, and the number would be lost.
    let script = r#"printf '%s\n' '{"value": true}' '{"value": false}' '{"value": 21.5}' | sdtd produce readings
        query() { sdtd shell influxdb -- -database telegraf -format csv -execute 'select value from readings'; }
        until query | grep -q 21.5; do sleep 2; done; query | cut -d, -f3"#;
    let output = run_with_timeout(&mut cli.shell(script), 180).assert_success();
    assert!(output.stdout.ends_with("value\n21.5\n"), "{output}");
}
