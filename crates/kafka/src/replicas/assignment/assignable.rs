//! The input of an assignment: the brokers, and the partitions with their current replicas.

/// A broker as input of the replica assignment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssignableBroker {
    /// The broker's ID.
    pub id: i32,
    /// The broker's failure domain: its rack, or its host if it has no rack; `None` if it shares
    /// neither with another broker. Brokers with the same value can fail together.
    pub unit: Option<String>,
    /// Whether the broker is being removed, and must end up without replicas.
    pub leaving: bool,
    /// The broker's free disk space in bytes, if known.
    pub free: Option<u64>,
}

/// A partition as input of the replica assignment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AssignedPartition {
    /// The name of the partition's topic.
    pub topic: String,
    /// The partition's index.
    pub index: i32,
    /// The brokers that have a replica, or will have one after an ongoing move; the preferred
    /// leader first.
    pub replicas: Vec<i32>,
    /// The size of one replica in bytes.
    pub bytes: u64,
    /// The partition's desired replication factor.
    pub wanted: usize,
    /// Whether the partition has no leader, so that no new replica can be copied.
    pub offline: bool,
    /// Whether a reassignment of the partition is in progress. It is then only changed if
    /// necessary.
    pub under_way: bool,
}

/// Whether an assignment also balances the brokers, or makes only the moves that are necessary.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum AssignmentGoal {
    /// Replicas and leaders are balanced, and replicas are spread over as many racks or hosts as
    /// possible.
    Balance,
    /// Only leaving brokers are emptied and replication factors corrected.
    NecessaryMoves,
}
