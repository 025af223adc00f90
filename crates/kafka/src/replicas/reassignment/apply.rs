//! Applies changes of replica placement: moves, throttles, cancellations and leader elections.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kafka_protocol::ResponseError;
use tokio::time::{Instant, sleep};
use tracing::debug;

use sdtd_driver::{DriverRequest, ReplicaPlacementGoal};
use sdtd_model::event::Problem;
use sdtd_plan_model::{MoveBatch, MovedPartition, ReplicaChange, ReplicationThrottle};

use super::observation::{PartitionsObservation, PendingPartition, copied_bytes, observe_moves};
use super::planning::{add_ongoing_moves, plan_placement};
use super::throttle;
use crate::admin::{
    AlterMode, ConfigAlteration, ConfigResource, KafkaClient, MIN_ISR, OngoingReassignment,
    PartitionMetadata, ReplicaMove, TopicMetadata,
};
use crate::members::{REGISTRATION_TIMEOUT, client_of_service};
use crate::wire::{BrokerError, Result};

/// How long moves may make no progress: no partition complete, no replica in sync, no byte copied.
/// It is four times `replica.lag.time.max.ms`.
const STALL_TIMEOUT: Duration = Duration::from_secs(120);
/// How long to retry the request that starts moves.
const START_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for leaders to change, and for canceled moves to end.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(60);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// The longest interval between polls of the moves. A replica that has caught up may stay throttled
/// for this long.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The interval between `DescribeLogDirs` requests for the copied bytes. Each response lists all
/// replicas on a broker's disks.
const LOG_DIRS_POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Applies a change of replicas, and waits until it is complete. Idempotent: an interrupted change
/// is resumed.
///
/// # Errors
/// The cluster's refusal, or [`BrokerError::NotYet`] with the partitions whose moves make no
/// progress. Their throttle then stays, since the cluster continues the moves. Applying the change
/// again, or canceling it, removes the throttle.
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

/// Waits until all partitions of the cluster are in sync, and gives each its preferred leader.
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

/// Plans and applies the changes that give a topic `to` replicas, and waits until they are
/// complete.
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

/// Waits until the moves of a topic's replicas that are under way are complete.
///
/// # Errors
/// [`BrokerError::NotYet`] if they make no progress.
pub async fn wait_for_ongoing_moves(client: &KafkaClient, topic: &str) -> Result<()> {
    let ongoing = client.list_reassignments().await?;
    let batch = MoveBatch {
        moves: add_ongoing_moves(Vec::new(), ongoing.iter().filter(|r| r.topic == topic)),
        throttle: None,
    };
    if batch.moves.is_empty() {
        return Ok(());
    }
    wait_for_moves(client, &batch).await
}

async fn move_batch(client: &KafkaClient, batch: &MoveBatch) -> Result<()> {
    let observed = observe_moves(client, &batch.moves).await?;
    if !observed.pending.is_empty() {
        wait_for_targets(client, batch).await?;
        if let Some(throttle) = &batch.throttle {
            set_throttle_with_retries(client, throttle).await?;
        }
        start_moves(client, batch).await?;
        wait_for_moves(client, batch).await?;
    }

    // Also if nothing was left to move: an interrupted run may have left the throttle behind.
    match &batch.throttle {
        Some(throttle) => remove_throttle_with_retries(client, throttle).await,
        None => Ok(()),
    }
}

/// Requests the moves that have not started, until all have. Fails if another tool has changed the
/// replicas.
///
/// A busy controller may respond too late. The next poll shows which moves it has started, and the
/// rest are requested again.
async fn start_moves(client: &KafkaClient, batch: &MoveBatch) -> Result<()> {
    // How the last observation differed from the state that the plan assumed.
    let changed = Mutex::new(None);
    let describe_timeout = || match &*lock_ignoring_poison(&changed) {
        Some(why) => format!("somebody else changed the partitions to move: {why}"),
        None => "some moves have not begun".to_owned(),
    };

    let start_missing_moves = || async {
        let observed = observe_moves(client, &batch.moves).await?;
        let unstarted_moves = || observed.pending.iter().filter(|p| !p.is_started());
        let diverged = unstarted_moves().find(|p| !p.is_as_planned());
        *lock_ignoring_poison(&changed) = diverged.map(PendingPartition::describe_state);
        if diverged.is_some() {
            return Ok(None);
        }

        let moves: Vec<ReplicaMove> = unstarted_moves().map(|p| planned_move(p.moved)).collect();
        client.alter_reassignments(&moves).await.map(Some)
    };

    client
        .poll_until_found(START_TIMEOUT, describe_timeout, start_missing_moves)
        .await
}

fn planned_move(moved: &MovedPartition) -> ReplicaMove {
    ReplicaMove {
        topic: moved.topic.clone(),
        partition: moved.index,
        replicas: Some(moved.to.clone()),
    }
}

fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Sets a throttle, with retries for a minute: a just restarted broker may not respond yet.
async fn set_throttle_with_retries(
    client: &KafkaClient,
    throttle: &ReplicationThrottle,
) -> Result<()> {
    let describe_timeout = || "some brokers did not accept the throttle".to_owned();
    let try_to_set = || async { throttle::set_throttle(client, throttle).await.map(Some) };
    client
        .poll_until_found(REGISTRATION_TIMEOUT, describe_timeout, try_to_set)
        .await
}

/// Removes a throttle, with retries for a minute: a just restarted broker may not respond yet.
async fn remove_throttle_with_retries(
    client: &KafkaClient,
    throttle: &ReplicationThrottle,
) -> Result<()> {
    let describe_timeout = || "some brokers did not remove the throttle".to_owned();
    let try_to_remove = || async { throttle::remove_throttle(client, throttle).await.map(Some) };
    client
        .poll_until_found(REGISTRATION_TIMEOUT, describe_timeout, try_to_remove)
        .await
}

async fn wait_for_targets(client: &KafkaClient, batch: &MoveBatch) -> Result<()> {
    let describe_timeout = || "some brokers that get replicas are not registered".to_owned();
    client
        .poll_until_found(REGISTRATION_TIMEOUT, describe_timeout, || async {
            let metadata = client.fetch_metadata_of(&[]).await?;
            let mut targets = batch.moves.iter().flat_map(|moved| &moved.to);
            let has_all = targets.all(|id| metadata.broker(*id).is_some());
            Ok(has_all.then_some(()))
        })
        .await
}

/// Waits until all moves are complete, however long that takes, unless they stand still for
/// [`STALL_TIMEOUT`].
async fn wait_for_moves(client: &KafkaClient, batch: &MoveBatch) -> Result<()> {
    let mut throttled = batch.throttle.clone().unwrap_or_default();
    let mut progress = MoveProgress::start();
    let mut pause = MIN_POLL_INTERVAL;
    let mut why = String::new();

    while progress.changed_at.elapsed() < STALL_TIMEOUT {
        match observe_moves(client, &batch.moves).await {
            Ok(observed) if observed.pending.is_empty() => return Ok(()),
            Ok(observed) => {
                // After a temporary error the next round tries again. The rest of the throttle is
                // removed at the end.
                let behind = observed.replicas_behind();
                match throttle::unthrottle_in_sync_replicas(client, &mut throttled, &behind).await {
                    Err(error) if error.is_retriable() => debug!(%error, "could not unthrottle"),
                    result => result?,
                }

                why = observed.describe_pending();
                progress.update(client, &observed).await;
            }
            Err(error) if error.is_retriable() => {
                debug!(%error, "could not observe the moves");
                why = error.to_string();
            }
            Err(error) => return Err(error),
        }

        sleep(pause).await;
        pause = MAX_POLL_INTERVAL.min(pause * 3 / 2);
    }

    Err(BrokerError::NotYet {
        what: format!("the moves make no progress: {why}"),
        after: STALL_TIMEOUT,
    })
}

/// The last observed progress of a batch of moves, and when it last changed.
struct MoveProgress {
    mark: (usize, usize),
    bytes: u64,
    bytes_asked_at: Instant,
    changed_at: Instant,
}

impl MoveProgress {
    fn start() -> Self {
        Self {
            mark: (0, 0),
            bytes: 0,
            bytes_asked_at: Instant::now(),
            changed_at: Instant::now(),
        }
    }

    async fn update(&mut self, client: &KafkaClient, observed: &PartitionsObservation<'_>) {
        let mut has_changed = observed.progress_mark() != self.mark;
        self.mark = observed.progress_mark();

        if self.bytes_asked_at.elapsed() >= LOG_DIRS_POLL_INTERVAL {
            let bytes = copied_bytes(client, &observed.pending).await;
            has_changed |= bytes != self.bytes;
            self.bytes = bytes;
            self.bytes_asked_at = Instant::now();
        }

        if has_changed {
            self.changed_at = Instant::now();
        }
    }
}

async fn restore_preferred_leaders(
    client: &KafkaClient,
    partitions: &BTreeMap<String, Vec<i32>>,
) -> Result<()> {
    let describe_timeout = || "some moved partitions are not in sync".to_owned();
    let topics = client
        .poll_until_found(STALL_TIMEOUT, describe_timeout, || {
            fetch_topics_if_all(client, partitions, PartitionMetadata::is_healthy)
        })
        .await?;

    // A topic that was deleted meanwhile has no leaders.
    let mut existing = partitions.clone();
    existing.retain(|name, _| topics.iter().any(|t| t.name == *name && t.error == 0));
    let describe_timeout = || "some moved partitions do not have their preferred leader".to_owned();
    client
        .poll_until_found(SETTLE_TIMEOUT, describe_timeout, || async {
            match client.elect_preferred_leaders(Some(&existing)).await {
                Err(e) if e.is_refused_only_with(&[ResponseError::PreferredLeaderNotAvailable]) => {
                    Ok(None)
                }
                other => other.map(Some),
            }
        })
        .await?;

    client
        .poll_until_found(SETTLE_TIMEOUT, describe_timeout, || {
            fetch_topics_if_all(client, partitions, has_preferred_leader)
        })
        .await?;
    Ok(())
}

/// Fetches the topics of these partitions; `None` if `condition` does not hold for one of the
/// partitions.
async fn fetch_topics_if_all(
    client: &KafkaClient,
    partitions: &BTreeMap<String, Vec<i32>>,
    condition: fn(&PartitionMetadata) -> bool,
) -> Result<Option<Vec<TopicMetadata>>> {
    let topics: Vec<&str> = partitions.keys().map(String::as_str).collect();
    let metadata = client.fetch_metadata_of(&topics).await?;

    let holds_for_all = metadata
        .partitions()
        .filter(|(topic, partition)| is_listed(partitions, topic, partition.index))
        .all(|(_, partition)| condition(partition));
    Ok(holds_for_all.then_some(metadata.topics))
}

fn has_preferred_leader(partition: &PartitionMetadata) -> bool {
    partition.leader == partition.replicas.first().copied()
}

fn is_listed(partitions: &BTreeMap<String, Vec<i32>>, topic: &str, index: i32) -> bool {
    partitions
        .get(topic)
        .is_some_and(|indexes| indexes.contains(&index))
}

async fn cancel_moves(
    client: &KafkaClient,
    partitions: &BTreeMap<String, Vec<i32>>,
    throttle: &ReplicationThrottle,
) -> Result<()> {
    let cancellations: Vec<ReplicaMove> = list_reassignments_of(client, partitions)
        .await?
        .into_iter()
        .map(|moving| ReplicaMove {
            topic: moving.topic,
            partition: moving.partition,
            replicas: None,
        })
        .collect();
    client.alter_reassignments(&cancellations).await?;

    let describe_timeout = || "the canceled moves still run".to_owned();
    client
        .poll_until_found(SETTLE_TIMEOUT, describe_timeout, || async {
            let under_way = list_reassignments_of(client, partitions).await?;
            Ok(under_way.is_empty().then_some(()))
        })
        .await?;

    remove_throttle_with_retries(client, throttle).await
}

async fn list_reassignments_of(
    client: &KafkaClient,
    partitions: &BTreeMap<String, Vec<i32>>,
) -> Result<Vec<OngoingReassignment>> {
    let mut all = client.list_reassignments().await?;
    all.retain(|moving| is_listed(partitions, &moving.topic, moving.partition));
    Ok(all)
}
