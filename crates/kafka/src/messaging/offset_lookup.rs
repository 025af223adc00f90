//! Turns positions such as "the start" or a time into offsets.

use std::collections::BTreeMap;
use std::ops::Range;

use kafka_protocol::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use kafka_protocol::messages::{BrokerId, ListOffsetsRequest};
use tracing::debug;

use sdtd_driver::messaging::{LogPosition, PartitionOffsets, TopicPartition};

use super::client::MessagingClient;
use super::log_tail::LeaderLog;
use super::requests::READ_UNCOMMITTED;
use crate::wire::{Result, topic_name};

/// The timestamp that asks for the offset after the newest message.
const LATEST_TIMESTAMP: i64 = -1;
/// The timestamp that asks for the oldest offset.
const EARLIEST_TIMESTAMP: i64 = -2;
/// The last version of `ListOffsets` without the additions for tiered storage.
const LIST_OFFSETS_VERSION: i16 = 7;
/// The largest count that is resolved by reading messages back from the end. Larger counts are
/// subtracted from the end offset.
const MAX_COUNTED_MESSAGES: i64 = 10_000;

impl MessagingClient {
    /// Resolves a position to an offset in each of these partitions that the broker leads, clamped
    /// to the stored range.
    pub async fn resolve_position(
        &self,
        broker: i32,
        partitions: &[TopicPartition],
        position: LogPosition,
    ) -> Result<PartitionOffsets> {
        let mut offsets = match position {
            LogPosition::Start => {
                return self
                    .list_offsets(broker, partitions, EARLIEST_TIMESTAMP)
                    .await;
            }
            LogPosition::End => {
                return self
                    .list_offsets(broker, partitions, LATEST_TIMESTAMP)
                    .await;
            }
            _ => PartitionOffsets::new(),
        };

        // Fetch the end offsets first, so that a message that arrives between the two requests is
        // not skipped.
        let mut client = self.clone();
        if matches!(position, LogPosition::Offset(_)) {
            // An offset behind an open transaction exists, though it can't be read yet.
            client.isolation_level = READ_UNCOMMITTED;
        }
        let ranges = client.fetch_offset_ranges(broker, partitions).await?;
        let by_time = match position {
            LogPosition::Time(time) => self.list_offsets(broker, partitions, time.max(0)).await?,
            _ => PartitionOffsets::new(),
        };

        for (partition, range) in ranges {
            let wanted = match (position, by_time.get(&partition)) {
                (LogPosition::Offset(offset), _) => offset,
                (LogPosition::BeforeEnd(count @ ..=MAX_COUNTED_MESSAGES), _) => {
                    let log = LeaderLog {
                        client: self,
                        broker,
                        partition: &partition,
                    };
                    // If the messages can't be read, the consumer reports the error later.
                    log.find_last_messages(&range, count)
                        .await
                        .inspect_err(|error| debug!(%error, "could not count back messages"))
                        .unwrap_or(range.end - count)
                }
                (LogPosition::BeforeEnd(count), _) => range.end.saturating_sub(count),
                // No message has a timestamp at or after the requested time.
                (_, Some(..0)) => range.end,
                (_, Some(offset)) => *offset,
                (_, None) => continue,
            };
            offsets.insert(partition, wanted.max(range.start).min(range.end));
        }
        Ok(offsets)
    }

    /// Fetches the range from the earliest to the end offset of each of these partitions that the
    /// broker leads.
    pub async fn fetch_offset_ranges(
        &self,
        broker: i32,
        partitions: &[TopicPartition],
    ) -> Result<BTreeMap<TopicPartition, Range<i64>>> {
        let starts = self
            .list_offsets(broker, partitions, EARLIEST_TIMESTAMP)
            .await?;
        let ends = self
            .list_offsets(broker, partitions, LATEST_TIMESTAMP)
            .await?;
        let ranges = starts.into_iter().filter_map(|(partition, start)| {
            ends.get(&partition).map(|end| (partition, start..*end))
        });
        Ok(ranges.collect())
    }

    /// Fetches the first offsets at or after a timestamp (-1 if none). Partitions with an error are
    /// left out.
    async fn list_offsets(
        &self,
        broker: i32,
        partitions: &[TopicPartition],
        timestamp: i64,
    ) -> Result<PartitionOffsets> {
        let mut request = ListOffsetsRequest::default()
            .with_replica_id(BrokerId(-1))
            .with_isolation_level(self.isolation_level);
        for of_topic in partitions.chunk_by(|a, b| a.topic == b.topic) {
            let wanted = of_topic.iter().map(|id| {
                ListOffsetsPartition::default()
                    .with_partition_index(id.partition)
                    .with_timestamp(timestamp)
            });
            request.topics.push(
                ListOffsetsTopic::default()
                    .with_name(topic_name(&of_topic[0].topic))
                    .with_partitions(wanted.collect()),
            );
        }
        let response = self
            .send_to_broker(broker, &request, LIST_OFFSETS_VERSION)
            .await?;

        let mut offsets = PartitionOffsets::new();
        for topic in response.topics {
            for found in &topic.partitions {
                if found.error_code == 0 {
                    let id = TopicPartition::new(&topic.name, found.partition_index);
                    offsets.insert(id, found.offset);
                }
            }
        }
        Ok(offsets)
    }
}
