//! A topic is created while the controller is busy, as after a start on small boards.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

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
    client_of_broker_after(1, respond_to_creation)
}

/// Like [`client_of_broker`], but the topic appears only with that many requests to create it.
fn client_of_broker_after(
    creations: usize,
    respond_to_creation: fn(&ReceivedRequest) -> Vec<u8>,
) -> KafkaClient {
    let requests = AtomicUsize::new(0);
    let broker = Fake::new(move |received| {
        Some(match received.key {
            ApiKey::ApiVersions => received.response(&offers(&[
                (ApiKey::ApiVersions, 3),
                (ApiKey::Metadata, 9),
                (ApiKey::CreateTopics, 5),
                (ApiKey::DescribeConfigs, 4),
            ])),
            ApiKey::Metadata => {
                received.response(&metadata(requests.load(Ordering::SeqCst) >= creations))
            }
            ApiKey::CreateTopics => {
                requests.fetch_add(1, Ordering::SeqCst);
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

fn refuse_as_existing(received: &ReceivedRequest) -> Vec<u8> {
    let refusal = CreatableTopicResult::default()
        .with_name(TopicName("t".into()))
        .with_error_code(ResponseError::TopicAlreadyExists.code());
    received.response(&CreateTopicsResponse::default().with_topics(vec![refusal]))
}

#[tokio::test(start_paused = true)]
async fn a_topic_that_the_brokers_do_not_list_yet_is_waited_for() {
    let client = client_of_broker(refuse_as_existing);

    let change = TopicChange::Ensure(topic_spec());
    apply_planned_change(&client, &change, &[]).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_name_that_is_marked_for_deletion_is_requested_again_before_any_timeout() {
    let client = client_of_broker_after(3, refuse_as_existing);
    let began = tokio::time::Instant::now();

    let change = TopicChange::Create(topic_spec());
    apply_planned_change(&client, &change, &[]).await.unwrap();
    assert!(began.elapsed() < SHORT_TIMEOUT, "{:?}", began.elapsed());
}

#[tokio::test(start_paused = true)]
async fn creation_without_a_response_is_waited_for() {
    let client = client_of_broker(|_| Vec::new());

    let change = TopicChange::Create(topic_spec());
    apply_planned_change(&client, &change, &[]).await.unwrap();
}
