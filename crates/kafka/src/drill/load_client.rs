//! What a drill needs from a Kafka client: a producer and a consumer.
//!
//! A client only moves messages. The rate, the record and the verdict are the same code for every
//! client, so that none is judged more leniently than another. All calls block their thread.

use std::collections::BTreeMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::Sender;
use std::time::Duration;

use sdtd_driver::drill::record::{LoadRecordEntry, LoadRecordHeader};
use sdtd_driver::drill::{LoadSpec, TopicPosition};

use super::load_clock::LoadClock;

/// The request timeout, the same as the Java client's default.
pub const REQUEST_TIMEOUT: Duration = Duration::from_secs(30);

/// Creates producers and consumers that connect straight to the brokers, without SSH.
pub trait LoadClient: Send + Sync {
    /// Returns the client's name, as results show it.
    fn name(&self) -> &'static str;

    /// Creates an idempotent producer with `acks=all`, which sends a delivery report for each
    /// message.
    fn create_producer(
        &self,
        load: &LoadSpec,
        reporter: DeliveryReporter,
    ) -> Result<Box<dyn LoadProducer>, String>;

    /// Creates a consumer of all partitions that starts at the offsets in `from`, or else at 0.
    ///
    /// If an offset does not exist, the consumer must fail. Skipping ahead would hide a loss.
    fn create_consumer(
        &self,
        header: &LoadRecordHeader,
        from: &BTreeMap<i32, i64>,
    ) -> Result<Box<dyn LoadConsumer>, String>;
}

/// Writes the messages of a load.
pub trait LoadProducer {
    /// Queues a message without waiting. After an error, the message will not be sent or reported.
    fn send(&mut self, message: PendingMessage, key: &str, payload: &str) -> Result<(), SendError>;

    /// Waits until all queued messages are reported, for at most `timeout`.
    fn finish(self: Box<Self>, timeout: Duration);
}

/// Why a producer did not accept a message.
#[derive(Debug)]
pub enum SendError {
    /// The cluster has accepted nothing for so long that the producer's queue is full.
    QueueFull,
    /// The producer has failed, and must be replaced.
    ProducerFailed,
    /// The message was rejected, and a new producer would reject it too.
    #[cfg(feature = "rdkafka")]
    Refused(String),
}

/// Reads the topic of a load.
pub trait LoadConsumer {
    /// Waits for the next message for at most `timeout`.
    fn poll(&mut self, timeout: Duration) -> Option<Result<ReceivedMessage, PollError>>;

    /// Fetches a partition's start and end offsets from its leader.
    fn fetch_offsets(&self, partition: i32, timeout: Duration) -> Result<Range<i64>, String>;
}

/// A message that a consumer has read.
#[derive(Debug)]
pub struct ReceivedMessage {
    /// The message's partition and offset.
    pub position: TopicPosition,
    /// The message's value.
    pub payload: Vec<u8>,
}

/// An error from polling a consumer.
#[derive(Debug)]
pub enum PollError {
    /// The consumer recovers by itself, as after a broken connection or a leader change.
    Temporary(String),
    /// The consumer can't continue, for example because its offset is out of range.
    Fatal(String),
}

/// A message without a delivery report yet.
#[derive(Debug, Clone, Copy)]
pub struct PendingMessage {
    /// The partition to which the message is sent.
    pub partition: i32,
    /// The message's sequence number in the load.
    pub sequence: u64,
    /// When the message was queued, in Unix milliseconds.
    pub sent_ms: u64,
}

/// Passes each delivery report to the thread that writes the load's record file.
#[derive(Clone)]
pub struct DeliveryReporter {
    /// The channel to the writer thread.
    pub entries: Sender<LoadRecordEntry>,
    /// The clock for all recorded times.
    pub clock: LoadClock,
    /// The number of acknowledgements so far.
    pub acknowledged: Arc<AtomicU64>,
}

impl DeliveryReporter {
    /// Records an acknowledgement. `offset` is negative if the broker did not return one.
    pub fn report_acknowledged(&self, message: PendingMessage, offset: i64) {
        self.acknowledged.fetch_add(1, Ordering::SeqCst);
        self.record(LoadRecordEntry::Ack {
            p: message.partition,
            o: offset,
            s: message.sequence,
            sent: message.sent_ms,
            at: self.clock.now_ms(),
        });
    }

    /// Records that the producer gave up on a message, which may be stored or not.
    pub fn report_unacknowledged(&self, message: PendingMessage, why: String) {
        self.record(LoadRecordEntry::Unsure {
            p: message.partition,
            s: message.sequence,
            sent: message.sent_ms,
            at: self.clock.now_ms(),
            why,
        });
    }

    fn record(&self, entry: LoadRecordEntry) {
        // The writer thread only exits early after a write error, which also ends the load.
        let _ = self.entries.send(entry);
    }
}
