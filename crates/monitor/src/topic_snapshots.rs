//! Combines the samples of all brokers into topics and consumer groups with rates and lags.
//!
//! A broker knows the offsets of the partitions that it leads, and the groups that it coordinates.
//! A value is `None` if a broker that it depends on does not respond.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;

use serde::Serialize;

use sdtd_driver::messaging::{ConsumerGroup, GroupMember, PartitionOffsets, TopicPartition};
use sdtd_driver::{PartitionInfo, TopicInfo};
use sdtd_plan::{Subscription, Workloads};

use crate::broker_sampler::{BrokerSampler, FullSample};
use crate::consumer_progress::{Progress, find_progress};
use crate::sample_history::SampleWindow;

/// The apparent lag of a consumer that keeps up, in seconds of new messages. Most consumers commit
/// the previous poll every 5 seconds, and committed and end offsets are sampled at different times.
const COMMIT_DELAY_S: f64 = 12.0;
/// The minimum ratio of a group's read rate to the write rate for a catch-up forecast. Commit rates
/// are too noisy to detect a smaller difference.
const MIN_CATCH_UP_RATIO: f64 = 1.1;

/// A topic with its size, its rate of new messages, and its partitions.
#[derive(Debug, Clone, Serialize)]
pub struct TopicSnapshot {
    /// The topic's name.
    pub name: String,
    /// Whether the topic is internal to the service.
    pub is_internal: bool,
    /// The sum of end minus start offsets; more than the message count if the topic is compacted.
    pub messages: Option<i64>,
    /// The rate of new messages over the last 3 seconds.
    pub messages_per_s: Option<f64>,
    /// The size of all replicas of the topic.
    pub disk_bytes: Option<u64>,
    /// The topic's partitions.
    pub partitions: Vec<PartitionSnapshot>,
    /// The replicas that must be in sync for a write; only known while a replica is missing.
    #[serde(skip)]
    pub min_in_sync: Option<usize>,
}

impl TopicSnapshot {
    /// Returns the topic as its driver describes it, without its settings.
    pub(crate) fn to_info(&self) -> TopicInfo {
        let partitions = self.partitions.iter().map(|partition| &partition.info);
        TopicInfo {
            name: self.name.clone(),
            internal: self.is_internal,
            replication: (partitions.clone().map(|info| info.replicas.len()).max()).unwrap_or(0),
            config: BTreeMap::new(),
            min_in_sync: self.min_in_sync,
            max_batch_bytes: None,
            partitions: partitions.cloned().collect(),
        }
    }
}

/// A partition with its health, its stored offsets and its rate of new messages.
#[derive(Debug, Clone, Serialize)]
pub struct PartitionSnapshot {
    /// The partition's index, leader and replicas.
    #[serde(flatten)]
    pub info: PartitionInfo,
    /// Whether all replicas are in the ISR and on responding brokers.
    pub is_healthy: bool,
    /// The partition's log start offset and end offset.
    pub offsets: Option<Range<i64>>,
    /// The rate of new messages over the last 3 seconds.
    pub messages_per_s: Option<f64>,
}

/// A consumer group with its members, its lag, and how fast it catches up.
#[derive(Debug, Clone, Serialize)]
pub struct GroupSnapshot {
    /// The group's name.
    pub name: String,
    /// The group's state, in the service's terms.
    pub state: String,
    /// The group's members.
    pub members: Vec<GroupMember>,
    /// The group's total lag; `None` if it is unknown or the group has no partition.
    pub lag: Option<i64>,
    /// How fast the group's committed offsets advance.
    pub read_per_s: Option<f64>,
    /// How fast messages arrive in the group's partitions.
    pub written_per_s: Option<f64>,
    /// The seconds until the group catches up at these rates; `None` if the lag does not shrink.
    pub catch_up_s: Option<f64>,
    /// All partitions of the topics in which the group has a committed offset or an assignment.
    pub partitions: Vec<GroupPartition>,
}

/// The position and lag of a consumer group in one partition.
#[derive(Debug, Clone, Serialize)]
pub struct GroupPartition {
    /// The topic and index of the partition that the group consumes.
    #[serde(flatten)]
    pub id: TopicPartition,
    /// The group's offset; `None` if it has committed none.
    pub committed: Option<i64>,
    /// The offset after the newest message.
    pub end: Option<i64>,
    /// The stored messages from the group's offset on; all of them if it has none.
    pub lag: Option<i64>,
    /// Whether the committed offset is beyond the end offset, because the partition has lost
    /// messages. Detection needs two samples, since the two offsets are not read atomically.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_beyond_end: bool,
    /// How fast the group's offset advances.
    pub read_per_s: Option<f64>,
}

impl GroupSnapshot {
    /// Whether a committed offset is above the sampled end offset. Only a second sample confirms
    /// it.
    #[must_use]
    pub fn may_be_beyond_end(&self) -> bool {
        let mut partitions = self.partitions.iter();
        partitions.any(|partition| partition.end.is_some() && partition.committed > partition.end)
    }

    /// Returns the names of the topics that the group reads, sorted.
    #[must_use]
    pub fn topic_names(&self) -> Vec<&str> {
        let mut names: Vec<&str> = self
            .partitions
            .iter()
            .map(|partition| partition.id.topic.as_str())
            .collect();
        names.dedup();
        names
    }
}

/// The recent samples of all responding brokers.
pub(crate) struct BrokerWindows {
    pub answering: BTreeSet<i32>,
    /// The full samples, newest first, so that the newest wins where two brokers disagree.
    full: Vec<SampleWindow<FullSample>>,
    end_offsets: Vec<SampleWindow<PartitionOffsets>>,
}

impl BrokerWindows {
    /// Takes the present samples of the brokers that are not failing.
    pub fn collect(samplers: &[Arc<BrokerSampler>]) -> Self {
        let mut full: Vec<_> = samplers
            .iter()
            .filter_map(|sampler| sampler.history.current_window())
            .collect();
        full.sort_by_key(|window| std::cmp::Reverse(window.newest_at));
        Self {
            full,
            answering: samplers
                .iter()
                .filter(|sampler| sampler.history.current_window().is_some())
                .map(|sampler| sampler.broker.id)
                .collect(),
            end_offsets: samplers
                .iter()
                .filter_map(|sampler| sampler.end_offsets.current_window())
                .collect(),
        }
    }

    /// Returns the topics of the newest sample, with the offsets and rates of their leaders.
    pub fn build_topic_snapshots(&self) -> Vec<TopicSnapshot> {
        let topics = self
            .full
            .iter()
            .take(1)
            .flat_map(|window| &window.newest.topics);
        topics.map(|topic| self.topic_snapshot(topic)).collect()
    }

    fn topic_snapshot(&self, topic: &TopicInfo) -> TopicSnapshot {
        let partitions: Vec<PartitionSnapshot> = topic
            .partitions
            .iter()
            .map(|info| self.partition_snapshot(&topic.name, info))
            .collect();

        let mut replicas = topic
            .partitions
            .iter()
            .flat_map(|partition| &partition.replicas);
        let sizes = self
            .full
            .iter()
            .filter_map(|window| window.newest.topic_bytes.get(&topic.name));

        TopicSnapshot {
            name: topic.name.clone(),
            is_internal: topic.internal,
            min_in_sync: topic.min_in_sync,
            messages: partitions
                .iter()
                .map(|partition| {
                    partition
                        .offsets
                        .as_ref()
                        .map(|range| range.end - range.start)
                })
                .sum(),
            messages_per_s: partitions
                .iter()
                .map(|partition| partition.messages_per_s)
                .sum(),
            disk_bytes: replicas
                .all(|broker| self.answering.contains(broker))
                .then(|| sizes.sum()),
            partitions,
        }
    }

    fn partition_snapshot(&self, topic: &str, info: &PartitionInfo) -> PartitionSnapshot {
        let id = TopicPartition::new(topic, info.index);
        let stored = self.stored_offsets(&id);
        let are_replicas_healthy = info
            .replicas
            .iter()
            .all(|broker| info.in_sync.contains(broker) && self.answering.contains(broker));

        // End offsets are sampled more often than the rest.
        let newest_end = self
            .end_offsets
            .iter()
            .find_map(|window| window.newest.get(&id).copied());
        let messages_per_s = self
            .end_offsets
            .iter()
            .find_map(|window| window.rate_of(|ends| Some(*ends.get(&id)? as f64)));

        PartitionSnapshot {
            info: info.clone(),
            is_healthy: stored.is_some() && are_replicas_healthy,
            offsets: stored.map(|range| range.start..newest_end.unwrap_or(range.end)),
            messages_per_s,
        }
    }

    /// Returns the progress of each consumer that the responding ones of `broker_count` brokers show.
    pub fn list_consumers(
        &self,
        workloads: &Workloads,
        broker_count: usize,
    ) -> Vec<(Subscription, Progress)> {
        let consumers = workloads.subscriptions.iter().filter_map(|subscription| {
            let progress =
                find_progress(&self.full, self.full.len() == broker_count, subscription)?;
            Some((subscription.clone(), progress))
        });
        consumers.collect()
    }

    /// Returns the groups of all responding coordinators, sorted by name.
    pub fn build_group_snapshots(&self) -> Vec<GroupSnapshot> {
        let mut groups = BTreeMap::new();
        for window in &self.full {
            let earlier = window.oldest.groups.iter();
            let earlier = earlier.map(|group| (group.name.as_str(), group)).collect();
            for group in &window.newest.groups {
                groups
                    .entry(&group.name)
                    .or_insert_with(|| self.group_snapshot(group, window, &earlier));
            }
        }
        groups.into_values().collect()
    }

    fn group_snapshot(
        &self,
        group: &ConsumerGroup,
        coordinator: &SampleWindow<FullSample>,
        earlier_groups: &BTreeMap<&str, &ConsumerGroup>,
    ) -> GroupSnapshot {
        let earlier = earlier_groups.get(group.name.as_str());
        let mut partitions = Vec::new();
        for id in list_partitions_of(group, &coordinator.newest.topics) {
            let committed = group.committed.get(&id).copied();
            let stored = self.stored_offsets(&id);

            let before = earlier.map(|earlier| earlier.committed.get(&id).copied());
            let read = match (before, committed) {
                (Some(Some(before)), Some(now)) if now >= before => Some(now - before),
                (Some(None), None) => Some(0),
                // The offset was reset or is new, so the read rate is unknown.
                _ => None,
            };

            let end = stored.map(|range| range.end);
            let lowest = committed.min(before.flatten());
            partitions.push(GroupPartition {
                committed,
                end,
                is_beyond_end: coordinator.seconds > 0.0 && end.is_some() && lowest > end,
                lag: stored.map(|range| {
                    let end = self.message_end(&id).unwrap_or(range.end);
                    (end - committed.unwrap_or(0).max(range.start)).max(0)
                }),
                read_per_s: (read.filter(|_| coordinator.seconds > 0.0))
                    .map(|read| read as f64 / coordinator.seconds),
                id,
            });
        }

        let lag: Option<i64> = partitions.iter().map(|partition| partition.lag).sum();
        let lag = lag.filter(|_| !partitions.is_empty());
        let read_per_s: Option<f64> = partitions
            .iter()
            .map(|partition| partition.read_per_s)
            .sum();
        let written_per_s: Option<f64> = partitions
            .iter()
            .map(|partition| self.write_rate(&partition.id))
            .sum();

        let is_running = !group.members.is_empty() || read_per_s.is_some_and(|read| read > 0.0);
        // Check each partition separately, so that a busy partition can't hide a stuck one.
        let keeps_up = partitions.iter().all(|partition| {
            let allowed = self.write_rate(&partition.id).unwrap_or(0.0) * COMMIT_DELAY_S;
            partition.lag.is_some_and(|lag| lag as f64 <= allowed)
        });
        let is_stuck = (partitions.iter())
            .any(|partition| partition.committed.is_none() && partition.lag > Some(0));
        let catch_up_s = match (lag, read_per_s, written_per_s) {
            _ if partitions.iter().any(|partition| partition.is_beyond_end) => None,
            (Some(0), ..) => Some(0.0),
            (Some(_), ..) if is_running && keeps_up => Some(0.0),
            (Some(lag), Some(read), Some(written))
                if !is_stuck && read > written * MIN_CATCH_UP_RATIO =>
            {
                Some(lag as f64 / (read - written))
            }
            _ => None,
        };

        GroupSnapshot {
            name: group.name.clone(),
            state: group.state.clone(),
            members: group.members.clone(),
            lag,
            read_per_s,
            written_per_s,
            catch_up_s,
            partitions,
        }
    }

    /// Returns a partition's start and end offsets; `None` if its leader does not respond.
    fn stored_offsets(&self, id: &TopicPartition) -> Option<&Range<i64>> {
        self.full
            .iter()
            .find_map(|window| window.newest.offsets.get(id))
    }

    /// Returns the offset after the newest message, if transaction markers follow that message.
    fn message_end(&self, id: &TopicPartition) -> Option<i64> {
        let mut samples = self.full.iter().map(|window| &window.newest);
        let of_leader = samples.find(|sample| sample.offsets.contains_key(id))?;
        of_leader.message_ends.get(id).copied()
    }

    /// Returns a partition's write rate between full samples, the same window as a group's read
    /// rate.
    fn write_rate(&self, id: &TopicPartition) -> Option<f64> {
        self.full
            .iter()
            .find_map(|window| window.rate_of(|sample| Some(sample.offsets.get(id)?.end as f64)))
    }
}

/// Returns all partitions of the topics that a group reads.
///
/// Partitions without a commit are included: their consumer may be stuck at the first message.
fn list_partitions_of(group: &ConsumerGroup, topics: &[TopicInfo]) -> BTreeSet<TopicPartition> {
    let assigned = group.members.iter().flat_map(|member| &member.partitions);
    let mut ids: BTreeSet<TopicPartition> =
        assigned.chain(group.committed.keys()).cloned().collect();
    for topic in topics {
        let first = ids.range(TopicPartition::new(&topic.name, 0)..).next();
        if first.is_some_and(|id| id.topic == topic.name) {
            let all = topic.partitions.iter();
            ids.extend(all.map(|partition| TopicPartition::new(&topic.name, partition.index)));
        }
    }
    ids
}

#[cfg(test)]
mod tests {
    use sdtd_driver::messaging::BrokerSample;

    use super::*;

    /// Returns a group with one member in the partitions 0 and 1, from two samples 5 seconds apart.
    /// Each has the group's offset in partition 0, and the ends of both.
    fn running_group(samples: [(i64, [i64; 2]); 2]) -> GroupSnapshot {
        let ids = [0, 1].map(|index| TopicPartition::new("jobs", index));
        let member = GroupMember {
            id: String::new(),
            client: String::new(),
            address: String::new(),
            partitions: ids.to_vec(),
        };
        group_of_samples(samples.map(|(committed, ends)| BrokerSample {
            offsets: ids.iter().cloned().zip(ends.map(|end| 0..end)).collect(),
            groups: vec![ConsumerGroup {
                members: vec![member.clone()],
                committed: [(ids[0].clone(), committed)].into(),
                ..ConsumerGroup::default()
            }],
            ..BrokerSample::default()
        }))
    }

    #[test]
    fn uncommitted_partition_counts_as_lag_despite_busy_others() {
        let group = running_group([(0, [0, 2500]), (50_000, [50_000, 2500])]);
        assert_eq!((group.lag, group.catch_up_s), (Some(2500), None));
    }

    #[test]
    fn consumer_that_keeps_up_is_caught_up_regardless_of_commit_timing() {
        // 100 messages per second; the samples fall just before or just after a commit.
        for (before, now) in [(1000, 1000), (500, 1500), (500, 999), (450, 980)] {
            let group = running_group([(before, [1000, 0]), (now, [1500, 0])]);
            assert_eq!(group.catch_up_s, Some(0.0), "{before} to {now}");
        }
    }

    /// Returns the group after 5 seconds in which its offset went from 100 to `committed`, and the
    /// end from 1000 on.
    fn group_after(committed: i64, stored: Option<Range<i64>>) -> GroupSnapshot {
        let id = TopicPartition::new("clicks", 0);
        group_of_samples(
            [(100, Some(0..1000)), (committed, stored)].map(|(committed, stored)| BrokerSample {
                offsets: stored
                    .map(|range| (id.clone(), range))
                    .into_iter()
                    .collect(),
                groups: vec![ConsumerGroup {
                    committed: [(id.clone(), committed)].into(),
                    ..ConsumerGroup::default()
                }],
                ..BrokerSample::default()
            }),
        )
    }

    fn group_of_samples(samples: [BrokerSample; 2]) -> GroupSnapshot {
        let [oldest, newest] = samples.map(|sample| {
            let first_recent = PartitionOffsets::new();
            Arc::new(FullSample {
                sample,
                first_recent,
            })
        });
        let window = SampleWindow {
            oldest,
            newest,
            newest_at: std::time::Instant::now(),
            seconds: 5.0,
        };
        BrokerWindows {
            full: vec![window],
            answering: BTreeSet::new(),
            end_offsets: Vec::new(),
        }
        .build_group_snapshots()
        .remove(0)
    }

    #[test]
    fn a_group_catches_up_by_the_difference_of_the_rates() {
        for (committed, stored, lag, catch_up_s) in [
            (300, Some(0..1100), Some(800), Some(40.0)),
            (2000, Some(0..2900), Some(900), Some(0.0)),
            (150, Some(0..1100), Some(950), None),
            (100, Some(900..1000), Some(100), None),
            (1001, Some(0..1000), Some(0), Some(0.0)),
            (300, None, None, None),
        ] {
            let group = group_after(committed, stored);
            assert_eq!((group.lag, group.catch_up_s), (lag, catch_up_s));
        }
    }
}
