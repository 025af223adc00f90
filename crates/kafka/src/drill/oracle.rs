//! Computes the verdict on a load from its record and from the topic's final contents. Pure.
//!
//! The acknowledged messages are compared with fresh reads from offset 0, one with each replica as
//! the leader. The concurrent reader's results are not enough: they would hide a later log
//! truncation.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_driver::drill::record::{LoadRecord, LoadRecordEntry};
use sdtd_driver::drill::{
    ConcurrentReadResult, LoadPhase, LoadPhaseKind, LoadVerdict, ReadPass, TimeWindow,
    TopicPosition, UnacknowledgedMessages,
};

use super::message::StoredMessage;

/// How many positions are listed in one line.
const MAX_LISTED_POSITIONS: usize = 5;

/// The result of reading the whole topic once.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TopicReadResult {
    /// The leader of each partition during the read.
    pub leaders: BTreeMap<i32, i32>,
    /// The message at each position.
    pub found: BTreeMap<TopicPosition, StoredMessage>,
    /// The producers of duplicated messages, where a broker reported them.
    pub writers: BTreeMap<TopicPosition, MessageWriter>,
    /// Partitions that were not read to their end.
    pub unread: BTreeSet<i32>,
    /// Why some messages could not be read.
    pub trouble: Vec<String>,
}

impl TopicReadResult {
    /// Returns the first and the repeated position of each message of this load that is stored more
    /// than once.
    #[must_use]
    pub fn duplicates(&self) -> Vec<(TopicPosition, TopicPosition)> {
        let mut seen = BTreeMap::new();
        let mut duplicates = Vec::new();
        for (position, found) in &self.found {
            if let StoredMessage::Ours(sequence) = found {
                match seen.get(sequence) {
                    Some(first) => duplicates.push((*first, *position)),
                    None => _ = seen.insert(*sequence, *position),
                }
            }
        }
        duplicates
    }

    /// Whether two equal messages have different producer IDs or epochs, so that the broker can't
    /// detect the duplicate. librdkafka resends a message this way if it could not determine
    /// whether the original was stored (KIP-98, KIP-360,
    /// <https://github.com/confluentinc/librdkafka/issues/4953>).
    fn is_resent_by_client(&self, first: &TopicPosition, again: &TopicPosition) -> bool {
        match (self.writers.get(first), self.writers.get(again)) {
            (Some(first), Some(again)) => first != again,
            _ => false,
        }
    }
}

/// The producer ID and epoch that a broker stored with a message.
/// The broker only detects duplicates with the same ID and epoch.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct MessageWriter {
    /// The producer's id.
    pub id: i64,
    /// The producer's epoch.
    pub epoch: i16,
}

/// The inputs from which the verdict on a load is computed.
#[derive(Debug, Clone)]
pub struct LoadEvidence<'a> {
    /// The record of the load.
    pub record: &'a LoadRecord,
    /// The results of reading the topic, under one leader after the other.
    pub readings: &'a [TopicReadResult],
    /// The replicas of each partition.
    pub replicas: &'a BTreeMap<i32, Vec<i32>>,
    /// When the fault took place, if there was one.
    pub window: Option<TimeWindow>,
    /// How many messages each partition must have acknowledged in each phase.
    pub least: u64,
    /// Whether the fault is expected to stop writes, so that `least` does not apply while it lasts.
    pub stalls: bool,
}

/// Judges a load: whether messages were lost or duplicated, and whether enough were acknowledged
/// for the result to be meaningful. The cluster's health is not checked here.
#[must_use]
pub fn judge_load(evidence: &LoadEvidence<'_>) -> LoadVerdict {
    let record = evidence.record;
    let acks = fill_in_unknown_offsets(acknowledged_messages(record), evidence.readings);
    let rounds: Vec<ReadPass> = evidence
        .readings
        .iter()
        .map(|r| summarize_pass(r, &acks))
        .collect();
    let last = evidence.readings.last();

    let mut verdict = LoadVerdict {
        run: record.header.run.clone(),
        topic: record.header.topic.clone(),
        acked: to_u64(acks.len()),
        unsure: count_unacknowledged(record, last, &acks),
        phases: summarize_phases(evidence),
        reader: judge_concurrent_reader(record, last, &acks),
        rounds,
        ..LoadVerdict::default()
    };

    let mut problems = Vec::new();
    for (number, round) in (1..).zip(&verdict.rounds) {
        problems.extend(problems_of_pass(number, round));
    }
    problems.extend(replicas_not_read(evidence));
    problems.extend(phases_without_proof(evidence, &verdict.phases));
    problems.extend(problems_of_reader(&verdict.reader));
    problems.extend(duplicate_ack_positions(&acks));

    verdict.good = problems.is_empty();
    verdict.wrong = problems;
    verdict
}

/// Returns for each partition the offset after its last acknowledged message.
#[must_use]
pub fn acknowledged_ends(record: &LoadRecord) -> BTreeMap<i32, i64> {
    let mut ends = BTreeMap::new();
    for (place, _) in acknowledged_messages(record)
        .into_iter()
        .filter(|(position, _)| has_known_offset(*position))
    {
        // The set is sorted, so each partition's highest offset is inserted last.
        ends.insert(place.partition, place.offset.saturating_add(1));
    }
    ends
}

/// The positions and sequence numbers of the acknowledged messages, sorted by position.
type AcknowledgedMessages = BTreeSet<(TopicPosition, u64)>;

fn acknowledged_messages(record: &LoadRecord) -> AcknowledgedMessages {
    record
        .entries
        .iter()
        .filter_map(|entry| match *entry {
            LoadRecordEntry::Ack { p, o, s, .. } => Some((topic_position(p, o), s)),
            _ => None,
        })
        .collect()
}

/// Whether the broker reported the offset of an acknowledged message. If a message is retried after
/// its response was lost, the broker may only confirm that it has the message
/// (`DUPLICATE_SEQUENCE_NUMBER`); librdkafka then reports a negative offset.
fn has_known_offset(position: TopicPosition) -> bool {
    position.offset >= 0
}

/// Replaces unknown offsets of acknowledged messages by those at which they were found in the
/// topic. Messages that were not found keep the unknown offset, and count as lost.
fn fill_in_unknown_offsets(
    acknowledged: AcknowledgedMessages,
    readings: &[TopicReadResult],
) -> AcknowledgedMessages {
    if acknowledged
        .iter()
        .all(|(position, _)| has_known_offset(*position))
    {
        return acknowledged;
    }

    let mut places: BTreeMap<(i32, u64), TopicPosition> = BTreeMap::new();
    for (at, message) in readings.iter().flat_map(|reading| &reading.found) {
        if let StoredMessage::Ours(sequence) = message {
            places.entry((at.partition, *sequence)).or_insert(*at);
        }
    }

    acknowledged
        .into_iter()
        .map(
            |(at, sequence)| match places.get(&(at.partition, sequence)) {
                Some(place) if !has_known_offset(at) => (*place, sequence),
                _ => (at, sequence),
            },
        )
        .collect()
}

fn topic_position(partition: i32, offset: i64) -> TopicPosition {
    TopicPosition { partition, offset }
}

fn summarize_pass(reading: &TopicReadResult, acknowledged: &AcknowledgedMessages) -> ReadPass {
    let mut round = ReadPass {
        leaders: reading.leaders.clone(),
        read: to_u64(reading.found.len()),
        trouble: reading.trouble.clone(),
        ..ReadPass::default()
    };

    for (place, sequence) in acknowledged {
        match reading.found.get(place) {
            Some(StoredMessage::Ours(found)) if found == sequence => {}
            Some(_) => round.other.push(*place),
            // The incomplete read is reported in `trouble`; whether the message is lost is unknown.
            None if reading.unread.contains(&place.partition) => {}
            None => round.lost.push(*place),
        }
    }

    for (first, again) in reading.duplicates() {
        if reading.is_resent_by_client(&first, &again) {
            round.resent.push(again);
        } else {
            round.duplicates.push(again);
        }
    }

    let foreign = reading
        .found
        .values()
        .filter(|f| **f == StoredMessage::Foreign);
    round.foreign = to_u64(foreign.count());
    round
}

fn problems_of_pass(number: u64, round: &ReadPass) -> Vec<String> {
    let mut problems = Vec::new();
    for (what, places) in [
        ("acknowledged messages are lost", &round.lost),
        (
            "offsets have another message than was acknowledged",
            &round.other,
        ),
        ("messages are duplicated", &round.duplicates),
    ] {
        if !places.is_empty() {
            let count = places.len();
            let listed = list_positions(places);
            problems.push(format!("reading {number}: {count} {what}: {listed}"));
        }
    }

    if round.foreign > 0 {
        let foreign = round.foreign;
        problems.push(format!(
            "reading {number}: {foreign} messages are damaged or do not belong to the drill"
        ));
    }
    let trouble = round.trouble.iter();
    problems.extend(trouble.map(|why| format!("reading {number}: {why}")));
    problems
}

/// Lists the partitions that do not exist, or were not read with each of their replicas as the
/// leader.
fn replicas_not_read(evidence: &LoadEvidence<'_>) -> Vec<String> {
    let mut problems = Vec::new();
    for index in 0..evidence.record.header.partitions {
        let replicas = evidence.replicas.get(&index);
        let led: BTreeSet<i32> = evidence
            .readings
            .iter()
            .filter(|r| !r.unread.contains(&index))
            .filter_map(|r| r.leaders.get(&index).copied())
            .collect();
        let holders = replicas.map_or(&[][..], Vec::as_slice);
        if holders.is_empty() {
            problems.push(format!("partition {index} does not exist"));
        }

        let missed: Vec<String> = holders
            .iter()
            .filter(|id| !led.contains(id))
            .map(ToString::to_string)
            .collect();
        if !missed.is_empty() {
            let missed = missed.join(", ");
            problems.push(format!(
                "partition {index} was not read with broker {missed} as its leader"
            ));
        }
    }
    problems
}

/// Lists phases with too few acknowledged messages or none read; skips the fault's phase if a stall
/// is expected.
fn phases_without_proof(evidence: &LoadEvidence<'_>, phases: &[LoadPhase]) -> Vec<String> {
    let mut problems = Vec::new();
    for phase in phases {
        if evidence.stalls && phase.kind == LoadPhaseKind::During {
            continue;
        }
        let name = phase.kind.name();
        let least = phase.min_acked;
        let wanted = evidence.least;
        if least < wanted {
            problems.push(format!(
                "{name}: a partition acknowledged only {least} messages; the check needs {wanted}"
            ));
        }
        if phase.read == 0 && wanted > 0 {
            problems.push(format!("{name}: the consumer read nothing"));
        }
    }
    problems
}

/// Returns message counts and pauses for the whole load and, if there was a fault, for before,
/// during and after it.
fn summarize_phases(evidence: &LoadEvidence<'_>) -> Vec<LoadPhase> {
    let record = evidence.record;
    let began = record.header.began;
    let ended = record.end_ms();

    let mut spans = Vec::new();
    if let Some(TimeWindow { from, to }) = evidence.window {
        spans.push((LoadPhaseKind::Before, began, from));
        spans.push((LoadPhaseKind::During, from, to));
        spans.push((LoadPhaseKind::After, to, ended));
    }
    spans.push((LoadPhaseKind::Whole, began, ended.saturating_add(1)));
    spans
        .into_iter()
        .map(|(kind, from, to)| summarize_phase(record, kind, from, to))
        .collect()
}

/// Counts a load's acknowledged and read messages in a period, and finds the longest pauses of
/// producer and reader.
/// Times are in milliseconds since 1970.
fn summarize_phase(
    record: &LoadRecord,
    kind: LoadPhaseKind,
    start_ms: u64,
    end_ms: u64,
) -> LoadPhase {
    let mut acked: BTreeMap<i32, u64> = BTreeMap::new();
    let mut written = Vec::new();
    let mut read = Vec::new();
    for entry in record
        .entries
        .iter()
        .filter(|e| (start_ms..end_ms).contains(&e.time_ms()))
    {
        match entry {
            LoadRecordEntry::Ack { p, at, .. } => {
                *acked.entry(*p).or_default() += 1;
                written.push(*at);
            }
            LoadRecordEntry::Read { s: Some(_), at, .. } => read.push(*at),
            _ => {}
        }
    }

    let least = (0..record.header.partitions)
        .map(|index| acked.get(&index).copied().unwrap_or_default())
        .min();
    LoadPhase {
        kind,
        took_ms: end_ms.saturating_sub(start_ms),
        acked: to_u64(written.len()),
        min_acked: least.unwrap_or_default(),
        producer_pause_ms: longest_pause_ms(written, start_ms, end_ms),
        read: to_u64(read.len()),
        reader_pause_ms: longest_pause_ms(read, start_ms, end_ms),
    }
}

fn longest_pause_ms(mut moments: Vec<u64>, from: u64, to: u64) -> u64 {
    moments.extend([from, to.max(from)]);
    moments.sort_unstable();
    let gaps = moments.windows(2).map(|pair| pair[1] - pair[0]);
    gaps.max().unwrap_or_default()
}

/// Counts the messages without a recorded acknowledgement, by whether the last read found them, and
/// by cause.
fn count_unacknowledged(
    record: &LoadRecord,
    last: Option<&TopicReadResult>,
    acknowledged: &AcknowledgedMessages,
) -> UnacknowledgedMessages {
    let stored: BTreeSet<u64> = last
        .into_iter()
        .flat_map(|reading| reading.found.values())
        .filter_map(|found| match found {
            StoredMessage::Ours(sequence) => Some(*sequence),
            _ => None,
        })
        .collect();

    let mut counts = UnacknowledgedMessages::default();
    let mut known: BTreeSet<u64> = acknowledged.iter().map(|(_, s)| *s).collect();
    for entry in &record.entries {
        let LoadRecordEntry::Unsure { s, why, .. } = entry else {
            continue;
        };
        known.insert(*s);
        *counts.causes.entry(why.clone()).or_default() += 1;
        if stored.contains(s) {
            counts.present += 1;
        } else {
            counts.absent += 1;
        }
    }
    counts.unrecorded = to_u64(stored.difference(&known).count());
    counts
}

/// Finds acknowledged messages that the concurrent reader skipped, and messages that it received
/// but that have since disappeared. Also counts the reader's restarts.
fn judge_concurrent_reader(
    record: &LoadRecord,
    last: Option<&TopicReadResult>,
    acknowledged: &AcknowledgedMessages,
) -> ConcurrentReadResult {
    let mut result = ConcurrentReadResult::default();
    let mut seen: BTreeMap<TopicPosition, u64> = BTreeMap::new();
    let mut furthest: BTreeMap<i32, i64> = BTreeMap::new();
    for entry in &record.entries {
        match *entry {
            LoadRecordEntry::Read { p, o, s, .. } => {
                let reach = furthest.entry(p).or_insert(o);
                *reach = o.max(*reach);
                if let Some(s) = s {
                    seen.insert(topic_position(p, o), s);
                }
            }
            LoadRecordEntry::Reset { .. } => result.resets += 1,
            _ => {}
        }
    }

    result.seen = to_u64(seen.len());

    for (at, sequence) in acknowledged {
        let was_passed = furthest
            .get(&at.partition)
            .is_some_and(|reach| at.offset <= *reach);
        if was_passed && seen.get(at) != Some(sequence) {
            result.skipped.push(*at);
        }
    }

    // An incomplete read can't prove that a message is gone.
    if let Some(last) = last.filter(|reading| reading.trouble.is_empty()) {
        for (at, sequence) in &seen {
            if last.found.get(at) != Some(&StoredMessage::Ours(*sequence)) {
                result.changed.push(*at);
            }
        }
    }
    result
}

/// Describes the messages that the concurrent reader missed, and those it received that are no
/// longer there.
fn problems_of_reader(reader: &ConcurrentReadResult) -> Vec<String> {
    let mut problems = Vec::new();
    let ConcurrentReadResult {
        skipped, changed, ..
    } = reader;
    if !skipped.is_empty() {
        let count = skipped.len();
        problems.push(format!(
            "the consumer did not get {count} acknowledged messages: {}",
            list_positions(skipped)
        ));
    }
    if !changed.is_empty() {
        let count = changed.len();
        problems.push(format!(
            "the consumer read {count} messages that no longer exist: {}",
            list_positions(changed)
        ));
    }
    problems
}

fn duplicate_ack_positions(acknowledged: &AcknowledgedMessages) -> Option<String> {
    let places: Vec<TopicPosition> = acknowledged.iter().map(|(at, _)| *at).collect();
    let twice: Vec<TopicPosition> = places
        .windows(2)
        .filter(|pair| pair[0] == pair[1] && has_known_offset(pair[0]))
        .map(|pair| pair[0])
        .collect();
    if twice.is_empty() {
        return None;
    }

    let listed = list_positions(&twice);
    Some(format!(
        "two messages were acknowledged at the same offset: {listed}"
    ))
}

/// Joins the first five positions: `2-117` is offset 117 of partition 2, `2-?` has an unknown
/// offset.
fn list_positions(places: &[TopicPosition]) -> String {
    let first = places.iter().take(MAX_LISTED_POSITIONS);
    let mut text = first
        .map(|p| match p.offset {
            0.. => format!("{}-{}", p.partition, p.offset),
            _ => format!("{}-?", p.partition),
        })
        .collect::<Vec<_>>()
        .join(", ");
    if places.len() > MAX_LISTED_POSITIONS {
        text.push_str(" …");
    }
    text
}

fn to_u64(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
