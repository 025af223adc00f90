//! Uses Kafka as its clients do: a producer, a consumer, single messages, and consumer groups.
//!
//! librdkafka opens its own sockets, so it can't use SSH tunnels. This code works wherever sdtd
//! reaches the hosts. See `docs/design/live-cluster.md`.

pub(crate) mod client;
pub(crate) mod consumer;
mod group_admin;
mod group_membership;
mod log_tail;
mod offset_lookup;
mod partition_leaders;
pub(crate) mod producer;
mod read_history;
pub(crate) mod record_batches;
mod record_codec;
mod requests;
pub(crate) mod single_message;

use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kafka_protocol::messages::MetadataResponse;
use tokio::sync::mpsc;

use sdtd_driver::messaging::{
    AcknowledgementHandler, BrokerAddress, BrokerSample, ConsumerOptions, LogPosition,
    MessageClient, MessageSink, Messaging, OffsetMetadata, PartitionOffsets, ProducerOptions,
    QueuedMessage, TemporaryTopic, TopicPartition,
};
use sdtd_driver::{DriverRequest, TopicInfo};
use sdtd_model::dialer::Dialer;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan_model::InstanceView;

use crate::admin::{
    ClusterMetadata, GroupOffsets, MemberIdentity, NewTopic, TopicMetadata, ignore_unknown_topic,
    metadata_request,
};
use crate::driver::KafkaDriver;
use crate::members::CLIENT_PORT_NAME;
use crate::topics::list::{build_topic_info, list_topics};
use client::{MessagingClient, retry_temporary_errors};
use log_tail::LeaderLog;

/// The request timeout while a benchmark's topic is created. A broker with little CPU needs over 10
/// s.
const TOPIC_CREATION_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for a coordinator that is still loading groups after a failover.
const COORDINATOR_LOAD_TIMEOUT: Duration = Duration::from_secs(3);
/// The bit of the operation READ, whose code is 3, among a topic's authorized operations.
const READ_OPERATION_BIT: i32 = 1 << 3;

impl Messaging for KafkaDriver {
    fn list_brokers(&self, request: DriverRequest<'_>) -> Vec<BrokerAddress> {
        let instances = request.view.members.iter().chain(&request.view.leaving);
        instances
            .filter(|instance| &instance.id.service == request.service)
            .filter_map(broker_address)
            .collect()
    }

    fn create_client(
        &self,
        dialer: Arc<dyn Dialer>,
        brokers: &[BrokerAddress],
    ) -> Arc<dyn MessageClient> {
        Arc::new(MessagingClient::new(dialer, brokers))
    }
}

/// Returns the topics that are not internal, and that the client may read (KIP-430).
///
/// Brokers log each denied fetch, and `sdtd status` would report the client for it.
fn readable_topics_of_users(response: &MetadataResponse) -> BTreeSet<String> {
    let topics = response.topics.iter();
    topics
        .filter(|topic| {
            !topic.is_internal && topic.topic_authorized_operations & READ_OPERATION_BIT != 0
        })
        .filter_map(|topic| Some(topic.name.as_ref()?.to_string()))
        .collect()
}

/// Returns the ID and client address of an instance; `None` if it is not a broker.
fn broker_address(instance: &InstanceView) -> Option<BrokerAddress> {
    Some(BrokerAddress {
        id: instance.number?.try_into().ok()?,
        instance: instance.id.clone(),
        address: instance.address.clone(),
        port: instance.port_for_probes(CLIENT_PORT_NAME)?,
    })
}

#[async_trait]
impl MessageClient for MessagingClient {
    async fn list_topics(&self) -> Result<Vec<TopicInfo>, Problem> {
        let metadata = self.fetch_metadata(None).await?;
        let topics = metadata.known_topics()?;
        Ok(topics.iter().map(topic_without_settings).collect())
    }

    async fn describe_topics(&self) -> Result<Vec<TopicInfo>, Problem> {
        Ok(list_topics(&self.admin_client().await?).await?)
    }

    async fn sample_broker(&self, broker: i32) -> Result<BrokerSample, Problem> {
        let request = metadata_request(None).with_include_topic_authorized_operations(true);
        let response = self.send_to_broker(broker, &request, i16::MAX).await?;
        let readable = readable_topics_of_users(&response);
        let metadata = ClusterMetadata::from(response);
        let led: Vec<TopicPartition> = metadata
            .partitions()
            .filter(|(_, partition)| partition.leader == Some(broker))
            .map(|(topic, partition)| TopicPartition::new(topic, partition.index))
            .collect();
        let topics: Vec<TopicInfo> = metadata.topics.iter().map(topic_without_settings).collect();

        let groups =
            retry_temporary_errors("describe the groups", COORDINATOR_LOAD_TIMEOUT, || {
                self.describe_groups(broker)
            })
            .await?;
        let offsets = self.fetch_offset_ranges(broker, &led).await?;

        let mut readable_offsets = offsets.clone();
        readable_offsets.retain(|id, _| readable.contains(&id.topic));
        Ok(BrokerSample {
            message_ends: self.find_message_ends(broker, &readable_offsets).await,
            topics,
            groups,
            offsets,
            topic_bytes: self.fetch_topic_sizes(broker).await?,
        })
    }

    async fn find_offsets(
        &self,
        broker: i32,
        partitions: &[TopicPartition],
        position: LogPosition,
    ) -> Result<PartitionOffsets, Problem> {
        Ok(self.resolve_position(broker, partitions, position).await?)
    }

    async fn reset_group(
        &self,
        group: &str,
        offsets: &PartitionOffsets,
        metadata: &OffsetMetadata,
    ) -> Result<(), Problem> {
        let identity = MemberIdentity::outside_group(group, self.find_coordinator(group).await?);
        Ok(self.commit_offsets(&identity, offsets, metadata).await?)
    }

    async fn delete_group(&self, group: &str) -> Result<(), Problem> {
        Ok(self.admin_client().await?.delete_group(group).await?)
    }

    async fn produce(
        &self,
        options: &ProducerOptions,
        input: mpsc::Receiver<Vec<QueuedMessage>>,
        on_acknowledged: &mut AcknowledgementHandler<'_>,
    ) -> Result<(), Problem> {
        producer::TopicProducer::connect(self, options)
            .await?
            .run(input, &mut |batch, _| on_acknowledged(batch))
            .await
    }

    async fn consume(
        &self,
        options: &ConsumerOptions,
        sink: &mut dyn MessageSink,
    ) -> Result<(), Problem> {
        consumer::consume_topic(self, options, consumer::MissingOffset::Skip, sink).await
    }

    async fn consume_behind_open_transaction(
        &self,
        partition: &TopicPartition,
        offsets: Range<i64>,
        timeout: Duration,
        sink: &mut dyn MessageSink,
    ) -> Result<(), Problem> {
        let metadata = self.fetch_metadata(Some(&[&partition.topic])).await?;
        let leader = metadata
            .partitions()
            .find(|(_, listed)| listed.index == partition.partition)
            .and_then(|(_, listed)| listed.leader);
        let Some(broker) = leader else {
            let cause = format!("{partition} has no leader");
            return Err(Problem::new(ErrorCode::PartitionUnavailable, cause));
        };

        let log = LeaderLog {
            client: &self.with_own_connections(timeout),
            broker,
            partition,
        };
        Ok(log.read_committed_messages(&offsets, sink).await?)
    }

    async fn create_temporary_topic(&self, topic: &TemporaryTopic) -> Result<(), Problem> {
        let replicas = topic.assignment.first().map_or(1, Vec::len);
        let settings = [
            ("cleanup.policy", "delete".to_owned()),
            ("retention.ms", topic.retention.as_millis().to_string()),
            ("min.insync.replicas", replicas.min(2).to_string()),
            (
                "max.message.bytes",
                (topic.max_message_bytes + (1 << 20)).to_string(),
            ),
        ];
        let new_topic = NewTopic {
            name: topic.name.clone(),
            assignment: topic.assignment.clone(),
            config: settings.map(|(key, value)| (key.to_owned(), value)).into(),
            ..NewTopic::default()
        };

        let client = self
            .admin_client()
            .await?
            .with_timeout(TOPIC_CREATION_TIMEOUT);
        client.create_topics(&[new_topic]).await?;
        Ok(client
            .wait_for_topics(&[(&topic.name, topic.assignment.len())])
            .await?)
    }

    async fn delete_topic(&self, name: &str) -> Result<(), Problem> {
        let deleted = self.admin_client().await?.delete_topics(&[name]).await;
        Ok(ignore_unknown_topic(deleted)?)
    }
}

fn topic_without_settings(topic: &TopicMetadata) -> TopicInfo {
    build_topic_info(topic, &Default::default())
}
