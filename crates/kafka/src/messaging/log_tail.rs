//! Reads the tail of a partition, where offsets alone don't show which messages a consumer gets.
//!
//! 1. Transaction markers, aborted messages and compacted messages all occupy offsets. So the last
//!    messages of a partition are found by reading a growing window from its end.
//! 2. An open transaction hides everything after its first message from `read_committed` consumers.
//!    That part is read twice with `read_uncommitted`: for its markers, then for its messages.

use std::collections::BTreeMap;
use std::ops::{ControlFlow, Range};

use kafka_protocol::messages::FetchRequest;
use kafka_protocol::messages::fetch_response::PartitionData;
use tracing::debug;

use sdtd_driver::messaging::{MessageSink, PartitionOffsets, TopicPartition};

use super::client::MessagingClient;
use super::record_batches::{BatchReader, DecodedBatch, TransactionMarker};
use super::requests::{
    FETCH_BYTES, MAX_VERSION_BY_NAME, READ_COMMITTED, READ_UNCOMMITTED, fetch_topic,
};
use crate::wire::{BrokerError, Result, check_error_code};

/// The maximum number of offsets that are scanned to find the last messages.
const MAX_TAIL_OFFSETS: i64 = 200_000;
/// A fetch size that fits a batch with a transaction marker (78 bytes). Brokers omit larger
/// batches, except the first of a response.
const MARKER_BYTES: i32 = 128;

/// A partition and the broker that leads it.
#[derive(Clone, Copy)]
pub(super) struct LeaderLog<'a> {
    pub client: &'a MessagingClient,
    pub broker: i32,
    pub partition: &'a TopicPartition,
}

impl LeaderLog<'_> {
    /// Returns the offset of the `count`-th message from the end of `stored`. If there are fewer
    /// messages, returns the lowest offset that was scanned.
    pub async fn find_last_messages(self, stored: &Range<i64>, count: i64) -> Result<i64> {
        let (mut from, mut missing) = (stored.end, count);
        let mut step = count;
        while missing > 0 && from > stored.start && stored.end - from < MAX_TAIL_OFFSETS {
            let part = (from - step).max(stored.start)..from;
            let mut offsets = Vec::new();
            self.scan(&part, READ_COMMITTED, |batch| {
                offsets.extend(batch.messages.iter().map(|message| message.offset));
                ControlFlow::Continue(())
            })
            .await?;

            if let Some(offset) = offsets.iter().rev().nth(missing as usize - 1) {
                return Ok(*offset);
            }
            missing -= offsets.len() as i64;
            from = part.start;
            step *= 4;
        }
        Ok(from)
    }

    /// Passes the messages at `offsets` to the sink, except those of transactions that are not
    /// committed within these offsets.
    pub async fn read_committed_messages(
        self,
        offsets: &Range<i64>,
        sink: &mut dyn MessageSink,
    ) -> Result<()> {
        // By producer ID: the first offset of the open transaction, and the offset ranges of the
        // committed transactions.
        let mut begun: BTreeMap<i64, i64> = BTreeMap::new();
        let mut committed: BTreeMap<i64, Vec<Range<i64>>> = BTreeMap::new();
        self.scan(offsets, READ_UNCOMMITTED, |batch| {
            if let Some(producer) = batch.transactional_producer {
                let first = *begun.entry(producer).or_insert(batch.first_offset);
                if batch.marker.is_some() {
                    begun.remove(&producer);
                }
                if batch.marker == Some(TransactionMarker::Commit) {
                    let ranges = committed.entry(producer).or_default();
                    ranges.push(first..batch.next_offset);
                }
            }
            ControlFlow::Continue(())
        })
        .await?;

        self.scan(offsets, READ_UNCOMMITTED, |batch| {
            if let Some(producer) = batch.transactional_producer {
                let ranges = committed.get(&producer).map_or(&[][..], Vec::as_slice);
                let next = ranges.partition_point(|range| range.end <= batch.first_offset);
                let range = ranges.get(next);
                if range.is_none_or(|range| !range.contains(&batch.first_offset)) {
                    return ControlFlow::Continue(());
                }
            }
            for message in &batch.messages {
                sink.accept_message(message)?;
            }
            sink.flush()
        })
        .await
    }

    /// Calls `visit` with each batch at these offsets, without its messages outside them. With
    /// `READ_COMMITTED`, the scan ends at an open transaction.
    async fn scan(
        self,
        offsets: &Range<i64>,
        isolation_level: i8,
        mut visit: impl FnMut(DecodedBatch) -> ControlFlow<()>,
    ) -> Result<()> {
        let id = self.partition;
        let mut next = offsets.start;
        while next < offsets.end {
            let wanted = PartitionOffsets::from([(id.clone(), next)]);
            let mut fetched = self
                .client
                .fetch(self.broker, &wanted, FETCH_BYTES, isolation_level)
                .await?;
            let data = fetched.remove(id).unwrap_or_default();
            check_error_code(id.to_string(), data.error_code, None)?;
            if isolation_level == READ_COMMITTED && next >= data.last_stable_offset {
                return Ok(());
            }

            let asked = next;
            let mut reader = BatchReader::of_fetched(data);
            let undecodable = |why: &dyn std::fmt::Display| {
                BrokerError::Exchange(format!("{id}: offset {asked} can't be read: {why}"))
            };
            while next < offsets.end
                && let Some(mut batch) = reader.read_batch().map_err(|why| undecodable(&why))?
            {
                next = next.max(batch.next_offset);
                batch
                    .messages
                    .retain(|message| offsets.contains(&message.offset));
                if visit(batch).is_break() {
                    return Ok(());
                }
            }
            if next == asked {
                return Err(undecodable(&"the broker sends nothing"));
            }
        }
        Ok(())
    }
}

impl MessagingClient {
    /// Returns the offset after the newest message of each of a broker's partitions that ends with
    /// the marker of a transaction. A partition is only read when its end has moved.
    ///
    /// A partition that can't be read is left out. Its lag is then too high, never too low.
    pub(super) async fn find_message_ends(
        &self,
        broker: i32,
        stored: &BTreeMap<TopicPartition, Range<i64>>,
    ) -> PartitionOffsets {
        let mut known = self.known_message_ends(broker);
        known.retain(|id, (end, _)| stored.get(id).is_some_and(|range| range.end == *end));
        let last_offsets: PartitionOffsets = stored
            .iter()
            .filter(|(id, range)| !range.is_empty() && !known.contains_key(id))
            .map(|(id, range)| (id.clone(), range.end - 1))
            .collect();

        let fetched = self
            .fetch(broker, &last_offsets, MARKER_BYTES, READ_UNCOMMITTED)
            .await
            .inspect_err(|error| debug!(broker, %error, "could not read the partitions' ends"))
            .unwrap_or_default();
        for (id, data) in fetched {
            let Some(range) = stored.get(&id) else {
                continue;
            };
            let has_open_transaction = data.last_stable_offset < range.end;
            let last_batch = BatchReader::of_fetched(data).read_batch();
            let mut end = range.end;
            if matches!(last_batch, Ok(Some(batch)) if batch.marker.is_some()) {
                let log = LeaderLog {
                    client: self,
                    broker,
                    partition: &id,
                };
                match log.find_last_messages(range, 1).await {
                    Ok(last) if !has_open_transaction => end = last + 1,
                    Ok(_) => continue,
                    Err(error) => {
                        debug!(partition = %id, %error, "could not find the last message");
                        continue;
                    }
                }
            }
            known.insert(id, (range.end, end));
        }

        let differing = known
            .iter()
            .filter(|(_, (end, of_messages))| end != of_messages);
        let ends = differing.map(|(id, (_, end))| (id.clone(), *end)).collect();
        self.remember_message_ends(broker, known);
        ends
    }

    /// Fetches up to `bytes` of each partition from its offset on, without waiting for new
    /// messages.
    async fn fetch(
        &self,
        broker: i32,
        offsets: &PartitionOffsets,
        bytes: i32,
        isolation_level: i8,
    ) -> Result<BTreeMap<TopicPartition, PartitionData>> {
        let mut by_topic: BTreeMap<&str, Vec<(i32, i64)>> = BTreeMap::new();
        for (id, offset) in offsets {
            by_topic
                .entry(&id.topic)
                .or_default()
                .push((id.partition, *offset));
        }
        if by_topic.is_empty() {
            return Ok(BTreeMap::new());
        }

        let topics = by_topic
            .into_iter()
            .map(|(topic, offsets)| fetch_topic(topic, &offsets, bytes))
            .collect();
        let request = FetchRequest::default()
            .with_isolation_level(isolation_level)
            .with_topics(topics);
        let response = self
            .send_to_broker(broker, &request, MAX_VERSION_BY_NAME)
            .await?;

        let mut fetched = BTreeMap::new();
        for topic in response.responses {
            for data in topic.partitions {
                let id = TopicPartition::new(&topic.topic, data.partition_index);
                fetched.insert(id, data);
            }
        }
        Ok(fetched)
    }
}
