//! Changes of the brokers that hold the replicas of partitions, with their throttles.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use serde::{Deserialize, Serialize};

use sdtd_model::text_for_people::{count_noun, join_first};
use sdtd_model::units::format_rough_bytes;

/// The maximum number of partitions that are listed by name in one line.
const MAX_LISTED_PARTITIONS: usize = 3;

/// One step of a partition reassignment, or a related change such as a throttle.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ReplicaChange {
    /// Moves replicas to other brokers.
    Move(MoveBatch),
    /// Sets a topic's `min.insync.replicas` to what its number of replicas allows.
    MinInSyncReplicas {
        /// The topic whose `min.insync.replicas` is set.
        topic: String,
        /// How many replicas must have a message before it is acknowledged.
        to: u16,
    },
    /// Waits until all replicas of these partitions are in sync, then elects their preferred
    /// leaders.
    RestoreLeaders {
        /// The indexes of the partitions whose preferred leaders are elected, by topic.
        partitions: BTreeMap<String, Vec<i32>>,
    },
    /// Throttles replication to a broker that starts empty, which would otherwise fetch all its
    /// data at full speed.
    SetThrottle(ReplicationThrottle),
    /// Removes the throttles that an interrupted run left behind.
    RemoveThrottle(ReplicationThrottle),
    /// Cancels unfinished moves: the partitions return to their earlier replicas.
    Cancel {
        /// The indexes of the partitions whose moves are cancelled, by topic.
        partitions: BTreeMap<String, Vec<i32>>,
        /// The replication throttles that were set for the cancelled moves.
        throttle: ReplicationThrottle,
    },
    /// Unregisters a broker that has been stopped permanently.
    UnregisterBroker {
        /// The broker's ID.
        broker: i32,
    },
}

/// Partitions whose replicas move at the same time, with their throttle.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct MoveBatch {
    /// The partitions that move in this batch.
    pub moves: Vec<MovedPartition>,
    /// The throttle during the moves. It is removed when they complete.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub throttle: Option<ReplicationThrottle>,
}

/// A partition whose replicas change, with the present and the wanted brokers.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct MovedPartition {
    /// The name of the moved partition's topic.
    pub topic: String,
    /// The partition's index.
    pub index: i32,
    /// The brokers that have a replica now, the preferred leader first.
    pub from: Vec<i32>,
    /// The brokers that should have a replica, the preferred leader first.
    pub to: Vec<i32>,
    /// The size of one replica in bytes.
    pub bytes: u64,
}

/// Replicas by topic, written `partition:broker`.
pub type ThrottledReplicas = BTreeMap<String, BTreeSet<String>>;

/// A replication throttle: a rate limit for copying replicas (KIP-73).
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicationThrottle {
    /// The limit in bytes per second.
    pub rate: u64,
    /// Other limits that earlier runs may have left on the same brokers.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub earlier: BTreeSet<u64>,
    /// The replicas that are throttled on the leader side: the existing replicas.
    pub sending: ThrottledReplicas,
    /// The replicas that are throttled on the follower side: the new replicas.
    pub fetching: ThrottledReplicas,
    /// The brokers on which the limit is set.
    pub brokers: BTreeSet<i32>,
}

impl MoveBatch {
    /// Returns how many bytes the moves of the batch copy.
    #[must_use]
    pub fn copied_bytes(&self) -> u64 {
        self.moves.iter().map(MovedPartition::copied_bytes).sum()
    }
}

impl MovedPartition {
    /// Returns the brokers that get a new replica.
    pub fn added_brokers(&self) -> impl Iterator<Item = i32> {
        self.to.iter().copied().filter(|id| !self.from.contains(id))
    }

    /// Returns how many bytes are copied to the brokers that get a new replica.
    #[must_use]
    pub fn copied_bytes(&self) -> u64 {
        self.bytes
            .saturating_mul(self.added_brokers().count() as u64)
    }
}

impl ReplicationThrottle {
    /// Whether the throttle is set on no broker, so that it limits nothing.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.brokers.is_empty()
    }

    /// Returns the topics with throttled replicas.
    #[must_use]
    pub fn topics(&self) -> BTreeSet<&String> {
        self.sending.keys().chain(self.fetching.keys()).collect()
    }

    /// Adds the replicas and brokers of a later throttle, and adopts its rate. The previous rate is
    /// kept in `earlier`.
    pub fn merge(&mut self, other: Self) {
        if !self.is_empty() && self.rate != other.rate {
            self.earlier.insert(self.rate);
        }
        self.rate = other.rate;
        self.earlier.extend(other.earlier);
        self.brokers.extend(other.brokers);
        for (topic, replicas) in other.sending {
            self.sending.entry(topic).or_default().extend(replicas);
        }
        for (topic, replicas) in other.fetching {
            self.fetching.entry(topic).or_default().extend(replicas);
        }
    }
}

impl fmt::Display for ReplicaChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Move(batch) => batch.fmt(f),
            Self::MinInSyncReplicas { topic, to } => {
                write!(f, "topic {topic}: min.insync.replicas = {to}")
            }
            Self::RestoreLeaders { partitions } => {
                let count = count_partitions(partitions);
                write!(f, "elect the preferred leaders of {count}")
            }
            Self::SetThrottle(throttle) => {
                let rate = format_rough_bytes(throttle.rate);
                write!(
                    f,
                    "throttle replication to brokers that start empty to {rate}/s"
                )
            }
            Self::RemoveThrottle(throttle) => write!(
                f,
                "remove the throttles that moves left on {} and {}",
                count_noun(throttle.topics().len(), "topic"),
                count_noun(throttle.brokers.len(), "broker")
            ),
            Self::Cancel { partitions, .. } => {
                let count = count_partitions(partitions);
                write!(f, "cancel the reassignment of {count}")
            }
            Self::UnregisterBroker { broker } => write!(f, "unregister broker {broker}"),
        }
    }
}

impl fmt::Display for MoveBatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let count = count_noun(self.moves.len(), "partition");
        if self.moves.iter().any(|m| m.added_brokers().count() > 0) {
            write!(
                f,
                "move {count}, {}",
                format_rough_bytes(self.copied_bytes())
            )?;
        } else if self.moves.iter().any(|m| m.to.len() < m.from.len()) {
            write!(f, "drop replicas of {count}")?;
        } else {
            write!(f, "change the order of the replicas of {count}")?;
        }
        if let Some(throttle) = &self.throttle {
            write!(f, ", at most {}/s", format_rough_bytes(throttle.rate))?;
        }
        let moves = self.moves.iter().map(ToString::to_string);
        write!(f, ": {}", join_first(moves, MAX_LISTED_PARTITIONS, ", "))
    }
}

impl fmt::Display for MovedPartition {
    /// Writes the move as `topic-0 [1,2] -> [2,3]`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let from = format_replicas(&self.from);
        let to = format_replicas(&self.to);
        write!(f, "{}-{} {from} -> {to}", self.topic, self.index)
    }
}

/// Writes the brokers of a partition's replicas as `[1,2,3]`.
fn format_replicas(ids: &[i32]) -> String {
    let ids: Vec<String> = ids.iter().map(i32::to_string).collect();
    format!("[{}]", ids.join(","))
}

/// Returns the number of partitions of all these topics as text, such as `3 partitions`.
fn count_partitions(topics: &BTreeMap<String, Vec<i32>>) -> String {
    count_noun(topics.values().map(Vec::len).sum(), "partition")
}
