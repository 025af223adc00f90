//! Writes or reads one message at one given broker, for verification and for drills.
//!
//! The producer and the consumer follow a partition to its new leader, which would hide a failure
//! of the broker under test. Here the broker is fixed, and a request is only retried while that
//! broker returns a transient error. A broker that does not respond is an immediate error.

use std::time::Duration;

use bytes::Bytes;
use kafka_protocol::ResponseError;
use tokio::time::Instant;

use sdtd_driver::messaging::{BatchCompression, MessageContent, QueuedMessage, TopicPartition};
use sdtd_model::retry::Retry;

use super::record_batches::{BatchIdentity, BatchReader, encode_batch};
use super::requests::{MAX_VERSION_BY_NAME, produce_request, waiting_fetch_request};
use crate::admin::KafkaClient;
use crate::wire::{BrokerError, Result, check_error_code};

const FETCH_BYTES: i32 = 1 << 20;
const FETCH_WAIT_MS: i32 = 500;
const RETRY_BACKOFF: Duration = Duration::from_millis(100);
/// The error codes of a broker that has not learned of a new partition or an election yet.
const TRANSIENT_ERRORS: [ResponseError; 6] = [
    ResponseError::UnknownTopicOrPartition,
    ResponseError::LeaderNotAvailable,
    ResponseError::NotLeaderOrFollower,
    ResponseError::NotEnoughReplicas,
    ResponseError::ReplicaNotAvailable,
    ResponseError::OffsetNotAvailable,
];

/// The value of a stored message, and the producer that wrote it.
#[derive(Debug, PartialEq, Eq)]
pub(crate) struct FoundMessage {
    pub value: Bytes,
    pub producer_id: i64,
    pub producer_epoch: i16,
}

/// A partition and the broker that is expected to lead it.
pub(crate) struct LedPartition<'a> {
    pub client: &'a KafkaClient,
    pub leader: i32,
    pub partition: TopicPartition,
}

impl LedPartition<'_> {
    /// Writes a message, and returns its offset once all in-sync replicas have it.
    pub async fn write_message(&self, value: &[u8], limit: Duration) -> Result<i64> {
        let retry = Retry::new("write a single message", RETRY_BACKOFF).within(limit);
        retry.run(|| self.produce(value), is_transient).await
    }

    /// Reads the message at an offset, and waits up to `limit` for it to appear.
    pub async fn read_message(&self, offset: i64, limit: Duration) -> Result<FoundMessage> {
        let deadline = Instant::now() + limit;
        loop {
            let retry = Retry::new("read a single message", RETRY_BACKOFF).until(deadline);
            let records = retry.run(|| self.fetch(offset), is_transient).await?;

            let found = find_message(records, offset).map_err(|why| self.invalid_records(&why))?;
            if let Some(found) = found {
                return Ok(found);
            }
            if Instant::now() >= deadline {
                return Err(not_read_back(&self.partition, offset, limit));
            }
        }
    }

    async fn produce(&self, value: &[u8]) -> Result<i64> {
        let batch = encode_message(value).map_err(|why| self.invalid_records(&why))?;
        let request = produce_request(
            &self.partition.topic,
            vec![(self.partition.partition, batch)],
            self.client.change_timeout_ms(),
        );
        let response = self
            .client
            .send_to_broker_capped(self.leader, &request, MAX_VERSION_BY_NAME)
            .await?;

        let mut partition_responses = response
            .responses
            .iter()
            .flat_map(|topic| &topic.partition_responses);
        let partition_response = partition_responses
            .next()
            .ok_or_else(|| self.empty_response("a write"))?;
        check_error_code(
            self.partition.to_string(),
            partition_response.error_code,
            partition_response.error_message.as_deref(),
        )?;
        Ok(partition_response.base_offset)
    }

    async fn fetch(&self, offset: i64) -> Result<Bytes> {
        let request = waiting_fetch_request(
            &self.partition.topic,
            &[(self.partition.partition, offset)],
            FETCH_BYTES,
            FETCH_WAIT_MS,
        );
        let response = self
            .client
            .send_to_broker_capped(self.leader, &request, MAX_VERSION_BY_NAME)
            .await?;
        check_error_code(self.partition.to_string(), response.error_code, None)?;

        let mut partition_responses = response
            .responses
            .into_iter()
            .flat_map(|topic| topic.partitions);
        let partition_response = partition_responses
            .next()
            .ok_or_else(|| self.empty_response("a read"))?;
        check_error_code(
            self.partition.to_string(),
            partition_response.error_code,
            None,
        )?;
        Ok(partition_response.records.unwrap_or_default())
    }

    fn invalid_records(&self, why: &anyhow::Error) -> BrokerError {
        BrokerError::Exchange(format!(
            "{}: the messages are not valid: {why}",
            self.partition
        ))
    }

    fn empty_response(&self, request: &str) -> BrokerError {
        BrokerError::Exchange(format!(
            "{}: the answer to {request} is empty",
            self.partition
        ))
    }
}

fn is_transient(error: &BrokerError) -> bool {
    error.is_refused_only_with(&TRANSIENT_ERRORS)
}

/// Encodes a value as an uncompressed batch, with the current time and without key or producer ID.
pub(crate) fn encode_message(value: &[u8]) -> anyhow::Result<Bytes> {
    let message = QueuedMessage {
        partition: None,
        due: std::time::Instant::now(),
        content: MessageContent {
            value: Some(Bytes::copy_from_slice(value)),
            timestamp_ms: sdtd_model::unix_time_ms().cast_signed(),
            ..MessageContent::default()
        },
    };
    encode_batch(&[message], BatchIdentity::NONE, BatchCompression::None)
}

/// Decodes fetched records, and returns the message at `offset` if it is among them.
pub(crate) fn find_message(records: Bytes, offset: i64) -> anyhow::Result<Option<FoundMessage>> {
    let mut reader = BatchReader::new(0, records, Vec::new());
    while let Some(batch) = reader.read_batch()? {
        let mut messages = batch.messages.into_iter();
        if let Some(message) = messages.find(|message| message.offset == offset) {
            return Ok(Some(FoundMessage {
                value: message.content.value.unwrap_or_default(),
                producer_id: batch.identity.producer_id,
                producer_epoch: batch.identity.epoch,
            }));
        }
    }
    Ok(None)
}

/// Returns the error for a message that could not be read back within `limit`.
pub(crate) fn not_read_back(
    partition: &TopicPartition,
    offset: i64,
    limit: Duration,
) -> BrokerError {
    BrokerError::NotYet {
        what: format!("{partition}: the message at offset {offset} could not be read"),
        after: limit,
    }
}
