//! Unclean leader elections: the last resort for partitions whose in-sync replicas are all gone.

use std::collections::BTreeMap;

use async_trait::async_trait;
use serde::Serialize;

use sdtd_model::event::Problem;
use sdtd_plan_model::ResourceChange;

use crate::driver_request::DriverRequest;

/// Finds partitions without a leader, and plans elections of replicas that may lack messages.
#[async_trait]
pub trait UncleanElections: Send + Sync {
    /// Lists a topic's partitions (or only `partition`) that need an unclean election.
    ///
    /// # Errors
    /// `UnknownTopic` if there is no such partition, `ElectionNotNeeded` if all partitions have a
    /// leader or one is about to get a leader, and `NoReplicaAlive` if a partition has no live
    /// replica.
    async fn leaderless_partitions(
        &self,
        request: DriverRequest<'_>,
        topic: &str,
        partition: Option<i32>,
    ) -> Result<Vec<LeaderlessPartition>, Problem>;

    /// Returns the change that makes a live replica lead each of these partitions, even if it lacks
    /// messages.
    fn unclean_election_change(
        &self,
        request: DriverRequest<'_>,
        topic: &str,
        partitions: &[i32],
    ) -> ResourceChange;
}

/// A partition without a leader, with the replica that an unclean election would choose.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LeaderlessPartition {
    /// The partition's topic.
    pub topic: String,
    /// The partition's index.
    pub index: i32,
    /// The IDs of the members that have a replica.
    pub replicas: Vec<i32>,
    /// The IDs of the members whose replicas were in sync last. None of them is alive.
    pub last: Vec<i32>,
    /// The ID of the member that an unclean election would make the leader.
    pub next: i32,
    /// The end offset of each replica that responded, by member ID.
    pub ends: BTreeMap<i32, i64>,
}
