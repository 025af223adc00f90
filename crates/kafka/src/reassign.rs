//! Requests that list, start and cancel partition reassignments, and that elect leaders.

use std::collections::BTreeMap;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use kafka_protocol::messages::elect_leaders_request::TopicPartitions;
use kafka_protocol::messages::{
    AlterPartitionReassignmentsRequest, BrokerId, ElectLeadersRequest,
    ListPartitionReassignmentsRequest,
};
use serde::{Deserialize, Serialize};

use super::client::KafkaClient;
use super::error::{BrokerRefusal, Result, check_error_code, check_refusals};
use super::request::topic_name;

const PREFERRED: i8 = 0;
/// The election of any live replica, even if it lacks messages.
const UNCLEAN: i8 = 1;

/// A partition that the controller is moving, with all its replicas and those being added and removed.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OngoingReassignment {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// All brokers that have a replica for now, old and new.
    pub replicas: Vec<i32>,
    /// The brokers to which a replica is being copied.
    pub adding: Vec<i32>,
    /// The brokers whose replica will be removed in the end.
    pub removing: Vec<i32>,
}

/// A request to move a partition's replicas to certain brokers, or to cancel such a move.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReplicaMove {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The new brokers, the preferred leader first. `None` cancels an ongoing move.
    pub replicas: Option<Vec<i32>>,
}

impl KafkaClient {
    /// Fetches the ongoing reassignments, sorted by topic and partition.
    ///
    /// # Errors
    /// When the controller does not answer.
    pub async fn list_reassignments(&self) -> Result<Vec<OngoingReassignment>> {
        let request = ListPartitionReassignmentsRequest::default()
            .with_timeout_ms(self.change_timeout_ms())
            .with_topics(None);
        let answer = self
            .send_to_controller(&request, i16::MAX, |answer| {
                let message = answer.error_message.as_deref();
                check_error_code("the list of reassignments", answer.error_code, message)?;
                Ok(answer)
            })
            .await?;
        let to_numbers = |all: &[BrokerId]| all.iter().map(|b| b.0).collect();
        let mut found: Vec<OngoingReassignment> = answer
            .topics
            .iter()
            .flat_map(|t| {
                t.partitions.iter().map(move |p| OngoingReassignment {
                    topic: t.name.to_string(),
                    partition: p.partition_index,
                    replicas: to_numbers(&p.replicas),
                    adding: to_numbers(&p.adding_replicas),
                    removing: to_numbers(&p.removing_replicas),
                })
            })
            .collect();
        found.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
        Ok(found)
    }

    /// Requests that reassignments start or are canceled, without waiting for them.
    /// Canceling one that is not ongoing is no error.
    ///
    /// # Errors
    /// When the cluster refuses partitions: all of these are listed, and the others are moved.
    pub async fn alter_reassignments(&self, moves: &[ReplicaMove]) -> Result<()> {
        if moves.is_empty() {
            return Ok(());
        }
        let mut topics: BTreeMap<&str, Vec<ReassignablePartition>> = BTreeMap::new();
        for m in moves {
            let to_broker_ids = |all: &Vec<i32>| all.iter().map(|id| BrokerId(*id)).collect();
            topics.entry(&m.topic).or_default().push(
                ReassignablePartition::default()
                    .with_partition_index(m.partition)
                    .with_replicas(m.replicas.as_ref().map(to_broker_ids)),
            );
        }
        let to_request_topic = |(name, partitions): (&str, Vec<ReassignablePartition>)| {
            ReassignableTopic::default()
                .with_name(topic_name(name))
                .with_partitions(partitions)
        };
        let request = AlterPartitionReassignmentsRequest::default()
            .with_timeout_ms(self.change_timeout_ms())
            .with_topics(topics.into_iter().map(to_request_topic).collect());
        self.send_to_controller(&request, i16::MAX, |answer| {
            let message = answer.error_message.as_deref();
            check_error_code("the reassignment", answer.error_code, message)?;
            let partitions = answer.responses.iter().flat_map(|t| {
                t.partitions.iter().map(|p| {
                    let message = p.error_message.as_deref();
                    BrokerRefusal::from_code(
                        partition_label(&t.name, p.partition_index),
                        p.error_code,
                        message,
                    )
                })
            });
            check_refusals(
                partitions.map(|r| r.filter(|r| r.code != ResponseError::NoReassignmentInProgress)),
            )
        })
        .await
    }

    /// Makes the first replica of each partition its leader, for `topics` (partitions by topic) or for all.
    ///
    /// # Errors
    /// When the first replica of a partition can't lead now: all such partitions are listed.
    pub async fn elect_preferred_leaders(
        &self,
        topics: Option<&BTreeMap<String, Vec<i32>>>,
    ) -> Result<()> {
        self.elect_leaders(PREFERRED, topics).await
    }

    /// Makes any live replica lead partitions that have no leader. Messages that it lacks are lost.
    ///
    /// # Errors
    /// When no replica of a partition can lead now: all such partitions are listed.
    pub async fn elect_unclean_leaders(&self, topics: &BTreeMap<String, Vec<i32>>) -> Result<()> {
        self.elect_leaders(UNCLEAN, Some(topics)).await
    }

    /// Requests an election of leaders, preferred or unclean. It is no error if one is not needed.
    async fn elect_leaders(
        &self,
        kind: i8,
        topics: Option<&BTreeMap<String, Vec<i32>>>,
    ) -> Result<()> {
        let partitions = topics.map(|topics| {
            let to_request_topic = |(name, partitions): (&String, &Vec<i32>)| {
                TopicPartitions::default()
                    .with_topic(topic_name(name))
                    .with_partitions(partitions.clone())
            };
            topics.iter().map(to_request_topic).collect()
        });
        let request = ElectLeadersRequest::default()
            .with_election_type(kind)
            .with_topic_partitions(partitions)
            .with_timeout_ms(self.change_timeout_ms());
        self.send_to_controller(&request, i16::MAX, |answer| {
            check_error_code("the election", answer.error_code, None)?;
            let partitions = answer.replica_election_results.iter().flat_map(|t| {
                t.partition_result.iter().map(|p| {
                    let message = p.error_message.as_deref();
                    BrokerRefusal::from_code(
                        partition_label(&t.topic, p.partition_id),
                        p.error_code,
                        message,
                    )
                })
            });
            check_refusals(
                partitions.map(|r| r.filter(|r| r.code != ResponseError::ElectionNotNeeded)),
            )
        })
        .await
    }
}

/// Returns `TOPIC-PARTITION`, as error messages name a partition.
fn partition_label(topic: &str, partition: i32) -> String {
    format!("{topic}-{partition}")
}
