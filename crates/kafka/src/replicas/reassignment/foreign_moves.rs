//! Distinguishes moves that sdtd started from those of other tools.

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::text_for_people::join_first;
use sdtd_plan_model::{ReplicaChange, ResourceChange, ServiceChange};

use crate::admin::OngoingReassignment;
use crate::members::MAX_LISTED_PARTITIONS;

/// Returns the replicas that a partition will have after these changes; `None` if they do not move
/// it.
pub fn planned_replicas(changes: &[&ResourceChange], topic: &str, index: i32) -> Option<Vec<i32>> {
    let batches = changes.iter().filter_map(|change| match &change.change {
        ServiceChange::Replicas(ReplicaChange::Move(batch)) => Some(&batch.moves),
        _ => None,
    });
    let mut moves = batches.flatten();
    let last = moves.rfind(|m| m.topic == topic && m.index == index);
    last.map(|moved| moved.to.clone())
}

/// Returns the problem that somebody else is moving these partitions; `None` if there are none.
/// `why` says in the message why this matters.
pub fn foreign_reassignments_problem(
    foreign: &[&OngoingReassignment],
    why: &str,
) -> Option<Problem> {
    if foreign.is_empty() {
        return None;
    }

    let names = foreign.iter().map(|moving| {
        let brokers: Vec<String> = moving.adding.iter().map(i32::to_string).collect();
        format!(
            "{}-{} (to broker {})",
            moving.topic,
            moving.partition,
            brokers.join(", ")
        )
    });
    let named = join_first(names, MAX_LISTED_PARTITIONS, "; ");
    let cause = format!("somebody else is moving replicas now, and {why}: {named}");
    let help = "wait for the end, or cancel these moves with the tool that began them (`kafka-reassign-partitions.sh --list` and `--cancel`); then run the same command again";
    Some(Problem::new(ErrorCode::ForeignMoves, cause).with_help(help))
}
