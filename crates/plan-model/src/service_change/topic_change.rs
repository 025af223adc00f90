//! Changes that create or correct topics.

use std::collections::BTreeMap;
use std::fmt;

use serde::{Deserialize, Serialize};

/// The wanted state of a topic: partitions, replicas and settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicSpec {
    /// The topic's name.
    pub name: String,
    /// The number of partitions that the topic should have.
    pub partitions: i32,
    /// The number of replicas of each partition.
    pub replication: i16,
    /// The settings that the inventory sets.
    #[serde(default)]
    pub config: BTreeMap<String, String>,
}

/// A change that creates a topic, or corrects one.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum TopicChange {
    /// Creates the topic.
    Create(TopicSpec),
    /// Compares the topic once the brokers respond, then creates or corrects it. Used when the
    /// brokers were unavailable at planning time.
    Ensure(TopicSpec),
    /// Adds partitions to an existing topic.
    AddPartitions {
        /// The topic that gets more partitions.
        topic: String,
        /// The current number of partitions.
        from: i32,
        /// The desired number of partitions.
        to: i32,
    },
    /// Changes the number of replicas of each partition (KIP-455).
    SetReplication {
        /// The topic whose replication factor changes.
        topic: String,
        /// The current replication factor.
        from: usize,
        /// The desired replication factor.
        to: u16,
    },
    /// Sets a setting of the topic.
    SetConfig {
        /// The topic whose setting is set.
        topic: String,
        /// The key of the topic setting to set.
        key: String,
        /// The current value for display, with its source unless it is set on the topic itself.
        from: Option<String>,
        /// The desired value of the topic setting.
        to: String,
    },
    /// Removes a setting of the topic, so that the brokers' default applies again.
    RemoveConfig {
        /// The topic whose setting is removed.
        topic: String,
        /// The key of the topic setting to remove.
        key: String,
        /// The setting's current value.
        from: String,
    },
}

impl TopicChange {
    /// Returns the topic's name.
    #[must_use]
    pub fn topic_name(&self) -> &str {
        match self {
            Self::Create(spec) | Self::Ensure(spec) => &spec.name,
            Self::AddPartitions { topic, .. }
            | Self::SetReplication { topic, .. }
            | Self::SetConfig { topic, .. }
            | Self::RemoveConfig { topic, .. } => topic,
        }
    }
}

impl fmt::Display for TopicChange {
    /// Describes the change in one line, such as `topic orders: partitions 3 -> 6`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "topic {}: ", self.topic_name())?;
        match self {
            Self::Create(spec) => {
                let TopicSpec {
                    partitions,
                    replication,
                    config,
                    ..
                } = spec;
                write!(f, "create, partitions {partitions}, replicas {replication}")?;
                config
                    .iter()
                    .try_for_each(|(key, value)| write!(f, ", {key}={value}"))
            }
            Self::Ensure(_) => f.write_str("compare with the inventory once the brokers run"),
            Self::AddPartitions { from, to, .. } => write!(f, "partitions {from} -> {to}"),
            Self::SetReplication { from, to, .. } => write!(f, "replicas {from} -> {to}"),
            Self::SetConfig {
                key,
                from: Some(from),
                to,
                ..
            } => write!(f, "{key} {from} -> {to}"),
            Self::SetConfig {
                key,
                from: None,
                to,
                ..
            } => write!(f, "{key} = {to}"),
            Self::RemoveConfig { key, from, .. } => write!(f, "{key} {from} -> removed"),
        }
    }
}
