//! Plans and applies moves of replicas between running brokers.
//!
//! 1. `planning.rs` queries the cluster, and lets `assign_replicas` decide. It returns changes:
//!    batches of limited size, then an election of the preferred leaders.
//! 2. [`apply_change`] makes one change. It sets a replication throttle if requested (KIP-73),
//!    starts the moves (KIP-455), waits until every replica is in sync, and removes the throttle.
//! 3. Each change is self-contained and idempotent: applying it again does nothing if it is
//!    complete, and resumes it otherwise.

mod apply;
mod batches;
mod foreign_moves;
mod interrupted;
mod observation;
mod planning;
mod refill;
mod throttle;

use std::collections::BTreeMap;

use async_trait::async_trait;

use sdtd_driver::{
    DriverRequest, RefillChanges, RefillGoal, ReplicaPlacement, ReplicaPlacementGoal,
};
use sdtd_model::event::Problem;
use sdtd_plan_model::{InstanceView, ReplicaChange, ResourceChange};

use crate::driver::KafkaDriver;
use crate::health::partitions::unreplicated_partitions;
use crate::members::{client_of_service, is_broker, member_id};
use crate::resource_change::replica_change;

pub use apply::{
    apply_change, change_replication, restore_all_preferred_leaders, wait_for_ongoing_moves,
};
pub use foreign_moves::{foreign_reassignments_problem, planned_replicas};
pub use observation::fetch_move_progress;
pub use planning::probe_is_empty;
pub use throttle::{FOLLOWER_THROTTLED_REPLICAS, LEADER_THROTTLED_REPLICAS, THROTTLE_RATE_KEYS};

#[async_trait]
impl ReplicaPlacement for KafkaDriver {
    async fn plan_replica_moves(
        &self,
        request: DriverRequest<'_>,
        goal: &ReplicaPlacementGoal,
    ) -> Result<Vec<ResourceChange>, Problem> {
        let changes = planning::plan_placement(request, goal).await?;
        let changes = changes
            .into_iter()
            .map(|change| replica_change(request, change));
        Ok(changes.collect())
    }

    async fn plan_refill(
        &self,
        request: DriverRequest<'_>,
        goal: RefillGoal<'_>,
    ) -> Result<RefillChanges, Problem> {
        refill::plan_refill(request, goal).await
    }

    fn plan_throttle_removal(
        &self,
        request: DriverRequest<'_>,
        interrupted: &[ResourceChange],
    ) -> Option<ResourceChange> {
        let change = interrupted::throttle_removal(interrupted)?;
        Some(replica_change(request, change))
    }

    fn plan_cancellation(
        &self,
        request: DriverRequest<'_>,
        interrupted: &[ResourceChange],
    ) -> Option<ResourceChange> {
        let change = interrupted::cancellation(interrupted)?;
        Some(replica_change(request, change))
    }

    async fn find_sole_replicas(
        &self,
        request: DriverRequest<'_>,
    ) -> Result<BTreeMap<String, Vec<i32>>, Problem> {
        let mut by_topic: BTreeMap<String, Vec<i32>> = BTreeMap::new();
        let Some(broker) = member_id(request) else {
            return Ok(by_topic);
        };

        let metadata = client_of_service(request).fetch_metadata().await?;
        for state in unreplicated_partitions(&metadata, broker) {
            let partitions = by_topic.entry(state.topic).or_default();
            partitions.push(state.partition.index);
        }
        Ok(by_topic)
    }

    fn plan_unregistration(
        &self,
        request: DriverRequest<'_>,
        member: &InstanceView,
    ) -> Option<ResourceChange> {
        let broker = i32::try_from(member.number?).ok()?;
        let change = ReplicaChange::UnregisterBroker { broker };
        is_broker(member).then(|| replica_change(request, change))
    }
}
