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

use super::client::KafkaClient;
use crate::wire::{BrokerRefusal, Result, check_error_code, check_refusals, topic_name};

const PREFERRED_ELECTION: i8 = 0;
/// The election type that lets any live replica lead, even one outside the ISR.
const UNCLEAN_ELECTION: i8 = 1;

/// A partition that the controller is moving, with all its replicas and those being added and
/// removed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OngoingReassignment {
    /// The topic of the partition that is being reassigned.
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
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReplicaMove {
    /// The topic of the partition to reassign.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The new brokers, the preferred leader first. `None` cancels an ongoing move.
    pub replicas: Option<Vec<i32>>,
}

impl KafkaClient {
    /// Fetches the ongoing reassignments, sorted by topic and partition.
    pub async fn list_reassignments(&self) -> Result<Vec<OngoingReassignment>> {
        let request = ListPartitionReassignmentsRequest::default()
            .with_timeout_ms(self.change_timeout_ms())
            .with_topics(None);
        let response = self
            .send_to_controller(&request, i16::MAX, |response| {
                let message = response.error_message.as_deref();
                check_error_code("the list of reassignments", response.error_code, message)?;
                Ok(response)
            })
            .await?;

        let mut found = Vec::new();
        for topic in &response.topics {
            for partition in &topic.partitions {
                found.push(OngoingReassignment {
                    topic: topic.name.to_string(),
                    partition: partition.partition_index,
                    replicas: to_numbers(&partition.replicas),
                    adding: to_numbers(&partition.adding_replicas),
                    removing: to_numbers(&partition.removing_replicas),
                });
            }
        }
        found.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
        Ok(found)
    }

    /// Starts or cancels reassignments, without waiting for them to complete. Canceling a
    /// reassignment that is not in progress is no error.
    ///
    /// # Errors
    /// [`crate::BrokerError::Refused`] lists all partitions that the cluster refuses. The others
    /// are moved.
    pub async fn alter_reassignments(&self, moves: &[ReplicaMove]) -> Result<()> {
        if moves.is_empty() {
            return Ok(());
        }

        let mut topics: BTreeMap<&str, Vec<ReassignablePartition>> = BTreeMap::new();
        for wanted in moves {
            let replicas = wanted
                .replicas
                .as_ref()
                .map(|ids| ids.iter().copied().map(BrokerId).collect());
            topics.entry(&wanted.topic).or_default().push(
                ReassignablePartition::default()
                    .with_partition_index(wanted.partition)
                    .with_replicas(replicas),
            );
        }
        let topics = topics.into_iter().map(|(name, partitions)| {
            ReassignableTopic::default()
                .with_name(topic_name(name))
                .with_partitions(partitions)
        });
        let request = AlterPartitionReassignmentsRequest::default()
            .with_timeout_ms(self.change_timeout_ms())
            .with_topics(topics.collect());

        self.send_to_controller(&request, i16::MAX, |response| {
            let message = response.error_message.as_deref();
            check_error_code("the reassignment", response.error_code, message)?;

            let partitions = response.responses.iter().flat_map(|t| {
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

    /// Makes the first replica of each partition its leader, for `topics` (partitions by topic) or
    /// for all.
    ///
    /// # Errors
    /// [`crate::BrokerError::Refused`] lists all partitions whose first replica can't lead now.
    pub async fn elect_preferred_leaders(
        &self,
        topics: Option<&BTreeMap<String, Vec<i32>>>,
    ) -> Result<()> {
        self.elect_leaders(PREFERRED_ELECTION, topics).await
    }

    /// Elects any live replica as the leader of leaderless partitions. Messages that the new leader
    /// lacks are lost.
    ///
    /// # Errors
    /// [`crate::BrokerError::Refused`] lists all partitions of which no replica can lead now.
    pub async fn elect_unclean_leaders(&self, topics: &BTreeMap<String, Vec<i32>>) -> Result<()> {
        self.elect_leaders(UNCLEAN_ELECTION, Some(topics)).await
    }

    /// Requests a preferred or unclean leader election. `ELECTION_NOT_NEEDED` is no error.
    async fn elect_leaders(
        &self,
        kind: i8,
        topics: Option<&BTreeMap<String, Vec<i32>>>,
    ) -> Result<()> {
        let partitions = topics.map(|topics| {
            let topics = topics.iter().map(|(name, partitions)| {
                TopicPartitions::default()
                    .with_topic(topic_name(name))
                    .with_partitions(partitions.clone())
            });
            topics.collect()
        });
        let request = ElectLeadersRequest::default()
            .with_election_type(kind)
            .with_topic_partitions(partitions)
            .with_timeout_ms(self.change_timeout_ms());

        self.send_to_controller(&request, i16::MAX, |response| {
            check_error_code("the election", response.error_code, None)?;

            let partitions = response.replica_election_results.iter().flat_map(|t| {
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

fn to_numbers(ids: &[BrokerId]) -> Vec<i32> {
    ids.iter().map(|id| id.0).collect()
}
fn partition_label(topic: &str, partition: i32) -> String {
    format!("{topic}-{partition}")
}
