//! Fetches the state of the controller quorum, and finds the active controller.

use std::collections::BTreeMap;

use kafka_protocol::messages::describe_quorum_request::{PartitionData, TopicData};
use kafka_protocol::messages::describe_quorum_response::{Node, ReplicaState};
use kafka_protocol::messages::{DescribeQuorumRequest, DescribeQuorumResponse};

use super::client::KafkaClient;
use crate::wire::{BrokerEndpoint, BrokerError, Result, check_error_code, topic_name};

const METADATA_LOG: &str = "__cluster_metadata";

/// The state of a KRaft cluster's controller quorum: its leader, voters and observers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ControllerQuorum {
    /// The ID of the active controller; `None` if there is none.
    pub leader: Option<i32>,
    /// The leader epoch, which grows with each election.
    pub epoch: i32,
    /// Up to which offset the metadata log is committed.
    pub high_watermark: i64,
    /// The controllers with a vote.
    pub voters: Vec<QuorumMember>,
    /// Brokers and controllers without a vote, which replicate the metadata log.
    pub observers: Vec<QuorumMember>,
    /// The addresses of each controller's listeners by its ID, as `HOST:PORT`, from Kafka 3.9 on.
    pub endpoints: BTreeMap<i32, Vec<String>>,
}

/// A voter or observer of the controller quorum, and how far it has replicated the metadata log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct QuorumMember {
    /// The node's id.
    pub id: i32,
    /// The ID of the node's metadata directory, from Kafka 3.9 on.
    pub directory: Option<[u8; 16]>,
    /// The node's end offset in the metadata log.
    pub log_end: i64,
    /// When the node last fetched from the leader, in Unix milliseconds; -1 if unknown.
    pub last_fetch: i64,
    /// When the node was last caught up with the leader, in Unix milliseconds; -1 if unknown.
    pub last_caught_up: i64,
}

impl ControllerQuorum {
    /// Returns a voter's lag behind the leader in ms; `None` if the node is no voter, or has never
    /// caught up.
    #[must_use]
    pub fn voter_lag_ms(&self, id: i32) -> Option<i64> {
        if self.leader == Some(id) {
            return Some(0);
        }
        let leader = self.voter(self.leader?)?;
        let voter = self.voter(id)?;
        (voter.last_caught_up >= 0).then_some(leader.last_caught_up - voter.last_caught_up)
    }

    /// Returns the observer with this ID that fetched last, and its lag in ms if known; `None` if
    /// the observer or the leader is missing.
    #[must_use]
    pub fn observer(&self, id: i32) -> Option<(&QuorumMember, Option<i64>)> {
        let all = self.observers.iter().filter(|observer| observer.id == id);
        let newest = all.max_by_key(|observer| observer.last_fetch)?;
        let leader = self.voter(self.leader?)?;
        let behind = leader.last_caught_up - newest.last_caught_up;
        Some((newest, (newest.last_caught_up >= 0).then_some(behind)))
    }

    /// Returns the voter with this ID; `None` if the node is no voter.
    #[must_use]
    pub fn voter(&self, id: i32) -> Option<&QuorumMember> {
        self.voters.iter().find(|voter| voter.id == id)
    }
}

impl KafkaClient {
    /// Fetches the state of the controller quorum through any broker.
    ///
    /// # Errors
    /// [`BrokerError::Unsupported`] from a cluster with ZooKeeper.
    pub async fn describe_quorum(&self) -> Result<ControllerQuorum> {
        read_quorum(self.send_to_any(&quorum_request()).await?)
    }

    /// Fetches the state of the controller quorum from one broker or controller. A broker forwards
    /// the request; a controller only serves it if it is the active controller (KIP-919).
    ///
    /// # Errors
    /// [`BrokerError::Refused`] from a controller that does not lead.
    pub async fn describe_quorum_at(&self, node: &BrokerEndpoint) -> Result<ControllerQuorum> {
        let response = self
            .send_to_endpoint(node, &quorum_request(), i16::MAX)
            .await?;
        read_quorum(response)
    }

    /// Fetches the ID of the active controller: the KRaft leader, or else the broker that was
    /// elected in ZooKeeper.
    pub async fn active_controller(&self) -> Result<Option<i32>> {
        match self.describe_quorum().await {
            Ok(quorum) => Ok(quorum.leader),
            Err(BrokerError::Unsupported { .. } | BrokerError::Refused(_)) => {
                Ok(self.fetch_metadata_of(&[]).await?.controller)
            }
            Err(e) => Err(e),
        }
    }
}

fn quorum_request() -> DescribeQuorumRequest {
    let log = TopicData::default()
        .with_topic_name(topic_name(METADATA_LOG))
        .with_partitions(vec![PartitionData::default()]);
    DescribeQuorumRequest::default().with_topics(vec![log])
}

fn read_quorum(response: DescribeQuorumResponse) -> Result<ControllerQuorum> {
    let what = "the quorum of controllers";
    check_error_code(what, response.error_code, response.error_message.as_deref())?;

    let Some(log) = response.topics.iter().flat_map(|t| &t.partitions).next() else {
        let empty = "the answer about the quorum is empty";
        return Err(BrokerError::Exchange(empty.to_owned()));
    };
    check_error_code(what, log.error_code, log.error_message.as_deref())?;

    Ok(ControllerQuorum {
        leader: (log.leader_id.0 >= 0).then_some(log.leader_id.0),
        epoch: log.leader_epoch,
        high_watermark: log.high_watermark,
        voters: read_sorted_members(&log.current_voters),
        observers: read_sorted_members(&log.observers),
        endpoints: response.nodes.iter().map(controller_endpoints).collect(),
    })
}

fn controller_endpoints(node: &Node) -> (i32, Vec<String>) {
    (
        node.node_id.0,
        node.listeners
            .iter()
            .map(|listener| format!("{}:{}", listener.host, listener.port))
            .collect(),
    )
}

fn read_sorted_members(all: &[ReplicaState]) -> Vec<QuorumMember> {
    let mut members: Vec<QuorumMember> = all.iter().map(read_member).collect();
    members.sort_by_key(|member| member.id);
    members
}
fn read_member(raw: &ReplicaState) -> QuorumMember {
    let directory = raw.replica_directory_id;
    QuorumMember {
        id: raw.replica_id.0,
        directory: (!directory.is_nil()).then(|| *directory.as_bytes()),
        log_end: raw.log_end_offset,
        last_fetch: raw.last_fetch_timestamp,
        last_caught_up: raw.last_caught_up_timestamp,
    }
}
