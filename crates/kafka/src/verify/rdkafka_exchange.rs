//! Writes and reads back a message with librdkafka, which most users' own clients are built on.
//!
//! librdkafka opens its own sockets, so it only works if the brokers are directly reachable. It has
//! no consumer without a group, so it looks up the group's coordinator, which makes a new cluster
//! create its offsets topic ([`OFFSETS_TOPIC`]).

use std::time::{Duration, Instant};

use rdkafka::Message;
use rdkafka::config::ClientConfig;
use rdkafka::consumer::{BaseConsumer, Consumer};
use rdkafka::error::KafkaError;
use rdkafka::producer::{FutureProducer, FutureRecord};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use tokio::sync::OnceCell;

use super::exchange::{MessageExchange, OutgoingMessage};
use crate::admin::KafkaClient;
use crate::messaging::single_message::not_read_back;
use crate::wire::{BrokerError, Result};

/// The topic in which brokers store the offsets of consumer groups. It is created for the first
/// consumer.
pub const OFFSETS_TOPIC: &str = "__consumer_offsets";
const POLL_INTERVAL: Duration = Duration::from_millis(200);

/// Writes and reads test messages through librdkafka.
pub struct RdkafkaExchange {
    config: ClientConfig,
    producer: OnceCell<FutureProducer>,
}

impl RdkafkaExchange {
    /// Creates an exchange with the brokers and the certificate of a client.
    pub fn new(client: &KafkaClient) -> Self {
        let mut config = ClientConfig::from_iter(client.librdkafka_settings());
        config.set("client.id", "sdtd");
        config.set("acks", "all");
        // Partitions are assigned by hand, but librdkafka has no consumer without a group.
        config.set("group.id", "sdtd-probe");
        config.set("enable.auto.commit", "false");
        config.set("allow.auto.create.topics", "false");
        Self {
            config,
            producer: OnceCell::new(),
        }
    }

    /// Returns the producer that all messages share, and creates it on first use.
    async fn producer(
        &self,
        message: &OutgoingMessage,
        limit: Duration,
    ) -> Result<&FutureProducer> {
        let producer = self.producer.get_or_try_init(|| async {
            let mut config = self.config.clone();
            config.set("message.timeout.ms", limit.as_millis().to_string());
            config
                .create()
                .map_err(|e| exchange_error(message, "no producer", &e))
        });
        producer.await
    }
}

#[async_trait::async_trait]
impl MessageExchange for RdkafkaExchange {
    async fn write_message(&self, message: &OutgoingMessage, limit: Duration) -> Result<i64> {
        let record = FutureRecord::<(), [u8]>::to(&message.topic)
            .partition(message.partition)
            .payload(&message.payload);
        let producer = self.producer(message, limit).await?;
        let sent = producer.send(record, limit).await;
        sent.map(|d| d.offset)
            .map_err(|(e, _)| exchange_error(message, "not written", &e))
    }

    async fn read_message(
        &self,
        message: &OutgoingMessage,
        offset: i64,
        limit: Duration,
    ) -> Result<Vec<u8>> {
        let config = self.config.clone();
        let sent = message.clone();
        // librdkafka blocks in its calls, also while it closes.
        let reading =
            tokio::task::spawn_blocking(move || consume_message(&config, &sent, offset, limit));
        reading
            .await
            .map_err(|e| BrokerError::Exchange(e.to_string()))?
    }
}

/// Creates a consumer and reads the message at an offset. Blocks the thread.
fn consume_message(
    config: &ClientConfig,
    message: &OutgoingMessage,
    offset: i64,
    limit: Duration,
) -> Result<Vec<u8>> {
    let start = Instant::now();
    let consumer: BaseConsumer = config
        .create()
        .map_err(|e| exchange_error(message, "no consumer", &e))?;

    let mut wanted = TopicPartitionList::new();
    wanted
        .add_partition_offset(&message.topic, message.partition, Offset::Offset(offset))
        .and_then(|()| consumer.assign(&wanted))
        .map_err(|e| exchange_error(message, "not assigned", &e))?;

    let mut last = None;
    while start.elapsed() < limit {
        match consumer.poll(POLL_INTERVAL) {
            Some(Ok(m)) if m.offset() == offset => {
                return Ok(m.payload().unwrap_or_default().to_vec());
            }
            // librdkafka retries by itself, so an error only matters once the timeout has expired.
            Some(Err(e)) => last = Some(e),
            Some(Ok(_)) | None => {}
        }
    }

    Err(match last {
        Some(e) => exchange_error(message, "not read", &e),
        None => not_read_back(&message.topic_partition(), offset, limit),
    })
}

fn exchange_error(message: &OutgoingMessage, what: &str, cause: &KafkaError) -> BrokerError {
    BrokerError::Exchange(format!("{}: {what}: {cause}", message.topic_partition()))
}
