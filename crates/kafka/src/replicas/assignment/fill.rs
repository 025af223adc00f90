//! The mandatory changes: each partition gets its desired number of replicas, none of them on a
//! leaving broker.

use std::cmp::Reverse;

use super::state::AssignmentState;

/// Removes surplus replicas, then adds missing ones as far as there are brokers, for the largest
/// partitions first.
pub(super) fn fill_partitions(assignment: &mut AssignmentState<'_>) {
    let mut order: Vec<usize> = (0..assignment.parts.len()).collect();
    order.sort_by_key(|n| Reverse(assignment.parts[*n].given.bytes));

    for n in &order {
        let wanted = assignment.parts[*n].given.wanted;
        while assignment.parts[*n].chosen.len() > wanted {
            let Some(slot) = replica_to_drop(assignment, *n) else {
                break;
            };
            assignment.remove_replica(*n, slot);
        }
    }

    for n in order {
        let wanted = assignment.parts[n].given.wanted;
        while assignment.parts[n].chosen.len() < wanted {
            let Some(slot) = broker_for_new_replica(assignment, n) else {
                break;
            };
            assignment.add_replica(n, slot);
        }
    }
}

/// Returns the slot of the broker that should lose its replica of partition `n`; `None` if there is
/// no replica. Prefers a broker in a shared rack, then one that is not the preferred leader, then
/// the fullest.
fn replica_to_drop(assignment: &AssignmentState<'_>, n: usize) -> Option<usize> {
    let part = &assignment.parts[n];
    let rank_slot = |slot: &usize| {
        (
            assignment.shares_unit(n, *slot, Some(*slot)),
            part.staying_preferred_leader() != Some(*slot),
            assignment.load_of(*slot),
            assignment.of_topic[part.topic][*slot],
            assignment.bytes[*slot],
            *slot,
        )
    };
    part.chosen.iter().copied().max_by_key(rank_slot)
}

/// Returns the slot of the broker that should get a new replica of partition `n`; `None` if all
/// have one. Prefers a rack without a replica, then the broker with the fewest replicas.
fn broker_for_new_replica(assignment: &AssignmentState<'_>, n: usize) -> Option<usize> {
    let part = &assignment.parts[n];
    let free = (0..assignment.ids.len()).filter(|slot| !part.chosen.contains(slot));
    free.min_by_key(|slot| {
        (
            assignment.shares_unit(n, *slot, None),
            assignment.load_of(*slot),
            assignment.of_topic[part.topic][*slot],
            assignment.bytes[*slot],
            *slot,
        )
    })
}

/// Spreads each partition's replicas over as many racks or hosts as required. Skips partitions that
/// are being moved.
pub(super) fn separate_racks(assignment: &mut AssignmentState<'_>) {
    for n in 0..assignment.parts.len() {
        if assignment.parts[n].given.under_way {
            continue;
        }
        while assignment.occupied_units(n) < assignment.parts[n].units {
            let shares_with_other = |slot: &usize| assignment.shares_unit(n, *slot, Some(*slot));
            let chosen = assignment.parts[n].chosen.iter().copied();
            let from = chosen.filter(shares_with_other).max_by_key(|slot| {
                let part = &assignment.parts[n];
                (
                    !part.had_replica_on(*slot),
                    part.staying_preferred_leader() != Some(*slot),
                    assignment.load_of(*slot),
                    *slot,
                )
            });

            let apart =
                (0..assignment.ids.len()).filter(|slot| !assignment.shares_unit(n, *slot, None));
            let to = apart.min_by_key(|slot| {
                (
                    !assignment.parts[n].had_replica_on(*slot),
                    assignment.load_of(*slot),
                    assignment.bytes[*slot],
                    *slot,
                )
            });

            let (Some(from), Some(to)) = (from, to) else {
                break;
            };
            assignment.remove_replica(n, from);
            assignment.add_replica(n, to);
        }
    }
}
