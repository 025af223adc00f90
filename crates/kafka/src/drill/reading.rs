//! Reads a drill's topic: concurrently with the load, and afterwards from its beginning.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::mpsc::Sender;
use std::time::{Duration, Instant};

use tracing::debug;

use sdtd_driver::drill::TopicPosition;
use sdtd_driver::drill::record::{LoadRecordEntry, LoadRecordHeader};
use sdtd_model::retry::Retry;

use super::load_client::{LoadClient, LoadConsumer, PollError};
use super::message::{self, StoredMessage};
use super::oracle::TopicReadResult;
use super::shared_load_state::SharedLoadState;

const POLL_INTERVAL: Duration = Duration::from_millis(200);
/// The timeout of one request for a partition's end offset.
const LIST_OFFSETS_TIMEOUT: Duration = Duration::from_secs(10);
/// How long a request for an end offset is retried while the partition's leader changes.
const LEADER_CHANGE_TIMEOUT: Duration = Duration::from_secs(30);
/// How long to wait for the next message before the rest of the partition counts as unreadable.
const STALL_TIMEOUT: Duration = Duration::from_secs(60);
/// How long to wait for acknowledged messages beyond the end that the partition reported.
const LATE_MESSAGE_TIMEOUT: Duration = Duration::from_secs(10);
/// How long to wait before starting a failed consumer again.
const RESTART_BACKOFF: Duration = Duration::from_secs(1);

/// Reads the topic until `should_stop` is set, and records all messages but those of other loads.
/// Restarts the consumer after errors.
pub fn read_concurrently(
    shared: &SharedLoadState,
    entries: &Sender<LoadRecordEntry>,
    should_stop: &AtomicBool,
) {
    let header = &shared.header;
    let mut next: BTreeMap<i32, i64> = BTreeMap::new();
    while !should_stop.load(Ordering::SeqCst) {
        // A failed consumer is replaced by one that continues at the same offsets.
        let why = match shared.client.create_consumer(header, &next) {
            Ok(mut consumer) => {
                follow_topic(consumer.as_mut(), shared, entries, should_stop, &mut next)
            }
            Err(why) => Some(why),
        };
        if let Some(why) = why {
            let at = shared.clock.now_ms();
            let _ = entries.send(LoadRecordEntry::Reset { at, why });
            std::thread::sleep(RESTART_BACKOFF);
        }
    }
}

/// Records received messages and advances `next_offsets` until `should_stop` is set; returns a
/// fatal error, if any.
fn follow_topic(
    consumer: &mut dyn LoadConsumer,
    shared: &SharedLoadState,
    entries: &Sender<LoadRecordEntry>,
    should_stop: &AtomicBool,
    next_offsets: &mut BTreeMap<i32, i64>,
) -> Option<String> {
    let header = &shared.header;
    while !should_stop.load(Ordering::SeqCst) {
        let message = match consumer.poll(POLL_INTERVAL) {
            Some(Ok(message)) => message,
            Some(Err(PollError::Fatal(why))) => return Some(why),
            Some(Err(PollError::Temporary(why))) => {
                debug!(%why, "the reader of the load goes on after an error");
                continue;
            }
            None => continue,
        };

        let TopicPosition {
            partition: p,
            offset: o,
        } = message.position;
        let at = shared.clock.now_ms();
        next_offsets.insert(p, o + 1);
        let s = match message::identify_message(&message.payload, &header.run, p, header.size) {
            StoredMessage::Ours(sequence) => Some(sequence),
            StoredMessage::Foreign => None,
            StoredMessage::OtherRun => continue,
        };
        let _ = entries.send(LoadRecordEntry::Read { p, o, s, at });
    }
    None
}

/// Reads the whole topic from offset 0. Failures are noted in the result.
///
/// Waits for the offsets in `known` even if a partition reports an earlier end. A newly elected
/// leader reports an earlier end until its high watermark has caught up.
pub fn read_from_beginning(
    client: &dyn LoadClient,
    header: &LoadRecordHeader,
    known: &BTreeMap<i32, i64>,
) -> TopicReadResult {
    let mut reading = TopicReadResult::default();
    let mut consumer = match client.create_consumer(header, &BTreeMap::new()) {
        Ok(consumer) => consumer,
        Err(error) => {
            reading
                .trouble
                .push(format!("can't create a consumer: {error}"));
            reading.unread = (0..header.partitions).collect();
            return reading;
        }
    };

    let mut ends = BTreeMap::new();
    for index in 0..header.partitions {
        match partition_end(consumer.as_ref(), index) {
            Ok(end) => {
                ends.insert(index, end);
            }
            Err(cause) => {
                reading.trouble.push(format!("partition {index} {cause}"));
                reading.unread.insert(index);
            }
        }
    }

    read_until_ends(consumer.as_mut(), header, &ends, known, &mut reading);
    reading
}

/// Returns the end offset of a partition; fails if it does not begin at offset 0. Retries for up to
/// 30 s.
fn partition_end(consumer: &dyn LoadConsumer, index: i32) -> Result<i64, String> {
    let mut retry =
        Retry::new("fetch the end of a partition", POLL_INTERVAL).within(LEADER_CHANGE_TIMEOUT);
    loop {
        match consumer.fetch_offsets(index, LIST_OFFSETS_TIMEOUT) {
            Ok(Range { start: 0, end }) => return Ok(end),
            Ok(Range { start, .. }) => {
                return Err(format!("begins at offset {start}: messages were deleted"));
            }
            // The leader has just changed, and the consumer needs a moment to learn that.
            Err(error) => match retry.next_pause(&error) {
                Some(pause) => std::thread::sleep(pause),
                None => return Err(format!("does not report its end offset: {error}")),
            },
        }
    }
}

/// Reads messages into `reading` until every partition's end is reached or nothing arrives for a
/// while. Partitions that were not read to their end are marked as unread.
fn read_until_ends(
    consumer: &mut dyn LoadConsumer,
    header: &LoadRecordHeader,
    reported_ends: &BTreeMap<i32, i64>,
    acknowledged_ends: &BTreeMap<i32, i64>,
    reading: &mut TopicReadResult,
) {
    // The next offset of each partition that has not reached both its reported and its acknowledged
    // end.
    let mut open: BTreeMap<i32, i64> = reported_ends.keys().map(|index| (*index, 0)).collect();
    let mut last = Instant::now();
    let mut trouble = String::new();
    loop {
        open.retain(|index, next| {
            *next < offset_of(reported_ends, index).max(offset_of(acknowledged_ends, index))
        });
        let all_there = open
            .iter()
            .all(|(index, next)| *next >= offset_of(reported_ends, index));
        let timeout = if all_there {
            LATE_MESSAGE_TIMEOUT
        } else {
            STALL_TIMEOUT
        };
        if open.is_empty() || last.elapsed() >= timeout {
            break;
        }

        let message = match consumer.poll(POLL_INTERVAL) {
            Some(Ok(message)) => message,
            Some(Err(PollError::Temporary(why))) => {
                trouble = format!(": {why}");
                continue;
            }
            Some(Err(PollError::Fatal(why))) => {
                trouble = format!(": {why}");
                break;
            }
            None => continue,
        };

        last = Instant::now();
        let TopicPosition { partition, offset } = message.position;
        let identified =
            message::identify_message(&message.payload, &header.run, partition, header.size);
        reading.found.insert(message.position, identified);
        if let Some(next) = open.get_mut(&partition) {
            *next = offset + 1;
        }
    }

    // Acknowledged messages beyond the partition's reported end are lost, not unread.
    for (index, next) in open
        .iter()
        .filter(|(index, next)| **next < offset_of(reported_ends, index))
    {
        let end = offset_of(reported_ends, index);
        let cause = format!("partition {index} was read to offset {next} of {end}{trouble}");
        reading.trouble.push(cause);
        reading.unread.insert(*index);
    }
}

fn offset_of(offsets: &BTreeMap<i32, i64>, partition: &i32) -> i64 {
    offsets.get(partition).copied().unwrap_or_default()
}
