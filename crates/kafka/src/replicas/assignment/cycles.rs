//! Minimizes the number of copied replicas where single moves can't improve the assignment any
//! more.
//!
//! This is minimum-cost flow by cycle canceling. Brokers are the nodes of a network. A replica that
//! may move from one broker to another is an edge. Its cost is 1 (one more copy), 0, or -1 (the
//! replica returns to its current broker). A hub node models the loads: relieving an overloaded
//! broker, or filling an underloaded one, outweighs any number of copies. An assignment is optimal
//! when the network has no negative cycle (Klein 1967). So negative cycles are found with
//! Bellman-Ford and applied, until none is left.

use std::ops::RangeInclusive;

use super::even::{ShiftRestriction, best_shift};
use super::shift_edges::{ReplicaShift, ShiftEdges};
use super::state::AssignmentState;

/// The cost of a broker with too many or too few replicas, which exceeds that of any chain of
/// moves.
const IMBALANCE_COST: i32 = 1_000_000;
/// The work budget for improvements, in pairs of brokers. Clusters of 30 brokers need far less. A
/// cluster of 200 may end up copying a few replicas too many if racks restrict the moves.
const WORK_BUDGET: usize = 10_000_000;

/// Moves replicas along cycles of brokers as long as this evens out loads or saves copies.
/// Stops early in large clusters, after a fixed amount of work.
pub(super) fn improve_assignment(assignment: &mut AssignmentState<'_>, edges: Option<ShiftEdges>) {
    let (min_load, max_load) = assignment.even_loads();
    let even = (0..assignment.ids.len())
        .all(|slot| (min_load..=max_load).contains(&assignment.load_of(slot)));
    if even && assignment.copied_count() <= min_replicas_to_copy(assignment, min_load) {
        return;
    }

    let mut edges = edges.unwrap_or_else(|| ShiftEdges::new(assignment));
    let rounds = (WORK_BUDGET / (edges.brokers * edges.brokers).max(1)).max(1);
    for _ in 0..rounds {
        let Some(cycle) = find_saving_cycle(assignment, &edges, &(min_load..=max_load)) else {
            return;
        };
        if !apply_cycle(assignment, &mut edges, &cycle) {
            return;
        }
    }
}

/// Returns a lower bound for the number of replicas that any even assignment has to copy.
fn min_replicas_to_copy(assignment: &AssignmentState<'_>, min_load: usize) -> usize {
    let mut have = vec![0_usize; assignment.ids.len()];
    let mut lacking = 0;
    for part in &assignment.parts {
        let staying = part.old.iter().flatten();
        for slot in staying.clone() {
            have[*slot] += 1;
        }
        lacking += part.given.wanted.saturating_sub(staying.count());
    }

    have.sort_unstable_by(|a, b| b.cmp(a));
    let total: usize = assignment.held.iter().map(Vec::len).sum();
    let more = total - min_load * assignment.ids.len();
    let target_load = |n: usize| min_load + usize::from(n < more);
    let missing = have.iter().enumerate();
    let missing: usize = missing
        .map(|(n, have)| target_load(n).saturating_sub(*have))
        .sum();
    missing.max(lacking)
}

/// Returns the cost of an edge: the cheapest move between two brokers (`None` if none), or a load
/// change via the hub. The hub is the node after the last broker: edges to and from it change how
/// many replicas a broker has.
fn edge_cost(
    assignment: &AssignmentState<'_>,
    edges: &ShiftEdges,
    even_loads: &RangeInclusive<usize>,
    from: usize,
    to: usize,
) -> Option<i32> {
    let min_load = *even_loads.start();
    let max_load = *even_loads.end();
    let hub = edges.brokers;
    if from == hub {
        let load = assignment.load_of(to);
        let giving = if load > max_load {
            -IMBALANCE_COST
        } else if load > min_load {
            0
        } else {
            IMBALANCE_COST
        };
        return Some(giving);
    }

    if to == hub {
        let load = assignment.load_of(from);
        let taking = if load < min_load {
            -IMBALANCE_COST
        } else if load < max_load {
            0
        } else {
            IMBALANCE_COST
        };
        return Some(taking);
    }
    edges.cheapest_cost(from, to)
}

/// Finds a cycle of broker slots along which moving replicas saves copies or evens out loads;
/// `None` if there is none.
fn find_saving_cycle(
    assignment: &AssignmentState<'_>,
    edges: &ShiftEdges,
    even_loads: &RangeInclusive<usize>,
) -> Option<Vec<usize>> {
    let nodes = edges.brokers + 1;
    let mut matrix = vec![None; nodes * nodes];
    for from in 0..nodes {
        for to in (0..nodes).filter(|to| *to != from) {
            matrix[from * nodes + to] = edge_cost(assignment, edges, even_loads, from, to);
        }
    }

    // Bellman-Ford, with every node as a source.
    let mut distance = vec![0; nodes];
    let mut predecessors = vec![usize::MAX; nodes];
    for _ in 0..=nodes {
        let mut changed = false;
        for from in 0..nodes {
            for to in 0..nodes {
                let Some(cost) = matrix[from * nodes + to] else {
                    continue;
                };
                if distance[from] + cost < distance[to] {
                    distance[to] = distance[from] + cost;
                    predecessors[to] = from;
                    changed = true;
                }
            }
        }

        if let Some(cycle) = cycle_among_predecessors(&predecessors) {
            return Some(cycle);
        }
        if !changed {
            return None;
        }
    }
    None
}

/// Finds a cycle by following the predecessors of nodes; `None` if there is none. Such a cycle has
/// a negative cost.
fn cycle_among_predecessors(predecessors: &[usize]) -> Option<Vec<usize>> {
    let mut seen = vec![usize::MAX; predecessors.len()];
    for start in 0..predecessors.len() {
        let mut at = start;
        while at != usize::MAX && seen[at] == usize::MAX {
            seen[at] = start;
            at = predecessors[at];
        }
        if at != usize::MAX && seen[at] == start {
            let first = at;
            let mut found = vec![first];
            at = predecessors[at];
            while at != first {
                found.push(at);
                at = predecessors[at];
            }
            found.reverse();
            return Some(found);
        }
    }
    None
}

/// Moves a replica along each edge of a cycle. If a move is impossible, undoes all moves and
/// returns `false`.
fn apply_cycle(
    assignment: &mut AssignmentState<'_>,
    edges: &mut ShiftEdges,
    cycle: &[usize],
) -> bool {
    let hub = edges.brokers;
    let pairs = (0..cycle.len()).map(|i| (cycle[i], cycle[(i + 1) % cycle.len()]));
    let pairs: Vec<(usize, usize)> = pairs.filter(|(a, b)| *a != hub && *b != hub).collect();
    let costs: Vec<Option<i32>> = pairs
        .iter()
        .map(|(a, b)| edges.cheapest_cost(*a, *b))
        .collect();

    let mut done: Vec<ReplicaShift> = Vec::new();
    for ((from, to), cost) in pairs.into_iter().zip(costs) {
        let used: Vec<usize> = done.iter().map(|shift| shift.partition).collect();
        let found = cost.and_then(|cost| {
            let unused = ShiftRestriction {
                cost,
                excluded: &used,
            };
            let any = ShiftRestriction {
                cost,
                excluded: &[],
            };
            let fresh = best_shift(assignment, from, to, Some(unused));
            fresh.or_else(|| best_shift(assignment, from, to, Some(any)))
        });

        let Some(partition) = found else {
            for shift in done.into_iter().rev() {
                let back = ReplicaShift {
                    from: shift.to,
                    to: shift.from,
                    ..shift
                };
                edges.apply_shift(assignment, back);
            }
            return false;
        };

        let shift = ReplicaShift {
            partition,
            from,
            to,
        };
        edges.apply_shift(assignment, shift);
        done.push(shift);
    }
    true
}
