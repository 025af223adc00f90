//! Applies the planned changes of topics.

use std::time::Duration;

use kafka_protocol::ResponseError;

use sdtd_model::retry::Retry;
use sdtd_plan_model::{TopicChange, TopicSpec};

use super::comparison::{TopicFinding, compare_topics};
use super::retention::describe_deletions;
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

pub(super) async fn existing_settings(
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
/// because the brokers were not running. `brokers` are the IDs of all brokers, also of those that are off.
pub async fn apply_planned_change(
    client: &KafkaClient,
    change: &TopicChange,
    brokers: &[i32],
) -> Result<()> {
    match (apply_topic_change(client, change, brokers).await, change) {
        (Err(error), TopicChange::Create(spec))
            if error.is_refused_only_with(&[ResponseError::TopicAlreadyExists]) =>
        {
            ensure_topic(client, spec, brokers).await
        }
        (done, _) => done,
    }
}

/// Applies a change, and waits until all brokers know any new partitions.
async fn apply_topic_change(
    client: &KafkaClient,
    change: &TopicChange,
    brokers: &[i32],
) -> Result<()> {
    match change {
        TopicChange::Create(spec) => {
            create_topic(client, spec, brokers).await?;
            wait_for_topic(client, &spec.name, spec.partitions).await
        }
        TopicChange::Ensure(spec) => ensure_topic(client, spec, brokers).await,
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
async fn ensure_topic(client: &KafkaClient, spec: &TopicSpec, brokers: &[i32]) -> Result<()> {
    retry_while_name_is_taken(client, || apply_differences(client, spec, brokers)).await
}

/// Repeats an attempt to create topics while the controller says that one of them exists, although
/// the broker lists none of that name. Either a new broker lacks the controller's metadata yet, or,
/// with ZooKeeper, an earlier topic is still marked for deletion.
pub(super) async fn retry_while_name_is_taken<T, F: Future<Output = Result<T>>>(
    client: &KafkaClient,
    attempt: impl FnMut() -> F,
) -> Result<T> {
    let is_taken =
        |error: &BrokerError| error.is_refused_only_with(&[ResponseError::TopicAlreadyExists]);
    Retry::new("create a topic", Duration::from_millis(50))
        .growing_up_to(Duration::from_millis(500))
        .within(client.timeout() * 3)
        .run(attempt, is_taken)
        .await
}

async fn apply_differences(client: &KafkaClient, spec: &TopicSpec, brokers: &[i32]) -> Result<()> {
    let mut changes = Vec::new();
    for finding in find_differences(client, std::slice::from_ref(spec)).await? {
        match finding {
            TopicFinding::Change(change) => changes.push(change),
            TopicFinding::Refused { .. } => return Err(BrokerError::Unsafe(finding.to_string())),
        }
    }

    // The plan was made while no broker ran, and has announced no deletion. The next one does.
    if !describe_deletions(client, &changes).await?.is_empty() {
        return Ok(());
    }
    for change in &changes {
        Box::pin(apply_topic_change(client, change, brokers)).await?;
    }
    Ok(())
}

async fn wait_for_topic(client: &KafkaClient, topic: &str, partitions: i32) -> Result<()> {
    let partitions = usize::try_from(partitions).unwrap_or(0);
    client.wait_for_topics(&[(topic, partitions)]).await
}

async fn alter_topic(client: &KafkaClient, topic: &str, change: ConfigAlteration) -> Result<()> {
    let topic = ConfigResource::Topic(topic.to_owned());
    client
        .alter_configs(&topic, &[change], AlterMode::Apply)
        .await
}

/// With ZooKeeper, Kafka itself places replicas only on live brokers. If there are too few, those
/// that are off get the rest, and copy them when they are back.
async fn create_topic(client: &KafkaClient, spec: &TopicSpec, brokers: &[i32]) -> Result<()> {
    let mut topic = NewTopic::from(spec);
    let refusal = match client.create_topics(std::slice::from_ref(&topic)).await {
        Err(error) if error.is_refused_only_with(&[ResponseError::InvalidReplicationFactor]) => {
            error
        }
        done => return done,
    };

    let metadata = client.fetch_metadata().await?;
    let (live, off): (Vec<i32>, Vec<i32>) = brokers
        .iter()
        .partition(|id| metadata.broker(**id).is_some());
    topic.assignment = assign_with_offline_brokers(spec, live, &off).ok_or(refusal)?;
    client.create_topics(&[topic]).await
}

/// Gives each partition all live brokers, which lead in turns, and as many of the others as it needs.
/// Returns `None` if that is no way to the topic's replication factor.
fn assign_with_offline_brokers(
    spec: &TopicSpec,
    mut live: Vec<i32>,
    off: &[i32],
) -> Option<Vec<Vec<i32>>> {
    let lacking = usize::try_from(spec.replication)
        .ok()?
        .checked_sub(live.len())?;
    let off = off.get(..lacking).filter(|_| !live.is_empty())?;
    let next_replicas = |_| {
        live.rotate_left(1);
        [&live[..], off].concat()
    };
    Some((0..spec.partitions).map(next_replicas).collect())
}
