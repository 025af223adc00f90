//! sdtd gets SIGKILL at random times while real brokers move replicas under load.
//!
//! The simulator kills every other kind of change at each step (`../scenarios/interruptions.rs`).
//! Only here does a move go on by itself while no sdtd runs.

use std::collections::BTreeSet;
use std::path::Path;
use std::time::Duration;

use crate::support::cli::{Cli, RunningCommand};
use crate::support::harness::report_progress;
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;
use crate::support::load::{Load, SESSION_TIMEOUT_MS, assert_pause_within};
use crate::support::random::seeded_rng;

use super::main_job::Producer;

const SERVICES: &str = "services:\n  zookeeper: { servers: 3 }\n  kafka: { brokers: 3 }\n";
/// A load that writes 60 MB with three replicas, so that the moves take a while.
const BALLAST: &str = "--topic ballast --rate 100 --size 100000 --seconds 6 --partitions 12";
/// These are created together, and move in one batch with the ballast.
const SMALL_TOPICS: usize = 100;
const KILLS_PER_CHANGE: usize = 3;
const MAX_KILL_DELAY_MS: u64 = 5_000;

/// The same command must complete the change. No acknowledged message may be lost, and no throttle
/// may remain. Kafka's Java client writes too.
pub fn a_reassignment_continues_after_a_kill(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::on_laptop();
    let text = Inventory::new().with_services(SERVICES);
    let small_topics = String::from_iter((0..SMALL_TOPICS).map(|n| format!("  small-{n}: {{}}\n")));
    let inventory = cli.write_inventory(&format!(
        "drills: allowed\n{text}topics:\n  velib-stations: {{ partitions: 10 }}\n{small_topics}"
    ));
    cli.deploy(&inventory).assert_success();
    let fill = format!("drill load --record ballast {BALLAST}");
    cli.run(&fill.split(' ').collect::<Vec<_>>())
        .assert_success();

    let producer = Producer::start(&cli);
    let mut rng = seeded_rng();
    for brokers in ["5", "3"] {
        let scale = ["scale", "--brokers", brokers, "--throttle", "2M"];
        let args = [&scale[..], &["--yes", "--json"]].concat();
        let mut load = Load::start(&cli, &inventory, &format!("to-{brokers}"));
        load.mark_begin();
        let kills = (0..KILLS_PER_CHANGE)
            .take_while(|_| kill_during_moves(&cli, &args, rng.u64(..MAX_KILL_DELAY_MS)))
            .count();
        assert!(kills > 0, "the moves ended before the first kill");

        cli.run(&args).assert_success();
        load.mark_end();
        assert_repeat_changes_nothing(&cli, &inventory, &args);
        // A move that was in progress at a kill must not be mistaken for a higher replication factor.
        assert_eq!(count_replicas(&cli), BTreeSet::from([3]));

        // The check covers lost messages on every replica, the ISR, and leftover throttles.
        let pause = load.longest_pause();
        let verdict = load.finish();
        report_progress(&format!(
            "{brokers} brokers after {kills} kills: {} acknowledged, a pause of {} ms",
            verdict.acked, pause.ms
        ));
        // In-sync replicas stay throttled from a kill until the next run. Pauses of 5.6 s were seen.
        assert_pause_within(pause.ms, SESSION_TIMEOUT_MS);
    }
    producer.finish();
}

/// Starts a change, and kills it this many milliseconds after a move was seen. Returns
/// whether it was still running then.
fn kill_during_moves(cli: &Cli, args: &[&str], delay_ms: u64) -> bool {
    let mut running = RunningCommand::start(&mut cli.sdtd(args));
    let has_moves = || count_replicas(cli).iter().any(|count| *count > 3);
    while !running.has_exited() && !has_moves() {
        std::thread::sleep(Duration::from_millis(500));
    }
    std::thread::sleep(Duration::from_millis(delay_ms));

    if running.has_exited() {
        running.wait(600).assert_success();
        return false;
    }
    running.kill();
    true
}

fn assert_repeat_changes_nothing(cli: &Cli, inventory: &Path, args: &[&str]) {
    let events = cli.run(args).assert_success().events();
    let changed = |e: &&serde_json::Value| e["outcome"]["outcome"] == "changed";
    let changed: Vec<_> = events.named("step-finished").filter(changed).collect();
    assert!(
        changed.is_empty(),
        "{args:?}: a second run changed {changed:?}"
    );
    cli.assert_up_to_date(inventory);
}

/// Returns the numbers of replicas that partitions have. During a move, they include the new ones.
fn count_replicas(cli: &Cli) -> BTreeSet<usize> {
    let output = cli.run(&["topics", "list", "--json"]).assert_success();
    let topics: Vec<serde_json::Value> = serde_json::from_str(&output.stdout).unwrap();
    let partitions = topics
        .iter()
        .flat_map(|t| t["partitions"].as_array().unwrap());
    let counts = partitions.map(|partition| partition["replicas"].as_array().unwrap().len());
    counts.collect()
}
