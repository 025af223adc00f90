//! The configs of a drill's topic. They rule out legitimate message loss, so that a lost message
//! proves a fault. The lossy variant provokes a loss instead.

use std::collections::BTreeMap;

use crate::admin::{ConfigResource, KafkaClient, NewTopic};
use crate::wire::Result;

/// Returns the topic settings that a drill needs, with which no acknowledged message may be lost or
/// deleted.
#[must_use]
pub fn required_settings(replication: usize) -> BTreeMap<String, String> {
    // With one replica there is no other to wait for.
    let min_isr = if replication > 1 { "2" } else { "1" };
    [
        ("min.insync.replicas", min_isr),
        ("unclean.leader.election.enable", "false"),
        ("retention.ms", "-1"),
        ("retention.bytes", "-1"),
        ("cleanup.policy", "delete"),
    ]
    .map(|(key, value)| (key.to_owned(), value.to_owned()))
    .into()
}

/// Returns topic settings with which acknowledged messages may be lost, to test that a drill
/// detects it.
#[must_use]
pub fn lossy_settings() -> BTreeMap<String, String> {
    [
        ("min.insync.replicas", "1"),
        ("unclean.leader.election.enable", "true"),
    ]
    .map(|(key, value)| (key.to_owned(), value.to_owned()))
    .into()
}

/// Returns the topic to create for a drill, with the settings that it needs.
#[must_use]
pub fn drill_topic(name: &str, partitions: i32, replication: i16) -> NewTopic {
    NewTopic {
        name: name.to_owned(),
        partitions,
        replication,
        config: required_settings(usize::try_from(replication).unwrap_or(1)),
        ..NewTopic::default()
    }
}

/// Fetches the settings that apply to the topic: its own and inherited ones.
pub async fn effective_settings(
    client: &KafkaClient,
    topic: &str,
) -> Result<BTreeMap<String, String>> {
    let of = [ConfigResource::Topic(topic.to_owned())];
    let configs = client.describe_configs(&of, &[]).await?;
    let entries = configs.into_values().flatten();
    Ok(entries
        .filter_map(|entry| Some((entry.name, entry.value?)))
        .collect())
}

/// Describes each topic setting that is missing or differs from a drill's needs; a higher min ISR
/// is fine.
#[must_use]
pub fn unsuitable_settings(actual: &BTreeMap<String, String>, replication: usize) -> Vec<String> {
    let mut problems = Vec::new();
    for (key, wanted) in required_settings(replication) {
        match actual.get(&key) {
            Some(value) if is_acceptable(&key, value, &wanted) => {}
            Some(value) => problems.push(format!("{key} is {value} on the topic, not {wanted}")),
            None => problems.push(format!("the broker does not report the topic's {key}")),
        }
    }
    problems
}

fn is_acceptable(key: &str, value: &str, wanted: &str) -> bool {
    match key {
        "min.insync.replicas" => {
            value.parse::<i64>().unwrap_or(0) >= wanted.parse::<i64>().unwrap_or(0)
        }
        _ => value == wanted,
    }
}
