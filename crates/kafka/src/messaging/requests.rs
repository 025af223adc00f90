//! Builds the requests that write and read messages.

use bytes::Bytes;
use kafka_protocol::messages::fetch_request::{FetchPartition, FetchTopic};
use kafka_protocol::messages::produce_request::{PartitionProduceData, TopicProduceData};
use kafka_protocol::messages::{FetchRequest, ProduceRequest};

use crate::wire::topic_name;

/// The last version of `Produce` and `Fetch` in which topics are named, not referred to by ID.
pub(super) const MAX_VERSION_BY_NAME: i16 = 12;
/// The maximum size of a consumer's fetch response, unless its first batch is larger (KIP-74).
pub(super) const FETCH_BYTES: i32 = 2 << 20;
/// The isolation level that hides messages of open transactions and lists aborted ones.
pub(super) const READ_COMMITTED: i8 = 1;
pub(super) const READ_UNCOMMITTED: i8 = 0;
/// A message is acknowledged once all in-sync replicas have it.
const ACKS_ALL: i16 = -1;

/// Builds a request with `acks=all` from one encoded batch for each partition index. The leader
/// waits `timeout_ms` for its followers.
pub(super) fn produce_request(
    topic: &str,
    batches: Vec<(i32, Bytes)>,
    timeout_ms: i32,
) -> ProduceRequest {
    let partitions = batches.into_iter().map(|(index, batch)| {
        PartitionProduceData::default()
            .with_index(index)
            .with_records(Some(batch))
    });
    let topic = TopicProduceData::default()
        .with_name(topic_name(topic))
        .with_partition_data(partitions.collect());
    ProduceRequest::default()
        .with_acks(ACKS_ALL)
        .with_timeout_ms(timeout_ms)
        .with_topic_data(vec![topic])
}

/// Builds a Fetch request for each partition index from its offset on. The broker waits up to
/// `wait_ms` for the first message, and returns at most about `bytes`.
pub(super) fn waiting_fetch_request(
    topic: &str,
    offsets: &[(i32, i64)],
    bytes: i32,
    wait_ms: i32,
) -> FetchRequest {
    FetchRequest::default()
        .with_max_wait_ms(wait_ms)
        .with_min_bytes(1)
        .with_max_bytes(bytes)
        .with_topics(vec![fetch_topic(topic, offsets, bytes)])
}

/// Builds one topic's part of a fetch request: up to `bytes` of each partition index, from its
/// offset on.
pub(super) fn fetch_topic(topic: &str, offsets: &[(i32, i64)], bytes: i32) -> FetchTopic {
    let partitions = offsets.iter().map(|(index, offset)| {
        FetchPartition::default()
            .with_partition(*index)
            .with_fetch_offset(*offset)
            .with_partition_max_bytes(bytes)
    });
    FetchTopic::default()
        .with_topic(topic_name(topic))
        .with_partitions(partitions.collect())
}
