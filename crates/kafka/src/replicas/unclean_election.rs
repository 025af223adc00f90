//! Unclean leader elections: a partition without a live in-sync replica gets a leader that may lack
//! messages.
//!
//! They are never automatic: the user has to name the topic.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;
use kafka_protocol::messages::BrokerId;
use kafka_protocol::messages::ListOffsetsRequest;
use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use tracing::debug;

use sdtd_driver::{DriverRequest, LeaderlessPartition, UncleanElections};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan_model::{LeaderElection, ResourceChange, ServiceChange};

use crate::admin::{ClusterMetadata, KafkaClient, PartitionMetadata};
use crate::driver::KafkaDriver;
use crate::members::client_of_service;
use crate::resource_change::resource_change;
use crate::wire::{BrokerError, Result, check_error_code, topic_name};

/// How long to wait until all elected partitions have a leader.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(60);
/// The replica ID that lets a follower serve a `ListOffsets` request (`DEBUGGING_CONSUMER_ID`).
const DEBUGGING_CONSUMER_ID: i32 = -2;
/// The timestamp that stands for the end offset.
const LATEST_TIMESTAMP: i64 = -1;

#[async_trait]
impl UncleanElections for KafkaDriver {
    async fn leaderless_partitions(
        &self,
        request: DriverRequest<'_>,
        topic: &str,
        partition: Option<i32>,
    ) -> std::result::Result<Vec<LeaderlessPartition>, Problem> {
        leaderless_partitions(request, topic, partition).await
    }

    fn unclean_election_change(
        &self,
        request: DriverRequest<'_>,
        topic: &str,
        partitions: &[i32],
    ) -> ResourceChange {
        let named: Vec<String> = partitions.iter().map(|p| format!("{topic}-{p}")).collect();
        let text = format!(
            "elect a leader that may lack messages: {}",
            named.join(", ")
        );
        let election = LeaderElection::Unclean {
            partitions: BTreeMap::from([(topic.to_owned(), partitions.to_vec())]),
        };
        resource_change(request, text, ServiceChange::LeaderElection(election))
    }
}

async fn leaderless_partitions(
    driver_request: DriverRequest<'_>,
    topic: &str,
    partition: Option<i32>,
) -> std::result::Result<Vec<LeaderlessPartition>, Problem> {
    let client = client_of_service(driver_request);
    let metadata = client.fetch_metadata().await?;
    let mut found = find_leaderless(&metadata, topic, partition)?;

    for leaderless in &mut found {
        for broker in leaderless
            .replicas
            .iter()
            .filter(|b| metadata.broker(**b).is_some())
        {
            match client
                .log_end_offset(*broker, topic, leaderless.index)
                .await
            {
                Ok(end) => _ = leaderless.ends.insert(*broker, end),
                Err(error) => debug!(broker, %error, "the end offset of a replica stays unknown"),
            }
        }
    }
    Ok(found)
}

/// Lists a topic's leaderless partitions; fails if none exist, or one has a live in-sync replica or
/// no live replica.
pub(crate) fn find_leaderless(
    metadata: &ClusterMetadata,
    topic: &str,
    partition: Option<i32>,
) -> std::result::Result<Vec<LeaderlessPartition>, Problem> {
    let Some(found) = metadata.topic(topic) else {
        return Err(Problem::new(
            ErrorCode::UnknownTopic,
            format!("there is no topic `{topic}`"),
        ));
    };

    let asked = found.partitions.iter();
    let asked: Vec<&PartitionMetadata> = asked
        .filter(|p| partition.is_none_or(|index| p.index == index))
        .collect();
    if asked.is_empty() {
        let index = partition.unwrap_or_default();
        return Err(Problem::new(
            ErrorCode::UnknownTopic,
            format!("there is no partition {topic}-{index}"),
        ));
    }

    let is_live = |id: &&i32| metadata.broker(**id).is_some();
    let leader_if_live = |p: &PartitionMetadata| p.leader.filter(|leader| is_live(&leader));
    let without: Vec<&PartitionMetadata> = asked
        .iter()
        .copied()
        .filter(|p| leader_if_live(p).is_none())
        .collect();
    if without.is_empty() {
        let described: Vec<String> = asked
            .iter()
            .map(|p| format!("{topic}-{} by {}", p.index, leader_if_live(p).unwrap_or(-1)))
            .collect();
        let cause = format!("all partitions have a leader: {}", described.join(", "));
        let help =
            "an unclean election is only for partitions without a leader; nothing was changed";
        return Err(Problem::new(ErrorCode::ElectionNotNeeded, cause).with_help(help));
    }

    let mut all = Vec::new();
    for p in without {
        if let Some(id) = p.isr.iter().find(is_live) {
            let cause = format!("{topic}-{}: broker {id} is alive and in sync", p.index);
            let help = "it becomes the leader soon, without losing messages; check with `sdtd topics describe`";
            return Err(Problem::new(ErrorCode::ElectionNotNeeded, cause).with_help(help));
        }
        let Some(next) = p.replicas.iter().find(is_live) else {
            let cause = format!(
                "{topic}-{}: none of its brokers {:?} is alive, so there is no replica that could become the leader",
                p.index, p.replicas
            );
            let deletion = format!("`sdtd topics delete {topic}` deletes the whole topic");
            let help = match p.replicas.len() {
                1 => format!(
                    "start it with its disk. If that is lost, `sdtd replace HOST --accept-loss \
                     {topic}` starts the partition empty, and {deletion}"
                ),
                _ => format!("start one of them with its disk. If all are lost, {deletion}"),
            };
            return Err(Problem::new(ErrorCode::NoReplicaAlive, cause).with_help(help));
        };
        all.push(LeaderlessPartition {
            topic: topic.to_owned(),
            index: p.index,
            replicas: p.replicas.clone(),
            last: p.isr.clone(),
            next: *next,
            ends: BTreeMap::new(),
        });
    }
    Ok(all)
}

/// Elects a live replica for each of these partitions that has no leader, and waits for that.
/// Messages that the elected replicas lack are lost.
///
/// # Errors
/// The cluster's refusal, or [`BrokerError::NotYet`] if a partition has no leader after a minute.
pub async fn apply_unclean_election(
    client: &KafkaClient,
    partitions: &BTreeMap<String, Vec<i32>>,
) -> Result<()> {
    // Skip partitions that have a leader by now, so that the change is idempotent.
    let metadata = client.fetch_metadata().await?;
    let mut leaderless = partitions.clone();
    for (topic, partitions) in &mut leaderless {
        partitions.retain(|index| live_leader(&metadata, topic, *index).is_none());
    }
    leaderless.retain(|_, partitions| !partitions.is_empty());
    if leaderless.is_empty() {
        return Ok(());
    }

    client.elect_unclean_leaders(&leaderless).await?;

    let describe_timeout = || "some partitions still have no leader".to_owned();
    client
        .poll_until_found(ELECTION_TIMEOUT, describe_timeout, || async {
            let now = client.fetch_metadata().await?;
            let are_all_led = leaderless.iter().all(|(topic, indexes)| {
                indexes
                    .iter()
                    .all(|index| live_leader(&now, topic, *index).is_some())
            });
            Ok(are_all_led.then_some(()))
        })
        .await
}

/// Returns the leader of a partition; `None` if it has none, or that broker is not registered.
fn live_leader(metadata: &ClusterMetadata, topic: &str, index: i32) -> Option<i32> {
    let found = metadata.topic(topic)?;
    let found = found.partitions.iter().find(|p| p.index == index)?;
    found.leader.filter(|id| metadata.broker(*id).is_some())
}

impl KafkaClient {
    /// Fetches the end offset of a broker's own replica, whether or not it is the leader.
    pub async fn log_end_offset(&self, broker: i32, topic: &str, partition: i32) -> Result<i64> {
        let wanted = ListOffsetsPartition::default()
            .with_partition_index(partition)
            .with_timestamp(LATEST_TIMESTAMP);
        let of = ListOffsetsTopic::default()
            .with_name(topic_name(topic))
            .with_partitions(vec![wanted]);
        let request = ListOffsetsRequest::default()
            .with_replica_id(BrokerId(DEBUGGING_CONSUMER_ID))
            .with_topics(vec![of]);
        let response = self.send_to_broker(broker, &request).await?;

        let found = response.topics.iter().flat_map(|t| &t.partitions).next();
        let what = format!("the end of {topic}-{partition} on broker {broker}");
        let Some(found) = found else {
            return Err(BrokerError::Unsafe(format!("{what} is unknown")));
        };
        check_error_code(what, found.error_code, None)?;
        Ok(found.offset)
    }
}
