//! A topic is created while the controller is busy, as after a start on small boards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::create_topics_response::CreatableTopicResult;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
use kafka_protocol::messages::metadata_response::{
    MetadataResponseBroker, MetadataResponsePartition, MetadataResponseTopic,
};
use kafka_protocol::messages::{
    ApiKey, BrokerId, CreateTopicsResponse, DescribeConfigsResponse, MetadataResponse, TopicName,
};

use sdtd_plan_model::{TopicChange, TopicSpec};

use super::fake::{Fake, ReceivedRequest, SHORT_TIMEOUT, offers};
use crate::admin::KafkaClient;
use crate::topics::apply_planned_change;
use crate::wire::BrokerEndpoint;

fn topic_spec() -> TopicSpec {
    TopicSpec {
        name: "t".to_owned(),
        partitions: 1,
        replication: 1,
        config: BTreeMap::new(),
    }
}

fn metadata(has_topic: bool) -> MetadataResponse {
    let broker = MetadataResponseBroker::default()
        .with_node_id(BrokerId(1))
        .with_host("b1".into())
        .with_port(9092);
    let partition = MetadataResponsePartition::default()
        .with_leader_id(BrokerId(1))
        .with_replica_nodes(vec![BrokerId(1)]);
    let topic = MetadataResponseTopic::default()
        .with_name(Some(TopicName("t".into())))
        .with_partitions(vec![partition]);
    MetadataResponse::default()
        .with_brokers(vec![broker])
        .with_controller_id(BrokerId(1))
        .with_topics(has_topic.then_some(topic).into_iter().collect())
}

/// Returns a client of a broker that lists the topic only after it was asked to create it.
fn client_of_broker(respond_to_creation: fn(&ReceivedRequest) -> Vec<u8>) -> KafkaClient {
    let has_topic = AtomicBool::new(false);
    let broker = Fake::new(move |received| {
        Some(match received.key {
            ApiKey::ApiVersions => received.response(&offers(&[
                (ApiKey::ApiVersions, 3),
                (ApiKey::Metadata, 9),
                (ApiKey::CreateTopics, 5),
                (ApiKey::DescribeConfigs, 4),
            ])),
            ApiKey::Metadata => received.response(&metadata(has_topic.load(Ordering::SeqCst))),
            ApiKey::CreateTopics => {
                has_topic.store(true, Ordering::SeqCst);
                respond_to_creation(received)
            }
            _ => {
                let settings = DescribeConfigsResult::default()
                    .with_resource_type(2)
                    .with_resource_name("t".into());
                received.response(&DescribeConfigsResponse::default().with_results(vec![settings]))
            }
        })
    });
    let bootstrap = vec![BrokerEndpoint::new("b1", 9092)];
    KafkaClient::new(Arc::new(broker), bootstrap).with_timeout(SHORT_TIMEOUT)
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_the_brokers_do_not_list_yet_is_waited_for() {
    let client = client_of_broker(|received| {
        let refusal = CreatableTopicResult::default()
            .with_name(TopicName("t".into()))
            .with_error_code(ResponseError::TopicAlreadyExists.code());
        received.response(&CreateTopicsResponse::default().with_topics(vec![refusal]))
    });

    let change = TopicChange::Ensure(topic_spec());
    apply_planned_change(&client, &change, &[]).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn creation_without_a_response_is_waited_for() {
    let client = client_of_broker(|_| Vec::new());

    let change = TopicChange::Create(topic_spec());
    apply_planned_change(&client, &change, &[]).await.unwrap();
}
