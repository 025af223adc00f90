//! The topic configs for restoring old messages into a topic, and a topic's effective retention.
//!
//! See <https://kafka.apache.org/documentation/#topicconfigs>.

use std::collections::BTreeMap;
use std::time::Duration;

use crate::admin::{ConfigResource, KafkaClient};
use crate::wire::{BrokerError, Result};

/// The largest possible batch: no request can exceed `socket.request.max.bytes`.
const MAX_BATCH_BYTES: i64 = 100 << 20;
/// The brokers' keys for the retention, in the order of their precedence, with the unit of each.
const RETENTION_KEYS: [(&str, i64); 3] = [
    ("log.retention.ms", 1),
    ("log.retention.minutes", 60_000),
    ("log.retention.hours", 3_600_000),
];
const POLICY_KEY: &str = "log.cleanup.policy";

/// Returns the settings with which a topic accepts every message, and neither changes nor deletes
/// it.
///
/// A topic's messages need not satisfy its current settings. The settings may have changed since,
/// and a message may have fitted only with its producer's compression.
pub(super) fn loading_settings(is_version_2: bool) -> BTreeMap<String, String> {
    let mut settings = vec![
        ("cleanup.policy", "delete".to_owned()),
        ("compression.type", "producer".to_owned()),
        ("max.message.bytes", MAX_BATCH_BYTES.to_string()),
        ("message.timestamp.type", "CreateTime".to_owned()),
        ("retention.bytes", "-1".to_owned()),
        ("retention.ms", "-1".to_owned()),
        ("segment.bytes", MAX_BATCH_BYTES.to_string()),
    ];

    // KIP-937 split the limit for timestamps, and Kafka 4 rejects timestamps more than an hour
    // ahead.
    let limits: &[&str] = if is_version_2 {
        &["message.timestamp.difference.max.ms"]
    } else {
        &[
            "message.timestamp.before.max.ms",
            "message.timestamp.after.max.ms",
        ]
    };
    settings.extend(limits.iter().map(|key| (*key, i64::MAX.to_string())));
    settings
        .into_iter()
        .map(|(key, value)| (key.to_owned(), value))
        .collect()
}

/// Fetches the age at which a topic with these settings deletes messages; `None` if it never does.
pub(super) async fn fetch_retention(
    client: &KafkaClient,
    settings: &BTreeMap<String, String>,
) -> Result<Option<Duration>> {
    let metadata = client.fetch_metadata().await?;
    let broker = metadata
        .brokers
        .first()
        .ok_or(BrokerError::NoBroker(Vec::new()))?;

    let resources = [ConfigResource::Broker(broker.id)];
    let mut keys = Vec::from(RETENTION_KEYS.map(|(key, _)| key));
    keys.push(POLICY_KEY);
    let entries = client.describe_configs(&resources, &keys).await?;
    let entries = entries.into_values().flatten();
    let defaults: BTreeMap<String, String> = entries
        .filter_map(|entry| Some((entry.name, entry.value?)))
        .collect();

    let policy = settings.get("cleanup.policy").or(defaults.get(POLICY_KEY));
    if policy.is_some_and(|policy| !policy.contains("delete")) {
        return Ok(None);
    }

    let own = (settings.get("retention.ms"), 1);
    let inherited = RETENTION_KEYS.map(|(key, unit)| (defaults.get(key), unit));
    let milliseconds = std::iter::once(own)
        .chain(inherited)
        .find_map(|(value, unit)| Some(value?.trim().parse::<i64>().ok()?.saturating_mul(unit)));
    // A negative value means for ever.
    Ok(milliseconds.and_then(|ms| Some(Duration::from_millis(ms.try_into().ok()?))))
}
