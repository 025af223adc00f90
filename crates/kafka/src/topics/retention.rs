//! A topic's effective retention, and the messages that a changed topic config deletes.
//!
//! See <https://kafka.apache.org/documentation/#topicconfigs>.

use std::collections::BTreeMap;
use std::time::Duration;

use sdtd_model::units::{format_rough_bytes, format_rough_duration};
use sdtd_plan_model::TopicChange;

use crate::admin::{ConfigEntry, ConfigResource, KafkaClient};
use crate::wire::{BrokerError, Result};

/// The brokers' keys for the retention, in the order of their precedence, with the unit of each.
const RETENTION_KEYS: [(&str, i64); 3] = [
    ("log.retention.ms", 1),
    ("log.retention.minutes", 60_000),
    ("log.retention.hours", 3_600_000),
];
const POLICY: &str = "cleanup.policy";
const MAX_AGE: &str = "retention.ms";
const MAX_BYTES: &str = "retention.bytes";
const TOPIC_KEYS: [&str; 3] = [POLICY, MAX_AGE, MAX_BYTES];

type Settings = BTreeMap<String, String>;

/// Returns the key and the new value if a change concerns the retention; no value means the
/// brokers' default.
fn retention_change(change: &TopicChange) -> Option<(&str, Option<&String>)> {
    let (key, value) = match change {
        TopicChange::SetConfig { key, to, .. } => (key, Some(to)),
        TopicChange::RemoveConfig { key, .. } => (key, None),
        _ => return None,
    };
    TOPIC_KEYS.contains(&key.as_str()).then_some((key, value))
}

/// Returns what these changes delete, by the index of each topic's last change of its retention.
pub(super) async fn describe_deletions(
    client: &KafkaClient,
    changes: &[TopicChange],
) -> Result<BTreeMap<usize, String>> {
    let mut by_topic: BTreeMap<&str, Vec<_>> = BTreeMap::new();
    for (index, change) in changes.iter().enumerate() {
        if let Some(setting) = retention_change(change) {
            let of_topic = by_topic.entry(change.topic_name()).or_default();
            of_topic.push((index, setting));
        }
    }
    if by_topic.is_empty() {
        return Ok(BTreeMap::new());
    }

    let defaults = fetch_defaults(client).await?;
    let topics = by_topic.keys().copied();
    let mut configs = client.describe_existing_topics(topics, &TOPIC_KEYS).await?;
    let mut deletions = BTreeMap::new();
    for (topic, settings) in by_topic {
        let entries = configs.remove(&ConfigResource::Topic(topic.to_owned()));
        let before = to_settings(entries.into_iter().flatten());
        let mut after = before.clone();
        for (_, (key, value)) in &settings {
            let value = value.or(defaults.get(*key));
            after.extend(value.map(|value| ((*key).to_owned(), value.clone())));
        }
        let last = settings.last().map(|(index, _)| *index);
        deletions.extend(last.zip(describe_deletion(&before, &after)));
    }
    Ok(deletions)
}

fn to_settings(entries: impl Iterator<Item = ConfigEntry>) -> Settings {
    entries
        .filter_map(|entry| Some((entry.name, entry.value?)))
        .collect()
}

/// Fetches the retention of a topic without settings of its own, by the topic's keys.
async fn fetch_defaults(client: &KafkaClient) -> Result<Settings> {
    let metadata = client.fetch_metadata_of(&[]).await?;
    let broker = metadata.brokers.first();
    let broker = broker.ok_or(BrokerError::NoBroker(Vec::new()))?;
    let mut keys = Vec::from(RETENTION_KEYS.map(|(key, _)| key));
    keys.extend(["log.cleanup.policy", "log.retention.bytes"]);
    let broker = [ConfigResource::Broker(broker.id)];
    let configs = client.describe_configs(&broker, &keys).await?;
    let mut of_broker = to_settings(configs.into_values().flatten());

    let max_age = RETENTION_KEYS.into_iter().find_map(|(key, unit)| {
        let number = of_broker.get(key)?.trim().parse::<i64>().ok()?;
        Some(number.saturating_mul(unit).to_string())
    });
    let defaults = [
        (POLICY, of_broker.remove("log.cleanup.policy")),
        (MAX_BYTES, of_broker.remove("log.retention.bytes")),
        (MAX_AGE, max_age),
    ];
    let defaults = defaults.into_iter();
    Ok(defaults
        .filter_map(|(key, value)| Some((key.to_owned(), value?)))
        .collect())
}

/// Returns a limit of the retention; `None` if it is negative, or the policy deletes nothing.
fn find_limit(settings: &Settings, key: &str) -> Option<u64> {
    let deletes = settings
        .get(POLICY)
        .is_none_or(|policy| policy.contains("delete"));
    settings.get(key).filter(|_| deletes)?.trim().parse().ok()
}

/// Fetches the age at which messages are deleted in a topic with these settings of its own; `None`
/// if they never are.
pub(super) async fn fetch_retention(
    client: &KafkaClient,
    own: &Settings,
) -> Result<Option<Duration>> {
    let mut settings = fetch_defaults(client).await?;
    settings.extend(own.clone());
    Ok(find_limit(&settings, MAX_AGE).map(Duration::from_millis))
}

fn describe_deletion(before: &Settings, after: &Settings) -> Option<String> {
    let lowered = |key| {
        let limit = find_limit(after, key)?;
        find_limit(before, key)
            .is_none_or(|earlier| limit < earlier)
            .then_some(limit)
    };
    let compacts =
        |settings: &Settings| settings.get(POLICY).is_some_and(|p| p.contains("compact"));

    let mut parts = Vec::new();
    if let Some(ms) = lowered(MAX_AGE) {
        let age = format_rough_duration(ms / 1000);
        parts.push(format!("the messages that are older than {age}"));
    }
    if let Some(bytes) = lowered(MAX_BYTES) {
        let size = format_rough_bytes(bytes);
        parts.push(format!("all but the newest {size} of each partition"));
    }
    if compacts(after) && !compacts(before) {
        parts.push("all but the newest message of each key".to_owned());
    }
    (!parts.is_empty()).then(|| parts.join(", and "))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_stricter_retention_deletes_messages() {
        let settings = |(policy, ms, bytes): (&str, &str, &str)| {
            let pairs = [(POLICY, policy), (MAX_AGE, ms), (MAX_BYTES, bytes)];
            Settings::from(pairs.map(|(key, value)| (key.to_owned(), value.to_owned())))
        };
        let deleted = |before, after| {
            describe_deletion(&settings(before), &settings(after)).unwrap_or_default()
        };
        let (week, for_ever) = (("delete", "604800000", "-1"), ("delete", "-1", "-1"));
        let compacted = ("compact", "604800000", "-1");

        assert!(deleted(for_ever, week).ends_with("older than 7 days"));
        assert!(deleted(compacted, week).ends_with("older than 7 days"));
        assert!(deleted(week, ("delete", "-1", "100")).ends_with("of each partition"));
        assert!(deleted(week, compacted).ends_with("of each key"));
        assert_eq!(deleted(week, for_ever), "");
        assert_eq!(deleted(compacted, ("compact", "1", "1")), "");
    }
}
