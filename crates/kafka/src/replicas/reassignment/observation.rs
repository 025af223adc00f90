//! Observes the progress of replica moves.

use std::collections::{BTreeMap, BTreeSet};

use futures_util::future::join_all;
use tracing::debug;

use sdtd_driver::ChangeProgress;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::text_for_people::{count_noun, join_first};
use sdtd_model::units::format_rough_bytes;
use sdtd_plan_model::{MoveBatch, MovedPartition, ReplicaChange, ThrottledReplicas};

use super::throttle::throttled_replica;
use crate::admin::{ClusterMetadata, KafkaClient, OngoingReassignment, PartitionMetadata};
use crate::health::partitions::PartitionState;
use crate::members::MAX_LISTED_PARTITIONS;
use crate::wire::Result;

/// A topic and the index of one of its partitions.
pub(super) type PartitionKey<'a> = (&'a str, i32);

/// The partitions of some moves that have not reached their target, as observed at one moment.
pub(super) struct PartitionsObservation<'a> {
    /// The partitions that have not reached their target.
    pub(super) pending: Vec<PendingPartition<'a>>,
}

/// A partition whose move is not complete, with its present state.
pub(super) struct PendingPartition<'a> {
    /// The planned move.
    pub(super) moved: &'a MovedPartition,
    /// The partition's current leader and replicas.
    pub(super) state: PartitionState,
    /// The partition's ongoing reassignment, if there is one.
    pub(super) under_way: Option<OngoingReassignment>,
}

impl PendingPartition<'_> {
    /// Whether the planned move is under way, or the partition already has the planned replicas.
    pub(super) fn is_started(&self) -> bool {
        match &self.under_way {
            Some(r) => r.target_replicas() == self.moved.to,
            None => self.state.partition.replicas == self.moved.to,
        }
    }

    /// Whether the partition still has as many replicas as before the planned move, or has as many
    /// as after it. Otherwise the plan is outdated, and would remove replicas.
    pub(super) fn is_as_planned(&self) -> bool {
        let now = &self.state.partition.replicas;
        let now = self
            .under_way
            .as_ref()
            .map_or(now.len(), |r| r.original_replicas().len());
        now == self.moved.from.len() || now == self.moved.to.len()
    }

    /// Describes the partition's replicas, and to which brokers it is still being copied.
    pub(super) fn describe_state(&self) -> String {
        let Some(r) = &self.under_way else {
            return self.state.to_string();
        };

        let late: Vec<String> = r
            .adding
            .iter()
            .filter(|id| !self.state.partition.isr.contains(id))
            .map(i32::to_string)
            .collect();
        if late.is_empty() {
            // The controller ends a move some time after the last replica has caught up.
            return format!("{}; everything is copied, the move ends soon", self.state);
        }
        format!(
            "{}; still copying to broker {}",
            self.state,
            late.join(", ")
        )
    }
}

impl OngoingReassignment {
    /// Returns the topic and the index of the partition.
    pub(super) fn partition_key(&self) -> PartitionKey<'_> {
        (&self.topic, self.partition)
    }

    /// Returns the replicas that the partition will have after the reassignment.
    #[must_use]
    pub fn target_replicas(&self) -> Vec<i32> {
        self.replicas_without(&self.removing)
    }

    /// Returns the replicas that the partition had before the reassignment, in the cluster's order.
    pub(super) fn original_replicas(&self) -> Vec<i32> {
        self.replicas_without(&self.adding)
    }

    fn replicas_without(&self, ids: &[i32]) -> Vec<i32> {
        self.replicas
            .iter()
            .copied()
            .filter(|id| !ids.contains(id))
            .collect()
    }
}

impl PartitionsObservation<'_> {
    /// Returns (the number of pending partitions, their total of in-sync replicas); a change in
    /// either means progress.
    pub(super) fn progress_mark(&self) -> (usize, usize) {
        let in_sync = self.pending.iter().map(|p| p.state.partition.isr.len());
        (self.pending.len(), in_sync.sum())
    }

    /// Returns the newly added replicas that are not in sync yet, by topic, as throttle entries
    /// `PARTITION:BROKER`.
    pub(super) fn replicas_behind(&self) -> ThrottledReplicas {
        let mut all = ThrottledReplicas::new();
        for lagging in &self.pending {
            let added = lagging.moved.added_brokers();
            let late = added.filter(|id| !lagging.state.partition.isr.contains(id));
            let late = late.map(|id| throttled_replica(lagging.moved.index, id));
            all.entry(lagging.moved.topic.clone())
                .or_default()
                .extend(late);
        }
        all
    }

    /// Describes the first three pending partitions, and says how many more there are.
    pub(super) fn describe_pending(&self) -> String {
        join_first(
            self.pending.iter().map(PendingPartition::describe_state),
            MAX_LISTED_PARTITIONS,
            "; ",
        )
    }
}

/// Returns all partitions in the metadata as a map, by topic and index.
pub(super) fn partitions_by_key(
    metadata: &ClusterMetadata,
) -> BTreeMap<PartitionKey<'_>, &PartitionMetadata> {
    let all = metadata.partitions();
    all.map(|(topic, p)| ((topic, p.index), p)).collect()
}

/// Returns the reassignments as a map, by topic and index of the partition.
pub(super) fn reassignments_by_key(
    under_way: &[OngoingReassignment],
) -> BTreeMap<PartitionKey<'_>, &OngoingReassignment> {
    under_way.iter().map(|r| (r.partition_key(), r)).collect()
}

/// Asks the cluster which moved partitions are still moving, not on their target replicas, or not
/// yet healthy. Partitions of deleted topics count as complete.
pub(super) async fn observe_moves<'a>(
    client: &KafkaClient,
    moves: &'a [MovedPartition],
) -> Result<PartitionsObservation<'a>> {
    let topics: BTreeSet<&str> = moves.iter().map(|m| m.topic.as_str()).collect();
    let topics: Vec<&str> = topics.into_iter().collect();
    let metadata = client.fetch_metadata_of(&topics).await?;
    let under_way = client.list_reassignments().await?;
    let now = partitions_by_key(&metadata);
    let under_way = reassignments_by_key(&under_way);

    let mut pending = Vec::new();
    for moved in moves {
        let place = (moved.topic.as_str(), moved.index);
        let Some(&partition) = now.get(&place) else {
            continue;
        };
        let under_way = under_way.get(&place).copied();
        if under_way.is_none() && partition.replicas == moved.to && partition.is_healthy() {
            continue;
        }

        pending.push(PendingPartition {
            moved,
            state: PartitionState {
                topic: moved.topic.clone(),
                partition: partition.clone(),
            },
            under_way: under_way.cloned(),
        });
    }
    Ok(PartitionsObservation { pending })
}

/// Returns the total size of the new replicas on the brokers' disks. A broker that does not respond
/// counts as 0.
pub(super) async fn copied_bytes(client: &KafkaClient, pending: &[PendingPartition<'_>]) -> u64 {
    let mut wanted: BTreeMap<i32, BTreeSet<PartitionKey<'_>>> = BTreeMap::new();
    for p in pending {
        for id in p.moved.added_brokers() {
            let places = wanted.entry(id).or_default();
            places.insert((p.moved.topic.as_str(), p.moved.index));
        }
    }

    let brokers: Vec<i32> = wanted.keys().copied().collect();
    let dirs = brokers.iter().map(|id| client.describe_log_dirs(*id));
    let mut sum = 0;
    for (broker, dirs) in brokers.iter().zip(join_all(dirs).await) {
        let dirs = dirs
            .inspect_err(|error| debug!(broker, %error, "could not fetch the copied bytes"))
            .unwrap_or_default();
        let replicas = dirs.iter().flat_map(|dir| &dir.replicas);
        let new_replicas =
            replicas.filter(|r| wanted[broker].contains(&(r.topic.as_str(), r.partition)));
        sum += new_replicas.map(|r| r.size).sum::<u64>();
    }
    sum
}

/// Fetches how many partitions and bytes of a move are done and left; `None` for other changes, or
/// if the cluster does not respond.
pub async fn fetch_move_progress(
    client: &KafkaClient,
    change: &ReplicaChange,
) -> Option<ChangeProgress> {
    let ReplicaChange::Move(batch) = change else {
        return None;
    };
    let seen = observe_moves(client, &batch.moves)
        .await
        .inspect_err(|error| debug!(%error, "could not fetch the progress of the moves"))
        .ok()?;

    let done = batch.moves.len().saturating_sub(seen.pending.len());
    let pending: u64 = seen.pending.iter().map(|p| p.moved.copied_bytes()).sum();
    let total = batch.copied_bytes();
    let here = copied_bytes(client, &seen.pending).await.min(pending);
    let text = format!(
        "{done} of {} moved, {} of {} copied",
        count_noun(batch.moves.len(), "partition"),
        format_rough_bytes(total - pending + here),
        format_rough_bytes(total)
    );

    let left = missing_bytes(client, &seen.pending).await;
    let slow = left
        .filter(|left| *left > 0)
        .map(|left| slow_move_problem(batch, left));
    Some(ChangeProgress {
        text,
        remaining_bytes: left,
        stalled_problem: slow,
    })
}

/// Fetches how many bytes the new replicas lack compared with their leaders; `None` if a broker
/// does not respond. This need not reach 0, since producers keep writing.
async fn missing_bytes(client: &KafkaClient, pending: &[PendingPartition<'_>]) -> Option<u64> {
    let mut asked: BTreeSet<i32> = pending
        .iter()
        .flat_map(|p| p.moved.added_brokers())
        .collect();
    asked.extend(pending.iter().filter_map(|p| p.state.partition.leader));

    let mut have: BTreeMap<(i32, &str, i32), u64> = BTreeMap::new();
    let dirs = asked.iter().map(|id| client.describe_log_dirs(*id));
    let responses: Vec<_> = join_all(dirs).await;
    for (broker, dirs) in asked.iter().zip(&responses) {
        let dirs = dirs
            .as_ref()
            .inspect_err(|error| debug!(broker, %error, "could not fetch the missing bytes"))
            .ok()?;
        for replica in dirs.iter().flat_map(|dir| &dir.replicas) {
            let place = (*broker, replica.topic.as_str(), replica.partition);
            *have.entry(place).or_default() += replica.size;
        }
    }

    let size_on = |broker: i32, p: &PendingPartition<'_>| {
        let place = (broker, p.moved.topic.as_str(), p.moved.index);
        have.get(&place).copied().unwrap_or(0)
    };
    let mut missing = 0;
    for lagging in pending {
        let partition = &lagging.state.partition;
        let whole = partition.leader.map_or(0, |id| size_on(id, lagging));
        for id in lagging.moved.added_brokers() {
            if !partition.isr.contains(&id) {
                missing += whole.saturating_sub(size_on(id, lagging));
            }
        }
    }
    Some(missing)
}

/// Returns the warning that replicas do not catch up with the producers, with what to do about it.
fn slow_move_problem(batch: &MoveBatch, left: u64) -> Problem {
    let left = format_rough_bytes(left);
    match &batch.throttle {
        Some(throttle) => Problem::new(ErrorCode::MoveTooSlow, format!(
            "the remaining data ({left}) do not decrease: clients write more than the throttle of {}/s allows to copy, so the move never ends",
            format_rough_bytes(throttle.rate)
        ))
        .with_help("stop this run with Ctrl-C (moves that have begun continue), then run the same command with a higher `--throttle`, or `--throttle none`"),
        None => Problem::new(ErrorCode::MoveTooSlow, format!(
            "the remaining data ({left}) do not decrease: clients write more than the brokers can copy"
        ))
        .with_help("reduce the writes until the move is done; it continues automatically"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn pending_move_describes_what_it_waits_for() {
        let moved = MovedPartition {
            topic: "velib".to_owned(),
            index: 1,
            from: vec![2, 3],
            to: vec![1, 2],
            bytes: 5,
        };
        let why = |isr: &[i32]| {
            let pending = PendingPartition {
                moved: &moved,
                state: PartitionState {
                    topic: "velib".to_owned(),
                    partition: PartitionMetadata {
                        index: 1,
                        leader: Some(2),
                        replicas: vec![1, 2, 3],
                        isr: isr.to_vec(),
                        offline: Vec::new(),
                    },
                },
                under_way: Some(OngoingReassignment {
                    topic: "velib".to_owned(),
                    partition: 1,
                    replicas: vec![1, 2, 3],
                    adding: vec![1],
                    removing: vec![3],
                }),
            };
            let why = pending.describe_state();
            why.split_once("; ").map(|(_, last)| last.to_owned())
        };
        assert_eq!(why(&[2, 3]).as_deref(), Some("still copying to broker 1"));
        let done = "everything is copied, the move ends soon";
        assert_eq!(why(&[1, 2, 3]).as_deref(), Some(done));
    }
}
