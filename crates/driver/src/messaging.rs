//! Uses a running message service as its clients do: produces and consumes messages, and inspects
//! consumer groups.
//!
//! No call waits for a dead or frozen broker longer than its timeout, and no call auto-creates a
//! topic.

use std::collections::BTreeMap;
use std::fmt;
use std::ops::{ControlFlow, Range};
use std::sync::Arc;
use std::time::{Duration, Instant};

use async_trait::async_trait;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use tokio::sync::mpsc;

use sdtd_model::StopSignal;
use sdtd_model::dialer::Dialer;
use sdtd_model::event::Problem;
use sdtd_model::id::InstanceId;

use crate::driver_request::DriverRequest;
use crate::topics::TopicInfo;

/// Finds the brokers of a service, and creates clients for them.
pub trait Messaging: Send + Sync {
    /// Lists the brokers of the request's service, including leaving ones, without contacting them.
    fn list_brokers(&self, request: DriverRequest<'_>) -> Vec<BrokerAddress>;

    /// Creates a client that reaches these brokers through `dialer`. It connects when it is first
    /// used.
    fn create_client(
        &self,
        dialer: Arc<dyn Dialer>,
        brokers: &[BrokerAddress],
    ) -> Arc<dyn MessageClient>;
}

/// A client for the messages, offsets and consumer groups of a cluster. Calls fail if a needed
/// broker does not respond.
#[async_trait]
pub trait MessageClient: Send + Sync {
    /// Lists all topics with their partitions but without settings, from the first broker that
    /// responds.
    async fn list_topics(&self) -> Result<Vec<TopicInfo>, Problem>;

    /// Lists all topics with their settings too, which takes a second request.
    async fn describe_topics(&self) -> Result<Vec<TopicInfo>, Problem>;

    /// Asks one broker for all topics, the partitions that it leads, and the groups that it
    /// coordinates.
    async fn sample_broker(&self, broker: i32) -> Result<BrokerSample, Problem>;

    /// Asks one broker for the offset of a position in each partition. Leaves out partitions that
    /// it does not lead.
    async fn find_offsets(
        &self,
        broker: i32,
        partitions: &[TopicPartition],
        position: LogPosition,
    ) -> Result<PartitionOffsets, Problem>;

    /// Sets committed offsets of a consumer group. The service refuses that while the group has
    /// members.
    async fn reset_group(
        &self,
        group: &str,
        offsets: &PartitionOffsets,
        metadata: &OffsetMetadata,
    ) -> Result<(), Problem>;

    /// Deletes a consumer group with its offsets. The service refuses that while the group has
    /// members.
    async fn delete_group(&self, group: &str) -> Result<(), Problem>;

    /// Writes all messages of `input` once and in order, and calls `on_acknowledged` with those
    /// that are replicated.
    async fn produce(
        &self,
        options: &ProducerOptions,
        input: mpsc::Receiver<Vec<QueuedMessage>>,
        on_acknowledged: &mut AcknowledgementHandler<'_>,
    ) -> Result<(), Problem>;

    /// Passes messages to `sink` until the end of the topic (unless following), a stop request, or
    /// a `Break` from the sink.
    async fn consume(
        &self,
        options: &ConsumerOptions,
        sink: &mut dyn MessageSink,
    ) -> Result<(), Problem>;

    /// Passes the committed messages at these offsets to `sink`, although an open transaction hides
    /// them from consumers. Those of transactions that are aborted, or still open, are left out.
    async fn consume_behind_open_transaction(
        &self,
        partition: &TopicPartition,
        offsets: Range<i64>,
        timeout: Duration,
        sink: &mut dyn MessageSink,
    ) -> Result<(), Problem>;

    /// Creates a topic whose messages expire, and waits until its partitions have leaders.
    async fn create_temporary_topic(&self, topic: &TemporaryTopic) -> Result<(), Problem>;

    /// Deletes a topic with its messages. It is no error if the topic does not exist.
    async fn delete_topic(&self, name: &str) -> Result<(), Problem>;
}

/// A function that a producer calls with messages once all in-sync replicas have them.
pub type AcknowledgementHandler<'a> = dyn FnMut(&[QueuedMessage]) + Send + 'a;

/// Receives a consumer's messages, and notes for the user. It can stop the consumer by returning
/// `Break`.
pub trait MessageSink: Send {
    /// Accepts a message, and returns `Break` if no more are wanted.
    fn accept_message(&mut self, message: &StoredMessage) -> ControlFlow<()>;

    /// Delivers the accepted messages; on `Break` the consumer ends without committing them. Also
    /// called while idle.
    fn flush(&mut self) -> ControlFlow<()>;

    /// Shows a note to the user, such as a new assignment or an unavailable partition.
    fn show_note(&mut self, text: &str);

    /// Reports offsets of a partition that the consumer can't read, since a transaction that began
    /// before them is neither committed nor aborted.
    fn note_open_transaction(&mut self, partition: &TopicPartition, hidden: Range<i64>) {
        self.show_note(&format!(
            "{partition}: an open transaction hides {} offsets, from {} on, until it ends or times out",
            hidden.end - hidden.start,
            hidden.start
        ));
    }
}

/// A broker with the address at which clients inside the cluster's network reach it.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct BrokerAddress {
    /// The broker's ID in the service's protocol.
    pub id: i32,
    /// The instance that runs the broker.
    pub instance: InstanceId,
    /// The broker's host name or IP address.
    pub address: String,
    /// The broker's port for clients.
    pub port: u16,
}

/// A partition, named by its topic and its index.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct TopicPartition {
    /// The topic's name.
    pub topic: String,
    /// The partition's index.
    pub partition: i32,
}

impl TopicPartition {
    /// Names the partition of a topic with this index.
    #[must_use]
    pub fn new(topic: &str, partition: i32) -> Self {
        Self {
            topic: topic.to_owned(),
            partition,
        }
    }
}

impl fmt::Display for TopicPartition {
    /// Writes `TOPIC-INDEX`.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.topic, self.partition)
    }
}

/// An offset for each of several partitions.
pub type PartitionOffsets = BTreeMap<TopicPartition, i64>;

/// The metadata strings that a consumer has committed with its offsets; empty ones are left out.
pub type OffsetMetadata = BTreeMap<TopicPartition, String>;

/// A position in a partition: its start, its end, an offset, a distance from the end, or a time. A
/// position outside the stored messages is clamped to the nearer end.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogPosition {
    /// The oldest stored message.
    Start,
    /// After the newest message.
    End,
    /// An absolute offset in the partition.
    Offset(i64),
    /// A number of messages before the partition's end. Above 10,000, offsets are counted instead.
    BeforeEnd(i64),
    /// The first message at or after this time, in milliseconds since 1970.
    Time(i64),
}

/// A snapshot of the topics, offsets and groups that one broker reports.
#[derive(Debug, Clone, Default)]
pub struct BrokerSample {
    /// All topics of the cluster, without their settings.
    pub topics: Vec<TopicInfo>,
    /// The range of stored offsets in each partition that the broker leads.
    pub offsets: BTreeMap<TopicPartition, Range<i64>>,
    /// The offset after the newest message, for partitions whose log ends with transaction markers
    /// or aborted messages. A consumer at this offset has no lag.
    pub message_ends: PartitionOffsets,
    /// The size in bytes of the broker's replicas on disk, by topic.
    pub topic_bytes: BTreeMap<String, u64>,
    /// The groups that the broker coordinates.
    pub groups: Vec<ConsumerGroup>,
}

/// A consumer group with its members and committed offsets.
#[derive(Debug, Clone, Default)]
pub struct ConsumerGroup {
    /// The group's name.
    pub name: String,
    /// The group's state in the service's terms, such as `Stable` or `Empty`.
    pub state: String,
    /// The group's members.
    pub members: Vec<GroupMember>,
    /// The committed offsets: the next message that the group reads in each partition.
    pub committed: PartitionOffsets,
    /// The metadata that was committed with the offsets.
    pub metadata: OffsetMetadata,
}

/// A running consumer in a group, with its assigned partitions.
#[derive(Debug, Clone, Serialize)]
pub struct GroupMember {
    /// The member ID, assigned by the coordinator.
    pub id: String,
    /// The client ID, chosen by the member's program.
    pub client: String,
    /// The address from which the member connects.
    pub address: String,
    /// The partitions assigned to the member.
    pub partitions: Vec<TopicPartition>,
}

/// The key, value, headers and timestamp of a message.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct MessageContent {
    /// The message's key, if it has one.
    pub key: Option<Bytes>,
    /// The message's value; `None` for a tombstone, which deletes its key from a compacted topic.
    pub value: Option<Bytes>,
    /// The message's headers in order, as names with values. A name may repeat, and need not be
    /// UTF-8.
    pub headers: Vec<(Bytes, Option<Bytes>)>,
    /// The message's timestamp in Unix milliseconds.
    pub timestamp_ms: i64,
}

impl MessageContent {
    /// Returns the length of the value in bytes; 0 for a tombstone.
    #[must_use]
    pub fn value_len(&self) -> usize {
        self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// A consumed message, with its partition and offset.
#[derive(Debug, Clone)]
pub struct StoredMessage {
    /// The index of the message's partition.
    pub partition: i32,
    /// The message's offset in the partition.
    pub offset: i64,
    /// The message's content.
    pub content: MessageContent,
}

/// A message that waits to be written.
#[derive(Debug, Clone)]
pub struct QueuedMessage {
    /// The target partition. With `None`, the key's hash decides, or else the producer.
    pub partition: Option<i32>,
    /// When the message should be sent. The producer only passes this back on acknowledgement, so
    /// that latency can be measured from it.
    pub due: Instant,
    /// The message's content.
    pub content: MessageContent,
}

/// How a producer compresses batches of messages: with LZ4, or not at all.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum BatchCompression {
    /// Batches are sent uncompressed.
    None,
    /// Batches are compressed with LZ4.
    Lz4,
}

/// The topic, compression and delivery timeout of a producer.
#[derive(Debug, Clone)]
pub struct ProducerOptions {
    /// The topic to produce to, which must exist.
    pub topic: String,
    /// How batches are compressed.
    pub compression: BatchCompression,
    /// How long a partition may accept nothing before the producer fails.
    pub timeout: Duration,
    /// The size in bytes of the largest batch that the topic accepts; `None` leaves the check to
    /// the brokers, which just close the connection if a request is far too large.
    pub max_batch_bytes: Option<usize>,
}

/// The partitions that a consumer reads.
#[derive(Debug, Clone)]
pub enum PartitionSelection {
    /// All partitions, also those that are added meanwhile. No offsets are committed.
    All,
    /// The partitions with these indexes. No offsets are committed.
    Given(Vec<i32>),
    /// These partitions, each from its offset on if it has one. No offsets are committed.
    Resumed(BTreeMap<i32, Option<i64>>),
    /// The partitions that the group with this name assigns, from its committed offsets on.
    Group(String),
}

/// The topic and partitions that a consumer reads, where it starts, and when it ends.
#[derive(Debug, Clone)]
pub struct ConsumerOptions {
    /// The topic to consume, which must exist.
    pub topic: String,
    /// The partitions that the consumer reads.
    pub partitions: PartitionSelection,
    /// Where the consumer starts in partitions without a committed offset.
    pub from: LogPosition,
    /// Whether the consumer waits for new messages instead of ending.
    pub is_following: bool,
    /// How long a partition may be unavailable before it is reported as missing.
    pub timeout: Duration,
    /// Stops the consumer gracefully.
    pub stop: StopSignal,
}

/// A topic to create for a benchmark.
#[derive(Debug, Clone)]
pub struct TemporaryTopic {
    /// The topic's name.
    pub name: String,
    /// The brokers with a replica of each partition, the leader first.
    pub assignment: Vec<Vec<i32>>,
    /// The retention of the topic's messages, in case nobody deletes the topic.
    pub retention: Duration,
    /// The size of the topic's largest message in bytes.
    pub max_message_bytes: u64,
}
