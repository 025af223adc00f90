//! The client of producers and consumers against brokers that refuse a topic, join, or move.

use std::sync::Arc;
use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::metadata_response::{MetadataResponseBroker, MetadataResponseTopic};
use kafka_protocol::messages::{ApiKey, MetadataResponse};

use sdtd_driver::messaging::{
    BatchCompression, BrokerAddress, Messaging, ProducerOptions, QueuedMessage,
};
use sdtd_model::dialer::Dialer;
use sdtd_model::error_code::ErrorCode;

use super::driver::{call, service, view};
use super::fake::{Fake, offers};
use crate::admin::metadata_request;
use crate::driver::KafkaDriver;
use crate::messaging::client::MessagingClient;
use crate::wire::topic_name;

#[tokio::test]
async fn a_forbidden_topic_is_not_reported_as_unknown() {
    let dialer: Arc<dyn Dialer> = Arc::new(Fake::new(|received| {
        Some(match received.key {
            ApiKey::ApiVersions => {
                received.response(&offers(&[(ApiKey::ApiVersions, 3), (ApiKey::Metadata, 9)]))
            }
            ApiKey::Metadata => {
                let topic = MetadataResponseTopic::default()
                    .with_name(Some(topic_name("velib")))
                    .with_error_code(ResponseError::TopicAuthorizationFailed.code());
                received.response(&MetadataResponse::default().with_topics(vec![topic]))
            }
            _ => return None,
        })
    }));
    let (view, service) = (view(), service());
    let brokers = KafkaDriver.list_brokers(call(&view, &service, &dialer));
    let client = KafkaDriver.create_client(dialer, &brokers);
    let options = ProducerOptions {
        topic: "velib".to_owned(),
        compression: BatchCompression::None,
        timeout: Duration::from_secs(1),
        max_batch_bytes: None,
    };
    let (_sender, input) = tokio::sync::mpsc::channel(1);
    let mut on_acknowledged = |_: &[QueuedMessage]| {};
    let result = client.produce(&options, input, &mut on_acknowledged).await;
    let problem = result.unwrap_err();
    assert_eq!(problem.code, ErrorCode::ClientRefused, "{problem:?}");
}

#[tokio::test]
async fn new_and_moved_brokers_are_found_and_working_addresses_are_kept() {
    // The inventory has brokers 1 and 2 at ports 1 and 2. The metadata have 1 to 3 at 11 to 13.
    let mut fake = Fake::new(|received| {
        let listed = (1..=3).map(|id| {
            MetadataResponseBroker::default()
                .with_node_id(id.into())
                .with_host("b".into())
                .with_port(10 + id)
        });
        let metadata = MetadataResponse::default()
            .with_brokers(listed.collect())
            .with_controller_id(i32::from(received.port).into());
        Some(match received.key {
            ApiKey::ApiVersions => {
                received.response(&offers(&[(ApiKey::ApiVersions, 3), (ApiKey::Metadata, 9)]))
            }
            _ => received.response(&metadata),
        })
    });
    fake.down = vec![2];
    let brokers = [1, 2].map(|id| BrokerAddress {
        id: id.into(),
        instance: format!("kafka.broker@pi{id}").parse().unwrap(),
        address: "b".to_owned(),
        port: id,
    });
    let client = MessagingClient::new(Arc::new(fake), &brokers);
    let list_answering_ports = async || {
        let mut ports = Vec::new();
        for broker in 1..=3 {
            let request = metadata_request(None);
            let response = client.send_to_broker(broker, &request, i16::MAX).await;
            ports.push(response.ok().map(|response| response.controller_id.0));
        }
        ports
    };

    assert_eq!(list_answering_ports().await, [Some(1), None, None]);
    client.fetch_metadata(None).await.unwrap();
    assert_eq!(list_answering_ports().await, [Some(1), Some(12), Some(13)]);
}
