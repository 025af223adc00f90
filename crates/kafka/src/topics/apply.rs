//! Applies the planned changes of topics.

use kafka_protocol::ResponseError;
use tracing::debug;

use sdtd_plan_model::{TopicChange, TopicSpec};

use super::comparison::{TopicFinding, compare_topics};
use crate::admin::{
    AlterMode, ClusterMetadata, ConfigAlteration, ConfigResource, ConfigsByResource, KafkaClient,
    NewTopic,
};
use crate::wire::{BrokerError, Result};

/// Fetches the existing topics and returns how the wanted ones differ from them. Changes nothing.
pub(super) async fn find_differences(
    client: &KafkaClient,
    wanted: &[TopicSpec],
) -> Result<Vec<TopicFinding>> {
    let metadata = client.fetch_metadata().await?;
    let configs = existing_settings(client, wanted, &metadata).await?;
    Ok(compare_topics(wanted, &metadata, &configs))
}

async fn existing_settings(
    client: &KafkaClient,
    wanted: &[TopicSpec],
    metadata: &ClusterMetadata,
) -> Result<ConfigsByResource> {
    let existing: Vec<ConfigResource> = wanted
        .iter()
        .filter(|spec| metadata.topic(&spec.name).is_some())
        .map(|spec| ConfigResource::Topic(spec.name.clone()))
        .collect();
    if existing.is_empty() {
        return Ok(ConfigsByResource::default());
    }
    client.describe_configs(&existing, &[]).await
}

/// Applies a planned change of a topic.
///
/// If a topic to create exists already, it is corrected instead. The plan may have missed the topic
/// because the brokers were not running.
pub async fn apply_planned_change(client: &KafkaClient, change: &TopicChange) -> Result<()> {
    match (apply_topic_change(client, change).await, change) {
        (Err(error), TopicChange::Create(spec))
            if error.is_refused_only_with(&[ResponseError::TopicAlreadyExists]) =>
        {
            ensure_topic(client, spec).await
        }
        (done, _) => done,
    }
}

/// Applies a change, and waits until all brokers know any new partitions.
async fn apply_topic_change(client: &KafkaClient, change: &TopicChange) -> Result<()> {
    match change {
        TopicChange::Create(spec) => {
            client.create_topics(&[new_topic(spec)]).await?;
            wait_for_topic(client, &spec.name, spec.partitions).await
        }
        TopicChange::Ensure(spec) => ensure_topic(client, spec).await,
        TopicChange::AddPartitions { topic, to, .. } => {
            client.create_partitions(topic, *to).await?;
            wait_for_topic(client, topic, *to).await
        }
        TopicChange::SetConfig { topic, key, to, .. } => {
            let setting = ConfigAlteration::Set(key.clone(), to.clone());
            alter_topic(client, topic, setting).await
        }
        TopicChange::RemoveConfig { topic, key, .. } => {
            alter_topic(client, topic, ConfigAlteration::Delete(key.clone())).await
        }
        // Placing replicas needs more than a client: `change_replication` does it.
        TopicChange::SetReplication { .. } => Err(BrokerError::Unsafe(change.to_string())),
    }
}

/// Creates a topic, or corrects the existing one; fails if it has too many partitions or another
/// replication factor.
async fn ensure_topic(client: &KafkaClient, spec: &TopicSpec) -> Result<()> {
    match apply_differences(client, spec).await {
        // A newly started broker lists its topics only after it has the controller's metadata.
        Err(error) if error.is_refused_only_with(&[ResponseError::TopicAlreadyExists]) => {
            if let Err(error) = wait_for_topic(client, &spec.name, spec.partitions).await {
                debug!(%error, "the topic may have another number of partitions");
            }
            apply_differences(client, spec).await
        }
        done => done,
    }
}

async fn apply_differences(client: &KafkaClient, spec: &TopicSpec) -> Result<()> {
    for finding in find_differences(client, std::slice::from_ref(spec)).await? {
        match finding {
            TopicFinding::Change(change) => Box::pin(apply_topic_change(client, &change)).await?,
            TopicFinding::Refused { .. } => return Err(BrokerError::Unsafe(finding.to_string())),
            TopicFinding::Leftover { .. } => {}
        }
    }
    Ok(())
}

async fn wait_for_topic(client: &KafkaClient, topic: &str, partitions: i32) -> Result<()> {
    let partitions = usize::try_from(partitions).unwrap_or(0);
    client.wait_for_topic(topic, partitions).await
}

async fn alter_topic(client: &KafkaClient, topic: &str, change: ConfigAlteration) -> Result<()> {
    let topic = ConfigResource::Topic(topic.to_owned());
    client
        .alter_configs(&topic, &[change], AlterMode::Apply)
        .await
}

fn new_topic(spec: &TopicSpec) -> NewTopic {
    NewTopic {
        name: spec.name.clone(),
        partitions: spec.partitions,
        replication: spec.replication,
        assignment: Vec::new(),
        config: spec.config.clone(),
    }
}
