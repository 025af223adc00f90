//! What an assignment starts from: the brokers, and the partitions with their present replicas.

/// A broker as input of the replica assignment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AssignableBroker {
    /// Its id.
    pub id: i32,
    /// Its rack, or its host if it has no rack; `None` if it shares neither with another broker.
    /// Brokers with the same value can fail together.
    pub unit: Option<String>,
    /// Whether it must have no replicas in the end.
    pub leaving: bool,
    /// Its free disk space in bytes, if known.
    pub free: Option<u64>,
}

/// A partition as input of the replica assignment.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct AssignedPartition {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub index: i32,
    /// The brokers that have a replica, or will have one after an ongoing move; the preferred
    /// leader first.
    pub replicas: Vec<i32>,
    /// The size of one replica in bytes.
    pub bytes: u64,
    /// How many replicas it should have.
    pub wanted: usize,
    /// Whether it has no leader, so that nothing can be copied from it.
    pub offline: bool,
    /// Whether its replicas are being moved already. It is then only changed if it must be.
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
