//! Writes a message to a partition's leader and reads it back, with the thin client over [`Dialer`](sdtd_model::dialer::Dialer).

use std::time::{Duration, SystemTime, UNIX_EPOCH};

use bytes::{Buf, Bytes, BytesMut};
use kafka_protocol::ResponseError;
use kafka_protocol::indexmap::IndexMap;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, ProduceRequest};
use kafka_protocol::records::{
    Compression, NO_PARTITION_LEADER_EPOCH, NO_PRODUCER_EPOCH, NO_PRODUCER_ID, Record,
    RecordBatchDecoder, RecordBatchEncoder, RecordEncodeOptions, TimestampType,
};
use serde::{Deserialize, Serialize};
use tokio::time::{Instant, sleep};

use super::client::{KafkaClient, topic_name};
use super::error::{BrokerError, BrokerRefusal, Result, check_refusals};

/// The last version of the requests in which topics are named, not referred to by ID.
pub(crate) const BY_NAME: i16 = 12;
/// The value for acks=all: a message is acknowledged once all in-sync replicas have it.
pub(crate) const ACKS_ALL: i16 = -1;
/// The bytes of a record batch that hold the length of its rest.
const BATCH_LENGTH_FIELD: std::ops::Range<usize> = 8..12;
const FETCH_BYTES: i32 = 1 << 20;
const FETCH_WAIT: Duration = Duration::from_millis(500);
const PAUSE: Duration = Duration::from_millis(100);

/// A message to write to a partition, with the broker that leads the partition.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct OutgoingMessage {
    /// The topic.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
    /// The broker that leads it.
    pub leader: i32,
    /// The content of the message.
    pub payload: Vec<u8>,
}

/// How long it took to write a message, and to read it back.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct MessageLatency {
    /// The time until all in-sync replicas had the message.
    pub write: Duration,
    /// The time until it was read back.
    pub read: Duration,
}

/// A way to write messages to partitions and to read them back, such as through librdkafka.
#[async_trait::async_trait]
pub trait MessageExchange: Send + Sync {
    /// Writes a message and returns its offset once all in-sync replicas have it.
    ///
    /// # Errors
    /// When it is not acknowledged within `limit`.
    async fn write_message(&self, message: &OutgoingMessage, limit: Duration) -> Result<i64>;

    /// Returns the content of the message at `offset` in the partition of `message`.
    ///
    /// # Errors
    /// When nothing comes back within `limit`.
    async fn read_message(
        &self,
        message: &OutgoingMessage,
        offset: i64,
        limit: Duration,
    ) -> Result<Vec<u8>>;

    /// Writes a message, reads it back and compares it. Returns how long writing and reading took, each within `limit`.
    ///
    /// # Errors
    /// When either fails, or what is read is not what was written.
    async fn write_and_read_back(
        &self,
        message: &OutgoingMessage,
        limit: Duration,
    ) -> Result<MessageLatency> {
        let start = Instant::now();
        let offset = self.write_message(message, limit).await?;
        let write = start.elapsed();
        let found = self.read_message(message, offset, limit).await?;
        check_same_payload(message, &found)?;
        Ok(MessageLatency {
            write,
            read: start.elapsed() - write,
        })
    }
}

/// A `MessageExchange` that writes and reads test messages through a [`KafkaClient`], so also through SSH tunnels.
pub struct ThinClient<'a>(pub &'a KafkaClient);

#[async_trait::async_trait]
impl MessageExchange for ThinClient<'_> {
    /// Writes a message and returns its offset once all in-sync replicas have it. Retries during elections.
    async fn write_message(&self, message: &OutgoingMessage, limit: Duration) -> Result<i64> {
        retry_until(Instant::now() + limit, || self.produce(message)).await
    }

    /// Returns the content of the message at `offset` in the partition of `message`. Retries during elections.
    async fn read_message(
        &self,
        message: &OutgoingMessage,
        offset: i64,
        limit: Duration,
    ) -> Result<Vec<u8>> {
        let record = self.fetch_record(message, offset, limit).await?;
        Ok(record.value.unwrap_or_default().to_vec())
    }
}

/// A `MessageExchange` that writes messages through one client and reads them through another.
#[cfg_attr(not(feature = "rdkafka"), allow(dead_code))]
pub struct MixedExchange<W, R> {
    /// The exchange that writes.
    pub write: W,
    /// The exchange that reads.
    pub read: R,
}

#[async_trait::async_trait]
impl<W: MessageExchange, R: MessageExchange> MessageExchange for MixedExchange<W, R> {
    /// Writes a message through the exchange for writing, and returns its offset.
    async fn write_message(&self, message: &OutgoingMessage, limit: Duration) -> Result<i64> {
        self.write.write_message(message, limit).await
    }

    /// Reads the message at an offset through the exchange for reading.
    async fn read_message(
        &self,
        message: &OutgoingMessage,
        offset: i64,
        limit: Duration,
    ) -> Result<Vec<u8>> {
        self.read.read_message(message, offset, limit).await
    }
}

impl ThinClient<'_> {
    /// Fetches the record at an offset, including the ID of its producer. Retries until `limit` is over.
    pub(super) async fn fetch_record(
        &self,
        message: &OutgoingMessage,
        offset: i64,
        limit: Duration,
    ) -> Result<Record> {
        let until = Instant::now() + limit;
        loop {
            let records = retry_until(until, || self.fetch(message, offset)).await?;
            if let Some(found) =
                find_record(records, offset).map_err(|e| unreadable_records(message, &e))?
            {
                return Ok(found);
            }
            if Instant::now() >= until {
                return Err(BrokerError::NotYet {
                    what: not_read_back(message, offset),
                    after: limit,
                });
            }
        }
    }

    /// Sends a produce request with acks=all to the partition's leader, and returns the message's offset.
    async fn produce(&self, message: &OutgoingMessage) -> Result<i64> {
        let records =
            record_batch(&message.payload).map_err(|e| unreadable_records(message, &e))?;
        let partition = PartitionProduceData::default()
            .with_index(message.partition)
            .with_records(Some(records));
        let topic = TopicProduceData::default()
            .with_name(topic_name(&message.topic))
            .with_partition_data(vec![partition]);
        let request = ProduceRequest::default()
            .with_acks(ACKS_ALL)
            .with_timeout_ms(self.0.change_timeout_ms())
            .with_topic_data(vec![topic]);
        let answer = self
            .0
            .send_to_broker_capped(message.leader, &request, BY_NAME)
            .await?;
        let partition = answer
            .responses
            .iter()
            .flat_map(|t| &t.partition_responses)
            .next();
        let Some(p) = partition else {
            return Err(empty_response(message, "a write"));
        };
        check_refusals([BrokerRefusal::from_code(
            partition_label(message),
            p.error_code,
            p.error_message.as_deref(),
        )])?;
        Ok(p.base_offset)
    }

    /// Sends a fetch request to the partition's leader, and returns the encoded records from this offset on.
    async fn fetch(&self, message: &OutgoingMessage, offset: i64) -> Result<Bytes> {
        let partition = FetchPartition::default()
            .with_partition(message.partition)
            .with_fetch_offset(offset)
            .with_partition_max_bytes(FETCH_BYTES);
        let topic = FetchTopic::default()
            .with_topic(topic_name(&message.topic))
            .with_partitions(vec![partition]);
        let request = FetchRequest::default()
            .with_max_wait_ms(i32::try_from(FETCH_WAIT.as_millis()).unwrap_or(500))
            .with_min_bytes(1)
            .with_max_bytes(FETCH_BYTES)
            .with_topics(vec![topic]);
        let answer = self
            .0
            .send_to_broker_capped(message.leader, &request, BY_NAME)
            .await?;
        check_refusals([BrokerRefusal::from_code(
            partition_label(message),
            answer.error_code,
            None,
        )])?;
        let Some(p) = answer
            .responses
            .into_iter()
            .flat_map(|t| t.partitions)
            .next()
        else {
            return Err(empty_response(message, "a read"));
        };
        check_refusals([BrokerRefusal::from_code(
            partition_label(message),
            p.error_code,
            None,
        )])?;
        Ok(p.records.unwrap_or_default())
    }
}

/// Repeats a request until the deadline while it is refused for a temporary reason, such as a leader election.
async fn retry_until<T, F: Future<Output = Result<T>>>(
    until: Instant,
    mut ask: impl FnMut() -> F,
) -> Result<T> {
    let passing = [
        ResponseError::UnknownTopicOrPartition,
        ResponseError::LeaderNotAvailable,
        ResponseError::NotLeaderOrFollower,
        ResponseError::NotEnoughReplicas,
        ResponseError::ReplicaNotAvailable,
        ResponseError::OffsetNotAvailable,
    ];
    loop {
        match ask().await {
            Err(e) if e.is_refused_only_with(&passing) && Instant::now() < until => {
                sleep(PAUSE).await
            }
            done => return done,
        }
    }
}

/// Encodes one message as an uncompressed record batch, with the current time and without key or producer ID.
pub(crate) fn record_batch(payload: &[u8]) -> std::result::Result<Bytes, String> {
    let now = SystemTime::now()
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    let record = Record {
        transactional: false,
        control: false,
        delete_horizon: false,
        partition_leader_epoch: NO_PARTITION_LEADER_EPOCH,
        producer_id: NO_PRODUCER_ID,
        producer_epoch: NO_PRODUCER_EPOCH,
        timestamp_type: TimestampType::Creation,
        offset: 0,
        sequence: -1,
        timestamp: i64::try_from(now.as_millis()).unwrap_or(0),
        key: None,
        value: Some(Bytes::copy_from_slice(payload)),
        headers: IndexMap::new(),
    };
    let options = RecordEncodeOptions {
        version: 2,
        compression: Compression::None,
    };
    let mut out = BytesMut::new();
    RecordBatchEncoder::encode(&mut out, [&record], &options).map_err(|e| e.to_string())?;
    Ok(out.freeze())
}

/// Removes the first record batch from `records` and returns it; `None` if it is incomplete, as in a fetch it may be.
pub(crate) fn take_complete_batch(
    records: &mut Bytes,
) -> std::result::Result<Option<Bytes>, String> {
    if records.len() <= BATCH_LENGTH_FIELD.end {
        return Ok(None);
    }
    let length = (&records[BATCH_LENGTH_FIELD]).get_i32();
    let end = BATCH_LENGTH_FIELD.end
        + usize::try_from(length).map_err(|_| format!("a batch of {length} bytes"))?;
    Ok((end <= records.len()).then(|| records.split_to(end)))
}

/// Decodes fetched records and returns the one at `offset`; `None` if it is not among them.
/// Checksums are verified, and counts are only believed as far as there are bytes for them.
pub(crate) fn find_record(
    mut records: Bytes,
    offset: i64,
) -> std::result::Result<Option<Record>, String> {
    while let Some(mut record) = take_complete_batch(&mut records)? {
        let length = record.len() - BATCH_LENGTH_FIELD.end;
        let info = RecordBatchDecoder::decode_batch_info(&mut record.clone())
            .map_err(|e| e.to_string())?;
        let has_plausible_count = |i: &kafka_protocol::records::BatchDecodeInfo| {
            usize::try_from(i.record_count).is_ok_and(|n| n <= length)
        };
        if !info.iter().all(has_plausible_count) {
            return Err("a batch with more messages than bytes".to_owned());
        }
        let set = RecordBatchDecoder::decode(&mut record).map_err(|e| e.to_string())?;
        let found = set
            .records
            .into_iter()
            .find(|r| r.offset == offset && !r.control);
        if found.is_some() {
            return Ok(found);
        }
    }
    Ok(None)
}

/// Returns an error if the message that was read differs from the one that was written.
pub(crate) fn check_same_payload(message: &OutgoingMessage, found: &[u8]) -> Result<()> {
    if found == message.payload {
        return Ok(());
    }
    Err(BrokerError::Exchange(format!(
        "{}: the message read differs from the message written",
        partition_label(message)
    )))
}

/// Returns `TOPIC-PARTITION`, as error messages name the message's partition.
pub(crate) fn partition_label(message: &OutgoingMessage) -> String {
    format!("{}-{}", message.topic, message.partition)
}

/// Returns the text of the error that the message at an offset could not be read.
pub(crate) fn not_read_back(message: &OutgoingMessage, offset: i64) -> String {
    format!(
        "{}: the message at offset {offset} could not be read",
        partition_label(message)
    )
}

/// Returns the error for records that can't be encoded or decoded.
fn unreadable_records(message: &OutgoingMessage, why: &str) -> BrokerError {
    BrokerError::Exchange(format!(
        "{}: the messages are not valid: {why}",
        partition_label(message)
    ))
}

/// Returns the error for a response that lacks the requested partition.
fn empty_response(message: &OutgoingMessage, what: &str) -> BrokerError {
    BrokerError::Exchange(format!(
        "{}: the answer to {what} is empty",
        partition_label(message)
    ))
}
