//! What happens to a cluster after its first deploy, under `.local` names and with its defaults.

use std::time::{Duration, Instant};

use crate::support::cli::{Cli, CommandOutput, RunningCommand, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::harness::report_progress;
use crate::support::lab::{Lab, ssh_config};

use super::hadoop::hbase::{run_client, start_writer, stop_writer};
use super::hadoop::hdfs::{as_user, assert_files_are_intact, write_files};
use super::main_job::{Producer, run_stage, try_run};

const BOARDS: [&str; 4] = ["pi1", "pi2", "pi3", "pi4"];
/// The board that never fails. HBase's client runs there.
const CLIENT_HOST: &str = "pi4";
const SSD_MB: &str = "16000";

fn write_inventory(cli: &Cli, services: &str) {
    let hosts = BOARDS.map(|host| format!("  {host}: {{ address: {host}.local, memory: 4G }}\n"));
    let (config, hosts) = (ssh_config(), hosts.concat());
    cli.write_inventory(&format!(
        "cluster: lab\nssh: {{ config: {config:?} }}\nhosts:\n{hosts}services:\n{services}"
    ));
}

fn edit_inventory(cli: &Cli, old: &str, new: &str) {
    let text = std::fs::read_to_string(cli.path("inventory.yaml")).unwrap();
    assert!(text.contains(old), "{text}");
    cli.write_inventory(&text.replace(old, new));
}

/// Runs a change in which services restart in turn, which takes longer than other stages may.
fn run_long_change(cli: &Cli, arguments: &str) -> CommandOutput {
    let mut command = cli.shell(&format!("exec sdtd --yes {arguments}"));
    let output = run_with_timeout(&mut command, 2400).assert_success();
    report_progress(&format!("sdtd {arguments}: {:.0?}", output.took));
    output
}

/// Kafka's and HBase's own Java clients write throughout.
pub fn a_cluster_gets_a_standby_a_disk_and_a_spare_under_load(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::on_laptop();
    write_inventory(
        &cli,
        "  zookeeper: { servers: [pi1, pi2, pi3] }
  kafka: { brokers: [pi1, pi2, pi3] }
  hdfs: { namenodes: [pi4], datanodes: [pi1, pi2, pi3] }
  hbase: { masters: [pi4], regionservers: [pi3, pi4] }
  hbase-gateway: { thrift: 0, rest: [pi2] }
  haproxy: { on: [pi4] }
topics: { velib-stations: { partitions: 10 } }
",
    );
    run_stage(&cli, "sdtd deploy");
    run_client(lab, CLIENT_HOST, "put 0 500");
    run_stage(&cli, "curl -sf pi4.local:19085/rows/schema").assert_contains(&["rows"]);
    try_run(&cli, "echo list | sdtd shell hbase").assert_contains(&["only in Apache's archive"]);
    assert_status_names_frozen_namenode(lab, &cli);
    let mut producer = Producer::start(&cli);
    start_writer(lab, CLIENT_HOST, 1000);

    edit_inventory(&cli, "namenodes: [pi4]", "namenodes: [pi4, pi1]");
    run_long_change(&cli, "deploy").assert_contains(&["second NameNode", "deployed and verified"]);
    producer.assert_all_are_stored();

    move_data_with_a_kill(lab, &cli);
    producer.assert_all_are_stored();

    lab.run(&["unplug", "pi1"]);
    wait_for("its name is gone", 180, || {
        let found = try_run(&cli, "getent hosts pi1.local");
        (found.code != Some(0)).then_some(()).ok_or(found.stdout)
    });
    producer.assert_all_are_stored();
    let unexpected = try_commands_beside_dead_board(&cli);
    producer.assert_all_are_stored();

    lab.run(&["loop", "pi5", "/mnt/ssd", SSD_MB]);
    run_long_change(&cli, "replace pi1 --with pi5=pi5.local");
    run_stage(&cli, "sdtd status && sdtd plan --check");

    producer.finish();
    let rows = stop_writer(lab, CLIENT_HOST);
    report_progress(rows.lines().last().unwrap());
    assert!(rows.contains(" lost 0 "), "{rows}");
    run_client(lab, CLIENT_HOST, "check 0 500");
    assert!(unexpected.is_empty(), "{}", unexpected.join("\n"));
}

fn assert_status_names_frozen_namenode(lab: &Lab, cli: &Cli) {
    lab.on("pi4", "systemctl kill -s STOP hdfs-namenode");
    let status = try_run(cli, "sdtd status").assert_code(4);
    lab.on("pi4", "systemctl kill -s CONT hdfs-namenode");
    let sentence = status.stdout.lines().next().unwrap();
    assert!(sentence.contains("hdfs.namenode@pi4"), "{status}");
    assert!(!status.combined().contains("Exception"), "{status}");
    report_progress(&format!("{sentence} After {:.0?}", status.took));
}

fn move_data_with_a_kill(lab: &mut Lab, cli: &Cli) {
    for service in ["kafka", "hdfs"] {
        let old = format!("  {service}: {{ ");
        edit_inventory(cli, &old, &format!("{old}data: /mnt/ssd/{service}, "));
    }
    for host in &BOARDS[1..] {
        lab.run(&["loop", host, "/mnt/ssd", SSD_MB]);
    }
    let refused = try_run(cli, "sdtd deploy").assert_code(6);
    refused.assert_contains(&["kafka.broker@pi1", "no disk is mounted there"]);
    lab.run(&["loop", "pi1", "/mnt/ssd", SSD_MB]);

    let mut deploy = RunningCommand::start(&mut cli.shell("exec sdtd deploy --yes --json"));
    while deploy
        .stdout_so_far()
        .matches(r#""next":"copy the data"#)
        .count()
        < 2
    {
        assert!(!deploy.has_exited(), "{}", deploy.stdout_so_far());
        std::thread::sleep(Duration::from_millis(20));
    }
    deploy.kill();
    run_long_change(cli, "deploy").assert_contains(&["deployed and verified"]);

    let folders = "ls -d /mnt/ssd/[hk]* /var/lib/kafka/b* /var/lib/hdfs/*node 2>/dev/null; true";
    assert_eq!(
        lab.on("pi1", folders),
        "/mnt/ssd/hdfs\n/mnt/ssd/hdfs-journal\n/mnt/ssd/hdfs-names\n/mnt/ssd/kafka\n"
    );

    // A JournalNode that has a segment twice serves neither, and the spare's NameNode could not start.
    let repeated = "ls /mnt/ssd/hdfs-journal/lab/current | sed -nE 's/^edits_(inprogress_)?([0-9]+)(-[0-9]+)?$/\\2/p' | sort | uniq -d";
    for host in ["pi1", "pi2", "pi4"] {
        assert_eq!(lab.on(host, repeated), "", "{host}");
    }
}

/// Returns the output of each command that does not end as it should. The story goes on, since it
/// takes long to get here.
fn try_commands_beside_dead_board(cli: &Cli) -> Vec<String> {
    let commands = [
        ("restart --only kafka.broker@pi2", 6, "--accept-unavailable"),
        (
            "restart --only kafka.broker@pi2 --accept-unavailable",
            0,
            "",
        ),
        ("restart --only hbase-gateway", 0, ""),
        ("topics list", 0, "velib-stations"),
        ("groups list", 0, ""),
        ("history", 0, "restart"),
        ("shell hdfs -- hdfs dfs -ls /hbase", 0, "WALs"),
        ("exec --only pi2 true", 0, ""),
        ("status", 4, "pi1"),
        ("plan", 4, "pi1"),
        ("scale --brokers 4", 3, "pi1"),
        ("destroy", 3, "pi1"),
    ];
    let unexpected = commands.into_iter().filter_map(|(command, code, text)| {
        let output = run_with_timeout(&mut cli.shell(&format!("sdtd --yes {command}")), 600);
        let is_right = output.code == Some(code) && output.combined().contains(text);
        (!is_right).then(|| output.to_string())
    });
    unexpected.collect()
}

pub fn hdfs_outlasts_a_frozen_datanode_and_the_loss_of_zookeeper(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::on_laptop();
    write_inventory(
        &cli,
        "  zookeeper: { servers: [pi4] }
  hdfs: { namenodes: [pi1, pi2], datanodes: [pi1, pi2, pi3] }
  hbase: { masters: [pi4], regionservers: [pi4] }
",
    );
    run_stage(&cli, "sdtd deploy");
    run_client(lab, CLIENT_HOST, "put 0 500");

    write_files(lab, "pi1");

    lab.on("pi3", "systemctl kill -s STOP hdfs-datanode");
    let frozen = Instant::now();
    let put = "seq 1000 | sh /etc/hdfs/client/run.sh hdfs dfs -put - /beside-frozen";
    std::thread::scope(|threads| {
        threads.spawn(|| lab.on("pi1", &as_user("hdfs", put)));
        run_client(lab, CLIENT_HOST, "put 500 600");
    });
    report_progress(&format!(
        "a file and rows beside a frozen DataNode: {:.0?}",
        frozen.elapsed()
    ));
    assert!(frozen.elapsed() < Duration::from_secs(120));
    lab.on("pi3", "systemctl kill -s CONT hdfs-datanode");

    lab.on(
        "pi4",
        "systemctl stop zookeeper-server; rm -r /var/lib/zookeeper/server",
    );
    let reinitialize = "sdtd deploy --reinitialize zookeeper.server@pi4";
    let refused = try_run(&cli, reinitialize).assert_code(6);
    refused.assert_contains(&["--accept-loss zookeeper"]);
    run_stage(&cli, &format!("{reinitialize} --accept-loss zookeeper"));
    assert_files_are_intact(lab, "pi1");
    run_client(lab, CLIENT_HOST, "check 0 600");
    run_stage(&cli, "sdtd status && sdtd plan --check");
}
