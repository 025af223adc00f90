//! Assigns replicas to brokers when brokers join or leave, or a topic's replication factor changes.
//! Pure.
//!
//! The result is the set of brokers of each partition. Among all assignments that satisfy the rules
//! below, one that copies the fewest replicas is chosen. It is computed as a minimum-cost flow
//! ([`cycles`]), not by heuristics. Ties are broken by the spread of topics, then of bytes.
//!
//! The rules, by priority:
//! 1. A partition has its desired number of replicas, each on a different broker that stays.
//! 2. When balancing, replicas span as many failure domains ("units": racks, or hosts without a
//!    rack) as possible. Otherwise they span no fewer than before; if they can't, nothing is moved.
//! 3. When balancing, every broker holds the floor or the ceiling of replicas / brokers.
//! 4. As few replicas as possible are copied. If no broker leaves, no replication factor changes,
//!    and units do not matter, that is the sum over all brokers of max(0, target - current).
//! 5. A replica that stays keeps its position in the list, so that leaders stay. Then leaders are
//!    balanced by reordering alone, which copies nothing.
//!
//! Rule 4 is exact if each of a partition's replicas must be in a different unit, or if units do
//! not matter. For partitions with more replicas than units it may miss the minimum, since the
//! problem is then no plain flow; the tests measure how often, by exhaustive search. In clusters of
//! hundreds of brokers, the search for improvements stops when its work budget is spent.

mod assignable;
mod cycles;
mod even;
mod fill;
mod leaders;
mod obstacle;
mod shift_edges;
mod state;
#[cfg(test)]
mod tests;

use sdtd_plan_model::MovedPartition;

pub use assignable::{AssignableBroker, AssignedPartition, AssignmentGoal};
pub use obstacle::{MoveObstacle, disk_space_obstacles};

use shift_edges::ShiftEdges;
use state::AssignmentState;

/// The result of a replica assignment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AssignmentOutcome {
    /// The partitions that change, sorted by the bytes to copy (the most first), then by name.
    pub moves: Vec<MovedPartition>,
    /// How many replicas are copied.
    pub replicas: usize,
    /// How many bytes are copied.
    pub bytes: u64,
}

/// Computes a replica assignment that reaches `goal` with the least copying. The result does not
/// depend on the order of the input.
///
/// # Errors
/// All [`MoveObstacle`]s together, such as too few brokers or too little disk space.
pub fn assign_replicas(
    brokers: &[AssignableBroker],
    partitions: &[AssignedPartition],
    goal: AssignmentGoal,
) -> Result<AssignmentOutcome, Vec<MoveObstacle>> {
    let obstacles = obstacle::find_obstacles(brokers, partitions);
    if !obstacles.is_empty() {
        return Err(obstacles);
    }

    let mut assignment = AssignmentState::new(brokers, partitions, goal);
    fill::fill_partitions(&mut assignment);
    fill::separate_racks(&mut assignment);

    if goal == AssignmentGoal::Balance {
        // Single moves need the edge counts only if brokers share a rack or host.
        let mut edges = assignment
            .has_shared_units()
            .then(|| ShiftEdges::new(&assignment));
        even::even_out_loads(&mut assignment, &mut edges);
        cycles::improve_assignment(&mut assignment, edges);
    }

    let mut lists = assignment.replica_lists();
    leaders::even_out_leaders(&assignment, &mut lists, goal);

    let outcome = collect_outcome(&assignment, lists);
    let obstacles = disk_space_obstacles(brokers, &obstacle::incoming_bytes(&outcome.moves));
    if obstacles.is_empty() {
        Ok(outcome)
    } else {
        Err(obstacles)
    }
}

fn collect_outcome(assignment: &AssignmentState<'_>, lists: Vec<Vec<usize>>) -> AssignmentOutcome {
    let mut moves = Vec::new();
    for (part, list) in assignment.parts.iter().zip(lists) {
        let partition = part.given;
        let to: Vec<i32> = list.into_iter().map(|slot| assignment.ids[slot]).collect();
        if to != partition.replicas {
            moves.push(MovedPartition {
                topic: partition.topic.clone(),
                index: partition.index,
                from: partition.replicas.clone(),
                to,
                bytes: partition.bytes,
            });
        }
    }
    moves.sort_by(|a, b| {
        let by_bytes = b.copied_bytes().cmp(&a.copied_bytes());
        by_bytes.then_with(|| (&a.topic, a.index).cmp(&(&b.topic, b.index)))
    });
    AssignmentOutcome {
        replicas: moves.iter().map(|m| m.added_brokers().count()).sum(),
        bytes: moves.iter().map(MovedPartition::copied_bytes).sum(),
        moves,
    }
}
