//! Verification against librdkafka's mock cluster, over real sockets.

use std::sync::Arc;
use std::time::Duration;

use rdkafka::mocking::MockCluster;
use rdkafka::producer::DefaultProducerContext;

use crate::admin::KafkaClient;
use crate::direct_access::DirectDialer;
use crate::health::partitions;
use crate::verify::exchange::{MessageExchange, MixedExchange, OutgoingMessage, OwnExchange};
use crate::verify::rdkafka_exchange::RdkafkaExchange;

const ROUND_TRIP_TIMEOUT: Duration = Duration::from_secs(20);

fn simulated() -> (MockCluster<'static, DefaultProducerContext>, KafkaClient) {
    let cluster = MockCluster::new(3).unwrap();
    cluster.create_topic("velib", 3, 3).unwrap();
    let bootstrap = cluster.bootstrap_servers();
    let brokers = bootstrap.split(',').map(|b| b.parse().unwrap()).collect();
    (cluster, KafkaClient::new(Arc::new(DirectDialer), brokers))
}

async fn message_to_each(client: &KafkaClient, via: &dyn MessageExchange) {
    let metadata = client.fetch_metadata().await.unwrap();
    for p in &metadata.topic("velib").unwrap().partitions {
        let message = OutgoingMessage {
            topic: "velib".to_owned(),
            partition: p.index,
            leader: p.leader.unwrap(),
            payload: format!("to {}", p.index).into_bytes(),
        };
        via.write_and_read_back(&message, ROUND_TRIP_TIMEOUT)
            .await
            .unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn metadata_is_decoded() {
    let (_cluster, client) = simulated();
    let metadata = client.fetch_metadata().await.unwrap();
    assert_eq!(metadata.brokers.len(), 3);
    assert_eq!(
        metadata.topic("velib").unwrap().replication_range(),
        Some((3, 3))
    );
    assert!(partitions::stop_blockers(&metadata, 1).is_empty());
    assert_eq!(
        client.active_controller().await.unwrap(),
        metadata.controller
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_round_trip_through_own_client() {
    let (_cluster, client) = simulated();
    message_to_each(&client, &OwnExchange(&client)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_round_trip_through_librdkafka() {
    let (_cluster, client) = simulated();
    message_to_each(&client, &RdkafkaExchange::new(&client)).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_of_librdkafka_are_read_by_the_own_client() {
    let (_cluster, client) = simulated();
    let (write, read) = (RdkafkaExchange::new(&client), OwnExchange(&client));
    message_to_each(&client, &MixedExchange { write, read }).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn client_fails_over_when_a_broker_dies() {
    let (cluster, client) = simulated();
    client.fetch_metadata().await.unwrap();
    cluster.broker_down(1).unwrap();
    client.fetch_metadata().await.unwrap();
}
