//! The main job: the README's inventory and commands, with every default, on hosts that have the
//! names of real boards. Kafka's Java client writes throughout, and kcat judges each stage.

use std::collections::BTreeSet;
use std::time::{Duration, Instant};

use serde_json::Value as Json;

use crate::support::cli::{Cli, CommandOutput, RunningCommand, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::golden::project_path;
use crate::support::harness::report_progress;
use crate::support::lab::inventory::adapt_to_lab;
use crate::support::lab::{HOSTS, Lab, ssh_config};
use crate::support::pages::blocks;

use super::custom_service::assert_nothing_left;

/// kcat for the README's topic. It knows only the first three brokers, as a user's program would.
const KCAT: &str = "kcat -b pi1.local,pi2.local,pi3.local -t velib-stations";
const PARTITIONS: usize = 10;
const NEWEST_KAFKA: &str = "4.4.0";
/// The host that is killed. It has a ZooKeeper server and a broker, and clients try it first.
const VICTIM: &str = "pi1";

pub fn the_readmes_cluster_is_scaled_and_loses_a_host_under_load(lab: &mut Lab) {
    run_main_job(lab, |_, _, _| {});
}

/// Its many restarts take 20 minutes on two slow cores, for which CI has no room.
pub fn the_readmes_cluster_is_scaled_migrated_and_upgraded_under_load(lab: &mut Lab) {
    run_main_job(lab, migrate_and_upgrade);
}

fn run_main_job(lab: &mut Lab, last_stages: fn(&Lab, &Cli, &mut Producer<'_>)) {
    lab.reset_hosts();
    let paths_before = HOSTS.map(|host| lab.list_all_paths(host));
    let cli = Cli::on_laptop();
    let [deploy, status, scale] = copy_from_readme(&cli);

    run_stage(&cli, &deploy).assert_contains(&["deployed and verified"]);
    assert_replicas_are_spread(&cli, 3);
    let mut producer = Producer::start(&cli);
    run_stage(&cli, &status).assert_contains(&["all is well"]);

    run_stage(&cli, &scale);
    assert_replicas_are_spread(&cli, 5);
    producer.assert_all_are_stored();

    kill_and_boot_victim(lab, &cli, &mut producer);

    last_stages(lab, &cli, &mut producer);
    run_stage(&cli, "sdtd status && sdtd plan --check");
    producer.finish();

    run_stage(&cli, "sdtd destroy");
    for (host, before) in HOSTS.iter().zip(paths_before) {
        assert_nothing_left(host, &before, &lab.list_all_paths(host));
    }
}

fn migrate_and_upgrade(lab: &Lab, cli: &Cli, producer: &mut Producer<'_>) {
    for command in [
        "sdtd migrate kraft",
        "sdtd migrate kraft --finalize",
        &format!("sdtd upgrade kafka {NEWEST_KAFKA}"),
        "sdtd upgrade kafka --finalize",
    ] {
        run_stage(cli, command);
        assert_replicas_are_spread(cli, 5);
        producer.assert_all_are_stored();
    }
    assert_newest_kafka_runs_without_zookeeper(lab);
    try_run(cli, "sdtd upgrade kafka 3.9.2").assert_code(6);
}

/// Writes the README's inventory, and returns the commands that follow it.
pub(super) fn copy_from_readme(cli: &Cli) -> [String; 3] {
    let readme = std::fs::read_to_string(project_path("README.md")).unwrap();
    let (_, inventory) = readme.split_once("```yaml\n").unwrap();
    let (inventory, rest) = inventory.split_once("```").unwrap();
    cli.write_inventory(&adapt_to_lab(inventory));

    let commands = &blocks(rest)[0].commands;
    let commands: Vec<String> = commands.lines().map(str::to_owned).collect();
    commands.try_into().expect("deploy, status and scale")
}

/// The README's reader confirms the prompts by hand; here `--yes` does.
pub(super) fn try_run(cli: &Cli, script: &str) -> CommandOutput {
    let script = format!("sdtd() {{ command sdtd \"$@\" --yes; }}\n{script}");
    run_with_timeout(&mut cli.shell(&script), 900)
}

#[track_caller]
pub(super) fn run_stage(cli: &Cli, command: &str) -> CommandOutput {
    let output = try_run(cli, command).assert_success();
    let command = command.split('#').next().unwrap().trim();
    report_progress(&format!("{command}: {:.0?}", output.took));
    output
}

fn kill_and_boot_victim(lab: &mut Lab, cli: &Cli, producer: &mut Producer<'_>) {
    let began = Instant::now();
    lab.run(&["kill", VICTIM]);
    try_run(cli, "sdtd status")
        .assert_code(4)
        .assert_contains(&[&format!("{VICTIM} does not answer")]);
    producer.assert_all_are_stored();
    report_progress(&format!("writes without {VICTIM}: {:.0?}", began.elapsed()));

    lab.run(&["boot", VICTIM]);
    wait_for("the cluster heals without a deploy", 180, || {
        std::thread::sleep(Duration::from_secs(3));
        let status = try_run(cli, "sdtd status");
        (status.code == Some(0)).then_some(()).ok_or(status.stdout)
    });
    assert_replicas_are_spread(cli, 5);
}

/// Asserts that each partition has three replicas in sync, and that each broker has some of them.
#[track_caller]
fn assert_replicas_are_spread(cli: &Cli, brokers: usize) {
    wait_for("three replicas in sync, on all brokers", 30, || {
        let listed = try_run(cli, &format!("{KCAT} -L -J")).stdout;
        let metadata: Json = serde_json::from_str(&listed).map_err(|_| listed.clone())?;
        let partitions = metadata["topics"][0]["partitions"].as_array();
        let partitions = partitions.ok_or_else(|| listed.clone())?;

        let list_ids = |partition: &Json, key: &str| -> BTreeSet<String> {
            let replicas = partition[key].as_array().into_iter().flatten();
            replicas.map(|replica| replica["id"].to_string()).collect()
        };
        let is_whole = |partition: &Json| {
            let replicas = list_ids(partition, "replicas");
            replicas.len() == 3 && replicas == list_ids(partition, "isrs")
        };
        let holders = partitions.iter().flat_map(|p| list_ids(p, "replicas"));
        let is_spread = partitions.len() == PARTITIONS
            && partitions.iter().all(is_whole)
            && holders.collect::<BTreeSet<_>>().len() == brokers;
        is_spread.then_some(()).ok_or(listed)
    });
}

fn assert_newest_kafka_runs_without_zookeeper(lab: &Lab) {
    let version = "grep -ho 'Kafka version: [0-9.]*' /var/log/kafka/kafka-broker.log | tail -n 1";
    for host in HOSTS {
        let expected = format!("Kafka version: {NEWEST_KAFKA}\n");
        assert_eq!(lab.on(host, version), expected, "on {host}");
        lab.on(host, "! grep ^zookeeper /etc/kafka/server.properties");
    }
}

/// `NumberProducer.java`. Debian's kcat is no judge of duplicates and losses as a writer: its
/// librdkafka 2.0 can lose track of its sequence numbers when a partition gets another leader.
pub(super) struct Producer<'a> {
    cli: &'a Cli,
    process: RunningCommand,
}

impl<'a> Producer<'a> {
    pub(super) fn start(cli: &'a Cli) -> Self {
        let (config, source) = (
            ssh_config(),
            project_path("tests/lab/main_job/NumberProducer.java"),
        );
        let jars = "cd /opt/kafka/libs && tar -ch *kafka-clients* *slf4j-api*";
        try_run(
            cli,
            &format!("ssh -F {config:?} {VICTIM} '{jars}' | tar -x"),
        )
        .assert_success();
        let script = format!(
            "exec java -Xmx64m -XX:TieredStopAtLevel=1 -cp '*' {source:?} pi1.local:9092,pi2.local:9092,pi3.local:9092 velib-stations 2>errors"
        );
        cli.write("sent", "");
        let process = RunningCommand::start(&mut cli.shell(&script));
        Self { cli, process }
    }

    /// Waits until the topic has each number that was sent so far, and enough new ones to reach
    /// every partition.
    #[track_caller]
    pub(super) fn assert_all_are_stored(&mut self) {
        let count = count_sent(self.cli) + 10 * PARTITIONS;
        wait_for("the topic has each number once", 150, || {
            let stored = read_numbers(self.cli);
            if stored.iter().copied().take(count).eq(1..=count) {
                return Ok(());
            }
            let fault = self.describe_fault(&stored, count);
            assert!(
                !self.process.has_exited(),
                "the producer has stopped: {fault}"
            );
            Err(fault)
        });
    }

    /// Tells a lost message from a repeated one and from a blocked partition, also in CI's log.
    fn describe_fault(&self, stored: &[usize], count: usize) -> String {
        let missing = Vec::from_iter((1..=count).filter(|n| stored.binary_search(n).is_err()));
        let twice = Vec::from_iter(stored.windows(2).filter(|pair| pair[0] == pair[1]));
        let errors = try_run(self.cli, "tail -n 12 errors");
        format!(
            "{} of {count} are missing, first {:?}; {} are there twice; the producer has said:\n{}",
            missing.len(),
            &missing[..missing.len().min(10)],
            twice.len(),
            errors.stdout
        )
    }

    pub(super) fn finish(self) {
        self.cli.write("stop", "");
        let timeout = self.process.elapsed().as_secs() + 90;
        self.process.wait(timeout).assert_success();

        let count = count_sent(self.cli);
        let is_whole = read_numbers(self.cli).into_iter().eq(1..=count);
        assert!(is_whole, "the topic does not have 1 to {count} once each");
        report_progress(&format!("{count} messages, each stored once"));
    }
}

fn count_sent(cli: &Cli) -> usize {
    std::fs::read(cli.path("sent")).unwrap().len()
}

/// Returns the topic's numbers, sorted. A reader that waits for a dead broker returns fewer.
fn read_numbers(cli: &Cli) -> Vec<usize> {
    // A file keeps them out of the transcript.
    let script = format!("timeout 10 {KCAT} -C -E -e -q -f '%k\\n' >stored");
    try_run(cli, &script);
    let stored = std::fs::read_to_string(cli.path("stored")).unwrap();
    let mut numbers: Vec<usize> = stored.lines().map(|n| n.parse().unwrap()).collect();
    numbers.sort_unstable();
    numbers
}
