//! Minimizes the number of copied replicas where single moves can't improve the assignment any
//! more.
//!
//! Brokers are the nodes of a network. A partition that may go from one to another is an edge
//! between them; it costs a replica copied, nothing, or saves one (when it goes back where it is
//! now). A hub stands for the loads: taking from a broker that has too many, or giving to one that
//! has too few, is worth more than all replicas. A choice is best when no cycle in this network is
//! worth anything (Klein 1967); so such cycles are found (Bellman and Ford) and applied, one after
//! another, until there is none.

use std::ops::RangeInclusive;

use super::even::{ShiftRestriction, best_shift};
use super::shift_edges::{ReplicaShift, ShiftEdges};
use super::state::AssignmentState;

/// The cost of a broker with too many or too few replicas, which exceeds that of any chain of
/// moves.
const UNEVEN: i32 = 1_000_000;
/// How much work is spent on improvements, in pairs of brokers. Clusters of 30 brokers need far
/// less. One of 200 may end up copying a few replicas too many if racks restrict the moves.
const WORK: usize = 10_000_000;

/// Moves replicas along cycles of brokers as long as this evens out loads or saves copies.
/// Stops early in large clusters, after a fixed amount of work.
pub(super) fn improve_assignment(assignment: &mut AssignmentState<'_>, edges: Option<ShiftEdges>) {
    let (least, most) = assignment.even_loads();
    let even =
        (0..assignment.ids.len()).all(|slot| (least..=most).contains(&assignment.load_of(slot)));
    if even && assignment.copied_count() <= min_replicas_to_copy(assignment, least) {
        return;
    }

    let mut edges = edges.unwrap_or_else(|| ShiftEdges::new(assignment));
    let rounds = (WORK / (edges.brokers * edges.brokers).max(1)).max(1);
    for _ in 0..rounds {
        let Some(cycle) = find_saving_cycle(assignment, &edges, &(least..=most)) else {
            return;
        };
        if !apply_cycle(assignment, &mut edges, &cycle) {
            return;
        }
    }
}

/// Returns a lower bound for the number of replicas that any even assignment has to copy.
fn min_replicas_to_copy(assignment: &AssignmentState<'_>, least: usize) -> usize {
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
    let more = total - least * assignment.ids.len();
    let target_load = |n: usize| least + usize::from(n < more);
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
    let least = *even_loads.start();
    let most = *even_loads.end();
    let hub = edges.brokers;
    if from == hub {
        let load = assignment.load_of(to);
        let giving = if load > most {
            -UNEVEN
        } else if load > least {
            0
        } else {
            UNEVEN
        };
        return Some(giving);
    }

    if to == hub {
        let load = assignment.load_of(from);
        let taking = if load < least {
            -UNEVEN
        } else if load < most {
            0
        } else {
            UNEVEN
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

    // Bellman and Ford, from all nodes at once.
    let mut distance = vec![0; nodes];
    let mut before = vec![usize::MAX; nodes];
    for _ in 0..=nodes {
        let mut changed = false;
        for from in 0..nodes {
            for to in 0..nodes {
                let Some(cost) = matrix[from * nodes + to] else {
                    continue;
                };
                if distance[from] + cost < distance[to] {
                    distance[to] = distance[from] + cost;
                    before[to] = from;
                    changed = true;
                }
            }
        }

        if let Some(cycle) = cycle_among_predecessors(&before) {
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
fn cycle_among_predecessors(before: &[usize]) -> Option<Vec<usize>> {
    let mut seen = vec![usize::MAX; before.len()];
    for start in 0..before.len() {
        let mut at = start;
        while at != usize::MAX && seen[at] == usize::MAX {
            seen[at] = start;
            at = before[at];
        }
        if at != usize::MAX && seen[at] == start {
            let first = at;
            let mut found = vec![first];
            at = before[at];
            while at != first {
                found.push(at);
                at = before[at];
            }
            found.reverse();
            return Some(found);
        }
    }
    None
}

/// Moves a replica between each two brokers of a cycle; if one can't be moved, undoes all and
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
