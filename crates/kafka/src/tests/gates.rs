//! The gates of a rolling restart, from the driver's action to the brokers' responses.

use std::sync::Arc;

use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult,
};
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{
    ApiKey, BrokerId, DescribeConfigsResponse, MetadataResponse, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use sdtd_driver::{DriverRequest, HealthProbe, ProbeAnswer};
use sdtd_model::dialer::Dialer;

use super::driver::{call, service, view};
use super::fake::{Fake, offers};
use crate::driver::KafkaDriver;

const TOPIC: StrBytes = StrBytes::from_static_str("t");
const GATES: [&str; 4] = ["replication", "min-isr", "batch-safe", "others"];

/// Three brokers, and a partition on all of them that broker 2 leads.
fn metadata(isr: &[i32]) -> MetadataResponse {
    let broker = |id| {
        MetadataResponseBroker::default()
            .with_node_id(BrokerId(id))
            .with_host(StrBytes::from_string(format!("b{id}")))
            .with_port(9092)
    };
    let partition = MetadataResponsePartition::default()
        .with_leader_id(BrokerId(2))
        .with_replica_nodes([1, 2, 3].map(BrokerId).into())
        .with_isr_nodes(isr.iter().copied().map(BrokerId).collect());
    let topic = MetadataResponseTopic::default()
        .with_name(Some(TopicName(TOPIC)))
        .with_partitions(vec![partition]);
    MetadataResponse::default()
        .with_brokers([1, 2, 3].map(broker).into())
        .with_topics(vec![topic])
}

fn min_isr_of_two() -> DescribeConfigsResponse {
    let entry = DescribeConfigsResourceResult::default()
        .with_name(StrBytes::from_static_str("min.insync.replicas"))
        .with_value(Some(StrBytes::from_static_str("2")));
    let topic = DescribeConfigsResult::default()
        .with_resource_type(2)
        .with_resource_name(TOPIC)
        .with_configs(vec![entry]);
    DescribeConfigsResponse::default().with_results(vec![topic])
}

/// Asks a gate whether broker 1 may stop.
async fn probe_gate(action: &str, isr: &'static [i32]) -> ProbeAnswer {
    let dialer: Arc<dyn Dialer> = Arc::new(Fake::new(move |received| {
        Some(match received.key {
            ApiKey::ApiVersions => received.response(&offers(&[
                (ApiKey::ApiVersions, 3),
                (ApiKey::Metadata, 9),
                (ApiKey::DescribeConfigs, 4),
            ])),
            ApiKey::Metadata => received.response(&metadata(isr)),
            ApiKey::DescribeConfigs => received.response(&min_isr_of_two()),
            _ => return None,
        })
    }));
    let (view, service) = (view(), service());
    let request = DriverRequest {
        action,
        member: view.members.first(),
        ..call(&view, &service, &dialer)
    };
    KafkaDriver.probe(request).await
}

#[tokio::test]
async fn each_gate_is_open_while_all_replicas_are_in_sync() {
    for gate in GATES {
        let answer = probe_gate(gate, &[1, 2, 3]).await;
        assert!(answer.is_yes(), "{gate}: {answer:?}");
    }
}

#[tokio::test]
async fn each_gate_is_closed_while_another_replica_is_behind() {
    for gate in GATES {
        let answer = probe_gate(gate, &[1, 2]).await;
        let names_partition = matches!(&answer, ProbeAnswer::NotYet(why) if why.contains("t-0"));
        assert!(names_partition, "{gate}: {answer:?}");
    }
}
