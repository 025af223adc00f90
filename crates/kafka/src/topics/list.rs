//! Lists the existing topics for display to users.

use sdtd_driver::{PartitionInfo, TopicInfo};

use crate::admin::{
    ConfigEntry, ConfigResource, ConfigSource, ConfigsByResource, KafkaClient, MIN_ISR,
    TopicMetadata,
};
use crate::wire::Result;

/// The prefix of probe topics' names. Eight hex digits for the time and eight random ones follow.
pub const PROBE_PREFIX: &str = "__sdtd_probe_";

/// Fetches all existing topics, with the settings set on them and their partitions.
pub async fn list_topics(client: &KafkaClient) -> Result<Vec<TopicInfo>> {
    let metadata = client.fetch_metadata().await?;
    let topics = metadata.known_topics()?;
    let resources: Vec<ConfigResource> = topics
        .iter()
        .map(|t| ConfigResource::Topic(t.name.clone()))
        .collect();
    let configs = if resources.is_empty() {
        ConfigsByResource::default()
    } else {
        client.describe_configs(&resources, &[]).await?
    };

    Ok(topics
        .iter()
        .map(|topic| build_topic_info(topic, &configs))
        .collect())
}

/// Combines a topic's partitions and its own settings for display.
pub(crate) fn build_topic_info(topic: &TopicMetadata, configs: &ConfigsByResource) -> TopicInfo {
    let entries = configs.get(&ConfigResource::Topic(topic.name.clone()));
    let entries = entries.map_or(&[][..], Vec::as_slice);
    let own_settings = entries
        .iter()
        .filter(|entry| entry.source == ConfigSource::Topic)
        .map(|entry| (entry.name.clone(), entry.value.clone().unwrap_or_default()));
    let partitions = topic.partitions.iter().map(|partition| PartitionInfo {
        index: partition.index,
        leader: partition.leader,
        replicas: partition.replicas.clone(),
        in_sync: partition.isr.clone(),
    });

    TopicInfo {
        name: topic.name.clone(),
        // A probe's topic counts as internal: the probe or a later run deletes it.
        internal: topic.internal || topic.name.starts_with(PROBE_PREFIX),
        replication: topic.replication_range().map_or(0, |(_, max)| max),
        config: own_settings.collect(),
        min_in_sync: find_number(entries, MIN_ISR),
        max_batch_bytes: find_number(entries, "max.message.bytes"),
        partitions: partitions.collect(),
    }
}

fn find_number(entries: &[ConfigEntry], key: &str) -> Option<usize> {
    let entry = entries.iter().find(|entry| entry.name == key)?;
    entry.value.as_ref()?.parse().ok()
}
