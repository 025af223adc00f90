//! Balances the brokers' replica counts by moving one replica at a time from the fullest broker to
//! the emptiest.

use std::cmp::Reverse;

use super::shift_edges::{ReplicaShift, ShiftEdges};
use super::state::AssignmentState;

/// How many of a broker's partitions are compared to find the best one to move. If the broker has
/// more, they are sampled.
const MAX_SAMPLE_SIZE: usize = 64;

/// Moves replicas from full to empty brokers until loads are even or none can move; updates `edges`
/// if it is given. Unless racks restrict the moves, this copies as few replicas as possible.
pub(super) fn even_out_loads(assignment: &mut AssignmentState<'_>, edges: &mut Option<ShiftEdges>) {
    let (min_load, max_load) = assignment.even_loads();
    while let Some(shift) = next_shift(assignment, edges.as_ref(), min_load, max_load) {
        match edges {
            Some(edges) => edges.apply_shift(assignment, shift),
            None => {
                assignment.remove_replica(shift.partition, shift.from);
                assignment.add_replica(shift.partition, shift.to);
            }
        }
    }
}

/// Returns a replica move that brings brokers' replica counts closer to `min_load..=max_load`;
/// `None` if no move would help.
fn next_shift(
    assignment: &AssignmentState<'_>,
    edges: Option<&ShiftEdges>,
    min_load: usize,
    max_load: usize,
) -> Option<ReplicaShift> {
    let sort_key = |slot: &usize| {
        let load = assignment.load_of(*slot);
        (Reverse(load), Reverse(assignment.bytes[*slot]), *slot)
    };
    let can_move =
        |from: usize, to: usize| edges.is_none_or(|e| e.cheapest_cost(from, to).is_some());

    // The fullest and the emptiest broker nearly always work, and are found without sorting.
    let mut order: Vec<usize> = (0..assignment.ids.len()).collect();
    let first = order.iter().copied().min_by_key(sort_key)?;
    let last = order.iter().copied().max_by_key(sort_key)?;
    let full = assignment.load_of(first);
    let empty = assignment.load_of(last);
    if full <= max_load && empty >= min_load {
        return None;
    }
    if full >= empty + 2
        && can_move(first, last)
        && let Some(n) = best_shift(assignment, first, last, None)
    {
        return Some(ReplicaShift {
            partition: n,
            from: first,
            to: last,
        });
    }

    order.sort_by_key(sort_key);
    for from in &order {
        for to in order.iter().rev() {
            let full = assignment.load_of(*from);
            let empty = assignment.load_of(*to);
            let helps = full > max_load && empty < max_load || full > min_load && empty < min_load;
            if !helps || full < empty + 2 {
                break;
            }
            if !can_move(*from, *to) {
                continue;
            }
            if let Some(n) = best_shift(assignment, *from, *to, None) {
                return Some(ReplicaShift {
                    partition: n,
                    from: *from,
                    to: *to,
                });
            }
        }
    }
    None
}

/// Limits the search for a partition to move: the move must have a given cost, and some partitions
/// are excluded.
#[derive(Clone, Copy)]
pub(super) struct ShiftRestriction<'a> {
    /// The cost that the move must have: the change in replicas to copy.
    pub(super) cost: i32,
    /// The indexes of partitions that must not be chosen.
    pub(super) excluded: &'a [usize],
}

/// Returns the index of the best partition to move from slot `from` to slot `to`; `None` if none
/// can be moved.
///
/// Moves are ranked by cost, then by whether they spread replicas over more racks, then by how
/// unevenly the topic is spread for its size, then by how well they balance the bytes.
pub(super) fn best_shift(
    assignment: &AssignmentState<'_>,
    from: usize,
    to: usize,
    restriction: Option<ShiftRestriction<'_>>,
) -> Option<usize> {
    let steps = assignment
        .load_of(from)
        .abs_diff(assignment.load_of(to))
        .max(1) as u64;
    let ideal = assignment.bytes[from].saturating_sub(assignment.bytes[to]) / steps;

    let rank_move = |n: usize| {
        let cost = assignment.shift_cost(n, from, to)?;
        if restriction.is_some_and(|only| only.cost != cost || only.excluded.contains(&n)) {
            return None;
        }
        let part = &assignment.parts[n];
        let topic = &assignment.of_topic[part.topic];
        let spreads_racks = assignment.shares_unit(n, from, Some(from))
            && !assignment.shares_unit(n, to, Some(from));
        // A ratio, since by their difference a large topic could win every move and leave none
        // for a small one. `topic[from]` counts partition `n`, so it is not zero.
        let topic_ratio_ppm = u64::from(topic[to] + 1) * 1_000_000 / u64::from(topic[from]);
        Some((
            cost,
            !spreads_racks,
            topic_ratio_ppm,
            part.given.bytes.abs_diff(ideal),
            n,
        ))
    };

    let held_partitions = &assignment.held[from];
    if restriction.is_none() && held_partitions.len() > MAX_SAMPLE_SIZE {
        let sample = held_partitions
            .iter()
            .step_by(held_partitions.len().div_ceil(MAX_SAMPLE_SIZE));
        if let Some((.., n)) = sample.filter_map(|n| rank_move(*n)).min() {
            return Some(n);
        }
    }
    held_partitions
        .iter()
        .filter_map(|n| rank_move(*n))
        .min()
        .map(|(.., n)| n)
}
