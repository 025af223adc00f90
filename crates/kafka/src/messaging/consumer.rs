//! A consumer that reads committed messages, alone or as a member of a group.
//!
//! 1. Each broker has at most one request in flight, so memory does not grow with the rate of
//!    messages.
//! 2. Unless the consumer follows the topic, it stops at the end offset that each partition had in
//!    the first response.
//! 3. An offset is committed only after the sink has delivered the messages before it
//!    (at-least-once delivery).
//! 4. A partition that stays unavailable is reported; the others are still read.
//! 5. Offsets hidden behind an open transaction are reported too: at the end, or, while following,
//!    once the transaction has been open for the timeout.
//! 6. If a partition was truncated below the consumer's position, the consumer rewinds to the point
//!    of divergence (`read_history`).

use std::collections::{BTreeMap, BTreeSet};
use std::ops::ControlFlow;
use std::time::{Duration, Instant};

use kafka_protocol::ResponseError;
use kafka_protocol::messages::fetch_response::PartitionData;
use tokio::task::JoinSet;
use tracing::debug;

use sdtd_driver::messaging::{
    ConsumerOptions, LogPosition, MessageSink, OffsetMetadata, PartitionSelection, TopicPartition,
};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::text_for_people::join_first;

use super::client::{MessagingClient, RETRY_PAUSE};
use super::group_admin::name_partitions;
use super::group_membership::{AssignedOffsets, Delivered, GroupMembership, is_temporary};
use super::partition_leaders::PartitionLeaders;
use super::read_history::{MessageMark, ReadHistory, Refetched, Validation};
use super::record_batches::BatchReader;
use super::requests::{FETCH_BYTES, MAX_VERSION_BY_NAME, READ_COMMITTED, waiting_fetch_request};
use crate::wire::{BrokerError, BrokerRefusal, Result, check_error_code};

/// How long a broker may wait for new messages before it responds (`fetch.max.wait.ms`).
const FETCH_WAIT_MS: i32 = 200;
/// How long the messages of one response are delivered to a slow sink before offsets are committed;
/// the rest is fetched again.
const MAX_DELIVERY_TIME: Duration = Duration::from_secs(1);

/// After a longer gap between two responses, the consumer checks for log truncation: the brokers
/// may have restarted unnoticed.
const MAX_UNCHECKED_PAUSE: Duration = Duration::from_secs(5);

/// What a consumer does if its offset is out of range.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum MissingOffset {
    /// Continue at the nearest valid offset, and report that in a note.
    Skip,
    /// The consumer fails if its offset is out of range.
    Fail,
}

/// Reads a topic's committed messages into `sink`; if the options name a group, also joins it,
/// commits and leaves.
pub(crate) async fn consume_topic(
    client: &MessagingClient,
    options: &ConsumerOptions,
    missing_offset: MissingOffset,
    sink: &mut dyn MessageSink,
) -> Result<(), Problem> {
    let leaders = PartitionLeaders::watch(client, &options.topic).await?;
    let mut consumer = TopicConsumer {
        options,
        missing_offset,
        sink,
        client: client.with_own_connections(options.timeout),
        initial_partition_count: leaders.partition_count(),
        leaders,
        cursors: BTreeMap::new(),
        requests: JoinSet::new(),
    };
    consumer.client.isolation_level = READ_COMMITTED;

    match &options.partitions {
        PartitionSelection::All => {
            consumer.add_new_partitions();
            consumer.read_assigned(None).await.map(drop)
        }
        PartitionSelection::Given(partitions) => {
            let assigned = partitions.iter().map(|partition| (*partition, None));
            consumer.replace_assignment(assigned.collect(), &OffsetMetadata::new());
            consumer.read_assigned(None).await.map(drop)
        }
        PartitionSelection::Resumed(offsets) => {
            consumer.replace_assignment(offsets.clone(), &OffsetMetadata::new());
            consumer.read_assigned(None).await.map(drop)
        }
        PartitionSelection::Group(group) => {
            let mut membership = GroupMembership::new(client, group);
            let result = consumer.read_as_member(&mut membership).await;
            membership.leave().await;
            result
        }
    }
}

/// Where a consumer continues in a partition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum NextRead {
    /// At a position whose offset must be looked up first.
    Lookup(LogPosition),
    /// The consumer fetches from this offset next.
    Fetch(i64),
    /// At `offset`, or at the first message after `time_ms` if that is earlier.
    Rewind { offset: i64, time_ms: i64 },
}

/// Since when and why a partition can't be read.
struct ReadFailure {
    since: Instant,
    cause: String,
    /// Whether the failure has lasted longer than the timeout.
    is_overdue: bool,
}

/// A consumer's state in one partition.
struct PartitionCursor {
    next: NextRead,
    /// The offset at which reading ends; unknown before the first response, and while following.
    end: Option<i64>,
    /// The high watermark in the first response. It is beyond `end` if a transaction was open.
    log_end: Option<i64>,
    /// While following: the offset at which an open transaction blocks the consumer, and since
    /// when. The time is `None` once the transaction was reported.
    held_up: Option<(i64, Option<Instant>)>,
    /// Whether a response of `last_leader` is awaited.
    is_in_flight: bool,
    /// The broker to which the last request was sent.
    last_leader: Option<i32>,
    failure: Option<ReadFailure>,
    history: ReadHistory,
    /// When the last response without an error was handled.
    last_success_at: Instant,
}

impl PartitionCursor {
    /// Returns what to request from the leader next. During a truncation check, this is a message
    /// from the read history.
    fn next_request(&mut self) -> NextRead {
        if self.failure.is_some() || self.last_success_at.elapsed() > MAX_UNCHECKED_PAUSE {
            self.history.begin_validation();
        }
        let refetched = self.history.offset_to_refetch();
        refetched.map_or(self.next, NextRead::Fetch)
    }

    /// Handles the result of a refetch during a truncation check. Returns a note if the partition
    /// was truncated.
    fn validate(&mut self, id: &TopicPartition, refetched: Refetched) -> Option<String> {
        let NextRead::Fetch(offset) = self.next else {
            return None;
        };
        match self.history.compare(refetched) {
            Validation::Continues | Validation::Intact => None,
            Validation::DivergesAt(resumed) => {
                self.next = NextRead::Fetch(resumed);
                Some(describe_truncation(id, offset, resumed))
            }
            Validation::DivergesAfter(time_ms) => {
                self.next = NextRead::Rewind { offset, time_ms };
                None
            }
        }
    }

    /// Continues at an offset that was looked up. Returns a note if it differs from the requested
    /// offset.
    fn continue_at(&mut self, id: &TopicPartition, found: i64, is_member: bool) -> Option<String> {
        let wanted = std::mem::replace(&mut self.next, NextRead::Fetch(found));
        match wanted {
            NextRead::Rewind { offset, .. } if found < offset => {
                Some(describe_truncation(id, offset, found))
            }
            // No truncation: retention has merely deleted the marked messages.
            NextRead::Rewind { offset, .. } => {
                self.next = NextRead::Fetch(offset);
                None
            }
            // Another client committed this offset, so the point of divergence is unknown.
            NextRead::Lookup(LogPosition::Offset(offset)) if is_member && found < offset => {
                self.next = NextRead::Lookup(LogPosition::Start);
                Some(format!(
                    "{id}: the group's offset {offset} is beyond the end, {found}; reading from the start"
                ))
            }
            NextRead::Lookup(LogPosition::Offset(offset)) if offset != found => {
                Some(describe_offset_jump(id, offset, found))
            }
            _ => None,
        }
    }

    /// Returns the broker whose response is awaited; `None` if no request is in flight.
    fn awaited_broker(&self) -> Option<i32> {
        self.last_leader.filter(|_| self.is_in_flight)
    }

    /// Whether the partition was read to its end, or has been unavailable for the timeout.
    fn is_finished(&self) -> bool {
        matches!((self.next, self.end), (NextRead::Fetch(next), Some(end)) if next >= end)
            || self
                .failure
                .as_ref()
                .is_some_and(|failure| failure.is_overdue)
    }

    /// Records that an open transaction blocks the partition at `offset`. Returns `true` once, when
    /// the block has lasted for `limit`.
    fn is_due_to_report_hold_up(&mut self, offset: i64, limit: Duration) -> bool {
        self.held_up.take_if(|(at, _)| *at != offset);
        let (_, since) = self.held_up.get_or_insert((offset, Some(Instant::now())));
        since.take_if(|since| since.elapsed() >= limit).is_some()
    }

    /// Stores the cause of a failed read. The failure is dated `took` ago, unless an earlier
    /// failure is still ongoing.
    fn record_failure(&mut self, took: Duration, cause: String) {
        match &mut self.failure {
            Some(failure) => failure.cause = cause,
            None => {
                self.failure = Some(ReadFailure {
                    since: Instant::now() - took,
                    cause,
                    is_overdue: false,
                })
            }
        }
    }
}

/// A leader's result for one partition: a looked-up offset, or fetched records.
enum PartitionResult {
    Offset(i64),
    Records(Box<PartitionData>),
}

/// The result of a consumer's request to a broker, with the time that it took.
struct LeaderResponse {
    broker: i32,
    took: Duration,
    /// The results by partition index.
    results: Result<BTreeMap<i32, PartitionResult>>,
}

/// Why a consumer stopped reading its assigned partitions.
#[derive(PartialEq, Eq)]
enum ReadingEnd {
    /// The consumer has read everything requested, or was asked to stop.
    Finished,
    /// The consumer's group is rebalancing.
    Rebalance,
}

/// Reads partitions of one topic from their leaders, and passes the messages to a sink.
struct TopicConsumer<'a> {
    options: &'a ConsumerOptions,
    missing_offset: MissingOffset,
    sink: &'a mut dyn MessageSink,
    client: MessagingClient,
    leaders: PartitionLeaders,
    initial_partition_count: i32,
    cursors: BTreeMap<i32, PartitionCursor>,
    requests: JoinSet<LeaderResponse>,
}

impl TopicConsumer<'_> {
    /// Joins the group, reads the assigned partitions and commits, again after each rebalance.
    async fn read_as_member(&mut self, membership: &mut GroupMembership) -> Result<(), Problem> {
        let ConsumerOptions {
            topic,
            timeout,
            stop,
            is_following,
            ..
        } = self.options;
        self.sink.show_note("joining the group");

        loop {
            let joined = tokio::select! {
                joined = membership.join(topic, *timeout) => joined,
                () = stop.cancelled() => return Ok(()),
            };
            let (assigned, metadata) = match joined {
                Err(error) if *is_following && is_temporary(&error) => {
                    self.sink
                        .show_note(&format!("still trying to join the group: {error}"));
                    continue;
                }
                joined => joined.map_err(|error| join_problem(&error))?,
            };

            self.sink.show_note(&match assigned.len() {
                0 => "assigned no partition: other members of the group read them all".to_owned(),
                _ => format!(
                    "assigned partitions: {}",
                    join_first(assigned.keys().map(i32::to_string), 20, ", ")
                ),
            });

            self.replace_assignment(assigned, &metadata);
            let end = self.read_assigned(Some(membership)).await;
            let committed = membership
                .release_assignment(*timeout)
                .await
                .map_err(|error| commit_problem(&error));
            if end? == ReadingEnd::Finished {
                return committed;
            }
            if let Err(problem) = committed {
                self.sink.show_note(&problem.cause);
            }
        }
    }

    /// Replaces the partitions to read, and abandons the requests in flight. `metadata` is that of
    /// the committed offsets.
    fn replace_assignment(&mut self, assigned: AssignedOffsets, metadata: &OffsetMetadata) {
        self.requests = JoinSet::new();
        let mut earlier = std::mem::take(&mut self.cursors);
        for (partition, committed) in assigned {
            self.add_cursor(partition, committed);
            if let (Some(committed), Some(cursor)) = (committed, self.cursors.get_mut(&partition)) {
                let text = metadata.get(&TopicPartition::new(&self.options.topic, partition));
                let mark = text.and_then(|text| MessageMark::from_metadata(text, committed));
                let earlier = earlier.remove(&partition);
                cursor.history = earlier.map(|previous| previous.history).unwrap_or_default();
                cursor.history.resume_at(committed, mark);
            }
        }
    }

    /// Adds a cursor for each partition of the topic that has none yet.
    fn add_new_partitions(&mut self) {
        for partition in (0..self.leaders.partition_count()).skip(self.cursors.len()) {
            self.add_cursor(partition, None);
        }
    }

    /// Adds a cursor at the committed offset, or else at the wanted position; at the start if the
    /// partition is new.
    fn add_cursor(&mut self, partition: i32, committed: Option<i64>) {
        let position = if partition < self.initial_partition_count {
            self.options.from
        } else {
            LogPosition::Start
        };
        let next = committed.map_or(NextRead::Lookup(position), NextRead::Fetch);
        self.cursors.insert(
            partition,
            PartitionCursor {
                next,
                end: None,
                log_end: None,
                held_up: None,
                is_in_flight: false,
                last_leader: None,
                failure: None,
                history: ReadHistory::default(),
                last_success_at: Instant::now(),
            },
        );
    }

    /// Reads assigned partitions into the sink until done, stopped or a rebalance; fails if some
    /// stayed unavailable.
    async fn read_assigned(
        &mut self,
        mut membership: Option<&mut GroupMembership>,
    ) -> Result<ReadingEnd, Problem> {
        let partition_count = self.leaders.partition_count();
        while self.options.is_following || !self.cursors.values().all(PartitionCursor::is_finished)
        {
            if matches!(self.options.partitions, PartitionSelection::All) {
                self.add_new_partitions();
            }

            self.send_requests();
            let flow = tokio::select! {
                Some(Ok(response)) = self.requests.join_next() => self.handle_response(response)?,
                () = tokio::time::sleep(RETRY_PAUSE) => ControlFlow::Continue(()),
            };

            self.mark_overdue_partitions();

            // Only messages that the sink has flushed may be committed.
            if self.sink.flush().is_break() {
                return Ok(ReadingEnd::Finished);
            }
            if let Some(membership) = &membership {
                membership.mark_delivered(self.next_offsets());
            }
            if flow.is_break() || self.options.stop.is_cancelled() {
                return Ok(ReadingEnd::Finished);
            }

            if let Some(membership) = &mut membership
                && (membership.has_lost_assignment()
                    || self.leaders.partition_count() > partition_count)
            {
                return Ok(ReadingEnd::Rebalance);
            }
        }

        self.report_unread_offsets()?;
        Ok(ReadingEnd::Finished)
    }

    /// Reports offsets hidden by open transactions, and fails if partitions were not read to their
    /// end.
    fn report_unread_offsets(&mut self) -> Result<(), Problem> {
        let topic = &self.options.topic;
        for (partition, cursor) in &self.cursors {
            if let (NextRead::Fetch(next), Some(log_end)) = (cursor.next, cursor.log_end)
                && next < log_end
                && cursor.failure.is_none()
            {
                let id = TopicPartition::new(topic, *partition);
                self.sink.note_open_transaction(&id, next..log_end);
            }
        }

        let missing = self.cursors.iter().filter_map(|(partition, cursor)| {
            Some(format!(
                "{topic}-{partition}: {}",
                cursor.failure.as_ref()?.cause
            ))
        });
        let missing: Vec<String> = missing.collect();
        if missing.is_empty() {
            return Ok(());
        }
        let cause = format!(
            "{} of {} partitions could not be read to their end",
            missing.len(),
            self.cursors.len()
        );
        Err(Problem::new(ErrorCode::PartitionUnavailable, cause)
            .with_log(missing)
            .with_help("`sdtd status` shows which brokers are down"))
    }

    /// Returns the offset to commit for each partition where it is known, with the mark of the last
    /// delivered message as its metadata.
    fn next_offsets(&self) -> Delivered {
        let mut delivered = Delivered::default();
        for (partition, cursor) in &self.cursors {
            let is_valid = cursor.history.offset_to_refetch().is_none();
            if let (NextRead::Fetch(offset), true) = (cursor.next, is_valid) {
                let id = TopicPartition::new(&self.options.topic, *partition);
                let mark = cursor.history.newest();
                let metadata = mark.map(|mark| mark.to_metadata(offset));
                delivered.offsets.insert(id.clone(), offset);
                delivered.metadata.insert(id, metadata.unwrap_or_default());
            }
        }
        delivered
    }

    /// Starts a request to each idle broker that leads partitions which are still to be read.
    fn send_requests(&mut self) {
        let busy: BTreeSet<i32> = self
            .cursors
            .values()
            .filter_map(PartitionCursor::awaited_broker)
            .collect();
        let mut reads: BTreeMap<i32, BTreeMap<i32, NextRead>> = BTreeMap::new();
        let mut failing = BTreeSet::new();
        for (partition, cursor) in &mut self.cursors {
            if cursor.is_in_flight || !self.options.is_following && cursor.is_finished() {
                continue;
            }
            match self.leaders.leader_of(*partition) {
                None => cursor.record_failure(Duration::ZERO, "it has no leader".to_owned()),
                Some(leader) if busy.contains(&leader) => {}
                Some(leader) => {
                    cursor.is_in_flight = true;
                    cursor.last_leader = Some(leader);
                    reads
                        .entry(leader)
                        .or_default()
                        .insert(*partition, cursor.next_request());
                    failing.extend(cursor.failure.as_ref().map(|_| leader));
                }
            }
        }

        for (broker, reads) in reads {
            let client = self.client.clone();
            let topic = self.options.topic.clone();
            let is_retry = failing.contains(&broker);
            // The first response tells where the partitions end. Empty ones are finished then.
            let has_no_end = |partition| self.cursors[partition].end.is_none();
            let is_first = !self.options.is_following && reads.keys().all(has_no_end);
            let wait_ms = if is_first { 0 } else { FETCH_WAIT_MS };
            self.requests.spawn(async move {
                if is_retry {
                    debug!(broker, %topic, "reading again after a failure");
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                let started = Instant::now();
                let results = ask_leader(&client, broker, &topic, &reads, wait_ms).await;
                LeaderResponse {
                    broker,
                    took: started.elapsed(),
                    results,
                }
            });
        }
    }

    /// Passes a response's messages to the sink and updates the cursors; `Break` if the sink has
    /// enough.
    ///
    /// Retriable failures are stored in the cursors. A non-retriable error is returned.
    fn handle_response(&mut self, response: LeaderResponse) -> Result<ControlFlow<()>, Problem> {
        let LeaderResponse {
            broker,
            took,
            mut results,
        } = response;
        let until = Instant::now() + MAX_DELIVERY_TIME;
        let is_member = matches!(self.options.partitions, PartitionSelection::Group(_));
        // A consumer that reads a fixed range, or checks for losses itself, must not rewind.
        let keeps_history =
            self.missing_offset == MissingOffset::Skip && (self.options.is_following || is_member);

        for (partition, cursor) in self
            .cursors
            .iter_mut()
            .filter(|(_, cursor)| cursor.awaited_broker() == Some(broker))
        {
            cursor.is_in_flight = false;
            let id = TopicPartition::new(&self.options.topic, *partition);

            let data = match results.as_mut().map(|results| results.remove(partition)) {
                Err(error) if error.code() == ErrorCode::ServiceProtocolMismatch => {
                    return Err(Problem::new(error.code(), error.to_string()));
                }
                Err(error) => {
                    cursor.record_failure(took, format!("broker {broker} at {error}"));
                    continue;
                }
                Ok(None) => {
                    cursor.record_failure(took, format!("broker {broker} does not lead it"));
                    continue;
                }
                Ok(Some(PartitionResult::Offset(offset))) => {
                    if let Some(note) = cursor.continue_at(&id, offset, is_member) {
                        self.sink.show_note(&note);
                    }
                    continue;
                }
                Ok(Some(PartitionResult::Records(data))) => data,
            };

            let NextRead::Fetch(offset) = cursor.next else {
                continue;
            };
            let refetched_offset = cursor.history.offset_to_refetch();
            match BrokerRefusal::from_code(format!("broker {broker}"), data.error_code, None) {
                Some(refusal) if refusal.code == ResponseError::OffsetOutOfRange => {
                    if self.missing_offset == MissingOffset::Fail {
                        let cause = format!("{id}: offset {offset} does not exist");
                        return Err(Problem::new(ErrorCode::ServiceRefused, cause));
                    }
                    cursor.failure = None;
                    if refetched_offset.is_some() {
                        cursor.validate(&id, Refetched::OutOfRange);
                    } else if !cursor.history.begin_validation() {
                        cursor.next = NextRead::Lookup(LogPosition::Offset(offset));
                    }
                    continue;
                }
                Some(refusal) if refusal.code.is_retriable() => {
                    cursor.record_failure(took, refusal.to_string());
                    continue;
                }
                Some(refusal) => return Err(BrokerError::Refused(vec![refusal]).into()),
                None => {}
            }

            let was_overdue = cursor
                .failure
                .take()
                .is_some_and(|failure| failure.is_overdue);
            cursor.last_success_at = Instant::now();
            if was_overdue && self.options.is_following {
                self.sink.show_note(&format!("{id} is available again"));
            }
            if let Some(at) = refetched_offset {
                let found = find_message_at(*data, at, self.options.is_following)
                    .map_err(|error| decoding_problem(&id, at, &error))?;
                if let Some(note) = found.and_then(|found| cursor.validate(&id, found)) {
                    self.sink.show_note(&note);
                }
                continue;
            }

            if self.options.is_following {
                let is_held_up = (data.last_stable_offset..data.high_watermark).contains(&offset);
                if is_held_up && cursor.is_due_to_report_hold_up(offset, self.options.timeout) {
                    self.sink
                        .note_open_transaction(&id, offset..data.high_watermark);
                }
            } else {
                cursor.end.get_or_insert(data.last_stable_offset);
                cursor.log_end.get_or_insert(data.high_watermark);
            }

            let mut next = offset;
            let history = keeps_history.then_some(&mut cursor.history);
            let delivered = deliver_records(*data, &mut next, until, self.sink, history);
            cursor.next = NextRead::Fetch(next);
            let flow = delivered.map_err(|error| decoding_problem(&id, next, &error))?;
            if flow.is_break() {
                return Ok(flow);
            }
        }
        Ok(ControlFlow::Continue(()))
    }

    /// Marks partitions that have failed for too long as overdue, and requests a refresh of the
    /// leaders. While following, overdue partitions are reported to the sink.
    fn mark_overdue_partitions(&mut self) {
        for (partition, cursor) in &mut self.cursors {
            let Some(failure) = &mut cursor.failure else {
                continue;
            };
            self.leaders.request_refresh();

            if failure.is_overdue
                || cursor.is_in_flight
                || failure.since.elapsed() < self.options.timeout
            {
                continue;
            }

            // If there is a new leader that has not been tried yet, wait for up to twice the
            // timeout.
            let has_new_leader = self
                .leaders
                .leader_of(*partition)
                .is_some_and(|leader| Some(leader) != cursor.last_leader);
            if has_new_leader && failure.since.elapsed() < self.options.timeout * 2 {
                continue;
            }

            failure.is_overdue = true;
            if self.options.is_following {
                self.sink.show_note(&format!(
                    "{}-{partition} is unavailable, still trying: {}",
                    self.options.topic, failure.cause
                ));
            }
        }
    }
}

fn join_problem(error: &BrokerError) -> Problem {
    let help = match error.code() {
        ErrorCode::ClientRefused => "`sdtd users list` shows what each login may do",
        _ => "`sdtd status` shows which brokers are down",
    };
    Problem::new(error.code(), format!("can't join the group: {error}")).with_help(help)
}

fn commit_problem(error: &BrokerError) -> Problem {
    let cause = format!(
        "the last offsets were not committed, so the group may read messages again: {error}"
    );
    Problem::new(error.code(), cause)
}

fn decoding_problem(id: &TopicPartition, offset: i64, error: &anyhow::Error) -> Problem {
    let cause = format!("{id}: the messages at offset {offset} can't be decoded: {error}");
    Problem::new(ErrorCode::ServiceProtocolMismatch, cause)
        .with_help("start after them with `--partition` and `--from`")
}

fn describe_truncation(partition: &TopicPartition, reached: i64, resumed: i64) -> String {
    format!(
        "{partition} has lost its last messages, as in a power cut, and new ones get their \
         offsets: going back from offset {reached} to {resumed}"
    )
}

/// Returns the result of a refetch at `offset`; `None` if the fetch must be repeated, since a newly
/// started leader may not serve that offset yet.
fn find_message_at(
    data: PartitionData,
    offset: i64,
    can_wait: bool,
) -> anyhow::Result<Option<Refetched>> {
    if data.records.as_ref().is_none_or(|bytes| bytes.is_empty()) {
        let is_lost = !can_wait && offset >= data.last_stable_offset;
        return Ok(is_lost.then_some(Refetched::OutOfRange));
    }

    let mut reader = BatchReader::of_fetched(data);
    let mut has_batch = false;
    while let Some(batch) = reader.read_batch()? {
        has_batch = true;
        if let Some(message) = batch
            .messages
            .iter()
            .find(|message| message.offset >= offset)
        {
            return Ok(Some(Refetched::Message(Some(MessageMark::of(message)))));
        }
    }
    Ok(has_batch.then_some(Refetched::Message(None)))
}

fn describe_offset_jump(partition: &TopicPartition, wanted: i64, found: i64) -> String {
    if found > wanted {
        format!(
            "{partition}: skipped {} messages before offset {found}, which are deleted already",
            found - wanted
        )
    } else {
        format!("{partition}: offset {wanted} does not exist; continuing at the end, {found}")
    }
}

/// Decodes fetched records, passes them to the sink and advances `offset` until the deadline;
/// `Break` if the sink wants no more.
fn deliver_records(
    data: PartitionData,
    offset: &mut i64,
    until: Instant,
    sink: &mut dyn MessageSink,
    mut history: Option<&mut ReadHistory>,
) -> anyhow::Result<ControlFlow<()>> {
    let mut reader = BatchReader::of_fetched(data);
    while let Some(batch) = reader.read_batch()? {
        let mut last_delivered = None;
        let mut early_end = None;
        let first = *offset;
        for message in batch
            .messages
            .iter()
            .filter(|message| message.offset >= first)
        {
            let flow = sink.accept_message(message);
            *offset = message.offset + 1;
            last_delivered = Some(message);
            if flow.is_break() || Instant::now() > until {
                early_end = Some(flow);
                break;
            }
        }

        // Truncation removes whole batches, so one mark per batch is precise enough.
        if let (Some(history), Some(message)) = (&mut history, last_delivered) {
            history.record(MessageMark::of(message));
        }
        if let Some(flow) = early_end {
            return Ok(flow);
        }
        *offset = batch.next_offset.max(*offset);
    }
    Ok(ControlFlow::Continue(()))
}

/// Looks up offsets or fetches records for each partition in `reads`, and returns the results by
/// partition index.
async fn ask_leader(
    client: &MessagingClient,
    broker: i32,
    topic: &str,
    reads: &BTreeMap<i32, NextRead>,
    wait_ms: i32,
) -> Result<BTreeMap<i32, PartitionResult>> {
    let mut lookups: BTreeMap<LogPosition, Vec<i32>> = BTreeMap::new();
    let mut fetches = Vec::new();
    for (partition, next) in reads {
        match next {
            NextRead::Lookup(position) => lookups.entry(*position).or_default().push(*partition),
            NextRead::Rewind { time_ms, .. } => {
                let position = LogPosition::Time(*time_ms);
                lookups.entry(position).or_default().push(*partition);
            }
            NextRead::Fetch(offset) => fetches.push((*partition, *offset)),
        }
    }

    let mut results = BTreeMap::new();
    for (position, partitions) in lookups {
        let partitions = name_partitions(topic, &partitions);
        for (id, offset) in client
            .resolve_position(broker, &partitions, position)
            .await?
        {
            results.insert(id.partition, PartitionResult::Offset(offset));
        }
    }

    if fetches.is_empty() {
        return Ok(results);
    }
    // The broker fills its response in request order, so shuffle to keep any partition from
    // starving.
    fastrand::shuffle(&mut fetches);
    let request = waiting_fetch_request(topic, &fetches, FETCH_BYTES, wait_ms)
        .with_isolation_level(READ_COMMITTED);
    let response = client
        .send_to_broker(broker, &request, MAX_VERSION_BY_NAME)
        .await?;
    check_error_code(topic, response.error_code, None)?;
    for data in response
        .responses
        .into_iter()
        .flat_map(|topic| topic.partitions)
    {
        results.insert(
            data.partition_index,
            PartitionResult::Records(Box::new(data)),
        );
    }
    Ok(results)
}
