//! Assesses the impact of broker restarts: reassignments by other tools, and partitions with a single replica.

use std::collections::BTreeMap;
use std::time::Duration;

use async_trait::async_trait;

use sdtd_driver::{DriverRequest, OutageImpact, PlannedStops, RestartImpact};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan_model::service_change::TopicChange;
use sdtd_plan_model::{ResourceChange, ServiceChange};

use super::driver::KafkaDriver;
use super::health::unreplicated_partitions;
use super::members::{client_of_service, node_ids};
use super::reassign::OngoingReassignment;
use super::reassignment::{foreign_reassignments_problem, planned_replicas};
use super::{BrokerError, ClusterMetadata, KafkaClient, Result};

/// How long to retry requests to the cluster.
const PATIENCE: Duration = Duration::from_secs(25);

/// The advice if the cluster does not answer.
const UNKNOWN: &str = "run the same command again; if that does not help, `sdtd status` shows which instance does not answer, and \
    `sdtd stop` stops it without this check";

#[async_trait]
impl RestartImpact for KafkaDriver {
    /// Finds partitions that are unavailable while these brokers restart, and moves by other tools, which forbid that.
    async fn assess_outage(
        &self,
        request: DriverRequest<'_>,
        stops: PlannedStops<'_>,
    ) -> std::result::Result<OutageImpact, Problem> {
        let outage = assess_stops(&client_of_service(request), stops).await;
        outage.map_err(|e| {
            let cause = format!("the effect of the restarts is unknown: {e}");
            Problem::new(ErrorCode::OutageUnknown, cause).with_help(UNKNOWN)
        })
    }
}

/// Finds partitions whose only replica is on a restarting broker, and other tools' moves; nothing if Kafka is down.
/// If the only broker restarts, returns a warning in place of the partitions. Finds nothing if no broker accepts
/// connections.
///
/// # Errors
/// When the cluster does not answer within 25 s, or refuses a request.
async fn assess_stops(client: &KafkaClient, stops: PlannedStops<'_>) -> Result<OutageImpact> {
    let Some(metadata) = metadata_if_serving(client).await? else {
        return Ok(OutageImpact::default());
    };
    let stopped = node_ids(stops.members.iter().copied());
    let mut outage = OutageImpact::default();
    let under_way = ongoing_reassignments(client).await?;
    let foreign = under_way
        .iter()
        .filter(|moving| !is_sdtd_reassignment(moving, stops));
    let foreign: Vec<&OngoingReassignment> = foreign.collect();
    let why = "a restart and these moves would delay each other";
    outage
        .forbidden
        .extend(foreign_reassignments_problem(&foreign, why));
    let has_other_brokers = metadata.brokers.iter().any(|b| !stopped.contains(&b.id));
    if !has_other_brokers && stopped.len() == 1 {
        let text = format!(
            "broker {} is the only one: clients have to wait while it restarts",
            stopped[0]
        );
        outage.warnings.push(
            Problem::new(ErrorCode::ServiceInterrupted, text)
                .with_help("clients continue automatically; no data are lost"),
        );
        return Ok(outage);
    }
    for id in stopped {
        let mut topics: BTreeMap<String, Vec<String>> = BTreeMap::new();
        for found in unreplicated_partitions(&metadata, id) {
            let index = found.partition.index;
            // By the time of the restart, the plan may have added replicas or moved the partition.
            let to = planned_replicas(stops.planned, &found.topic, index);
            if to.is_none_or(|to| to == [id]) {
                topics
                    .entry(found.topic)
                    .or_default()
                    .push(index.to_string());
            }
        }
        let format_topic_line = |(topic, indexes): (String, Vec<String>)| {
            let noun = if indexes.len() == 1 {
                "partition"
            } else {
                "partitions"
            };
            format!(
                "topic {topic}, {noun} {}: only on broker {id}",
                indexes.join(", ")
            )
        };
        outage
            .unavailable
            .extend(topics.into_iter().map(format_topic_line));
    }
    Ok(outage)
}

/// Fetches the cluster's metadata, retrying for up to 25 s; `None` if no broker accepts connections.
/// Then no client is served. A late answer does not mean that.
async fn metadata_if_serving(client: &KafkaClient) -> Result<Option<ClusterMetadata>> {
    let fetch_if_listening = || async {
        match client.fetch_metadata().await {
            Err(e) if is_nobody_listening(&e) => Ok(Some(None)),
            other => other.map(|metadata| Some(Some(metadata))),
        }
    };
    client
        .poll_until_found(PATIENCE, String::new, fetch_if_listening)
        .await
}

/// Whether no broker answered because every connection broke or could not be opened (refused or timed out).
fn is_nobody_listening(error: &BrokerError) -> bool {
    let is_connection_error =
        |e: &BrokerError| matches!(e, BrokerError::Dial { .. } | BrokerError::Io { .. });
    matches!(error, BrokerError::NoBroker(all) if all.iter().all(is_connection_error))
}

/// Fetches the ongoing reassignments, with retries for up to 25 s.
async fn ongoing_reassignments(client: &KafkaClient) -> Result<Vec<OngoingReassignment>> {
    let list_reassignments = || async { client.list_reassignments().await.map(Some) };
    client
        .poll_until_found(PATIENCE, String::new, list_reassignments)
        .await
}

/// Whether the plan or an interrupted run moves this partition, or the plan changes its topic's replication factor.
fn is_sdtd_reassignment(moving: &OngoingReassignment, stops: PlannedStops<'_>) -> bool {
    let changes_replication = |change: &&ResourceChange| match &change.change {
        ServiceChange::Topic(TopicChange::SetReplication { topic, .. }) => *topic == moving.topic,
        _ => false,
    };
    planned_replicas(stops.planned, &moving.topic, moving.partition).is_some()
        || planned_replicas(stops.begun, &moving.topic, moving.partition).is_some()
        || stops.planned.iter().any(changes_replication)
}
