//! The load test of a drill, and its data: the parameters of a load, and the verdict on it.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::time::Duration;

use async_trait::async_trait;
use serde::{Deserialize, Serialize};

use sdtd_model::StopSignal;
use sdtd_model::event::Problem;

use crate::driver_request::DriverRequest;

pub mod record;

/// Sends messages to a service at a steady rate, and verifies afterwards that no acknowledged
/// message was lost.
#[async_trait]
pub trait LoadTest: Send + Sync {
    /// Prepares a load without starting it: creates the topic if it is missing, and checks its
    /// settings.
    ///
    /// # Errors
    /// `DrillLoadFailed` if this machine can't reach the service as its clients do, or the topic's
    /// settings are unsuitable for a drill.
    async fn prepare_load(
        &self,
        request: DriverRequest<'_>,
        load: &LoadSpec,
    ) -> Result<Box<dyn PreparedLoad>, Problem>;

    /// Waits for a healthy service, makes each replica leader in turn, and checks the topic against
    /// the load's record.
    ///
    /// # Errors
    /// `LocalFileFailed` if the record can't be read. Lost messages are no error: the verdict lists
    /// them.
    async fn judge_load(
        &self,
        request: DriverRequest<'_>,
        check: &LoadCheck,
    ) -> Result<LoadVerdict, Problem>;
}

/// The parameters of a load: one producer with acks=all, and one consumer that reads the messages
/// as they arrive.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadSpec {
    /// The topic, which is created if it does not exist.
    pub topic: String,
    /// The number of partitions, if the topic is created.
    pub partitions: i32,
    /// The number of replicas, if the topic is created. `None`: one per server, three at most.
    pub replication: Option<i16>,
    /// Messages per second, over all partitions.
    pub rate: u32,
    /// The size of a message in bytes. A message is longer if its ID and checksum do not fit.
    pub size: usize,
    /// The file that records every acknowledgement. It must not exist yet.
    pub record: PathBuf,
    /// How long the load lasts. `None`: until it is stopped.
    pub seconds: Option<u64>,
    /// How long to wait for an acknowledgement before a message counts as unacknowledged. It may
    /// still be stored.
    pub timeout: Duration,
    /// Whether the topic may lose acknowledged messages, to test that the loss is detected.
    pub may_lose: bool,
}

/// A load test (a producer and a consumer) that is ready to run, independent of the connections
/// that prepared it.
#[async_trait]
pub trait PreparedLoad: Send {
    /// Returns the event that reports the start: the load's ID, topic, partitions and rate.
    fn started_event(&self) -> LoadStarted;

    /// Sends and reads messages until it is stopped or its time is over, and records what happens
    /// in a file.
    ///
    /// # Errors
    /// If the record can't be written, or there is no producer. Messages that fail are no error:
    /// they are recorded.
    async fn run(self: Box<Self>, stop: StopSignal) -> Result<LoadSummary, Problem>;
}

/// The event that reports the start of a load.
#[derive(Debug, Clone, PartialEq, Eq, Serialize)]
pub struct LoadStarted {
    /// The load's ID, which is part of each of its messages.
    pub run: String,
    /// The topic that the load writes to.
    pub topic: String,
    /// The topic's number of partitions.
    pub partitions: i32,
    /// The load's rate in messages per second.
    pub rate: u32,
    /// The name of the client that writes and reads the messages.
    pub client: String,
}

/// The totals of a finished load.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize)]
pub struct LoadSummary {
    /// Acknowledged messages whose acknowledgement is in the record, on disk.
    pub acked: u64,
    /// Messages that were not acknowledged in time. They may be stored or not.
    pub unsure: u64,
    /// Messages that the concurrent consumer received.
    pub read: u64,
    /// How long the load lasted, in milliseconds.
    pub took_ms: u64,
}

/// The parameters for checking a finished load.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadCheck {
    /// The record of the finished load.
    pub record: PathBuf,
    /// When the fault took place, if there was one.
    pub window: Option<TimeWindow>,
    /// How many messages each partition must have acknowledged in each phase: with fewer, the load
    /// proves nothing.
    pub least: u64,
    /// Whether the fault is expected to stop writes, so that `least` does not apply while it lasts.
    pub stalls: bool,
    /// How long to wait until the cluster is healthy again.
    pub within: Duration,
}

/// The start and end of a period, in milliseconds since 1970, by the clock of the machine that runs
/// the load.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct TimeWindow {
    /// The start of the period, as Unix time in milliseconds.
    pub from: u64,
    /// The end of the period, as Unix time in milliseconds.
    pub to: u64,
}

/// The result of checking a load.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadVerdict {
    /// Whether the check of the load found no problem.
    pub good: bool,
    /// All problems that were found, in words.
    pub wrong: Vec<String>,
    /// The load's ID.
    pub run: String,
    /// The load's topic.
    pub topic: String,
    /// The name of the client that read the topic for this verdict.
    #[serde(default)]
    pub client: String,
    /// How many messages were acknowledged.
    pub acked: u64,
    /// Counts of the messages that were not acknowledged.
    pub unsure: UnacknowledgedMessages,
    /// The results of reading the whole topic, with another replica as the leader each time.
    pub rounds: Vec<ReadPass>,
    /// Statistics of the time before, during and after the fault, and of the whole load.
    pub phases: Vec<LoadPhase>,
    /// The messages that the consumer received during the load.
    pub reader: ConcurrentReadResult,
    /// How many milliseconds after the start of the check the cluster was healthy; `None` if it is
    /// not.
    pub healed_ms: Option<u64>,
}

/// Counts the messages without a recorded acknowledgement, by whether they are in the topic, and by
/// cause.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnacknowledgedMessages {
    /// Unacknowledged messages that are in the topic.
    pub present: u64,
    /// Unacknowledged messages that are not in the topic.
    pub absent: u64,
    /// Messages that are in the topic but not in the record, because the load was killed first.
    pub unrecorded: u64,
    /// How many messages were not acknowledged for each reason.
    pub causes: BTreeMap<String, u64>,
}

/// A position in a topic: a partition and an offset.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct TopicPosition {
    /// The index of the partition within the topic.
    pub partition: i32,
    /// The offset in the partition.
    pub offset: i64,
}

/// The result of reading the whole topic once. It is read several times, under different leaders.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ReadPass {
    /// The leader of each partition during the read.
    pub leaders: BTreeMap<i32, i32>,
    /// How many messages were read.
    pub read: u64,
    /// Positions of acknowledged messages at which there is no message.
    pub lost: Vec<TopicPosition>,
    /// Positions of acknowledged messages at which there is another message.
    pub other: Vec<TopicPosition>,
    /// Positions of messages that the same producer has already stored earlier in the partition.
    pub duplicates: Vec<TopicPosition>,
    /// Positions of duplicates that the client sent under a new producer ID or epoch, which the
    /// server can't detect.
    #[serde(default)]
    pub resent: Vec<TopicPosition>,
    /// How many messages are damaged or come from no load.
    pub foreign: u64,
    /// Why some messages could not be read.
    pub trouble: Vec<String>,
}

/// A part of a load, relative to the fault.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum LoadPhaseKind {
    /// The time before the fault.
    Before,
    /// The time of the fault.
    During,
    /// The time after the fault was healed.
    After,
    /// The whole load.
    #[default]
    Whole,
}

impl LoadPhaseKind {
    /// Returns the phase's name in tables and messages.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Before => "before",
            Self::During => "during",
            Self::After => "after",
            Self::Whole => "whole",
        }
    }
}

/// The statistics of one phase of a load, such as the time during the fault.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LoadPhase {
    /// Which part of the load the phase covers.
    #[serde(rename = "name")]
    pub kind: LoadPhaseKind,
    /// The length of the phase in milliseconds.
    pub took_ms: u64,
    /// Messages that were acknowledged in the phase.
    pub acked: u64,
    /// Messages that were acknowledged in the phase on the partition with the fewest.
    pub min_acked: u64,
    /// The longest time without an acknowledgement, in milliseconds.
    pub producer_pause_ms: u64,
    /// Messages that the concurrent consumer received in the phase.
    pub read: u64,
    /// The longest time in which that consumer received nothing, in milliseconds.
    pub reader_pause_ms: u64,
}

/// The results of the concurrent consumer, which reads while the load runs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct ConcurrentReadResult {
    /// How many messages the consumer received.
    pub seen: u64,
    /// Positions of acknowledged messages that the consumer skipped.
    pub skipped: Vec<TopicPosition>,
    /// Positions at which the consumer received a message that is no longer there.
    pub changed: Vec<TopicPosition>,
    /// How often the consumer had to restart, after an out-of-range offset or another fatal error.
    pub resets: u64,
}

impl LoadVerdict {
    /// Adds problems to the verdict, and sets `good` to whether it now has none at all.
    #[must_use]
    pub fn with_failures(mut self, wrong: Vec<String>) -> Self {
        self.wrong.extend(wrong);
        self.good = self.wrong.is_empty();
        self
    }
}
