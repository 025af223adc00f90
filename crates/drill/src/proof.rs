//! Proves from observations that a fault took effect. Without evidence, the drill fails.

use std::collections::BTreeSet;

use serde::Serialize;

use sdtd_model::text_for_people::count_noun;

use super::drill_host::{UnitProcess, UnitProcesses};
use super::drill_spec::{DrillSpec, FaultSpec, InSyncExpectation};

/// What was observed around a fault.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct FaultObservations {
    /// The target's processes before the fault.
    pub before: UnitProcesses,
    /// The processes at the last observation.
    pub now: UnitProcesses,
    /// Units whose process has ended since.
    pub gone: BTreeSet<String>,
    /// Units whose process was paused.
    pub still: BTreeSet<String>,
    /// Whether the target's port accepted connections before the fault.
    pub was_open: bool,
    /// Whether the target's port was ever unreachable during the fault.
    pub closed: bool,
    /// How many partitions of the load's topic the target led before the fault.
    pub led: usize,
    /// How often the peers reported the state of the target's replicas.
    pub looks: u32,
    /// The highest number of the target's replicas that were out of sync.
    pub behind: usize,
    /// The least free space on the target's disk, in KiB.
    pub room: Option<u64>,
    /// The peer that took over the target's role.
    pub moved_to: Option<String>,
    /// What was observed of a restart that was killed.
    pub run: Option<KilledRun>,
    /// What was observed of a move that was killed.
    pub moved: Option<KilledMove>,
    /// How messages were lost on purpose, in sentences.
    pub lost: Vec<String>,
}

/// What was observed of a rolling restart in which sdtd was killed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct KilledRun {
    /// Whether the run was still alive when it was killed.
    pub alive: bool,
    /// How many members the run had restarted.
    pub restarted: usize,
    /// The number of members to restart.
    pub of: usize,
    /// The exit code of the second run; `None` if it timed out or was killed.
    pub again: Option<i32>,
}

/// What was observed of a move of replicas in which sdtd was killed.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct KilledMove {
    /// Whether the run was still alive when it was killed.
    pub alive: bool,
    /// For how many partitions data had begun to move.
    pub begun: usize,
    /// How many partitions had all replicas in sync after the second run.
    pub done: usize,
    /// The total number of partitions, with which `begun` and `done` are compared.
    pub of: usize,
    /// The exit code of the second run; `None` if it timed out or was killed.
    pub again: Option<i32>,
}

/// The evidence that a fault really happened, and the evidence that is missing.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct FaultProof {
    /// The observed evidence of the fault, in sentences.
    pub seen: Vec<String>,
    /// What should have been observed and was not.
    pub missing: Vec<String>,
}

impl FaultProof {
    /// Adds `seen` to the evidence if the condition holds, else adds `missing` to the missing
    /// evidence.
    fn record_evidence(&mut self, holds: bool, seen: String, missing: &str) {
        if holds {
            self.seen.push(seen);
        } else {
            self.missing
                .push(format!("the fault was not observed: {missing}"));
        }
    }
}

impl FaultObservations {
    /// Records the present processes, and which units have lost their process or have it paused.
    pub fn note_processes(&mut self, now: UnitProcesses) {
        for (unit, process) in &now {
            let had = self.before.get(unit).copied().flatten();
            if had.is_some() && !is_same_optional(had, *process) {
                self.gone.insert(unit.clone());
            }
            if process.is_some_and(|p| p.state == 'T') {
                self.still.insert(unit.clone());
            }
        }
        self.now.extend(now);
    }

    /// Whether all units run again and are not paused; if the fault ends processes, they must be
    /// new ones.
    #[must_use]
    pub fn is_recovered(&self, fault: FaultSpec) -> bool {
        self.before.iter().all(|(unit, had)| {
            let now = self.now.get(unit).copied().flatten();
            let runs = now.is_some_and(|p| p.state != 'T');
            runs && (!ends_processes(fault) || !is_same_optional(*had, now))
        })
    }
}

fn ends_processes(fault: FaultSpec) -> bool {
    matches!(
        fault,
        FaultSpec::Kill | FaultSpec::StopAndStart | FaultSpec::PowerOff
    )
}

/// Whether both are the same process, or both are `None`.
fn is_same_optional(one: Option<UnitProcess>, other: Option<UnitProcess>) -> bool {
    match (one, other) {
        (Some(one), Some(other)) => one.is_same_process(&other),
        (None, None) => true,
        _ => false,
    }
}

/// Compares the observations with what the fault must cause. Returns the evidence, and what is
/// missing of it.
#[must_use]
pub fn prove_fault(drill: &DrillSpec, observations: &FaultObservations) -> FaultProof {
    let mut proof = FaultProof::default();
    match drill.fault {
        FaultSpec::KillSdtd => prove_killed_run(&mut proof, observations.run.as_ref()),
        FaultSpec::KillMove => prove_killed_move(&mut proof, observations.moved.as_ref()),
        FaultSpec::Lose => proof.seen.clone_from(&observations.lost),
        FaultSpec::CutNetwork => {
            let cause = "its port must answer this machine before the fault and not during it";
            let closed = observations.was_open && observations.closed;
            proof.record_evidence(closed, "its port did not answer".to_owned(), cause);
        }
        FaultSpec::DiskFull => {
            let cause = match observations.room {
                Some(room) => format!("its disk had {room} KiB free"),
                None => "the free space of its disk is unknown".to_owned(),
            };
            let sign = "its disk was full".to_owned();
            proof.record_evidence(observations.room == Some(0), sign, &cause);
        }
        FaultSpec::Pause => record_effect_on_units(
            &mut proof,
            observations,
            &observations.still,
            "was paused",
            "a paused process",
        ),
        FaultSpec::Kill | FaultSpec::StopAndStart | FaultSpec::PowerOff => {
            record_effect_on_units(
                &mut proof,
                observations,
                &observations.gone,
                "ended",
                "a new process",
            );
            let back = observations.is_recovered(drill.fault);
            let what = "came back as a new process".to_owned();
            proof.record_evidence(back, what, "it did not come back as a new process");
        }
    }

    if observations.led > 0 {
        let led = count_noun(observations.led, "partition");
        proof.seen.push(format!("it was the leader of {led}"));
    }

    match drill.expect.in_sync {
        None => {}
        Some(InSyncExpectation::Shrinks) => {
            let sign = format!("{} of its replicas fell out of sync", observations.behind);
            proof.record_evidence(
                observations.behind > 0,
                sign,
                "none of its replicas fell out of sync",
            );
        }
        Some(InSyncExpectation::Keeps) => {
            if observations.behind > 0 {
                let behind = observations.behind;
                let cause = format!(
                    "{behind} of its replicas fell out of sync, but all should have stayed in sync"
                );
                proof.missing.push(cause);
            } else {
                let sign = format!(
                    "its replicas stayed in sync in {} checks",
                    observations.looks
                );
                let cause = "the other members did not report its replicas";
                proof.record_evidence(observations.looks > 0, sign, cause);
            }
        }
    }

    if drill.expect.moves {
        let successor = observations.moved_to.clone().unwrap_or_default();
        let cause = "no other member took over from it";
        proof.record_evidence(
            observations.moved_to.is_some(),
            format!("{successor} took over"),
            cause,
        );
    }
    proof
}

/// Adds to the proof whether all units that ran before the fault are among `affected_units`.
fn record_effect_on_units(
    proof: &mut FaultProof,
    observations: &FaultObservations,
    affected_units: &BTreeSet<String>,
    did: &str,
    sign: &str,
) {
    let had = observations
        .before
        .iter()
        .filter(|(_, process)| process.is_some());
    let had: Vec<(&String, &Option<UnitProcess>)> = had.collect();
    let named: Vec<String> = had
        .iter()
        .filter_map(|(unit, process)| Some(format!("{unit} ({})", process.as_ref()?.pid)))
        .collect();

    let all = !had.is_empty() && had.iter().all(|(unit, _)| affected_units.contains(*unit));
    let observation = format!("{} {did}", named.join(", "));
    let cause = if had.is_empty() {
        "it had no process before".to_owned()
    } else {
        format!("{sign} was not observed for {}", named.join(", "))
    };
    proof.record_evidence(all, observation, &cause);
}

fn prove_killed_run(proof: &mut FaultProof, run: Option<&KilledRun>) {
    let none = KilledRun::default();
    let run = run.unwrap_or(&none);
    let middle = run.alive && run.restarted > 0 && run.restarted < run.of;
    let KilledRun { restarted, of, .. } = run;
    let sign = format!("the run was killed when {restarted} of {of} had been restarted");
    let cause = format!(
        "the run was not killed in the middle: {restarted} of {of} had been restarted, and it {}",
        if run.alive { "continued" } else { "was over" }
    );
    proof.record_evidence(middle, sign, &cause);
    prove_second_run(proof, run.again);
}

fn prove_killed_move(proof: &mut FaultProof, run: Option<&KilledMove>) {
    let none = KilledMove::default();
    let run = run.unwrap_or(&none);
    let KilledMove {
        begun, done, of, ..
    } = *run;
    let sign = format!("the run was killed when {begun} of {of} partitions had begun to move");
    let cause = "the run ended before it was killed, or nothing moved";
    proof.record_evidence(run.alive && begun > 0, sign, cause);

    prove_second_run(proof, run.again);
    if done == of {
        let sign = format!("{of} partitions have their replicas");
        proof.seen.push(sign);
    } else {
        let sign = format!("{done} of {of} partitions have their replicas");
        proof.missing.push(sign);
    }
}

fn prove_second_run(proof: &mut FaultProof, again: Option<i32>) {
    if again == Some(0) {
        proof.seen.push("the next run completed".to_owned());
    } else {
        let how = again.map_or_else(|| "did not end".to_owned(), |c| format!("ended with {c}"));
        let sign = format!("the next run {how}");
        proof.missing.push(sign);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OLD_PROCESS: Option<UnitProcess> = Some(UnitProcess {
        pid: 7,
        state: 'S',
        start: 100,
    });
    const PAUSED_PROCESS: Option<UnitProcess> = Some(UnitProcess {
        pid: 7,
        state: 'T',
        start: 100,
    });
    /// Another process that reuses the PID of `OLD_PROCESS`.
    const NEW_PROCESS: Option<UnitProcess> = Some(UnitProcess {
        pid: 7,
        state: 'S',
        start: 900,
    });

    fn drill(words: &str) -> DrillSpec {
        let text = format!(
            "title: t\ntarget: {{ roles: [mill.pump], which: {{ is: quorum_leader }} }}\n{words}"
        );
        DrillSpec::parse("d", "d.yaml", &text).unwrap()
    }

    fn seen(looks: &[Option<UnitProcess>]) -> FaultObservations {
        let one =
            |process: Option<UnitProcess>| UnitProcesses::from([("pump".to_owned(), process)]);
        let mut seen = FaultObservations {
            before: one(OLD_PROCESS),
            ..FaultObservations::default()
        };
        looks
            .iter()
            .for_each(|process| seen.note_processes(one(*process)));
        seen
    }

    fn missing(words: &str, observations: &FaultObservations) -> String {
        prove_fault(&drill(words), observations).missing.join("; ")
    }

    #[test]
    fn kill_is_proven_only_by_a_new_process() {
        assert_eq!(missing("do: kill", &seen(&[None, NEW_PROCESS])), "");
        assert_eq!(
            missing("do: kill", &seen(&[OLD_PROCESS, NEW_PROCESS])),
            "",
            "it came back between two looks"
        );
        let nothing = missing("do: kill", &seen(&[OLD_PROCESS, OLD_PROCESS]));
        assert!(nothing.starts_with(
            "the fault was not observed: a new process was not observed for pump (7)"
        ));
        assert!(missing("do: kill", &seen(&[])).contains("the fault was not observed"));
        assert!(missing("do: kill", &seen(&[OLD_PROCESS, None])).contains("did not come back"));
        let none = FaultObservations::default();
        assert!(missing("do: kill", &none).contains("it had no process before"));
    }

    #[test]
    fn pause_is_proven_by_a_stopped_process() {
        let words = "do: pause\nseconds: 10";
        assert_eq!(missing(words, &seen(&[PAUSED_PROCESS, OLD_PROCESS])), "");
        assert!(
            missing(words, &seen(&[OLD_PROCESS, OLD_PROCESS]))
                .contains("a paused process was not observed")
        );
        let keeps = "do: pause\nseconds: 10\nexpect: { in-sync: keeps }";
        let mut good = seen(&[PAUSED_PROCESS, OLD_PROCESS]);
        assert!(missing(keeps, &good).contains("did not report its replicas"));
        good.looks = 5;
        assert_eq!(missing(keeps, &good), "");
        let shrinks = "do: pause\nseconds: 10\nexpect: { in-sync: shrinks }";
        assert!(missing(shrinks, &good).contains("none of its replicas fell out of sync"));
        good.behind = 2;
        assert_eq!(missing(shrinks, &good), "");
        assert!(missing(keeps, &good).contains("2 of its replicas fell out of sync"));
    }

    #[test]
    fn network_cut_is_proven_by_a_port_that_becomes_unreachable() {
        let words = "do: cut-network\nseconds: 10";
        let state = |was_open, closed| FaultObservations {
            was_open,
            closed,
            ..seen(&[OLD_PROCESS])
        };
        assert_eq!(missing(words, &state(true, true)), "");
        for (was_open, closed) in [(true, false), (false, true), (false, false)] {
            assert!(
                missing(words, &state(was_open, closed)).contains("the fault was not observed")
            );
        }
    }

    #[test]
    fn full_disk_is_proven_by_zero_free_space() {
        let words = "do: disk-full\nseconds: 10";
        let state = |room| FaultObservations {
            room,
            ..seen(&[OLD_PROCESS, NEW_PROCESS])
        };
        assert_eq!(missing(words, &state(Some(0))), "");
        assert!(missing(words, &state(Some(4))).contains("its disk had 4 KiB free"));
        assert!(missing(words, &state(None)).contains("is unknown"));
    }

    #[test]
    fn expected_failover_must_be_observed() {
        let words = "do: kill\nexpect: { moves: true }";
        let mut seen = seen(&[None, NEW_PROCESS]);
        assert!(missing(words, &seen).contains("no other member took over"));
        seen.moved_to = Some("mill.pump@b".to_owned());
        assert_eq!(missing(words, &seen), "");
    }

    #[test]
    fn killed_move_must_have_begun_and_be_completed_by_the_next_run() {
        let run = |alive, begun, done, again| {
            let moved = Some(KilledMove {
                alive,
                begun,
                done,
                of: 4,
                again,
            });
            let seen = FaultObservations {
                moved,
                ..FaultObservations::default()
            };
            missing("do: kill-move", &seen)
        };
        assert_eq!(run(true, 4, 4, Some(0)), "");
        assert!(run(true, 0, 4, Some(0)).contains("nothing moved"));
        assert!(run(false, 4, 4, Some(0)).contains("the run ended before"));
        assert!(run(true, 4, 3, Some(0)).contains("3 of 4 partitions have their replicas"));
        assert!(run(true, 4, 4, Some(1)).contains("ended with 1"));
    }

    #[test]
    fn killed_restart_must_be_partial_and_be_completed_by_the_next_run() {
        let run = |alive, restarted, again| {
            let run = Some(KilledRun {
                alive,
                restarted,
                of: 3,
                again,
            });
            missing(
                "do: kill-sdtd",
                &FaultObservations {
                    run,
                    ..FaultObservations::default()
                },
            )
        };
        assert_eq!(run(true, 1, Some(0)), "");
        assert!(run(true, 0, Some(0)).contains("not killed in the middle: 0 of 3"));
        assert!(run(true, 3, Some(0)).contains("3 of 3"));
        assert!(run(false, 1, Some(0)).contains("and it was over"));
        assert!(run(true, 1, Some(1)).contains("ended with 1"));
        assert!(run(true, 1, None).contains("did not end"));
    }
}
