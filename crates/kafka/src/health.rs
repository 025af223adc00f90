//! Whether the data is safe, judged from one Metadata answer. Pure.
//!
//! After a broker was killed its replicas stay listed as in sync for up to `replica.lag.time.max.ms` (30 s),
//! so after an unclean stop a look that finds nothing amiss proves nothing before that time is over.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use super::metadata::{ClusterMetadata, PartitionMetadata};

/// The partitions that are offline, under-replicated, or at or below `min.insync.replicas`, and topics with errors.
/// A partition can be in several lists.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionHealth {
    /// Partitions without a leader, or with a replica whose broker or disk is down.
    pub offline: Vec<PartitionState>,
    /// Partitions with a replica that is not in sync.
    pub under_replicated: Vec<PartitionState>,
    /// Partitions with fewer in-sync replicas than `min.insync.replicas`: writes with acks=all fail now.
    pub below_min_isr: Vec<PartitionState>,
    /// Under-replicated partitions with exactly `min.insync.replicas` replicas in sync: one more failure stops writes.
    pub at_min_isr: Vec<PartitionState>,
    /// Topics for which the cluster reports an error, with the error's number.
    pub broken_topics: BTreeMap<String, i16>,
}

/// A topic's name with the metadata of one of its partitions: leader, replicas, and which are in sync or offline.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct PartitionState {
    /// The topic.
    pub topic: String,
    /// The partition's leader and replicas.
    pub partition: PartitionMetadata,
}

/// A partition whose state forbids stopping a broker now, for example because it is under-replicated.
pub type StopBlocker = PartitionState;

impl PartitionState {
    /// Creates the state from a topic's name and one of its partitions.
    fn of_partition(topic: &str, partition: &PartitionMetadata) -> Self {
        Self {
            topic: topic.to_owned(),
            partition: partition.clone(),
        }
    }

    /// Returns the brokers whose replica of this partition is offline or not in sync.
    pub fn brokers_out_of_sync(&self) -> Vec<i32> {
        self.partition.out_of_sync_replicas()
    }

    /// Whether a broker has a replica of the partition.
    pub fn has_replica_on(&self, broker: i32) -> bool {
        self.partition.replicas.contains(&broker)
    }
}

impl fmt::Display for PartitionState {
    /// Writes the partition's name with its replicas, those in sync, and its leader.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let p = &self.partition;
        write!(
            f,
            "{}-{}: in sync {:?} of {:?}",
            self.topic, p.index, p.isr, p.replicas
        )?;
        match p.leader {
            Some(leader) => write!(f, ", leader {leader}")?,
            None => f.write_str(", no leader")?,
        }
        if p.offline.is_empty() {
            Ok(())
        } else {
            write!(f, ", offline {:?}", p.offline)
        }
    }
}

impl PartitionHealth {
    /// Whether no partition is offline or under-replicated and no topic has an error, so that a broker may be stopped.
    pub fn is_healthy(&self) -> bool {
        self.offline.is_empty() && self.under_replicated.is_empty() && self.broken_topics.is_empty()
    }

    /// Returns all brokers that have a replica which is offline or not in sync.
    pub fn brokers_out_of_sync(&self) -> BTreeSet<i32> {
        self.offline
            .iter()
            .chain(&self.under_replicated)
            .flat_map(PartitionState::brokers_out_of_sync)
            .collect()
    }
}

/// Returns a broker's partitions for which no other live broker is in sync: it may have the only complete replica.
pub fn partitions_only_in_sync_on(metadata: &ClusterMetadata, broker: i32) -> Vec<PartitionState> {
    let is_other_live_broker = |id: &&i32| **id != broker && metadata.broker(**id).is_some();
    let has_no_other_in_sync = |p: &PartitionMetadata| {
        p.replicas.contains(&broker) && !p.isr.iter().any(|id| is_other_live_broker(&id))
    };
    let found = metadata
        .partitions()
        .filter(|(_, p)| has_no_other_in_sync(p));
    found
        .map(|(topic, p)| PartitionState::of_partition(topic, p))
        .collect()
}

/// Finds partitions that are offline, under-replicated, or at or below `min.insync.replicas`, and topics with errors.
/// `min_isr` has the setting by topic. Partitions of other topics are not compared with it.
pub fn assess_health(
    metadata: &ClusterMetadata,
    min_isr: &BTreeMap<String, usize>,
) -> PartitionHealth {
    let mut health = PartitionHealth::default();
    for topic in metadata.topics.iter().filter(|t| t.error != 0) {
        health.broken_topics.insert(topic.name.clone(), topic.error);
    }
    for (topic, p) in metadata.partitions() {
        if p.leader.is_none() || !p.offline.is_empty() {
            health.offline.push(PartitionState::of_partition(topic, p));
        }
        if p.isr.len() < p.replicas.len() {
            health
                .under_replicated
                .push(PartitionState::of_partition(topic, p));
        }
        let Some(&min) = min_isr.get(topic) else {
            continue;
        };
        let alive = count_in_sync_without(p, &p.offline);
        if alive < min {
            health
                .below_min_isr
                .push(PartitionState::of_partition(topic, p));
        } else if alive == min && alive < p.replicas.len() {
            health
                .at_min_isr
                .push(PartitionState::of_partition(topic, p));
        }
    }
    health
}

/// Returns all partitions not fully in sync, which forbid stopping any broker; those on `broker` come first.
/// Topics of which the cluster only reports an error are included.
pub fn stop_blockers(metadata: &ClusterMetadata, broker: i32) -> Vec<StopBlocker> {
    let mut blocked: Vec<StopBlocker> = metadata
        .partitions()
        .filter(|(_, p)| !p.is_healthy())
        .map(|(topic, p)| PartitionState::of_partition(topic, p))
        .collect();
    let unreadable = metadata
        .topics
        .iter()
        .filter(|t| t.error != 0 && t.partitions.is_empty());
    blocked.extend(
        unreadable.map(|t| PartitionState::of_partition(&t.name, &PartitionMetadata::default())),
    );
    blocked.sort_by_key(|b| !b.has_replica_on(broker));
    blocked
}

/// Returns (the unhealthy partitions, the other brokers) of all partitions of which `broker` is an in-sync follower.
/// The former forbid stopping it; the latter must answer before it stops.
pub fn stop_blockers_of_unhealthy_broker(
    metadata: &ClusterMetadata,
    broker: i32,
) -> (Vec<StopBlocker>, BTreeSet<i32>) {
    let has_broker_as_follower = |(_, p): &(&str, &PartitionMetadata)| {
        p.isr.contains(&broker) && p.leader.is_some_and(|leader| leader != broker)
    };
    let found: Vec<(&str, &PartitionMetadata)> = metadata
        .partitions()
        .filter(has_broker_as_follower)
        .collect();
    let blocked = found.iter().filter(|(_, p)| !p.is_healthy());
    let blocked = blocked
        .map(|(topic, p)| PartitionState::of_partition(topic, p))
        .collect();
    let mut brokers: BTreeSet<i32> = found
        .iter()
        .flat_map(|(_, p)| p.replicas.iter().copied())
        .collect();
    brokers.remove(&broker);
    (blocked, brokers)
}

/// Returns the partitions that would have too few in-sync replicas for acks=all if these brokers stopped together.
pub fn endangered_partitions(
    metadata: &ClusterMetadata,
    min_isr: &BTreeMap<String, usize>,
    brokers: &[i32],
) -> Vec<PartitionState> {
    let is_endangered = |&(topic, p): &(&str, &PartitionMetadata)| {
        let gone: Vec<i32> = p.offline.iter().chain(brokers).copied().collect();
        let min = min_isr.get(topic).copied().unwrap_or(1).max(1);
        brokers.iter().any(|b| p.replicas.contains(b)) && count_in_sync_without(p, &gone) < min
    };
    metadata
        .partitions()
        .filter(is_endangered)
        .map(|(topic, p)| PartitionState::of_partition(topic, p))
        .collect()
}

/// Returns the partitions whose only replica is on this broker: they are unavailable while it is stopped.
pub fn unreplicated_partitions(metadata: &ClusterMetadata, broker: i32) -> Vec<PartitionState> {
    let is_only_on_broker = |(_, p): &(&str, &PartitionMetadata)| p.replicas == [broker];
    metadata
        .partitions()
        .filter(is_only_on_broker)
        .map(|(topic, p)| PartitionState::of_partition(topic, p))
        .collect()
}

/// Returns the partitions that forbid stopping `broker` with its `companions`: too few replicas would stay in sync.
/// Only brokers in `live` count as in sync. With companions, only partitions that one of them has as well are checked.
/// Without, topics that never have more replicas than writes need are left out: waiting can't help them (Strimzi's
/// rule).
pub fn partitions_below_min_isr_without(
    metadata: &ClusterMetadata,
    min_isr: &BTreeMap<String, usize>,
    broker: i32,
    companions: &[i32],
    live: &BTreeSet<i32>,
) -> Vec<StopBlocker> {
    let is_blocker = |&(topic, p): &(&str, &PartitionMetadata)| {
        let min = min_isr.get(topic).copied().unwrap_or(1).max(1);
        let stays_in_sync = |id: &&i32| {
            **id != broker
                && !companions.contains(id)
                && !p.offline.contains(id)
                && live.contains(id)
        };
        let left = p.isr.iter().filter(stays_in_sync).count();
        let (hosted, shared) = (
            p.replicas.contains(&broker),
            companions.iter().any(|id| p.replicas.contains(id)),
        );
        let least = match (companions.is_empty(), p.replicas.len() > min) {
            (true, true) => min,
            // No replica to spare: ignored if the broker stops alone; with companions, at least one must stay.
            (true, false) => return false,
            (false, more) if shared => {
                if more {
                    min
                } else {
                    p.replicas.len().saturating_sub(1).clamp(1, min)
                }
            }
            (false, _) => return false,
        };
        hosted && (left < least || p.leader.is_none())
    };
    let found = metadata.partitions().filter(is_blocker);
    found
        .map(|(topic, p)| PartitionState::of_partition(topic, p))
        .collect()
}

/// The state of a broker after its start: ready, not registered, or still catching up with some partitions.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum BrokerReadiness {
    /// It is registered, and all its replicas are in sync.
    Ready,
    /// It is not registered in the cluster.
    Unregistered,
    /// It is registered, but its replicas of these partitions are not in sync yet.
    CatchingUp(Vec<PartitionState>),
}

/// Returns whether a broker is registered, and which of its partitions it is not in sync with yet.
pub fn broker_readiness(metadata: &ClusterMetadata, broker: i32) -> BrokerReadiness {
    if metadata.broker(broker).is_none() {
        return BrokerReadiness::Unregistered;
    }
    let behind: Vec<PartitionState> = metadata
        .partitions()
        .filter(|(_, p)| p.replicas.contains(&broker) && p.out_of_sync_replicas().contains(&broker))
        .map(|(topic, p)| PartitionState::of_partition(topic, p))
        .collect();
    if behind.is_empty() {
        BrokerReadiness::Ready
    } else {
        BrokerReadiness::CatchingUp(behind)
    }
}

/// Counts a partition's in-sync replicas except those on some brokers; 0 if the partition has no leader.
fn count_in_sync_without(p: &PartitionMetadata, gone: &[i32]) -> usize {
    if p.leader.is_none() {
        return 0;
    }
    p.isr.iter().filter(|id| !gone.contains(id)).count()
}
