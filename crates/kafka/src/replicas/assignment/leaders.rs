//! Balances preferred leaders by changing the order of replicas, which copies nothing.

use std::cmp::Reverse;
use std::collections::VecDeque;

use super::assignable::AssignmentGoal;
use super::state::AssignmentState;

/// Balances preferred leaders by reordering the replica `lists` of changed partitions, or of all
/// for `Balance`. Skips partitions that are being moved.
pub(super) fn even_out_leaders(
    assignment: &AssignmentState<'_>,
    lists: &mut [Vec<usize>],
    goal: AssignmentGoal,
) {
    let mut led: Vec<Vec<usize>> = vec![Vec::new(); assignment.ids.len()];
    let mut count = vec![0; assignment.ids.len()];

    for (n, list) in lists.iter().enumerate() {
        let Some(first) = list.first() else { continue };
        count[*first] += 1;
        let part = &assignment.parts[n];
        let same =
            part.old.len() == list.len() && part.old.iter().zip(list).all(|(a, b)| *a == Some(*b));
        if !part.given.under_way && (goal == AssignmentGoal::Balance || !same) {
            led[*first].push(n);
        }
    }

    // A broker that could not hand over a leadership may be able to once others have changed.
    while hand_over_leaderships(lists, &mut led, &mut count) {}
}

/// Reorders replica `lists` to even out preferred leaders, and updates `led` and `count`; returns
/// whether any changed.
fn hand_over_leaderships(
    lists: &mut [Vec<usize>],
    led: &mut [Vec<usize>],
    count: &mut [usize],
) -> bool {
    let mut open: Vec<usize> = (0..count.len()).collect();
    let mut changed = false;
    while let Some(position) = (0..open.len()).max_by_key(|i| (count[open[*i]], Reverse(open[*i])))
    {
        let Some(path) = shortest_handover(lists, led, count, open[position]) else {
            open.swap_remove(position);
            continue;
        };

        for step in &path {
            let list = &mut lists[step.partition];
            if let Some(position) = list.iter().position(|slot| *slot == step.to) {
                list.swap(0, position);
            }
            led[step.from].retain(|partition| *partition != step.partition);
            led[step.to].push(step.partition);
        }

        // Only the ends of the chain change: each broker in between loses one leadership and gains
        // one.
        if let (Some(first), Some(last)) = (path.last(), path.first()) {
            count[first.from] -= 1;
            count[last.to] += 1;
        }
        changed = true;
    }
    changed
}

/// A partition whose preferred leader changes from one slot to another.
struct Handover {
    partition: usize,
    from: usize,
    to: usize,
}

/// Finds the shortest chain of handovers that relieves slot `from` of one leadership. It ends at a
/// broker with at least two fewer. The last handover comes first.
fn shortest_handover(
    lists: &[Vec<usize>],
    led: &[Vec<usize>],
    count: &[usize],
    from: usize,
) -> Option<Vec<Handover>> {
    let mut predecessors: Vec<Option<(usize, usize)>> = vec![None; count.len()];
    let mut queue = VecDeque::from([from]);
    while let Some(at) = queue.pop_front() {
        for n in &led[at] {
            for next in &lists[*n][1..] {
                if *next == from || predecessors[*next].is_some() {
                    continue;
                }
                predecessors[*next] = Some((*n, at));
                if count[*next] + 2 <= count[from] {
                    return Some(trace_chain(&predecessors, from, *next));
                }
                queue.push_back(*next);
            }
        }
    }
    None
}

fn trace_chain(predecessors: &[Option<(usize, usize)>], from: usize, to: usize) -> Vec<Handover> {
    let mut steps = Vec::new();
    let mut at = to;
    while at != from {
        let Some((partition, before)) = predecessors[at] else {
            break;
        };
        steps.push(Handover {
            partition,
            from: before,
            to: at,
        });
        at = before;
    }
    steps
}
