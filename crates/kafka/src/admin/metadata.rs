//! The cluster's metadata as plain data: brokers, topics and partitions.

use std::collections::BTreeSet;

use kafka_protocol::messages::MetadataResponse;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};

/// The brokers and topics of a cluster, as one broker reports them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterMetadata {
    /// The cluster's id.
    pub cluster_id: Option<String>,
    /// The broker that accepts requests for the controller; in KRaft mode this is *any* live
    /// broker. For the active controller, see [`crate::KafkaClient::active_controller`].
    pub controller: Option<i32>,
    /// The registered brokers, sorted by ID.
    pub brokers: Vec<BrokerMetadata>,
    /// The requested topics, sorted by name.
    pub topics: Vec<TopicMetadata>,
}

/// A registered broker: its ID, the host and port that it advertises, and its rack.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BrokerMetadata {
    /// The broker's ID.
    pub id: i32,
    /// The broker's advertised host name.
    pub host: String,
    /// The broker's advertised port.
    pub port: u16,
    /// The broker's rack.
    pub rack: Option<String>,
}

/// A topic in the cluster's metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicMetadata {
    /// The topic's name.
    pub name: String,
    /// Whether the topic is internal to Kafka.
    pub internal: bool,
    /// The topic's error code in the response; 0 if there is none.
    pub error: i16,
    /// The topic's partitions, sorted by index.
    pub partitions: Vec<PartitionMetadata>,
}

/// A partition in the cluster's metadata.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct PartitionMetadata {
    /// The partition's index.
    pub index: i32,
    /// The leader's broker ID; `None` if the partition has no leader.
    pub leader: Option<i32>,
    /// The brokers that have a replica. The first is the preferred leader.
    pub replicas: Vec<i32>,
    /// The in-sync replicas (ISR). In a leaderless partition, the last member stays listed although
    /// its broker is dead.
    pub isr: Vec<i32>,
    /// The brokers whose replica is offline, since the broker or its disk is down.
    pub offline: Vec<i32>,
}

impl ClusterMetadata {
    /// Returns the registered broker with this ID; `None` if there is none.
    pub fn broker(&self, id: i32) -> Option<&BrokerMetadata> {
        self.brokers.iter().find(|b| b.id == id)
    }

    /// Returns the topic with this name; `None` if it is not in the metadata.
    pub fn topic(&self, name: &str) -> Option<&TopicMetadata> {
        self.topics.iter().find(|t| t.name == name)
    }

    /// Returns all partitions of all topics, each with the name of its topic.
    pub fn partitions(&self) -> impl Iterator<Item = (&str, &PartitionMetadata)> {
        self.topics
            .iter()
            .flat_map(|t| t.partitions.iter().map(|p| (t.name.as_str(), p)))
    }
}

impl TopicMetadata {
    /// Returns the lowest and the highest number of replicas of the topic's partitions; `None` if
    /// it has none.
    pub fn replication_range(&self) -> Option<(usize, usize)> {
        let counts: BTreeSet<usize> = self.partitions.iter().map(|p| p.replicas.len()).collect();
        Some((*counts.first()?, *counts.last()?))
    }
}

impl PartitionMetadata {
    /// Returns the brokers whose replica is offline or not in sync.
    pub fn out_of_sync_replicas(&self) -> Vec<i32> {
        self.replicas
            .iter()
            .copied()
            .filter(|id| !self.isr.contains(id) || self.offline.contains(id))
            .collect()
    }

    /// Whether the partition has a leader, no offline replica, and every replica in sync.
    pub fn is_healthy(&self) -> bool {
        self.leader.is_some()
            && self.offline.is_empty()
            && self.isr.len() == self.replicas.len()
            && self.out_of_sync_replicas().is_empty()
    }
}

impl From<MetadataResponse> for ClusterMetadata {
    fn from(response: MetadataResponse) -> Self {
        let mut brokers: Vec<BrokerMetadata> =
            response.brokers.iter().filter_map(read_broker).collect();
        brokers.sort_by_key(|b| b.id);
        let mut topics: Vec<TopicMetadata> =
            response.topics.iter().filter_map(read_topic).collect();
        topics.sort_by(|a, b| a.name.cmp(&b.name));
        Self {
            cluster_id: response.cluster_id.map(|id| id.to_string()),
            controller: valid_id(response.controller_id.0),
            brokers,
            topics,
        }
    }
}

/// In a response, -1 means that there is no such broker.
fn valid_id(raw: i32) -> Option<i32> {
    (raw >= 0).then_some(raw)
}

fn read_broker(raw: &MetadataResponseBroker) -> Option<BrokerMetadata> {
    Some(BrokerMetadata {
        id: raw.node_id.0,
        host: raw.host.to_string(),
        port: u16::try_from(raw.port).ok()?,
        rack: raw.rack.as_ref().map(ToString::to_string),
    })
}

fn read_topic(raw: &MetadataResponseTopic) -> Option<TopicMetadata> {
    let mut partitions: Vec<PartitionMetadata> =
        raw.partitions.iter().map(read_partition).collect();
    partitions.sort_by_key(|p| p.index);
    Some(TopicMetadata {
        name: raw.name.as_ref()?.to_string(),
        internal: raw.is_internal,
        error: raw.error_code,
        partitions,
    })
}

fn read_partition(raw: &MetadataResponsePartition) -> PartitionMetadata {
    let to_numbers = |all: &[kafka_protocol::messages::BrokerId]| all.iter().map(|b| b.0).collect();
    PartitionMetadata {
        index: raw.partition_index,
        leader: valid_id(raw.leader_id.0),
        replicas: to_numbers(&raw.replica_nodes),
        isr: to_numbers(&raw.isr_nodes),
        offline: to_numbers(&raw.offline_replicas),
    }
}
