//! Plans the re-replication to brokers that start with an empty disk. Kafka copies the replicas
//! back by itself; the plan adds an optional throttle and waits.

use std::collections::BTreeMap;

use sdtd_driver::{DriverRequest, RefillChanges, RefillGoal};
use sdtd_model::event::Problem;
use sdtd_model::text_for_people::count_noun;
use sdtd_model::units::format_rough_bytes;
use sdtd_plan_model::{MoveBatch, MovedPartition, ReplicaChange, ResourceChange, ServiceChange};

use super::batches::{create_batch, partitions_by_topic};
use super::observation::reassignments_by_key;
use super::planning::{KnownCluster, fetch_known_cluster, obstacles_problem, partition_sizes};
use crate::members::{client_of_service, node_id, node_ids};
use crate::replicas::assignment::{AssignableBroker, disk_space_obstacles};
use crate::resource_change::{replica_change, resource_change};

/// Plans the throttle, the copying and the leader elections for brokers that start empty. The
/// throttle is set before they start, and removed once all replicas are in sync.
///
/// # Errors
/// `NoRoomForReplicas` if a broker's disk is too small, or a cluster that does not respond.
pub async fn plan_refill(
    driver_request: DriverRequest<'_>,
    goal: RefillGoal<'_>,
) -> Result<RefillChanges, Problem> {
    let known = fetch_known_cluster(&client_of_service(driver_request)).await?;
    let ids = node_ids(goal.members.iter().copied());
    let moves = refill_moves(&known, &ids);
    if moves.is_empty() {
        return Ok(RefillChanges::default());
    }

    let mut brokers = Vec::new();
    for member in goal.members {
        brokers.extend(node_id(member).map(|id| AssignableBroker {
            id,
            unit: None,
            leaving: false,
            free: goal.free.get(&member.id).copied(),
        }));
    }
    let obstacles = disk_space_obstacles(&brokers, &missing_bytes_by_broker(&known, &moves));
    if !obstacles.is_empty() {
        return Err(obstacles_problem(&obstacles));
    }

    let restore_leaders = ReplicaChange::RestoreLeaders {
        partitions: partitions_by_topic(moves.iter()),
    };
    let batch = create_batch(moves, goal.throttle);
    let limit = batch.throttle.clone().map(|mut limit| {
        // The empty brokers can't be configured before they run.
        limit.brokers.retain(|id| !ids.contains(id));
        ReplicaChange::SetThrottle(limit)
    });
    let change = refill_change(driver_request, batch);
    Ok(RefillChanges {
        before_start: limit
            .into_iter()
            .map(|limit| replica_change(driver_request, limit))
            .collect(),
        after_start: vec![change, replica_change(driver_request, restore_leaders)],
    })
}

/// Returns how many bytes of its new replicas each broker does not have yet.
fn missing_bytes_by_broker(
    known_cluster: &KnownCluster,
    moves: &[MovedPartition],
) -> BTreeMap<i32, u64> {
    let mut lacking: BTreeMap<i32, u64> = BTreeMap::new();
    for moved in moves {
        for id in moved.added_brokers() {
            let has = known_cluster.bytes_on(id, (&moved.topic, moved.index));
            *lacking.entry(id).or_default() += moved.bytes.saturating_sub(has);
        }
    }
    lacking
}

/// Returns a move for each partition with a replica on these empty brokers, which copies it back
/// from the others.
fn refill_moves(known_cluster: &KnownCluster, ids: &[i32]) -> Vec<MovedPartition> {
    let bytes = partition_sizes(known_cluster);
    let under_way = reassignments_by_key(&known_cluster.under_way);
    let mut moves = Vec::new();
    for (topic, p) in known_cluster.metadata.partitions() {
        let move_of = under_way.get(&(topic, p.index));
        let to = move_of.map_or_else(|| p.replicas.clone(), |r| r.target_replicas());
        if to.iter().any(|id| ids.contains(id)) {
            moves.push(MovedPartition {
                topic: topic.to_owned(),
                index: p.index,
                from: to.iter().copied().filter(|id| !ids.contains(id)).collect(),
                to,
                bytes: bytes.get(&(topic, p.index)).copied().unwrap_or(0),
            });
        }
    }
    moves
}

/// Creates the change that waits until the empty brokers' replicas are in sync, and then removes
/// the throttle.
fn refill_change(driver_request: DriverRequest<'_>, batch: MoveBatch) -> ResourceChange {
    let limit = batch.throttle.as_ref();
    let limit = limit.map_or_else(String::new, |t| {
        format!(", at most {}/s", format_rough_bytes(t.rate))
    });
    let text = format!(
        "wait for all replicas of {} to be back, {}{limit}",
        count_noun(batch.moves.len(), "partition"),
        format_rough_bytes(batch.copied_bytes())
    );
    let change = ServiceChange::Replicas(ReplicaChange::Move(batch));
    resource_change(driver_request, text, change)
}
