//! The cluster's metadata as plain data: brokers, topics and partitions.
//!
//! Names and addresses are validated here, since they reach plans, backups and connections. Kafka
//! never sends others, so an entry with an invalid one is left out.

use std::collections::BTreeSet;

use kafka_protocol::messages::MetadataResponse;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use tracing::debug;

use sdtd_model::syntax::is_topic_name;

use crate::wire::BrokerError;

/// The maximum length of a cluster's ID. Kafka generates 22 characters.
const MAX_CLUSTER_ID_BYTES: usize = 64;
/// The maximum length of a DNS name (RFC 1035), which also limits the name of a rack.
const MAX_NAME_BYTES: usize = 255;

/// The brokers and topics of a cluster, as one broker reports them.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClusterMetadata {
    /// The cluster's id; `None` if the broker reports no valid one.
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

    /// Returns the topics, of which there may be none.
    ///
    /// # Errors
    /// [`BrokerError::Starting`] if no broker is listed: with ZooKeeper, a broker responds with
    /// empty metadata until the controller has sent its first update.
    pub(crate) fn known_topics(&self) -> Result<&[TopicMetadata], BrokerError> {
        if self.brokers.is_empty() {
            return Err(BrokerError::Starting);
        }
        Ok(&self.topics)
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

        let invalid = response.brokers.len() - brokers.len() + response.topics.len() - topics.len();
        if invalid > 0 {
            debug!(invalid, "left out brokers or topics with invalid names");
        }
        let cluster_id = response.cluster_id.map(|id| id.to_string());
        Self {
            cluster_id: cluster_id.filter(|id| is_cluster_id(id)),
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

/// Whether a text has only the characters of base64url, in which Kafka writes a cluster's ID.
fn is_cluster_id(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '_');
    (1..=MAX_CLUSTER_ID_BYTES).contains(&text.len()) && text.chars().all(is_allowed)
}

/// Whether a text can be a DNS name or an IP address.
fn is_host(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-' | '_' | ':');
    (1..=MAX_NAME_BYTES).contains(&text.len())
        && !text.starts_with('-')
        && text.chars().all(is_allowed)
}

fn read_broker(raw: &MetadataResponseBroker) -> Option<BrokerMetadata> {
    let is_rack = |rack: &String| rack.len() <= MAX_NAME_BYTES && !rack.contains(char::is_control);
    Some(BrokerMetadata {
        id: raw.node_id.0,
        host: Some(raw.host.to_string()).filter(|host| is_host(host))?,
        port: u16::try_from(raw.port).ok()?,
        rack: raw.rack.as_ref().map(ToString::to_string).filter(is_rack),
    })
}

fn read_topic(raw: &MetadataResponseTopic) -> Option<TopicMetadata> {
    let mut partitions: Vec<PartitionMetadata> =
        raw.partitions.iter().map(read_partition).collect();
    partitions.sort_by_key(|p| p.index);
    Some(TopicMetadata {
        name: Some(raw.name.as_ref()?.to_string()).filter(|name| is_topic_name(name))?,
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

#[cfg(test)]
mod tests {
    use kafka_protocol::protocol::StrBytes;

    use super::*;
    use crate::wire::topic_name;

    fn metadata_with(text: &str) -> ClusterMetadata {
        let name = StrBytes::from_string(text.to_owned());
        let topic = MetadataResponseTopic::default().with_name(Some(topic_name(text)));
        MetadataResponse::default()
            .with_cluster_id(Some(name.clone()))
            .with_brokers(vec![MetadataResponseBroker::default().with_host(name)])
            .with_topics(vec![topic])
            .into()
    }

    #[test]
    fn invalid_ids_addresses_and_topic_names_are_left_out() {
        let good = metadata_with("Mk-3_a");
        assert!(good.cluster_id.is_some() && good.brokers.len() == 1 && good.topics.len() == 1);

        for wrong in ["", "$(touch MARKER)", "../a", "a\nb", &"a".repeat(256)] {
            let found = metadata_with(wrong);
            assert_eq!(found.cluster_id, None, "{wrong}");
            assert!(
                found.brokers.is_empty() && found.topics.is_empty(),
                "{wrong}"
            );
        }
    }
}
