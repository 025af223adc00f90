//! Applies changes of replica placement: moves, throttles, cancellations and leader elections.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kafka_protocol::ResponseError;
use tokio::time::{Instant, sleep};
use tracing::debug;

use sdtd_driver::{DriverRequest, ReplicaPlacementGoal};
use sdtd_model::event::Problem;
use sdtd_plan_model::service_change::{
    MoveBatch, MovedPartition, ReplicaChange, ReplicationThrottle,
};

use crate::config::{AlterMode, ConfigAlteration, ConfigResource, MIN_ISR};
use crate::members::{REGISTERED, client_of_service};
use crate::metadata::PartitionMetadata;
use crate::reassign::{OngoingReassignment, ReplicaMove};
use crate::{BrokerError, KafkaClient, Result};

use super::observation::{PendingPartition, copied_bytes, observe_moves};
use super::planning::plan_placement;
use super::throttle;

/// How long moves may make no progress: no partition complete, no replica in sync, no byte copied.
/// Four times `replica.lag.time.max.ms`.
const STUCK: Duration = Duration::from_secs(120);
/// How long to retry the request that starts moves.
const BEGUN: Duration = Duration::from_secs(60);
/// How long to wait for leaders to change, and for canceled moves to end.
const SETTLED: Duration = Duration::from_secs(60);
/// The first and the longest pause between two checks of moves. Replicas in sync stay throttled for as long.
const PAUSES: (Duration, Duration) = (Duration::from_millis(50), Duration::from_secs(1));
/// How often brokers are asked how many bytes they have: the answer lists all replicas on their disks.
const BYTES: Duration = Duration::from_secs(5);

/// Moves replicas, cancels moves, changes throttles or min ISR, restores leaders or unregisters a broker, and waits.
/// If moves fail or stall, their throttle stays.
/// Safe to repeat: an interrupted change is continued.
///
/// # Errors
/// When the cluster refuses the change, or moves make no progress any more: the partitions are named. Their throttle
/// stays, since the cluster continues the moves. Applying the change again, or canceling it, removes the throttle.
pub async fn apply_change(client: &KafkaClient, change: &ReplicaChange) -> Result<()> {
    match change {
        ReplicaChange::Move(batch) => move_batch(client, batch).await,
        ReplicaChange::MinInSyncReplicas { topic, to } => {
            let set = ConfigAlteration::Set(MIN_ISR.to_owned(), to.to_string());
            let topic = ConfigResource::Topic(topic.clone());
            client.alter_configs(&topic, &[set], AlterMode::Apply).await
        }
        ReplicaChange::RestoreLeaders { partitions } => {
            restore_preferred_leaders(client, partitions).await
        }
        ReplicaChange::SetThrottle(throttle) => set_throttle_with_retries(client, throttle).await,
        ReplicaChange::RemoveThrottle(throttle) => {
            remove_throttle_with_retries(client, throttle).await
        }
        ReplicaChange::Cancel {
            partitions,
            throttle,
        } => cancel_moves(client, partitions, throttle).await,
        ReplicaChange::UnregisterBroker { broker } => client.unregister_broker(*broker).await,
    }
}

/// Waits until all partitions of the cluster are in sync, elects their preferred leaders, and waits until they lead.
///
/// # Errors
/// When the cluster refuses, or partitions are not in sync or not led by their first replica in time.
pub async fn restore_all_preferred_leaders(client: &KafkaClient) -> Result<()> {
    let metadata = client.fetch_metadata().await?;
    let mut all: BTreeMap<String, Vec<i32>> = BTreeMap::new();
    for (topic, partition) in metadata.partitions() {
        let of_topic = all.entry(topic.to_owned()).or_default();
        of_topic.push(partition.index);
    }
    if all.is_empty() {
        return Ok(());
    }
    restore_preferred_leaders(client, &all).await
}

/// Plans and applies the changes that give a topic `to` replicas, and waits until they are complete.
///
/// # Errors
/// When the cluster refuses, or there is an obstacle, such as too few brokers.
pub async fn change_replication(
    driver_request: DriverRequest<'_>,
    topic: &str,
    to: u16,
) -> std::result::Result<(), Problem> {
    let replication = [(topic.to_owned(), to)].into();
    let wanted = ReplicaPlacementGoal {
        replication,
        ..ReplicaPlacementGoal::default()
    };
    let client = client_of_service(driver_request);
    for change in plan_placement(driver_request, &wanted).await? {
        apply_change(&client, &change).await?;
    }
    Ok(())
}

/// Sets the throttle, moves a batch's replicas, waits until they are in sync, and on success removes the throttle.
/// If the moves are complete already, it only removes the throttle.
async fn move_batch(client: &KafkaClient, batch: &MoveBatch) -> Result<()> {
    if !observe_moves(client, &batch.moves)
        .await?
        .pending
        .is_empty()
    {
        wait_for_targets(client, batch).await?;
        if let Some(throttle) = &batch.throttle {
            set_throttle_with_retries(client, throttle).await?;
        }
        start_moves(client, batch).await?;
        wait_for_moves(client, batch).await?;
    }
    match &batch.throttle {
        Some(throttle) => remove_throttle_with_retries(client, throttle).await,
        None => Ok(()),
    }
}

/// Requests the moves that have not started, until all have. Fails if somebody has changed the replicas.
/// A busy controller may answer too late: what it started shows in the next look, and the rest is requested again.
async fn start_moves(client: &KafkaClient, batch: &MoveBatch) -> Result<()> {
    // How the last observation differed from the state that the plan assumed.
    let changed = Mutex::new(None);
    let describe_timeout = || match &*lock_ignoring_poison(&changed) {
        Some(why) => format!("somebody else changed the partitions to move: {why}"),
        None => "some moves have not begun".to_owned(),
    };
    let start_missing_moves = || async {
        let seen = observe_moves(client, &batch.moves).await?;
        let unstarted_moves = || seen.pending.iter().filter(|p| !p.is_started());
        let strange = unstarted_moves().find(|p| !p.is_as_planned());
        *lock_ignoring_poison(&changed) = strange.map(PendingPartition::describe_state);
        if strange.is_some() {
            return Ok(None);
        }
        let moves: Vec<ReplicaMove> = unstarted_moves().map(|p| planned_move(p.moved)).collect();
        client.alter_reassignments(&moves).await.map(Some)
    };
    client
        .poll_until_found(BEGUN, describe_timeout, start_missing_moves)
        .await
}

/// Returns the request that starts this move.
fn planned_move(moved: &MovedPartition) -> ReplicaMove {
    ReplicaMove {
        topic: moved.topic.clone(),
        partition: moved.index,
        replicas: Some(moved.to.clone()),
    }
}

/// Locks a mutex, also after a panic in another thread.
fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sets a throttle, with retries for a minute: a broker that just restarted may not answer yet.
async fn set_throttle_with_retries(
    client: &KafkaClient,
    throttle: &ReplicationThrottle,
) -> Result<()> {
    let describe_timeout = || "some brokers did not accept the throttle".to_owned();
    let try_to_set = || async { throttle::set_throttle(client, throttle).await.map(Some) };
    client
        .poll_until_found(REGISTERED, describe_timeout, try_to_set)
        .await
}

/// Removes a throttle, with retries for a minute: a broker that just restarted may not answer yet.
async fn remove_throttle_with_retries(
    client: &KafkaClient,
    throttle: &ReplicationThrottle,
) -> Result<()> {
    let describe_timeout = || "some brokers did not remove the throttle".to_owned();
    let try_to_remove = || async { throttle::remove_throttle(client, throttle).await.map(Some) };
    client
        .poll_until_found(REGISTERED, describe_timeout, try_to_remove)
        .await
}

/// Waits for up to a minute until all brokers that will have replicas are registered.
async fn wait_for_targets(client: &KafkaClient, batch: &MoveBatch) -> Result<()> {
    let describe_timeout = || "some brokers that get replicas are not registered".to_owned();
    let check_registered = || async {
        let metadata = client.fetch_metadata_of(&[]).await?;
        let mut targets = batch.moves.iter().flat_map(|m| &m.to);
        Ok(targets
            .all(|id| metadata.broker(*id).is_some())
            .then_some(()))
    };
    client
        .poll_until_found(REGISTERED, describe_timeout, check_registered)
        .await
}

/// Waits until all moves are complete, removing the throttle of replicas in sync. Fails after 2 min of standstill.
async fn wait_for_moves(client: &KafkaClient, batch: &MoveBatch) -> Result<()> {
    let (mut pause, longest) = PAUSES;
    let (mut mark, mut bytes, mut why) = ((0, 0), 0, String::new());
    let (mut last, mut asked) = (Instant::now(), Instant::now());
    let mut slow = batch.throttle.clone().unwrap_or_default();
    while last.elapsed() < STUCK {
        match observe_moves(client, &batch.moves).await {
            Ok(seen) if seen.pending.is_empty() => return Ok(()),
            Ok(seen) => {
                // After a temporary error the next round tries again; the rest of the throttle is removed at the end.
                let behind = seen.replicas_behind();
                match throttle::unthrottle_in_sync_replicas(client, &mut slow, &behind).await {
                    Err(error) if error.is_retriable() => {
                        debug!(%error, "could not lift a throttle")
                    }
                    result => result?,
                }
                why = seen.describe_pending();
                let mut goes_on = seen.progress_mark() != mark;
                mark = seen.progress_mark();
                if asked.elapsed() >= BYTES {
                    let have = copied_bytes(client, &seen.pending).await;
                    goes_on |= have != bytes;
                    (bytes, asked) = (have, Instant::now());
                }
                if goes_on {
                    last = Instant::now();
                }
            }
            Err(error) if error.is_retriable() => {
                debug!(%error, "could not observe the moves");
                why = error.to_string();
            }
            Err(e) => return Err(e),
        }
        sleep(pause).await;
        pause = longest.min(pause * 3 / 2);
    }
    Err(BrokerError::NotYet {
        what: format!("the moves make no progress: {why}"),
        after: STUCK,
    })
}

/// Waits until these partitions are in sync, makes the first replica of each its leader, and waits for that.
async fn restore_preferred_leaders(
    client: &KafkaClient,
    partitions: &BTreeMap<String, Vec<i32>>,
) -> Result<()> {
    let topics: Vec<&str> = partitions.keys().map(String::as_str).collect();
    let check_all_partitions = |good: fn(&PartitionMetadata) -> bool| {
        let topics = &topics;
        move || async move {
            let metadata = client.fetch_metadata_of(topics).await?;
            let is_selected = |(topic, p): &(&str, &PartitionMetadata)| {
                partitions
                    .get(*topic)
                    .is_some_and(|all| all.contains(&p.index))
            };
            let mut selected = metadata.partitions().filter(is_selected);
            let all_good = selected.all(|(_, p)| good(p));
            drop(selected);
            Ok(all_good.then_some(metadata.topics))
        }
    };
    let describe_timeout = || "some moved partitions are not in sync".to_owned();
    let there = client
        .poll_until_found(
            STUCK,
            describe_timeout,
            check_all_partitions(PartitionMetadata::is_healthy),
        )
        .await?;
    let has_preferred_leader = |p: &PartitionMetadata| p.leader == p.replicas.first().copied();
    // A topic that was deleted meanwhile has no leaders.
    let mut partitions = partitions.clone();
    partitions.retain(|name, _| there.iter().any(|t| t.name == *name && t.error == 0));
    let describe_timeout = || "some moved partitions do not have their preferred leader".to_owned();
    let try_to_elect = || async {
        match client.elect_preferred_leaders(Some(&partitions)).await {
            Err(e) if e.is_refused_only_with(&[ResponseError::PreferredLeaderNotAvailable]) => {
                Ok(None)
            }
            other => other.map(Some),
        }
    };
    client
        .poll_until_found(SETTLED, describe_timeout, try_to_elect)
        .await?;
    client
        .poll_until_found(
            SETTLED,
            describe_timeout,
            check_all_partitions(has_preferred_leader),
        )
        .await
        .map(|_| ())
}

/// Cancels the ongoing moves of these partitions, waits until they have ended, and removes their throttle.
async fn cancel_moves(
    client: &KafkaClient,
    partitions: &BTreeMap<String, Vec<i32>>,
    throttle: &ReplicationThrottle,
) -> Result<()> {
    let is_selected =
        |topic: &str, index: i32| partitions.get(topic).is_some_and(|p| p.contains(&index));
    let under_way = || async {
        let mut all = client.list_reassignments().await?;
        all.retain(|r| is_selected(&r.topic, r.partition));
        Ok::<_, BrokerError>(all)
    };
    let to_cancellation = |r: OngoingReassignment| ReplicaMove {
        topic: r.topic,
        partition: r.partition,
        replicas: None,
    };
    let moves: Vec<ReplicaMove> = under_way()
        .await?
        .into_iter()
        .map(to_cancellation)
        .collect();
    client.alter_reassignments(&moves).await?;
    let describe_timeout = || "the canceled moves still run".to_owned();
    let check_moves_ended = || async { Ok(under_way().await?.is_empty().then_some(())) };
    client
        .poll_until_found(SETTLED, describe_timeout, check_moves_ended)
        .await?;
    remove_throttle_with_retries(client, throttle).await
}
