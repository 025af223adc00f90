//! Finds the obstacles that prevent a replica assignment.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_model::error_code::ErrorCode;
use sdtd_model::text_for_people::join_first;
use sdtd_plan_model::MovedPartition;

use super::assignable::{AssignableBroker, AssignedPartition};

/// How many topics or partitions are listed in one line.
const MAX_LISTED_NAMES: usize = 5;

/// Why replicas can't be assigned.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum MoveObstacle {
    /// Topics should have more replicas than there will be brokers.
    #[error(
        "{} brokers remain, but more replicas are needed for {}",
        brokers,
        name_first(topics)
    )]
    TooFewBrokers {
        /// How many brokers remain.
        brokers: usize,
        /// The topics, each with its desired number of replicas.
        topics: Vec<String>,
    },
    /// The replicas of topics would be in fewer racks or hosts than now.
    #[error(
        "replicas would be in fewer racks or hosts ({}) than now: {}",
        units,
        name_first(topics)
    )]
    TooFewUnits {
        /// How many racks (or hosts without a rack) remain.
        units: usize,
        /// The topics, each with the number of racks or hosts that its replicas are in.
        topics: Vec<String>,
    },
    /// A broker's disk has too little free space for its new replicas.
    #[error(
        "broker {broker} has {free} bytes free and would get {incoming}; it needs a fifth more than that"
    )]
    NoRoom {
        /// The ID of the broker that has too little free disk space.
        broker: i32,
        /// The broker's free disk space in bytes.
        free: u64,
        /// The size of the broker's new replicas in bytes.
        incoming: u64,
    },
    /// Partitions have no leader, so that nothing can be copied from them.
    #[error("these partitions have no leader: {}", name_first(partitions))]
    Offline {
        /// The partitions that have no leader.
        partitions: Vec<String>,
    },
}

impl MoveObstacle {
    /// Returns the error code of this obstacle.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::TooFewBrokers { .. } | Self::TooFewUnits { .. } => {
                ErrorCode::TooFewMembersForReplicas
            }
            Self::NoRoom { .. } => ErrorCode::NoRoomForReplicas,
            Self::Offline { .. } => ErrorCode::PartitionOffline,
        }
    }

    /// Returns what the user can do about this obstacle.
    #[must_use]
    pub fn help(&self) -> &'static str {
        match self {
            Self::TooFewBrokers { .. } => {
                "keep more brokers, or give these topics fewer replicas first"
            }
            Self::TooFewUnits { .. } => {
                "keep a broker in each of them, give these topics fewer replicas first, or correct the racks (`rack:` of a host)"
            }
            Self::NoRoom { .. } => {
                "free space on its disk (shorter retention, a larger disk), or add another broker"
            }
            Self::Offline { .. } => {
                "start the brokers with their replicas, or delete the topics if you no longer need them"
            }
        }
    }
}

fn name_first(all: &[String]) -> String {
    join_first(all.iter().cloned(), MAX_LISTED_NAMES, ", ")
}

/// Finds the obstacles that are known before assigning replicas: too few brokers or racks, and
/// missing leaders.
pub(super) fn find_obstacles(
    brokers: &[AssignableBroker],
    partitions: &[AssignedPartition],
) -> Vec<MoveObstacle> {
    let staying: BTreeSet<i32> = brokers
        .iter()
        .filter(|b| !b.leaving)
        .map(|b| b.id)
        .collect();
    let wanted = partitions.iter().map(|p| (p, p.wanted));
    let topics = topics_above(wanted, staying.len());
    let mut found = Vec::new();
    if !topics.is_empty() {
        found.push(MoveObstacle::TooFewBrokers {
            brokers: staying.len(),
            topics,
        });
    } else {
        found.extend(lost_rack_separation(brokers, partitions));
    }

    let mut offline: Vec<(&str, i32)> = partitions
        .iter()
        .filter(|p| p.offline)
        .map(|p| (p.topic.as_str(), p.index))
        .collect();
    offline.sort_unstable();
    if !offline.is_empty() {
        let names = offline
            .into_iter()
            .map(|(topic, index)| format!("{topic}-{index}"));
        found.push(MoveObstacle::Offline {
            partitions: names.collect(),
        });
    }
    found
}

/// Lists the topics with a partition whose count exceeds `remain`, each as `NAME (highest count)`.
fn topics_above<'a>(
    counts: impl Iterator<Item = (&'a AssignedPartition, usize)>,
    remain: usize,
) -> Vec<String> {
    let mut topics: BTreeMap<&str, usize> = BTreeMap::new();
    for (p, count) in counts.filter(|(_, count)| *count > remain) {
        let max = topics.entry(&p.topic).or_default();
        *max = count.max(*max);
    }
    topics
        .into_iter()
        .map(|(topic, max)| format!("{topic} ({max})"))
        .collect()
}

/// Returns an obstacle if fewer racks or hosts remain than the replicas of some topic are spread
/// over now.
fn lost_rack_separation(
    brokers: &[AssignableBroker],
    partitions: &[AssignedPartition],
) -> Option<MoveObstacle> {
    let unit_of: BTreeMap<i32, &String> = brokers
        .iter()
        .filter_map(|broker| Some((broker.id, broker.unit.as_ref()?)))
        .collect();
    let remaining: BTreeSet<&String> = brokers
        .iter()
        .filter(|broker| !broker.leaving)
        .filter_map(|broker| broker.unit.as_ref())
        .collect();
    let units = remaining.len();

    let needed = partitions.iter().map(|partition| {
        let now: BTreeSet<_> = partition
            .replicas
            .iter()
            .filter_map(|id| unit_of.get(id))
            .collect();
        (partition, partition.wanted.min(now.len()))
    });
    let topics = topics_above(needed, units);
    (!topics.is_empty()).then_some(MoveObstacle::TooFewUnits { units, topics })
}

/// Returns how many bytes the moves copy to each broker, by broker ID.
pub(super) fn incoming_bytes(moves: &[MovedPartition]) -> BTreeMap<i32, u64> {
    let mut incoming: BTreeMap<i32, u64> = BTreeMap::new();
    for moved in moves {
        for id in moved.added_brokers() {
            let sum = incoming.entry(id).or_default();
            *sum = sum.saturating_add(moved.bytes);
        }
    }
    incoming
}

/// Returns an obstacle for each broker whose free disk space is known and less than 120 % of its
/// incoming bytes. The margin covers what producers write during the move.
pub fn disk_space_obstacles(
    brokers: &[AssignableBroker],
    incoming: &BTreeMap<i32, u64>,
) -> Vec<MoveObstacle> {
    let mut obstacles = Vec::new();
    for broker in brokers {
        if let Some(free) = broker.free
            && let Some(&incoming) = incoming.get(&broker.id)
            && free < incoming.saturating_add(incoming / 5)
        {
            obstacles.push(MoveObstacle::NoRoom {
                broker: broker.id,
                free,
                incoming,
            });
        }
    }
    obstacles
}
