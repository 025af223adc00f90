//! Compares the inventory's topics with the existing topics. Pure.

use std::fmt;

use sdtd_plan_model::{TopicChange, TopicSpec};

use super::value::is_same_value;
use crate::admin::{
    ClusterMetadata, ConfigEntry, ConfigResource, ConfigSource, ConfigsByResource,
    LOW_REPLICATION_FACTOR, MIN_ISR, TopicMetadata,
};

/// The suffix of the throttle settings' keys, which are left to the tools that move replicas.
const THROTTLE_KEY_SUFFIX: &str = ".replication.throttled.replicas";

/// A difference between a topic and the inventory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum TopicFinding {
    /// A difference that this change corrects.
    Change(TopicChange),
    /// A setting of the topic that the inventory does not name. It is kept.
    Leftover {
        /// The topic that has the leftover setting.
        topic: String,
        /// The key of the topic's setting that the inventory does not name.
        key: String,
        /// The setting's value.
        value: String,
    },
    /// The inventory wants fewer partitions, which Kafka does not support.
    Refused {
        /// The topic for which the inventory wants fewer partitions.
        topic: String,
        /// The current number of partitions.
        from: i32,
        /// The desired number of partitions.
        to: i32,
    },
}

impl fmt::Display for TopicFinding {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Change(change) => change.fmt(f),
            Self::Leftover { topic, key, value } => write!(
                f,
                "topic {topic}: {key}={value} is set on the topic but not in the inventory; not changed"
            ),
            Self::Refused { topic, from, to } => write!(
                f,
                "topic {topic}: partitions {from} -> {to} is refused: \
                 the number of partitions can only grow"
            ),
        }
    }
}

/// Returns how the wanted topics differ from the existing ones. Other topics are ignored.
///
/// A setting only counts as correct if it is set on the topic itself: an equal default may change
/// with the brokers.
pub fn compare_topics(
    wanted: &[TopicSpec],
    metadata: &ClusterMetadata,
    configs: &ConfigsByResource,
) -> Vec<TopicFinding> {
    let mut findings = Vec::new();
    for spec in wanted {
        let Some(topic) = metadata.topic(&spec.name) else {
            findings.push(TopicFinding::Change(creation_of(spec.clone())));
            continue;
        };
        findings.extend(compare_partitions(spec, topic));

        let entries = configs.get(&ConfigResource::Topic(spec.name.clone()));
        let entries = entries.map_or(&[][..], Vec::as_slice);
        let replication = compare_replication(spec, topic);
        let min_isr = replication
            .as_ref()
            .and_then(|change| obsolete_min_isr(spec, change, entries));
        let removes_min_isr = min_isr.is_some();
        findings.extend(replication.map(TopicFinding::Change));
        findings.extend(min_isr.map(TopicFinding::Change));

        for (key, value) in &spec.config {
            findings.extend(compare_setting(spec, entries, key, value).map(TopicFinding::Change));
        }

        for entry in entries {
            if is_unnamed_setting(spec, entry) && !(removes_min_isr && entry.name == MIN_ISR) {
                findings.push(TopicFinding::Leftover {
                    topic: spec.name.clone(),
                    key: entry.name.clone(),
                    value: entry.value.clone().unwrap_or_default(),
                });
            }
        }
    }
    findings
}

/// Returns the change that creates a topic. A topic with at most two replicas gets
/// `min.insync.replicas=1` unless the inventory sets a value: the brokers' default of 2 would stop
/// its writes whenever a broker is down. Scaling has the same rule.
pub(super) fn creation_of(mut spec: TopicSpec) -> TopicChange {
    if usize::try_from(spec.replication).is_ok_and(|replicas| replicas <= LOW_REPLICATION_FACTOR) {
        let min_isr = spec.config.entry(MIN_ISR.to_owned());
        min_isr.or_insert_with(|| "1".to_owned());
    }
    TopicChange::Create(spec)
}

/// Whether a setting is the one that [`creation_of`] adds, and this many replicas do not need it.
pub(super) fn is_outgrown(key: &str, value: &str, replication: i16) -> bool {
    key == MIN_ISR
        && value == "1"
        && usize::try_from(replication).is_ok_and(|count| count > LOW_REPLICATION_FACTOR)
}

fn compare_partitions(spec: &TopicSpec, topic: &TopicMetadata) -> Option<TopicFinding> {
    let from = i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
    let name = spec.name.clone();
    let to = spec.partitions;
    match from.cmp(&to) {
        std::cmp::Ordering::Less => Some(TopicFinding::Change(TopicChange::AddPartitions {
            topic: name,
            from,
            to,
        })),
        std::cmp::Ordering::Equal => None,
        std::cmp::Ordering::Greater => Some(TopicFinding::Refused {
            topic: name,
            from,
            to,
        }),
    }
}

fn compare_replication(spec: &TopicSpec, topic: &TopicMetadata) -> Option<TopicChange> {
    let to = u16::try_from(spec.replication).unwrap_or(0);
    let (min, max) = topic.replication_range()?;
    let from = if min == usize::from(to) { max } else { min };
    (from != usize::from(to)).then(|| TopicChange::SetReplication {
        topic: spec.name.clone(),
        from,
        to,
    })
}

/// Returns the removal of a topic's own `min.insync.replicas=1`, if the topic goes from at most two
/// replicas to more. `None` if the inventory sets it.
fn obsolete_min_isr(
    spec: &TopicSpec,
    replication: &TopicChange,
    have: &[ConfigEntry],
) -> Option<TopicChange> {
    let TopicChange::SetReplication { from, to, .. } = replication else {
        return None;
    };
    let grows = *from <= LOW_REPLICATION_FACTOR && usize::from(*to) > LOW_REPLICATION_FACTOR;
    let mut unnamed = have.iter().filter(|e| is_unnamed_setting(spec, e));
    let min_isr = unnamed.find(|e| e.name == MIN_ISR && e.value.as_deref() == Some("1"))?;
    grows.then(|| TopicChange::RemoveConfig {
        topic: spec.name.clone(),
        key: min_isr.name.clone(),
        from: "1".to_owned(),
    })
}

/// Returns the change that sets a value on the topic; `None` if the topic itself has that value
/// already.
fn compare_setting(
    spec: &TopicSpec,
    have: &[ConfigEntry],
    key: &str,
    to: &str,
) -> Option<TopicChange> {
    let entry = have.iter().find(|e| e.name == key);
    let from = entry.and_then(|e| Some((e.value.as_ref()?, e.source)));
    let from = match from {
        Some((value, ConfigSource::Topic)) if is_same_value(to, value) => return None,
        Some((value, ConfigSource::Topic)) => Some(value.clone()),
        Some((value, source)) => Some(format!("{value} ({source})")),
        None => None,
    };
    Some(TopicChange::SetConfig {
        topic: spec.name.clone(),
        key: key.to_owned(),
        from,
        to: to.to_owned(),
    })
}

/// Whether a setting is set on the topic itself, is not in the inventory, and is no throttle.
fn is_unnamed_setting(spec: &TopicSpec, entry: &ConfigEntry) -> bool {
    entry.source == ConfigSource::Topic
        && !spec.config.contains_key(&entry.name)
        && !entry.name.ends_with(THROTTLE_KEY_SUFFIX)
}
