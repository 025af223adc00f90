//! One cluster is scaled, rolled, upgraded and migrated while a single producer and consumer run
//! throughout. After each stage, all acknowledged messages are read again from every replica.

use std::path::{Path, PathBuf};

use crate::support::cli::{Cli, CommandOutput, path_str, run_with_timeout};
use crate::support::harness::report_progress;
use crate::support::lab::inventory::{Inventory, TOPIC};
use crate::support::lab::quorum::{
    QuorumExpectation, QuorumWatch, find_unsafe_stops, format_timeline,
};
use crate::support::lab::{HOSTS, Lab};
use crate::support::load::{Load, Pause, ROLL_PAUSE_MS, SESSION_TIMEOUT_MS, assert_pause_within};

/// One server and one broker, in the oldest supported versions. The topic gets as many replicas as
/// there are brokers, up to three. The load uses it, so its retention is unlimited.
const INITIAL_SERVICES: &str = "services:\n  zookeeper: { version: 3.6.2, servers: 1 }\n  \
                     kafka: { version: 2.7.0, brokers: 1, config: { queued.max.requests: 400 } } # ours\n\
                     topics:\n  velib-stations: { partitions: 6, config: { retention.ms: -1 } }\n";
/// The seconds that a stage may take on a busy machine.
const TIMEOUT: u64 = 900;

/// A change, and what is expected of it.
struct Stage<'a> {
    args: &'a [&'a str],
    /// The milliseconds that writes may pause on an idle machine.
    pause: u64,
    /// The state that other voters must be in when a voter is stopped.
    voters: QuorumExpectation,
}

/// Returns a stage in which members restart one at a time.
fn roll<'a>(args: &'a [&'a str]) -> Stage<'a> {
    Stage {
        args,
        pause: ROLL_PAUSE_MS,
        voters: QuorumExpectation::Serves,
    }
}

struct LoadedCluster<'a> {
    cli: &'a Cli,
    inventory: PathBuf,
    load: Load<'a>,
}

impl LoadedCluster<'_> {
    /// Runs a stage, and checks all messages that were acknowledged up to its end.
    fn run_stage(&mut self, lab: &Lab, stage: &Stage<'_>) {
        let path = path_str(&self.inventory);
        let args = [stage.args, &[path, "--yes", "--json"]].concat();

        let watch = QuorumWatch::start();
        self.load.mark_begin();
        let output = run_with_timeout(&mut self.cli.sdtd(&args), TIMEOUT).assert_success();
        self.load.mark_end();

        let timeline = watch.stop(lab, self.cli);
        let violations = find_unsafe_stops(&timeline, stage.voters);
        assert!(
            violations.is_empty(),
            "{}: {violations:?}\n{}",
            stage.args.join(" "),
            format_timeline(&timeline)
        );

        let (pause, limit) = (self.load.longest_pause(), stage.pause);
        let verdict = self.load.check_so_far();
        report_progress(&format!(
            "lifecycle: {}: {:.1} s, {} acknowledged so far, {} not, writes paused {} ms at most, of {limit}: on partition {}, {} ms after it began",
            stage.args.join(" "),
            output.took.as_secs_f64(),
            verdict.acked,
            verdict.unsure.present + verdict.unsure.absent,
            pause.ms,
            pause.partition,
            pause.after,
        ));
        if pause.ms > limit {
            report_progress(&format!(
                "lifecycle: the pause exceeds its limit; events at that time:\n{}",
                list_events_during(&output, pause)
            ));
        }

        assert_pause_within(pause.ms, limit);
        assert!(verdict.good, "{verdict:?}");
        self.cli.assert_up_to_date(&self.inventory);
    }
}

/// From one server and one broker to three and five of newer versions, and back to three brokers.
pub fn no_message_is_lost_through_scale_upgrade_and_migration(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().with_services(INITIAL_SERVICES));
    cli.deploy(&inventory).assert_success();
    let load = Load::start(&cli, &inventory, TOPIC);
    let mut cluster = LoadedCluster {
        cli: &cli,
        inventory,
        load,
    };

    cluster.run_stage(
        lab,
        &Stage {
            args: &["scale", "--brokers", "5", "--zookeepers", "3"],
            // With one replica and one server, a restart pauses writes, but for less than a session
            // timeout.
            pause: SESSION_TIMEOUT_MS,
            // From one server to two, both must restart before either can serve.
            voters: QuorumExpectation::Waits,
        },
    );

    let config = serde_json::json!({ "retention.ms": "-1" });
    assert_three_replicas(&cli, &cluster.inventory, TOPIC, &config);
    raise_replication_factor(&cli, &cluster.inventory);

    let written = read(&cluster.inventory).replace("requests: 400", "requests: 401");
    cli.write_inventory(&written);
    cluster.run_stage(lab, &roll(&["deploy"]));
    upgrade_zookeeper(lab, &mut cluster);
    upgrade_kafka(lab, &mut cluster);
    cluster.run_stage(lab, &roll(&["migrate", "kraft"]));
    cluster.run_stage(lab, &roll(&["migrate", "kraft", "--finalize"]));

    cluster.run_stage(lab, &roll(&["scale", "--brokers", "3"]));
    assert_three_replicas(&cli, &cluster.inventory, TOPIC, &config);
    cluster.load.finish();
}

fn upgrade_zookeeper(lab: &Lab, cluster: &mut LoadedCluster<'_>) {
    cluster.run_stage(lab, &roll(&["upgrade", "zookeeper", "3.8.4"]));

    let status = cluster.cli.run(&["status"]).assert_success();
    let servers = status.stdout.lines().filter(|line| line.contains("3.8.4"));
    let hosts: Vec<&str> = servers
        .filter_map(|line| {
            line.split_whitespace()
                .next()?
                .strip_prefix("zookeeper.server@")
        })
        .collect();
    assert_eq!(hosts.len(), 3, "{status}");
    for host in hosts {
        lab.on(host, "! test -e /etc/zookeeper/log4j.properties");
        lab.on(host, "test -s /var/log/zookeeper/zookeeper-server.log");
    }
}

/// The binaries come first, and can be downgraded until the protocol follows.
fn upgrade_kafka(lab: &Lab, cluster: &mut LoadedCluster<'_>) {
    let cli = cluster.cli;
    cli.run(&["upgrade", "kafka", "4.1.1", "--yes"])
        .assert_code(6);
    for version in ["3.9.1", "2.7.0", "3.9.1"] {
        cluster.run_stage(lab, &roll(&["upgrade", "kafka", version]));
        assert_running_version(lab, version, "2.7");
    }
    let written = read(&cluster.inventory);
    let is_edited = written.contains("version: 3.9.1, brokers: 5") && written.contains("# ours");
    assert!(is_edited, "{written}");
    cli.run(&["status"])
        .assert_success()
        .assert_contains(&["kafka 3.9.1 is not finalized", "stays at 2.7"]);

    cluster.run_stage(lab, &roll(&["upgrade", "kafka", "--finalize"]));
    assert_running_version(lab, "3.9.1", "3.9");
    cli.run(&["upgrade", "kafka", "2.7.0", "--yes"])
        .assert_code(6);
    cli.run(&["rollback", "--yes"]).assert_code(6);
}

/// Checks what each broker last logged. Unlike the files, that shows what is running.
fn assert_running_version(lab: &Lab, version: &str, protocol: &str) {
    for (prefix, expected) in [
        ("Kafka version: ", version),
        ("inter.broker.protocol.version = ", protocol),
    ] {
        let find = format!("grep -ho '{prefix}[0-9.]*' /var/log/kafka/kafka-broker.log* | tail -1");
        for host in HOSTS {
            assert_eq!(
                lab.on(host, &find),
                format!("{prefix}{expected}\n"),
                "on {host}"
            );
        }
    }
}

/// Checks that each partition of a topic has three replicas, and that the topic has exactly these
/// settings.
fn assert_three_replicas(cli: &Cli, inventory: &Path, topic: &str, config: &serde_json::Value) {
    let args = ["topics", "describe", topic, path_str(inventory), "--json"];
    let described = cli.run(&args).assert_success().stdout;
    let described: serde_json::Value = serde_json::from_str(&described).unwrap();
    let partitions = described["partitions"].as_array().unwrap();
    let replicas = |p: &serde_json::Value| p["replicas"].as_array().map(Vec::len);
    assert!(
        partitions.iter().all(|p| replicas(p) == Some(3)),
        "{described}"
    );
    assert_eq!(&described["config"], config, "{described}");
}

/// Raises a topic from one replica to three, which also removes its `min.insync.replicas` override.
fn raise_replication_factor(cli: &Cli, inventory: &Path) {
    let base = read(inventory);
    for rides in [
        "{ partitions: 2, replication: 1, config: { min.insync.replicas: 1 } }",
        "{ partitions: 2 }",
    ] {
        cli.write_inventory(&format!("{base}  rides: {rides}\n"));
        cli.deploy(inventory).assert_success();
        cli.assert_up_to_date(inventory);
    }
    assert_three_replicas(cli, inventory, "rides", &serde_json::json!({}));
}

/// Returns the run's events during the pause, and shortly before it.
fn list_events_during(output: &CommandOutput, pause: Pause) -> String {
    let from = pause.after.saturating_sub(2_000);
    let at = |event: &serde_json::Value| event["at_ms"].as_u64().unwrap_or_default();
    let events = output.events().0;
    let during = events
        .iter()
        .filter(|event| (from..=pause.after + pause.ms).contains(&at(event)));
    let lines: Vec<String> = during.map(ToString::to_string).collect();
    lines.join("\n")
}

fn read(inventory: &Path) -> String {
    std::fs::read_to_string(inventory).unwrap()
}
