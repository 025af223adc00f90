//! The assignment while it is computed: the replicas of each broker, and their totals.

use std::collections::BTreeMap;

use super::assignable::{AssignableBroker, AssignedPartition, AssignmentGoal};

/// A partition during the assignment.
pub(super) struct PartitionAssignment<'a> {
    /// The partition as it is now.
    pub(super) given: &'a AssignedPartition,
    /// The brokers that have a replica now, in order; `None` in place of a broker that leaves.
    pub(super) old: Vec<Option<usize>>,
    /// The brokers that will have a replica.
    pub(super) chosen: Vec<usize>,
    /// The minimum number of racks or hosts that the partition's replicas must span.
    pub(super) units: usize,
    /// The index of the partition's topic.
    pub(super) topic: usize,
}

impl PartitionAssignment<'_> {
    /// Whether the partition has a replica on this broker now, before any change.
    pub(super) fn had_replica_on(&self, slot: usize) -> bool {
        self.old.contains(&Some(slot))
    }

    /// Returns the slot of the partition's current preferred leader; `None` if that broker leaves.
    pub(super) fn staying_preferred_leader(&self) -> Option<usize> {
        self.old.first().copied().flatten()
    }
}

/// The assignment of replicas to brokers while it is computed. Brokers and partitions are referred
/// to by index.
pub(super) struct AssignmentState<'a> {
    /// The broker IDs, sorted, without those that leave. A broker's index here is its slot.
    pub(super) ids: Vec<i32>,
    /// The index of each broker's rack or host.
    pub(super) unit: Vec<usize>,
    /// How many racks or hosts there are.
    pub(super) units: usize,
    /// The partitions, sorted by topic and index.
    pub(super) parts: Vec<PartitionAssignment<'a>>,
    /// The partitions assigned to each broker.
    pub(super) held: Vec<Vec<usize>>,
    /// The size in bytes of the replicas assigned to each broker.
    pub(super) bytes: Vec<u64>,
    /// How many replicas of each topic are assigned to each broker: by topic, then by slot.
    pub(super) of_topic: Vec<Vec<u32>>,
}

impl<'a> AssignmentState<'a> {
    /// Creates the initial state, in which each partition keeps its replicas except those on
    /// leaving brokers. To balance, replicas must be spread over as many racks or hosts as
    /// possible, otherwise over no fewer than now.
    pub(super) fn new(
        brokers: &[AssignableBroker],
        partitions: &'a [AssignedPartition],
        goal: AssignmentGoal,
    ) -> Self {
        let mut staying: Vec<&AssignableBroker> = brokers.iter().filter(|b| !b.leaving).collect();
        staying.sort_by_key(|b| b.id);
        staying.dedup_by_key(|b| b.id);
        let ids: Vec<i32> = staying.iter().map(|b| b.id).collect();
        let (names, unit) = number_distinct(staying.iter().map(|b| unit_name(b)));
        let mut state = Self {
            held: vec![Vec::new(); ids.len()],
            bytes: vec![0; ids.len()],
            unit,
            units: names,
            parts: Vec::new(),
            of_topic: Vec::new(),
            ids,
        };

        let mut given: Vec<&AssignedPartition> = partitions.iter().collect();
        given.sort_by(|a, b| (&a.topic, a.index).cmp(&(&b.topic, b.index)));
        let (topics, topic) = number_distinct(given.iter().map(|p| p.topic.as_str()));
        state.of_topic = vec![vec![0; state.ids.len()]; topics];
        let before: BTreeMap<i32, String> = brokers.iter().map(|b| (b.id, unit_name(b))).collect();

        for (given, topic) in given.into_iter().zip(topic) {
            let distinct = count_distinct(given.replicas.iter().map(|id| before.get(id)));
            let staying = if goal == AssignmentGoal::Balance && !given.under_way {
                given.wanted
            } else {
                distinct.min(given.wanted)
            };

            let old: Vec<Option<usize>> =
                given.replicas.iter().map(|id| state.slot_of(*id)).collect();
            state.parts.push(PartitionAssignment {
                given,
                chosen: Vec::new(),
                units: staying.min(state.units),
                topic,
                old,
            });

            let n = state.parts.len() - 1;
            for slot in state.parts[n].old.clone().into_iter().flatten() {
                state.add_replica(n, slot);
            }
        }
        state
    }

    /// Returns the slot (the index in `ids`) of the broker with this ID; `None` if it leaves or is
    /// unknown.
    fn slot_of(&self, id: i32) -> Option<usize> {
        self.ids.binary_search(&id).ok()
    }

    /// Whether at least two of the brokers that stay are in the same rack or on the same host.
    pub(super) fn has_shared_units(&self) -> bool {
        self.units < self.ids.len()
    }

    /// Returns how many replicas must be copied to brokers that do not have them yet.
    pub(super) fn copied_count(&self) -> usize {
        self.parts
            .iter()
            .map(|part| {
                part.chosen
                    .iter()
                    .filter(|slot| !part.had_replica_on(**slot))
                    .count()
            })
            .sum()
    }

    /// Returns how many replicas are assigned to a broker.
    pub(super) fn load_of(&self, slot: usize) -> usize {
        self.held[slot].len()
    }

    /// Returns the average number of replicas per broker, rounded (down, up): the bounds of an even
    /// assignment.
    pub(super) fn even_loads(&self) -> (usize, usize) {
        let total: usize = self.held.iter().map(Vec::len).sum();
        let brokers = self.ids.len().max(1);
        (total / brokers, total.div_ceil(brokers))
    }

    /// Assigns a replica of partition `n` to a broker, and updates the broker's totals.
    pub(super) fn add_replica(&mut self, n: usize, slot: usize) {
        let part = &mut self.parts[n];
        part.chosen.push(slot);
        self.held[slot].push(n);
        self.bytes[slot] += part.given.bytes;
        self.of_topic[part.topic][slot] += 1;
    }

    /// Removes the replica of partition `n` from a broker, and updates the broker's totals.
    pub(super) fn remove_replica(&mut self, n: usize, slot: usize) {
        let part = &mut self.parts[n];
        part.chosen.retain(|s| *s != slot);
        self.held[slot].retain(|p| *p != n);
        self.bytes[slot] -= part.given.bytes;
        self.of_topic[part.topic][slot] -= 1;
    }

    /// Returns over how many racks or hosts the replicas chosen for partition `n` are spread.
    pub(super) fn occupied_units(&self, n: usize) -> usize {
        count_distinct(self.parts[n].chosen.iter().map(|s| self.unit[*s]))
    }

    /// Whether a chosen replica of partition `n` is in the rack or host of broker `slot`, ignoring
    /// `without`.
    pub(super) fn shares_unit(&self, n: usize, slot: usize, without: Option<usize>) -> bool {
        let unit = self.unit[slot];
        let mut other_slots = self.parts[n].chosen.iter().filter(|s| Some(**s) != without);
        other_slots.any(|s| self.unit[*s] == unit)
    }

    /// Returns the change in replicas to copy (-1 to 1) if partition `n` moves between two slots;
    /// `None` if forbidden.
    pub(super) fn shift_cost(&self, n: usize, from: usize, to: usize) -> Option<i32> {
        let part = &self.parts[n];
        if part.given.under_way || part.chosen.contains(&to) {
            return None;
        }

        // The move must not leave the partition in fewer racks or hosts than it needs.
        if self.unit[from] != self.unit[to] && part.units > 1 {
            let lost = !self.shares_unit(n, from, Some(from));
            let won = !self.shares_unit(n, to, Some(from));
            if lost && !won && self.occupied_units(n) <= part.units {
                return None;
            }
        }

        Some(i32::from(!part.had_replica_on(to)) - i32::from(!part.had_replica_on(from)))
    }

    /// Returns each partition's new replica list as broker slots. Replicas that stay keep their
    /// position in the list.
    pub(super) fn replica_lists(&self) -> Vec<Vec<usize>> {
        self.parts.iter().map(replica_list).collect()
    }
}

/// Returns a partition's new replica list as broker slots: new replicas take the positions of
/// removed ones.
fn replica_list(part: &PartitionAssignment<'_>) -> Vec<usize> {
    let mut fresh = part
        .chosen
        .iter()
        .copied()
        .filter(|s| !part.had_replica_on(*s));
    let is_chosen = |slot: &usize| part.chosen.contains(slot);
    let mut list: Vec<usize> = Vec::new();
    for old in &part.old {
        list.extend(old.filter(is_chosen).or_else(|| fresh.next()));
    }
    list.extend(fresh);
    list
}

fn unit_name(broker: &AssignableBroker) -> String {
    match &broker.unit {
        Some(unit) => format!("unit {unit}"),
        None => format!("broker {}", broker.id),
    }
}

/// Numbers items so that equal items get the same number. Returns the count of distinct items, and
/// each item's number.
fn number_distinct<T: Ord>(names: impl Iterator<Item = T>) -> (usize, Vec<usize>) {
    let mut known = BTreeMap::new();
    let numbers = names
        .map(|name| {
            let next = known.len();
            *known.entry(name).or_insert(next)
        })
        .collect();
    (known.len(), numbers)
}

/// Counts distinct items by comparing them all with each other, which is fast for a few items.
fn count_distinct<T: PartialEq>(items: impl Iterator<Item = T>) -> usize {
    let mut seen: Vec<T> = Vec::new();
    for item in items {
        if !seen.contains(&item) {
            seen.push(item);
        }
    }
    seen.len()
}
