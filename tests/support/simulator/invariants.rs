//! Invariants: a run does exactly the planned steps, and the hosts' final state does not depend on
//! how it was reached.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_facts::Ledger;
use sdtd_model::id::HostName;
use sdtd_plan_model::{Plan, Step};
use sdtd_testkit::fake_host::{FakeCluster, FakeHostState};

/// Asserts that every step done was planned and, if `is_complete`, that every planned step was
/// done.
pub fn assert_steps_match_plans(plans: &[&Plan], done: &[String], is_complete: bool) {
    let waves = || plans.iter().flat_map(|plan| &plan.waves);
    let mut planned: BTreeMap<String, i64> = BTreeMap::new();
    for batch in waves().flat_map(|wave| &wave.batches) {
        for step in &batch.steps {
            *planned
                .entry(format!("{}: {step}", batch.host))
                .or_default() += 1;
        }
    }
    for line in done {
        *planned.entry(line.clone()).or_default() -= 1;
    }
    let unplanned: Vec<_> = planned.iter().filter(|(_, n)| **n < 0).collect();
    assert!(unplanned.is_empty(), "done and not planned: {unplanned:?}");

    // Conditional waves may be skipped.
    let provided = waves().filter(|wave| wave.provided.is_some());
    for batch in provided.flat_map(|wave| &wave.batches) {
        for step in &batch.steps {
            planned.remove(&format!("{}: {step}", batch.host));
        }
    }
    let left: Vec<_> = planned.iter().filter(|(_, n)| **n > 0).collect();
    assert!(
        !is_complete || left.is_empty(),
        "planned and not done: {left:?}"
    );
}

/// The part of the hosts' state that must not depend on the history of runs.
#[derive(Debug, PartialEq)]
pub struct ClusterSnapshot(BTreeMap<HostName, String>);

impl ClusterSnapshot {
    /// Captures files, folders, links, packages, users and units, without pids.
    pub fn of(world: &FakeCluster) -> Self {
        let capture_host = |(host, state): (&HostName, &FakeHostState)| {
            let units: BTreeSet<_> = state
                .units
                .iter()
                .map(|(unit, fact)| (unit, fact.active, fact.enabled, &fact.running))
                .collect();

            // A ledger is append-only, so compare its normalized form.
            let mut files = state.files.clone();
            let ledgers = files
                .iter_mut()
                .filter(|(path, _)| path.ends_with("/ledger"));
            for (_, file) in ledgers {
                file.text = Ledger::parse(&file.text).to_text();
            }
            let text = format!(
                "{:#?}\n{:#?}\n{:#?}\n{:?}\n{:?}\n{:?}\n{units:#?}",
                files, state.dirs, state.links, state.users, state.store, state.incoming
            );
            (host.clone(), text)
        };
        Self(world.hosts.iter().map(capture_host).collect())
    }

    /// Asserts that two snapshots are equal, and shows only the lines that differ.
    #[track_caller]
    pub fn assert_same(&self, expected: &Self, context: &str) {
        for (host, text) in &self.0 {
            let [ours, theirs] = [text, &expected.0[host]].map(|text| text.replace("\\n", "\n"));
            let diff = similar::TextDiff::from_lines(&theirs, &ours);
            assert!(
                ours == theirs,
                "{context}: {host}:\n{}",
                diff.unified_diff()
            );
        }
    }
}

/// Whether a line of the step log is a unit step. Summaries show those in order.
pub fn is_unit_step(plan: &Plan, line: &str) -> bool {
    let batches = plan.waves.iter().flat_map(|wave| &wave.batches);
    let mut units = batches.flat_map(|batch| {
        let unit = |step: &&Step| matches!(step, Step::Unit { .. });
        batch
            .steps
            .iter()
            .filter(unit)
            .map(move |step| format!("{}: {step}", batch.host))
    });
    units.any(|unit| unit == line)
}
