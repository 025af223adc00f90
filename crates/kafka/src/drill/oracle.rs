//! The verdict on a load, from its record and from what stands in the topic afterwards. Pure.
//!
//! The acknowledged messages are compared with fresh readings from offset 0, one under each replica
//! as the leader. What the concurrent reader saw would not do: it would hide what is cut off later.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_driver::drill::record::{LoadRecord, LoadRecordEntry};
use sdtd_driver::drill::{
    ConcurrentReadResult, LoadPhase, LoadVerdict, ReadPass, TimeWindow, TopicPosition,
    UnacknowledgedMessages,
};

use super::message::StoredMessage;

/// How many positions are listed in one line.
const NAMED: usize = 5;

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
        let mut twice = Vec::new();
        for (place, found) in &self.found {
            if let StoredMessage::Ours(sequence) = found {
                match seen.get(sequence) {
                    Some(first) => twice.push((*first, *place)),
                    None => _ = seen.insert(*sequence, *place),
                }
            }
        }
        twice
    }

    /// Whether two equal messages have different producer IDs or epochs, so that the broker can't
    /// detect the duplicate. librdkafka sends a message again like this if it could not find out
    /// whether the first one was stored (KIP-98, KIP-360,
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
    /// Its epoch.
    pub epoch: i16,
}

/// Everything from which a load is judged.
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

/// Judges a load: whether messages were lost or duplicated, and whether there were enough to prove
/// it. The cluster's health is not looked at.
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

    let mut wrong = Vec::new();
    for (number, round) in (1..).zip(&verdict.rounds) {
        wrong.extend(problems_of_pass(number, round));
    }
    wrong.extend(replicas_not_read(evidence));
    wrong.extend(phases_without_proof(evidence, &verdict.phases));
    wrong.extend(problems_of_reader(&verdict.reader));
    wrong.extend(positions_taken_twice(&acks));

    verdict.good = wrong.is_empty();
    verdict.wrong = wrong;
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
        // Sorted: the last of a partition stays.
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

/// Whether the broker reported the offset of an acknowledged message. If a message was sent again
/// after its answer was lost, the broker may only confirm that it has it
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
    for (at, what) in readings.iter().flat_map(|reading| &reading.found) {
        if let StoredMessage::Ours(sequence) = what {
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
    let mut wrong = Vec::new();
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
            wrong.push(format!("reading {number}: {count} {what}: {listed}"));
        }
    }

    if round.foreign > 0 {
        let foreign = round.foreign;
        wrong.push(format!(
            "reading {number}: {foreign} messages are damaged or do not belong to the drill"
        ));
    }
    let trouble = round.trouble.iter();
    wrong.extend(trouble.map(|why| format!("reading {number}: {why}")));
    wrong
}

/// Lists the partitions that do not exist, or were not read with each of their replicas as the
/// leader.
fn replicas_not_read(evidence: &LoadEvidence<'_>) -> Vec<String> {
    let mut wrong = Vec::new();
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
            wrong.push(format!("partition {index} does not exist"));
        }

        let missed: Vec<String> = holders
            .iter()
            .filter(|id| !led.contains(id))
            .map(ToString::to_string)
            .collect();
        if !missed.is_empty() {
            let missed = missed.join(", ");
            wrong.push(format!(
                "partition {index} was not read with broker {missed} as its leader"
            ));
        }
    }
    wrong
}

/// Lists phases with too few acknowledged messages or none read; skips the fault's phase if a stall
/// is expected.
fn phases_without_proof(evidence: &LoadEvidence<'_>, phases: &[LoadPhase]) -> Vec<String> {
    let mut wrong = Vec::new();
    for phase in phases {
        if evidence.stalls && phase.name == DURING {
            continue;
        }
        let LoadPhase {
            name,
            min_acked: least,
            ..
        } = phase;
        let wanted = evidence.least;
        if *least < wanted {
            wrong.push(format!(
                "{name}: a partition acknowledged only {least} messages; the check needs {wanted}"
            ));
        }
        if phase.read == 0 && wanted > 0 {
            wrong.push(format!("{name}: the consumer read nothing"));
        }
    }
    wrong
}

const BEFORE: &str = "before";
const DURING: &str = "during";
const AFTER: &str = "after";
const WHOLE: &str = "whole";

/// Returns message counts and pauses for the whole load and, if there was a fault, for before,
/// during and after it.
fn summarize_phases(evidence: &LoadEvidence<'_>) -> Vec<LoadPhase> {
    let record = evidence.record;
    let began = record.header.began;
    let ended = record.end_ms();

    let mut spans = Vec::new();
    if let Some(TimeWindow { from, to }) = evidence.window {
        spans.push((BEFORE, began, from));
        spans.push((DURING, from, to));
        spans.push((AFTER, to, ended));
    }
    spans.push((WHOLE, began, ended.saturating_add(1)));
    spans
        .into_iter()
        .map(|(name, from, to)| summarize_phase(record, name, from, to))
        .collect()
}

/// Counts a load's acknowledged and read messages in a period, and finds the longest pauses of
/// producer and reader.
/// Times are in milliseconds since 1970.
fn summarize_phase(record: &LoadRecord, name: &str, start_ms: u64, end_ms: u64) -> LoadPhase {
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
        name: name.to_owned(),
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
    let there: BTreeSet<u64> = last
        .into_iter()
        .flat_map(|reading| reading.found.values())
        .filter_map(|found| match found {
            StoredMessage::Ours(sequence) => Some(*sequence),
            _ => None,
        })
        .collect();

    let mut sum = UnacknowledgedMessages::default();
    let mut known: BTreeSet<u64> = acknowledged.iter().map(|(_, s)| *s).collect();
    for entry in &record.entries {
        let LoadRecordEntry::Unsure { s, why, .. } = entry else {
            continue;
        };
        known.insert(*s);
        *sum.causes.entry(why.clone()).or_default() += 1;
        if there.contains(s) {
            sum.present += 1;
        } else {
            sum.absent += 1;
        }
    }
    sum.unrecorded = to_u64(there.difference(&known).count());
    sum
}

/// Finds acknowledged messages that the concurrent reader skipped, and received ones now gone;
/// counts its restarts.
fn judge_concurrent_reader(
    record: &LoadRecord,
    last: Option<&TopicReadResult>,
    acknowledged: &AcknowledgedMessages,
) -> ConcurrentReadResult {
    let mut sum = ConcurrentReadResult::default();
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
            LoadRecordEntry::Reset { .. } => sum.resets += 1,
            _ => {}
        }
    }

    sum.seen = to_u64(seen.len());

    for (at, sequence) in acknowledged {
        let was_passed = furthest
            .get(&at.partition)
            .is_some_and(|reach| at.offset <= *reach);
        if was_passed && seen.get(at) != Some(sequence) {
            sum.skipped.push(*at);
        }
    }

    // An incomplete reading can't tell that a message is gone.
    if let Some(last) = last.filter(|reading| reading.trouble.is_empty()) {
        for (at, sequence) in &seen {
            if last.found.get(at) != Some(&StoredMessage::Ours(*sequence)) {
                sum.changed.push(*at);
            }
        }
    }
    sum
}

/// Describes the messages that the concurrent reader missed, and those it received that are no
/// longer there.
fn problems_of_reader(reader: &ConcurrentReadResult) -> Vec<String> {
    let mut wrong = Vec::new();
    let ConcurrentReadResult {
        skipped, changed, ..
    } = reader;
    if !skipped.is_empty() {
        let count = skipped.len();
        wrong.push(format!(
            "the consumer did not get {count} acknowledged messages: {}",
            list_positions(skipped)
        ));
    }
    if !changed.is_empty() {
        let count = changed.len();
        wrong.push(format!(
            "the consumer read {count} messages that no longer exist: {}",
            list_positions(changed)
        ));
    }
    wrong
}

fn positions_taken_twice(acknowledged: &AcknowledgedMessages) -> Option<String> {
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
    let first = places.iter().take(NAMED);
    let mut text = first
        .map(|p| match p.offset {
            0.. => format!("{}-{}", p.partition, p.offset),
            _ => format!("{}-?", p.partition),
        })
        .collect::<Vec<_>>()
        .join(", ");
    if places.len() > NAMED {
        text.push_str(" …");
    }
    text
}

fn to_u64(count: usize) -> u64 {
    u64::try_from(count).unwrap_or(u64::MAX)
}
