//! Counts the replica moves that are possible between each pair of brokers, by cost.

use super::state::AssignmentState;

/// How many different costs a move can have: -1, 0 and 1.
const COST_LEVELS: usize = 3;

/// A move of one partition's replica from one broker to another, during an assignment; all are
/// given by index.
#[derive(Clone, Copy)]
pub(super) struct ReplicaShift {
    pub(super) partition: usize,
    pub(super) from: usize,
    pub(super) to: usize,
}

/// Whether a partition's possible moves are added to the counts or subtracted from them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum CountChange {
    /// Add the moves to the counts.
    Add,
    /// Subtract the moves from the counts.
    Subtract,
}

/// Whether the scratch marks of racks or hosts are set or cleared.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum UnitMark {
    /// Set the scratch marks of the racks or hosts.
    Set,
    /// Clear the scratch marks of the racks or hosts.
    Clear,
}

/// Counts, for each pair of brokers and each cost, how many replicas could move from the one to the
/// other.
pub(super) struct ShiftEdges {
    pub(super) brokers: usize,
    counts: Vec<u32>,
    /// For the partition being counted, by slot: whether the broker has a replica now, and whether
    /// it will.
    marks: Vec<u8>,
    /// For the partition being counted, by rack or host: whether another of its replicas is there.
    others: Vec<bool>,
}

/// Marks a broker that has a replica of the partition now.
const HAS_REPLICA_BIT: u8 = 1;
/// Marks a broker that is chosen to have a replica of the partition.
const CHOSEN_BIT: u8 = 2;

impl ShiftEdges {
    pub(super) fn new(assignment: &AssignmentState<'_>) -> Self {
        let brokers = assignment.ids.len();
        let mut edges = Self {
            brokers,
            counts: vec![0; brokers * brokers * COST_LEVELS],
            marks: vec![0; brokers],
            others: vec![false; assignment.units],
        };
        for n in 0..assignment.parts.len() {
            edges.count_possible_moves(assignment, n, CountChange::Add);
        }
        edges
    }

    /// Adds the possible moves of one partition's replicas to the counts, or subtracts them.
    /// Equivalent to [`AssignmentState::shift_cost`] for all brokers in one pass, since this is the
    /// hot path in large clusters.
    fn count_possible_moves(
        &mut self,
        assignment: &AssignmentState<'_>,
        partition: usize,
        change: CountChange,
    ) {
        let part = &assignment.parts[partition];
        if part.given.under_way {
            return;
        }
        let tight = part.units > 1 && assignment.occupied_units(partition) <= part.units;

        for slot in part.old.iter().flatten() {
            self.marks[*slot] |= HAS_REPLICA_BIT;
        }
        for slot in &part.chosen {
            self.marks[*slot] |= CHOSEN_BIT;
        }

        for from in &part.chosen {
            self.mark_other_units(assignment, partition, *from, UnitMark::Set);
            let own_unit = assignment.unit[*from];
            let bound = tight && !self.others[own_unit];
            let saved = usize::from(!part.had_replica_on(*from));
            let base = self.index_of(*from, 0);
            let slots = assignment.unit.iter().zip(&self.marks).enumerate();
            for (to, (unit, mark)) in slots {
                if mark & CHOSEN_BIT != 0 || bound && *unit != own_unit && self.others[*unit] {
                    continue;
                }
                let at =
                    base + to * COST_LEVELS + usize::from(mark & HAS_REPLICA_BIT == 0) + 1 - saved;
                if change == CountChange::Add {
                    self.counts[at] += 1;
                } else {
                    self.counts[at] -= 1;
                }
            }
            self.mark_other_units(assignment, partition, *from, UnitMark::Clear);
        }

        for slot in part.old.iter().flatten().chain(&part.chosen) {
            self.marks[*slot] = 0;
        }
    }

    /// Sets or clears the scratch marks of the racks or hosts with a partition's replicas, except
    /// the one on `from`.
    fn mark_other_units(
        &mut self,
        assignment: &AssignmentState<'_>,
        partition: usize,
        from: usize,
        mark: UnitMark,
    ) {
        for slot in &assignment.parts[partition].chosen {
            if *slot != from {
                self.others[assignment.unit[*slot]] = mark == UnitMark::Set;
            }
        }
    }

    /// Returns the index at which the counts for a pair of brokers begin.
    fn index_of(&self, from: usize, to: usize) -> usize {
        (from * self.brokers + to) * COST_LEVELS
    }

    /// Returns the lowest cost (-1 to 1 replicas to copy) of moving a replica between two brokers;
    /// `None` if none can.
    pub(super) fn cheapest_cost(&self, from: usize, to: usize) -> Option<i32> {
        let at = self.index_of(from, to);
        let counts = &self.counts[at..at + COST_LEVELS];
        let costs = [-1, 0, 1];
        costs
            .into_iter()
            .zip(counts)
            .find(|(_, n)| **n > 0)
            .map(|(cost, _)| cost)
    }

    /// Moves a replica from one broker to another in the assignment, and updates the counts.
    pub(super) fn apply_shift(
        &mut self,
        assignment: &mut AssignmentState<'_>,
        shift: ReplicaShift,
    ) {
        self.count_possible_moves(assignment, shift.partition, CountChange::Subtract);
        assignment.remove_replica(shift.partition, shift.from);
        assignment.add_replica(shift.partition, shift.to);
        self.count_possible_moves(assignment, shift.partition, CountChange::Add);
    }
}
