//! Tests each upgrade path from an earlier version to a current one, with real services.

use std::path::{Path, PathBuf};

use crate::support::cli::{Cli, path_str, run_with_timeout};
use crate::support::golden::project_path;
use crate::support::harness::report_progress;
use crate::support::load::Load;

use super::deploy::use_kafka_tools;
use super::{DestroyOnDrop, address, cluster_index, first_address, read_pid_files, run_tool};

/// Writes an inventory of three hosts. The services may use the YAML alias `*quick`: JVM options
/// that shorten their start-up.
fn write_inventory(cli: &Cli, services: &str) -> PathBuf {
    let first = 20 + 3 * cluster_index(cli);
    let mut text = "cluster: tried\nhosts:\n".to_owned();
    for n in 1..=3 {
        let address = address(first + n, 0);
        text += &format!("  n{n}: {{ connection: local, address: {address}, memory: 4G }}\n");
    }
    cli.write_inventory(&format!(
        "{text}x: &quick [-XX:TieredStopAtLevel=1]\nservices:\n{services}"
    ))
}

/// Deploys services with pinned versions, and checks that nothing is restarted once the pins are
/// removed from the inventory.
fn deploy_and_take_over<'a>(cli: &'a Cli, services: &str) -> DestroyOnDrop<'a> {
    let path = write_inventory(cli, services);
    let cleanup = DestroyOnDrop(cli, path.clone());
    run_with_timeout(&mut cli.sdtd(&["deploy", path_str(&path), "--yes"]), 900).assert_success();
    let processes = read_pid_files(cli);

    let version = regex_lite::Regex::new("version: [0-9.]+, ").unwrap();
    write_inventory(cli, &version.replace_all(services, ""));
    cli.deploy(&path).assert_success();
    assert_eq!(read_pid_files(cli), processes);
    cleanup
}

/// Runs `sdtd upgrade` with these arguments, which also verifies the cluster.
fn upgrade(cli: &Cli, arguments: &str) {
    let line = format!("upgrade {arguments} --yes");
    let words: Vec<&str> = line.split(' ').collect();
    let output = run_with_timeout(&mut cli.sdtd(&words), 1200).assert_success();
    report_progress(&format!("{line}: {} s", output.took.as_secs()));
}

/// Makes upgrades while a client writes and reads. No acknowledged message may be lost.
fn upgrade_under_load(cli: &Cli, inventory: &Path, upgrades: &[&str]) {
    let mut load = Load::start(cli, inventory, "load");
    load.mark_begin();
    for arguments in upgrades {
        upgrade(cli, arguments);
    }
    load.mark_end();

    let verdict = load.finish();
    report_progress(&format!("{} messages acknowledged", verdict.acked));
    assert!(verdict.good, "{verdict:?}");
    cli.assert_up_to_date(inventory);
}

/// Checks the version that the first host's instance of Kafka last logged.
fn assert_kafka_runs(cli: &Cli, unit: &str, version: &str) {
    let log = cli.path(&format!("local/tried/n1/var/log/kafka/{unit}.log"));
    let log = std::fs::read_to_string(log).unwrap();
    let (_, logged) = log.rsplit_once("Kafka version: ").unwrap();
    assert_eq!(logged.split_whitespace().next(), Some(version));
}

pub fn earlier_default_versions_are_kept_and_then_upgraded_under_load() {
    let cli = Cli::new();
    let cluster = deploy_and_take_over(
        &cli,
        "  zookeeper: { version: 3.8.4, servers: 3, heap: 64M, jvm: *quick }\n  \
         kafka: { version: 3.9.1, brokers: 3, heap: 256M, jvm: *quick }\n",
    );
    cli.run(&["status"]).assert_success().assert_contains(&[
        "`sdtd upgrade zookeeper 3.8.7`",
        "`sdtd upgrade kafka 3.9.2`",
    ]);

    let upgrades = ["zookeeper 3.8.7", "kafka 3.9", "zookeeper 3.9.6"];
    upgrade_under_load(&cli, &cluster.1, &upgrades);

    assert_kafka_runs(&cli, "kafka-broker", "3.9.2");
    let status = cli.run(&["status"]).assert_success();
    assert!(!status.stdout.contains("not finalized"), "{status}");
    status.assert_contains(&["3.9.6"]);
    let server = first_address(&cluster.1);
    let listed = run_tool(
        &cli,
        &format!("zkCli.sh -server {server} ls /kafka/brokers/ids"),
    );
    assert!(listed.contains("[1, 2, 3]"), "{listed}");
}

pub fn kraft_is_upgraded_to_the_newest_release_under_load() {
    let cli = Cli::new();
    let cluster = deploy_and_take_over(
        &cli,
        "  kafka: { version: 4.1.1, mode: kraft, combined: true, brokers: 3, heap: 256M, jvm: *quick }\n",
    );

    let upgrades = ["kafka 4.1.2", "kafka 4.4.0", "kafka --finalize"];
    upgrade_under_load(&cli, &cluster.1, &upgrades);

    assert_kafka_runs(&cli, "kafka-node", "4.4.0");
    let server = first_address(&cluster.1);
    use_kafka_tools(&cli, &server);
    let describe = "--describe --entity-type brokers --entity-name 1";
    run_tool(
        &cli,
        &format!("kafka-configs.sh --bootstrap-server {server}:9092 {describe}"),
    );
}

pub fn kraft_is_upgraded_through_each_minor_release() {
    let cli = Cli::new();
    let path = write_inventory(
        &cli,
        "  kafka: { version: 3.9.2, mode: kraft, combined: true, brokers: [n1], heap: 256M, jvm: *quick }\n",
    );
    let _cleanup = DestroyOnDrop(&cli, path.clone());
    cli.deploy(&path).assert_success();

    for version in ["4.2.2", "4.3.2", "4.4.0"] {
        upgrade(&cli, &format!("kafka {version} --accept-unavailable"));
        assert_kafka_runs(&cli, "kafka-node", version);
        upgrade(&cli, "kafka --finalize");
    }
}

/// Returns the layout version of a host's NameNode, and whether it has a rollback image.
fn read_namenode_format(cli: &Cli, host: &str) -> (String, bool) {
    let folder = format!("local/tried/{host}/var/lib/hdfs");
    let script = format!("cd {folder}/namenode/current && grep layoutVersion VERSION && ls");
    let output = run_with_timeout(&mut cli.shell(&script), 10).assert_success();
    let layout = output.stdout.lines().next().unwrap().to_owned();
    (layout, output.stdout.contains("fsimage_rollback"))
}

pub fn a_single_namenode_is_upgraded_downgraded_and_finalized() {
    let cli = Cli::new();
    let _cluster = deploy_and_take_over(
        &cli,
        "  hdfs: { version: 3.3.6, namenodes: [n1], datanodes: [n1], heap: 128M, jvm: *quick }\n",
    );
    run_tool(&cli, "echo before | hdfs dfs -put - /1");

    upgrade(&cli, "hdfs 3.4.3");
    assert_eq!(
        read_namenode_format(&cli, "n1"),
        ("layoutVersion=-66".into(), true)
    );
    run_tool(&cli, "echo between | hdfs dfs -put - /2");

    upgrade(&cli, "hdfs 3.3.6");
    assert_eq!(
        read_namenode_format(&cli, "n1"),
        ("layoutVersion=-66".into(), false)
    );

    upgrade(&cli, "hdfs 3.4.3");
    upgrade(&cli, "hdfs --finalize");
    assert_eq!(
        read_namenode_format(&cli, "n1"),
        ("layoutVersion=-67".into(), false)
    );
    assert_eq!(run_tool(&cli, "hdfs dfs -cat /1 /2"), "before\nbetween\n");
}

/// Runs the lab's client of HBase with these arguments; it fails if a row is missing.
fn run_hbase_client(cli: &Cli, arguments: &str) {
    let source = project_path("tests/lab/hadoop/Rows.java");
    let script = format!(
        "export SDTD_INSTANCE=x; . local/tried/n1/etc/hbase/tools/run.sh
         CLASSES=$(compile_java \"$JARS\" \"$PWD\" '{}')
         run Rows {arguments}",
        source.display()
    );
    run_with_timeout(&mut cli.shell(&script), 300).assert_success();
}

pub fn hdfs_and_hbase_keep_their_data_through_an_upgrade() {
    let cli = Cli::new();
    let _cluster = deploy_and_take_over(
        &cli,
        "  zookeeper: { version: 3.8.4, servers: 1, heap: 64M, jvm: *quick }\n  \
         hdfs: { version: 3.3.6, namenodes: [n1, n2], journalnodes: 3, datanodes: [n1], heap: 128M, jvm: *quick,\n    \
         config: { dfs.ha.tail-edits.period: 2s } }\n  \
         hbase: { version: 2.5.10, masters: [n1], regionservers: [n1, n2], heap: 256M, jvm: *quick }\n",
    );
    run_hbase_client(&cli, "put 0 200");

    for arguments in [
        "hbase 2.5.13",
        "hbase 2.6.4",
        "hdfs 3.4.3",
        "hdfs --finalize",
    ] {
        upgrade(&cli, arguments);
    }

    run_hbase_client(&cli, "check 0 200");
    for host in ["n1", "n2"] {
        assert_eq!(
            read_namenode_format(&cli, host),
            ("layoutVersion=-67".into(), false)
        );
    }
}
