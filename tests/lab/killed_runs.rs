//! sdtd gets SIGKILL at random times while it changes a cluster under load.
//!
//! The same command must then complete the change. No acknowledged message may be lost, no throttle
//! may remain, and no voter may be stopped while another is unavailable.
//!
//! sdtd is killed once in each test, and twenty times with `./test --full`.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::support::cli::{Cli, RunningCommand, path_str, run_with_timeout};
use crate::support::harness::is_exhaustive;
use crate::support::harness::report_progress;
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::quorum::{
    QuorumExpectation, QuorumWatch, ServerEvent, find_unsafe_stops, format_timeline,
};
use crate::support::load::{Load, ROLL_PAUSE_MS, SESSION_TIMEOUT_MS, assert_pause_within};
use crate::support::random::seeded_rng;

use super::replace::boot_with_empty_disk;

/// How often one change may be killed. Several kills share the cost of a load and its check.
const MAX_KILLS_PER_CHANGE: u64 = 5;
/// The seconds that a change may take.
const TIMEOUT: u64 = 600;

/// A kind of change, and the cluster that it starts from.
struct ChangeKind {
    name: &'static str,
    services: &'static str,
    /// The commands, which run in a cycle. If empty, a changed setting is deployed instead.
    ///
    /// Each command comes with the state that the other voters must be in when a voter is stopped.
    /// An ensemble that passes through two servers must restart both before either can serve.
    commands: &'static [(&'static [&'static str], QuorumExpectation)],
    /// Whether the cycle needs a new cluster to begin again.
    is_irreversible: bool,
    /// Whether the cluster gets enough data for replica moves to take a while.
    needs_ballast: bool,
    /// The latest kill time, in milliseconds.
    latest_kill_ms: u64,
    /// The milliseconds that writes may pause on an idle machine.
    pause: u64,
}

const CHANGE_KINDS: [ChangeKind; 5] = [
    ChangeKind {
        name: "roll",
        services: "services:\n  zookeeper: { servers: 3, config: { maxClientCnxns: 400 } }\n  \
                   kafka: { brokers: 3, config: { queued.max.requests: 400 } }\n",
        commands: &[],
        is_irreversible: false,
        needs_ballast: false,
        latest_kill_ms: 50_000,
        pause: ROLL_PAUSE_MS,
    },
    ChangeKind {
        name: "reassignment",
        services: "services:\n  zookeeper: { servers: 3 }\n  kafka: { brokers: 3 }\n",
        commands: &[
            (
                &["scale", "--brokers", "5", "--throttle", "2M"],
                QuorumExpectation::Serves,
            ),
            (
                &["scale", "--brokers", "3", "--throttle", "2M"],
                QuorumExpectation::Serves,
            ),
        ],
        is_irreversible: false,
        needs_ballast: true,
        latest_kill_ms: 60_000,
        // If a run is killed while replicas move, in-sync replicas stay throttled until the next
        // run. Pauses of 5.6 s were seen.
        pause: SESSION_TIMEOUT_MS,
    },
    ChangeKind {
        name: "growth",
        services: "services:\n  zookeeper: { servers: 1 }\n  kafka: { brokers: 3 }\n",
        commands: &[
            (&["scale", "--zookeepers", "3"], QuorumExpectation::Waits),
            (&["scale", "--zookeepers", "5"], QuorumExpectation::Serves),
            (&["scale", "--zookeepers", "3"], QuorumExpectation::Serves),
            (&["scale", "--zookeepers", "1"], QuorumExpectation::Waits),
        ],
        is_irreversible: false,
        needs_ballast: false,
        latest_kill_ms: 60_000,
        pause: SESSION_TIMEOUT_MS,
    },
    ChangeKind {
        name: "upgrade",
        services: "services:\n  zookeeper: { version: 3.6.2, servers: 3 }\n  kafka: { version: 2.7.0, brokers: 3 }\n",
        commands: &[
            (
                &["upgrade", "zookeeper", "3.8.4"],
                QuorumExpectation::Serves,
            ),
            // A downgrade is possible until the upgrade is finalized.
            (&["upgrade", "kafka", "3.9.1"], QuorumExpectation::Serves),
            (&["upgrade", "kafka", "2.7.0"], QuorumExpectation::Serves),
            (&["upgrade", "kafka", "3.9.1"], QuorumExpectation::Serves),
            (
                &["upgrade", "kafka", "--finalize"],
                QuorumExpectation::Serves,
            ),
        ],
        is_irreversible: true,
        needs_ballast: false,
        latest_kill_ms: 50_000,
        pause: ROLL_PAUSE_MS,
    },
    ChangeKind {
        name: "replace",
        // Each replaced host has a ZooKeeper server and a broker. A host without a broker would be
        // restored before most kill times.
        services: "services:\n  zookeeper: { servers: [pi1, pi2, pi3] }\n  \
                   kafka: { brokers: [pi1, pi2, pi3] }\n",
        commands: &[
            (
                &["replace", "pi2", "--throttle", "4M"],
                QuorumExpectation::Serves,
            ),
            (
                &["replace", "pi3", "--throttle", "4M"],
                QuorumExpectation::Serves,
            ),
            (
                &["replace", "pi1", "--throttle", "4M"],
                QuorumExpectation::Serves,
            ),
        ],
        is_irreversible: false,
        needs_ballast: true,
        latest_kill_ms: 35_000,
        pause: SESSION_TIMEOUT_MS + 10_000,
    },
];

/// The arguments of a load that writes 60 MB, with three replicas.
const BALLAST_ARGS: [&str; 10] = [
    "--topic",
    "ballast",
    "--rate",
    "100",
    "--size",
    "100000",
    "--seconds",
    "6",
    "--partitions",
    "12",
];

pub fn a_roll_continues_after_a_kill(lab: &mut Lab) {
    kill_during_changes(lab, "roll");
}

pub fn a_reassignment_continues_after_a_kill(lab: &mut Lab) {
    kill_during_changes(lab, "reassignment");
}

pub fn scaling_zookeeper_continues_after_a_kill(lab: &mut Lab) {
    kill_during_changes(lab, "growth");
}

pub fn an_upgrade_continues_after_a_kill(lab: &mut Lab) {
    kill_during_changes(lab, "upgrade");
}

pub fn a_replacement_continues_after_a_kill(lab: &mut Lab) {
    kill_during_changes(lab, "replace");
}

/// Changes the cluster of this kind again and again, until sdtd has been killed often enough.
fn kill_during_changes(lab: &mut Lab, name: &str) {
    let kind = CHANGE_KINDS.iter().find(|kind| kind.name == name).unwrap();
    let wanted_kills = if is_exhaustive() { 20 } else { 1 };
    let mut rng = seeded_rng();

    let (mut kills, mut change) = (0, 0);
    let mut cluster = TestCluster::new(lab, kind);
    while kills < wanted_kills {
        if kind.is_irreversible && change > 0 && change % kind.commands.len() == 0 {
            cluster = TestCluster::new(lab, kind);
        }
        let max_kills = (wanted_kills - kills).min(rng.u64(1..=MAX_KILLS_PER_CHANGE));
        kills += cluster.run_change_with_kills(lab, change, max_kills, &mut rng);
        change += 1;
    }
    report_progress(&format!("{kills} kills in {change} changes"));
}

/// A deployed cluster, and the kind of change that is tested on it.
struct TestCluster {
    kind: &'static ChangeKind,
    cli: Cli,
    inventory: PathBuf,
}

impl TestCluster {
    fn new(lab: &mut Lab, kind: &'static ChangeKind) -> Self {
        lab.reset_hosts();
        let cli = Cli::new();
        let inventory = cli.write_inventory(&Inventory::new().with_services(kind.services));
        cli.deploy(&inventory).assert_success();

        if kind.needs_ballast {
            let allowed = format!("drills: allowed\n{}", read(&inventory));
            let (allowed, record) = (cli.write("ballast.yaml", &allowed), cli.path("ballast"));
            let args = [
                "drill",
                "load",
                path_str(&allowed),
                "--record",
                path_str(&record),
            ];
            cli.run(&[&args[..], &BALLAST_ARGS].concat())
                .assert_success();
        }

        Self {
            kind,
            cli,
            inventory,
        }
    }

    /// Returns the arguments of the nth change, and the required state of other voters. For a
    /// deploy, this also edits the inventory.
    fn prepare_change(&self, n: usize) -> (Vec<&str>, QuorumExpectation) {
        let path = path_str(&self.inventory);
        let commands = self.kind.commands;
        if commands.is_empty() {
            let (old, new) = if n.is_multiple_of(2) {
                ("400", "401")
            } else {
                ("401", "400")
            };
            self.cli
                .write_inventory(&read(&self.inventory).replace(old, new));
            return (
                vec!["deploy", path, "--yes", "--json"],
                QuorumExpectation::Serves,
            );
        }

        let (command, required) = commands[n % commands.len()];
        ([command, &[path, "--yes", "--json"]].concat(), required)
    }

    /// Runs a change under load, kills it up to `max_kills` times, and completes it. Returns the
    /// number of kills.
    fn run_change_with_kills(
        &self,
        lab: &mut Lab,
        n: usize,
        max_kills: u64,
        rng: &mut fastrand::Rng,
    ) -> u64 {
        let (args, required) = self.prepare_change(n);
        let mut load = Load::start(
            &self.cli,
            &self.inventory,
            &format!("{}-{n}", self.kind.name),
        );
        load.mark_begin();
        if let ["replace", host, ..] = args[..] {
            lab.run(&["kill", host]);
            boot_with_empty_disk(lab, host);
        }

        let watch = QuorumWatch::start();
        let mut kill_times = Vec::new();
        for _ in 0..max_kills {
            let at = rng.u64(300..self.kind.latest_kill_ms);
            if !self.start_and_kill(&args, at) {
                // The change ended before the kill.
                break;
            }
            kill_times.push(at);
        }

        let output = run_with_timeout(&mut self.cli.sdtd(&args), TIMEOUT).assert_success();
        load.mark_end();
        self.assert_repeat_changes_nothing(&args);
        self.assert_three_replicas();

        let timeline = watch.stop(lab, &self.cli);
        let stops = timeline
            .iter()
            .filter(|e| e.event == ServerEvent::Stopped)
            .count();
        let restarts = args[0] == "deploy" || args.iter().any(|word| word.contains("zookeeper"));
        assert!(
            stops >= 2 || !restarts,
            "{args:?}: only {stops} voters were stopped, too few to check"
        );
        let violations = find_unsafe_stops(&timeline, required);
        assert!(
            violations.is_empty(),
            "{args:?}, killed after {kill_times:?} ms: {violations:?}\n{}",
            format_timeline(&timeline)
        );

        // The check covers lost messages on every replica, the ISR, and leftover throttles.
        let pause = load.longest_pause();
        let verdict = load.finish();
        report_progress(&format!(
            "killed: {}: after {kill_times:?} ms, then done in {:.1} s; {stops} stops of voters; {} acknowledged, {} not, a partition's pause of {} ms, of {}",
            args[..args.len() - 3].join(" "),
            output.took.as_secs_f64(),
            verdict.acked,
            verdict.unsure.present + verdict.unsure.absent,
            pause.ms,
            self.kind.pause,
        ));
        assert_pause_within(pause.ms, self.kind.pause);
        u64::try_from(kill_times.len()).unwrap()
    }

    /// Checks that repeating the command changes nothing, and that the plan is empty.
    fn assert_repeat_changes_nothing(&self, args: &[&str]) {
        let again = run_with_timeout(&mut self.cli.sdtd(args), TIMEOUT).assert_success();
        let events = again.events();
        let changed = |e: &&serde_json::Value| e["outcome"]["outcome"] == "changed";
        let changed: Vec<_> = events.named("step-finished").filter(changed).collect();
        assert!(
            changed.is_empty(),
            "{args:?}: a second run changed {changed:?}"
        );
        self.cli.assert_up_to_date(&self.inventory);
    }

    /// Checks that each partition still has three replicas. A move that was in progress at a kill
    /// must not be mistaken for a higher replication factor.
    fn assert_three_replicas(&self) {
        let args = ["topics", "list", path_str(&self.inventory), "--json"];
        let output = self.cli.run(&args).assert_success();
        let topics: serde_json::Value = serde_json::from_str(&output.stdout).unwrap();
        let mut partitions = 0;
        for topic in topics.as_array().unwrap() {
            for partition in topic["partitions"].as_array().unwrap() {
                let replicas = partition["replicas"].as_array().unwrap().len();
                assert_eq!(replicas, 3, "{}: {partition}", topic["name"]);
                partitions += 1;
            }
        }
        assert!(partitions > 0, "no partition was seen");
    }

    /// Starts a change, and kills it after this many milliseconds. Returns whether it was still
    /// running.
    fn start_and_kill(&self, args: &[&str], after: u64) -> bool {
        let mut running = RunningCommand::start(&mut self.cli.sdtd(args));
        while running.elapsed() < Duration::from_millis(after) && !running.has_exited() {
            std::thread::sleep(Duration::from_millis(5));
        }
        if running.has_exited() {
            running.wait(TIMEOUT).assert_success();
            return false;
        }
        running.kill();
        true
    }
}

fn read(inventory: &Path) -> String {
    std::fs::read_to_string(inventory).unwrap()
}
