//! Makes each replica of a topic the leader in turn, without moving any data.

use std::collections::BTreeMap;
use std::time::Duration;

use tracing::debug;

use crate::admin::{ClusterMetadata, KafkaClient, ReplicaMove};
use crate::wire::{BrokerError, Result};
use sdtd_model::Deadline;

/// The timeout for reordering the replicas, and then again for electing the leaders.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// The replicas of each partition of a topic, the preferred leader first.
pub type ReplicasByPartition = BTreeMap<i32, Vec<i32>>;

/// Fetches the replicas of each partition of a topic; empty if the topic is unknown.
pub async fn replicas_of_topic(client: &KafkaClient, topic: &str) -> Result<ReplicasByPartition> {
    let metadata = client.fetch_metadata_of(&[topic]).await?;
    let partitions = metadata.topic(topic).map(|t| t.partitions.as_slice());
    let partitions = partitions.unwrap_or_default().iter();
    Ok(partitions.map(|p| (p.index, p.replicas.clone())).collect())
}

/// Returns the replica lists, each rotated to the left by `by` places.
#[must_use]
pub fn rotate_replicas(replicas: &ReplicasByPartition, by: usize) -> ReplicasByPartition {
    let mut rotated = replicas.clone();
    for ids in rotated.values_mut().filter(|ids| !ids.is_empty()) {
        let by = by % ids.len();
        ids.rotate_left(by);
    }
    rotated
}

/// Reorders replicas as in `wanted`, repeats elections until the first of each leads, and returns
/// the leaders.
///
/// # Errors
/// The cluster's refusal, or [`BrokerError::NotYet`] if a first replica does not lead within a
/// minute.
pub async fn make_first_replicas_lead(
    client: &KafkaClient,
    topic: &str,
    wanted: &ReplicasByPartition,
) -> Result<BTreeMap<i32, i32>> {
    let current = replicas_of_topic(client, topic).await?;
    let moves: Vec<ReplicaMove> = wanted
        .iter()
        .filter(|&(index, ids)| current.get(index) != Some(ids))
        .map(|(index, ids)| ReplicaMove {
            topic: topic.to_owned(),
            partition: *index,
            replicas: Some(ids.clone()),
        })
        .collect();

    // Retry: a broker whose controller has vanished silently waits for the controller's response,
    // and serves no other request meanwhile.
    let describe_timeout = || format!("the order of the replicas of topic {topic} did not change");
    let request_moves = || async { client.alter_reassignments(&moves).await.map(Some) };
    client
        .poll_until_found(ELECTION_TIMEOUT, describe_timeout, request_moves)
        .await?;

    let deadline = Deadline::after(ELECTION_TIMEOUT);
    loop {
        let all = BTreeMap::from([(topic.to_owned(), wanted.keys().copied().collect())]);
        let elected = client.elect_preferred_leaders(Some(&all)).await;
        let leaders = current_leaders(&client.fetch_metadata_of(&[topic]).await?, topic);
        if wanted
            .iter()
            .all(|(index, ids)| leaders.get(index) == ids.first())
        {
            return Ok(leaders);
        }

        if deadline.pause(POLL_INTERVAL).await.is_err() {
            elected?;
            return Err(BrokerError::NotYet {
                what: format!("the leaders of topic {topic} are not {wanted:?}"),
                after: ELECTION_TIMEOUT,
            });
        }
        if let Err(error) = elected {
            debug!(topic, %error, "repeating the election of the preferred leaders");
        }
    }
}

/// Returns the leader's broker ID for each partition of a topic that has a leader; empty if the
/// topic is unknown.
#[must_use]
pub fn current_leaders(metadata: &ClusterMetadata, topic: &str) -> BTreeMap<i32, i32> {
    let partitions = metadata.topic(topic).map(|t| t.partitions.as_slice());
    let partitions = partitions.unwrap_or_default().iter();
    partitions
        .filter_map(|p| Some((p.index, p.leader?)))
        .collect()
}
