//! Unit tests against fake brokers behind a pipe, librdkafka's mock cluster, and metadata fixtures.

pub(crate) mod driver;
mod fake;
mod frames;
mod gates;
mod health;
mod limits;
mod live;
mod messaging;
mod moves;
mod moving;
mod outage;
mod probe;
#[cfg(feature = "rdkafka")]
mod rdkafka_mock;
mod routing;
mod slow_controller;
mod topics;
mod unclean;

use crate::admin::{BrokerMetadata, ClusterMetadata, PartitionMetadata, TopicMetadata};

/// Brokers 1 to `brokers`, and one topic for each name with these partitions.
fn cluster(brokers: i32, topics: &[(&str, &[PartitionMetadata])]) -> ClusterMetadata {
    let broker = |id| BrokerMetadata {
        id,
        host: format!("b{id}"),
        port: 9092,
        rack: None,
    };
    let topic = |(name, partitions): &(&str, &[PartitionMetadata])| TopicMetadata {
        name: (*name).to_owned(),
        partitions: partitions.to_vec(),
        ..TopicMetadata::default()
    };
    ClusterMetadata {
        cluster_id: Some("c".to_owned()),
        controller: Some(1),
        brokers: (1..=brokers).map(broker).collect(),
        topics: topics.iter().map(topic).collect(),
    }
}

/// A partition; leader 0 stands for none.
fn partition(index: i32, leader: i32, replicas: &[i32], isr: &[i32]) -> PartitionMetadata {
    PartitionMetadata {
        index,
        leader: (leader > 0).then_some(leader),
        replicas: replicas.to_vec(),
        isr: isr.to_vec(),
        offline: Vec::new(),
    }
}
