//! Lists the existing topics for display to users.

use sdtd_driver::{PartitionInfo, TopicInfo};

use crate::admin::{ConfigResource, ConfigSource, ConfigsByResource, KafkaClient, TopicMetadata};
use crate::wire::Result;

/// The start of the names of probe topics. Eight hex digits for the time and eight random ones
/// follow.
pub const PROBE_PREFIX: &str = "__sdtd_probe_";

/// Fetches all existing topics, with the settings set on them and their partitions.
pub async fn list_topics(client: &KafkaClient) -> Result<Vec<TopicInfo>> {
    let metadata = client.fetch_metadata().await?;
    let resources: Vec<ConfigResource> = metadata
        .topics
        .iter()
        .map(|t| ConfigResource::Topic(t.name.clone()))
        .collect();
    let configs = if resources.is_empty() {
        ConfigsByResource::default()
    } else {
        client.describe_configs(&resources, &[]).await?
    };

    Ok(metadata
        .topics
        .iter()
        .map(|topic| build_topic_info(topic, &configs))
        .collect())
}

/// Combines a topic's partitions and its own settings for display.
pub(crate) fn build_topic_info(topic: &TopicMetadata, configs: &ConfigsByResource) -> TopicInfo {
    let own_settings = configs
        .get(&ConfigResource::Topic(topic.name.clone()))
        .into_iter()
        .flatten()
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
        replication: topic.replication_range().map_or(0, |(_, most)| most),
        config: own_settings.collect(),
        partitions: partitions.collect(),
    }
}
