//! The clients with which verification writes a message to a broker and reads it back.

use std::time::Duration;

use async_trait::async_trait;
use tokio::time::Instant;
use tracing::debug;

use sdtd_driver::messaging::TopicPartition;

use crate::admin::KafkaClient;
use crate::messaging::single_message::LedPartition;
use crate::wire::{BrokerError, Result};

/// A message to write to a partition, with the broker that leads the partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutgoingMessage {
    /// The topic to write the message to.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The broker that leads the partition.
    pub leader: i32,
    /// The content of the message.
    pub payload: Vec<u8>,
}

impl OutgoingMessage {
    /// Returns the partition to which the message is written.
    pub fn topic_partition(&self) -> TopicPartition {
        TopicPartition::new(&self.topic, self.partition)
    }
}

/// A way to write messages to partitions and to read them back, such as through librdkafka.
#[async_trait]
pub trait MessageExchange: Send + Sync {
    /// Writes a message, and returns its offset once all in-sync replicas have it. Fails after
    /// `limit`.
    async fn write_message(&self, message: &OutgoingMessage, limit: Duration) -> Result<i64>;

    /// Returns the content of the message at `offset` in the partition of `message`. Fails after
    /// `limit`.
    async fn read_message(
        &self,
        message: &OutgoingMessage,
        offset: i64,
        limit: Duration,
    ) -> Result<Vec<u8>>;

    /// Writes a message, reads it back and compares it. Writing and reading may each take `limit`.
    async fn write_and_read_back(&self, message: &OutgoingMessage, limit: Duration) -> Result<()> {
        let start = Instant::now();
        let offset = self.write_message(message, limit).await?;
        let write = start.elapsed();

        let found = self.read_message(message, offset, limit).await?;
        let read = start.elapsed() - write;

        debug!(
            broker = message.leader,
            ?write,
            ?read,
            "a test message came back"
        );
        check_same_payload(message, &found)
    }
}

/// Writes and reads with sdtd's own client, so also through SSH tunnels.
pub struct OwnExchange<'a>(pub &'a KafkaClient);

impl OwnExchange<'_> {
    fn partition_of(&self, message: &OutgoingMessage) -> LedPartition<'_> {
        LedPartition {
            client: self.0,
            leader: message.leader,
            partition: message.topic_partition(),
        }
    }
}

#[async_trait]
impl MessageExchange for OwnExchange<'_> {
    async fn write_message(&self, message: &OutgoingMessage, limit: Duration) -> Result<i64> {
        self.partition_of(message)
            .write_message(&message.payload, limit)
            .await
    }

    async fn read_message(
        &self,
        message: &OutgoingMessage,
        offset: i64,
        limit: Duration,
    ) -> Result<Vec<u8>> {
        let found = self
            .partition_of(message)
            .read_message(offset, limit)
            .await?;
        Ok(found.value.to_vec())
    }
}

/// Writes through one client and reads through another.
#[cfg(feature = "rdkafka")]
pub struct MixedExchange<W, R> {
    /// The exchange that writes.
    pub write: W,
    /// The exchange that reads.
    pub read: R,
}

#[cfg(feature = "rdkafka")]
#[async_trait]
impl<W: MessageExchange, R: MessageExchange> MessageExchange for MixedExchange<W, R> {
    async fn write_message(&self, message: &OutgoingMessage, limit: Duration) -> Result<i64> {
        self.write.write_message(message, limit).await
    }

    async fn read_message(
        &self,
        message: &OutgoingMessage,
        offset: i64,
        limit: Duration,
    ) -> Result<Vec<u8>> {
        self.read.read_message(message, offset, limit).await
    }
}

/// Fails if the message that was read differs from the one that was written.
pub(crate) fn check_same_payload(message: &OutgoingMessage, found: &[u8]) -> Result<()> {
    if found == message.payload {
        return Ok(());
    }
    Err(BrokerError::Exchange(format!(
        "{}: the message read differs from the message written",
        message.topic_partition()
    )))
}
