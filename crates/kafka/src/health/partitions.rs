//! Evaluates the health of partitions from one Metadata response. Pure.
//!
//! A killed broker stays in the ISR for up to `replica.lag.time.max.ms` (30 s). So after an unclean
//! shutdown, the ISR may be stale for that long.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use crate::admin::{ClusterMetadata, PartitionMetadata};

/// One partition's leader and replicas, with the name of its topic.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionState {
    /// The name of the partition's topic.
    pub topic: String,
    /// The partition's leader and replicas.
    pub partition: PartitionMetadata,
}

/// A partition whose state forbids stopping a broker now, for example because it is
/// under-replicated.
pub type StopBlocker = PartitionState;

impl PartitionState {
    fn of_partition(topic: &str, partition: &PartitionMetadata) -> Self {
        Self {
            topic: topic.to_owned(),
            partition: partition.clone(),
        }
    }

    /// Whether a broker has a replica of the partition.
    pub fn has_replica_on(&self, broker: i32) -> bool {
        self.partition.replicas.contains(&broker)
    }
}

impl fmt::Display for PartitionState {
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

/// Returns a broker's partitions for which no other live broker is in sync: it may have the only
/// complete replica.
pub fn partitions_only_in_sync_on(metadata: &ClusterMetadata, broker: i32) -> Vec<PartitionState> {
    select_partitions(metadata, |_, partition| {
        let mut others_in_sync = partition.isr.iter().filter(|id| **id != broker);
        partition.replicas.contains(&broker)
            && !others_in_sync.any(|id| metadata.broker(*id).is_some())
    })
}

/// Returns all partitions not fully in sync, which forbid stopping any broker; those on `broker`
/// come first. Topics of which the cluster only reports an error are included.
pub fn stop_blockers(metadata: &ClusterMetadata, broker: i32) -> Vec<StopBlocker> {
    let mut blocked = select_partitions(metadata, |_, partition| !partition.is_healthy());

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

/// Checks the partitions of which `broker` is an in-sync follower.
///
/// Returns the unhealthy partitions among them, which forbid stopping `broker`, and the other
/// brokers of all of them, which must respond before it stops.
pub fn stop_blockers_of_unhealthy_broker(
    metadata: &ClusterMetadata,
    broker: i32,
) -> (Vec<StopBlocker>, BTreeSet<i32>) {
    let mut followed = select_partitions(metadata, |_, partition| {
        partition.isr.contains(&broker) && partition.leader.is_some_and(|leader| leader != broker)
    });

    let others = followed
        .iter()
        .flat_map(|state| state.partition.replicas.iter().copied())
        .filter(|id| *id != broker)
        .collect();
    followed.retain(|state| !state.partition.is_healthy());
    (followed, others)
}

/// Returns the partitions whose only replica is on this broker: they are unavailable while it is
/// stopped.
pub fn unreplicated_partitions(metadata: &ClusterMetadata, broker: i32) -> Vec<PartitionState> {
    select_partitions(metadata, |_, partition| partition.replicas == [broker])
}

/// Returns the partitions that forbid stopping `broker` with its `companions`, since too few
/// replicas would stay in sync. Only brokers in `live` count as in sync.
///
/// If `broker` stops alone, partitions with no more replicas than `min.insync.replicas` are
/// ignored: waiting can't help them (Strimzi's rule). With companions, only partitions that also
/// have a replica on a companion are checked.
pub fn partitions_below_min_isr_without(
    metadata: &ClusterMetadata,
    min_isr: &BTreeMap<String, usize>,
    broker: i32,
    companions: &[i32],
    live: &BTreeSet<i32>,
) -> Vec<StopBlocker> {
    select_partitions(metadata, |topic, partition| {
        if !partition.replicas.contains(&broker) {
            return false;
        }

        let min = min_isr.get(topic).copied().unwrap_or(1).max(1);
        let has_spare_replica = partition.replicas.len() > min;
        let is_checked = if companions.is_empty() {
            has_spare_replica
        } else {
            companions.iter().any(|id| partition.replicas.contains(id))
        };
        if !is_checked {
            return false;
        }

        // Without a spare replica, one replica may stop, as for a single broker. At least one
        // stays.
        let needed = if has_spare_replica {
            min
        } else {
            partition.replicas.len().saturating_sub(1).clamp(1, min)
        };
        let staying = partition
            .isr
            .iter()
            .filter(|id| **id != broker && !companions.contains(id))
            .filter(|id| live.contains(id) && !partition.offline.contains(id));
        staying.count() < needed || partition.leader.is_none()
    })
}

/// The state of a broker after its start: ready, not registered, or still catching up with some
/// partitions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum BrokerReadiness {
    /// The broker is registered, and all its replicas are in sync.
    Ready,
    /// The broker is not registered in the cluster.
    Unregistered,
    /// The broker is registered, but its replicas of these partitions are not in sync yet.
    CatchingUp(Vec<PartitionState>),
}

/// Returns whether a broker is registered, and which of its partitions it is not in sync with yet.
pub fn broker_readiness(metadata: &ClusterMetadata, broker: i32) -> BrokerReadiness {
    if metadata.broker(broker).is_none() {
        return BrokerReadiness::Unregistered;
    }

    let behind = select_partitions(metadata, |_, partition| {
        partition.out_of_sync_replicas().contains(&broker)
    });
    if behind.is_empty() {
        BrokerReadiness::Ready
    } else {
        BrokerReadiness::CatchingUp(behind)
    }
}

fn select_partitions(
    metadata: &ClusterMetadata,
    is_selected: impl Fn(&str, &PartitionMetadata) -> bool,
) -> Vec<PartitionState> {
    metadata
        .partitions()
        .filter(|(topic, partition)| is_selected(topic, partition))
        .map(|(topic, partition)| PartitionState::of_partition(topic, partition))
        .collect()
}
