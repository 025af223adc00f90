use std::collections::BTreeMap;

use sdtd_driver::drill::{LoadVerdict, TimeWindow, TopicPosition};

use crate::drill::message::StoredMessage;
use crate::drill::oracle::{LoadEvidence, MessageWriter, TopicReadResult, judge_load};
use crate::drill::settings;
use sdtd_driver::drill::record::{LoadRecord, LoadRecordEntry, LoadRecordHeader};

/// A 30 s load of ten messages per second on two partitions with two replicas each. The fault is in
/// the middle third.
struct Case {
    record: LoadRecord,
    readings: Vec<TopicReadResult>,
    replicas: BTreeMap<i32, Vec<i32>>,
    least: u64,
    stalls: bool,
}

const LOAD_START_MS: u64 = 1_000_000;
const FAULT_WINDOW: TimeWindow = TimeWindow {
    from: LOAD_START_MS + 10_000,
    to: LOAD_START_MS + 20_000,
};

impl Case {
    fn good() -> Self {
        let mut header = LoadRecordHeader::new("run".to_owned(), "t".to_owned(), 2, (10, 100));
        header.began = LOAD_START_MS;
        let mut entries = Vec::new();
        let mut found = BTreeMap::new();
        for s in 0..300_u64 {
            let (p, o) = (i32::try_from(s % 2).unwrap(), i64::try_from(s / 2).unwrap());
            let sent = LOAD_START_MS + s * 100;
            entries.push(LoadRecordEntry::Ack {
                p,
                o,
                s,
                sent,
                at: sent + 10,
            });
            entries.push(LoadRecordEntry::Read {
                p,
                o,
                s: Some(s),
                at: sent + 20,
            });
            found.insert(at(p, o), StoredMessage::Ours(s));
        }
        entries.push(LoadRecordEntry::End {
            at: LOAD_START_MS + 30_000,
        });
        let reading = |leaders: [(i32, i32); 2]| TopicReadResult {
            leaders: leaders.into(),
            found: found.clone(),
            ..TopicReadResult::default()
        };
        Self {
            record: LoadRecord { header, entries },
            readings: vec![reading([(0, 1), (1, 2)]), reading([(0, 2), (1, 1)])],
            replicas: [(0, vec![1, 2]), (1, vec![2, 1])].into(),
            least: 40,
            stalls: false,
        }
    }

    fn judge(&self) -> LoadVerdict {
        judge_load(&LoadEvidence {
            record: &self.record,
            readings: &self.readings,
            replicas: &self.replicas,
            window: Some(FAULT_WINDOW),
            least: self.least,
            stalls: self.stalls,
        })
    }

    /// Asserts that the verdict is bad, with `wrong` as its only problem.
    fn assert_only_problem(&self, wrong: &str) {
        let verdict = self.judge();
        assert!(!verdict.good);
        assert_eq!(verdict.wrong, [wrong]);
    }

    fn without(mut self, leave_out: impl Fn(&LoadRecordEntry) -> bool) -> Self {
        self.record.entries.retain(|entry| !leave_out(entry));
        self
    }
}

fn at(partition: i32, offset: i64) -> TopicPosition {
    TopicPosition { partition, offset }
}

fn during(at: u64) -> bool {
    (FAULT_WINDOW.from..FAULT_WINDOW.to).contains(&at)
}

#[test]
fn lossless_load_passes_with_phase_statistics() {
    let verdict = Case::good().judge();
    assert_eq!(verdict.wrong, [""; 0]);
    assert!(verdict.good);
    assert_eq!(verdict.acked, 300);
    assert_eq!(verdict.rounds.len(), 2);
    let phases: Vec<(&str, u64, u64, u64)> = verdict
        .phases
        .iter()
        .map(|p| (p.kind.name(), p.acked, p.min_acked, p.producer_pause_ms))
        .collect();
    assert_eq!(
        phases,
        [
            ("before", 100, 50, 100),
            ("during", 100, 50, 100),
            ("after", 100, 50, 100),
            ("whole", 300, 150, 100),
        ]
    );
}

#[test]
fn an_offset_that_is_lost_under_one_leader_only_is_reported() {
    let mut case = Case::good();
    case.readings[0].found.remove(&at(1, 7));
    case.assert_only_problem("reading 1: 1 acknowledged messages are lost: 1-7");
}

#[test]
fn loss_under_last_leader_is_also_reported_for_concurrent_reader() {
    let mut case = Case::good();
    case.readings[1].found.remove(&at(1, 149));
    let verdict = case.judge();
    assert_eq!(
        verdict.wrong,
        [
            "reading 2: 1 acknowledged messages are lost: 1-149",
            "the consumer read 1 messages that no longer exist: 1-149",
        ]
    );
    assert_eq!(verdict.rounds[1].lost, [at(1, 149)]);
}

#[test]
fn another_message_at_an_acknowledged_offset_is_reported() {
    for other in [StoredMessage::Ours(9999), StoredMessage::OtherRun] {
        let mut case = Case::good();
        case.readings[0].found.insert(at(0, 3), other);
        case.assert_only_problem(
            "reading 1: 1 offsets have another message than was acknowledged: 0-3",
        );
    }
}

#[test]
fn damaged_message_is_reported_even_at_unacknowledged_offset() {
    let mut case = Case::good();
    case.readings[0]
        .found
        .insert(at(0, 500), StoredMessage::Foreign);
    case.assert_only_problem("reading 1: 1 messages are damaged or do not belong to the drill");
}

#[test]
fn duplicate_message_is_reported() {
    let mut case = Case::good();
    case.readings[0]
        .found
        .insert(at(0, 500), StoredMessage::Ours(0));
    case.assert_only_problem("reading 1: 1 messages are duplicated: 0-500");
}

#[test]
fn duplicate_with_new_producer_epoch_counts_as_client_resend() {
    let writers = |epochs: [i16; 2]| {
        let writer = |epoch| MessageWriter { id: 7, epoch };
        let places = [at(0, 0), at(0, 500)];
        places.into_iter().zip(epochs.map(writer)).collect()
    };
    let mut case = Case::good();
    for reading in &mut case.readings {
        reading.found.insert(at(0, 500), StoredMessage::Ours(0));
        reading.writers = writers([3, 4]);
    }
    let verdict = case.judge();
    assert!(verdict.good, "{:?}", verdict.wrong);
    assert_eq!(verdict.rounds[0].resent, [at(0, 500)]);
    assert_eq!(verdict.rounds[0].duplicates, []);

    // With the same producer ID and epoch, the broker must deduplicate the message.
    case.readings[1].writers = writers([3, 3]);
    case.assert_only_problem("reading 2: 1 messages are duplicated: 0-500");
    // A duplicate whose producer is unknown also counts against the cluster.
    case.readings[1].writers.remove(&at(0, 0));
    case.assert_only_problem("reading 2: 1 messages are duplicated: 0-500");
}

#[test]
fn ack_with_wrong_offset_is_reported_as_loss() {
    let mut case = Case::good();
    for entry in &mut case.record.entries {
        if let LoadRecordEntry::Ack { o, s: 299, .. } = entry {
            *o += 1000;
        }
    }
    let verdict = case.judge();
    assert_eq!(
        verdict.wrong,
        [
            "reading 1: 1 acknowledged messages are lost: 1-1149",
            "reading 2: 1 acknowledged messages are lost: 1-1149",
        ]
    );
}

#[test]
fn two_acks_for_one_offset_are_reported() {
    let mut case = Case::good();
    let (sent, at) = (LOAD_START_MS, LOAD_START_MS + 29_000);
    let again = LoadRecordEntry::Ack {
        p: 0,
        o: 0,
        s: 777,
        sent,
        at,
    };
    case.record.entries.push(again);
    let verdict = case.judge();
    let other = "1 offsets have another message than was acknowledged: 0-0";
    assert_eq!(
        verdict.wrong,
        [
            &format!("reading 1: {other}"),
            &format!("reading 2: {other}"),
            "the consumer did not get 1 acknowledged messages: 0-0",
            "two messages were acknowledged at the same offset: 0-0",
        ]
    );
}

#[test]
fn too_few_acknowledgements_in_a_phase_prove_nothing() {
    let quiet = |p: i32, at: u64| p == 1 && during(at);
    let case =
        Case::good().without(|e| matches!(e, LoadRecordEntry::Ack { p, at, .. } if quiet(*p, *at)));
    case.assert_only_problem(
        "during: a partition acknowledged only 0 messages; the check needs 40",
    );
    let stalls = Case {
        stalls: true,
        ..case
    };
    assert!(
        stalls.judge().good,
        "where the fault stops writes, that is as it should be"
    );
}

#[test]
fn stalled_producer_is_reported_with_its_pause() {
    let mut case = Case::good()
        .without(|e| e.time_ms() > FAULT_WINDOW.from && e.time_ms() < LOAD_START_MS + 30_000);
    case.stalls = true;
    let verdict = case.judge();
    assert_eq!(
        verdict.wrong,
        [
            "after: a partition acknowledged only 0 messages; the check needs 40",
            "after: the consumer read nothing",
        ]
    );
    let whole = verdict.phases.last().unwrap();
    assert_eq!(whole.producer_pause_ms, 20_091);
}

#[test]
fn a_load_that_ended_before_the_fault_did_is_reported() {
    let mut case = Case::good().without(|e| e.time_ms() >= FAULT_WINDOW.to);
    case.least = 1;
    let verdict = case.judge();
    assert_eq!(verdict.wrong.len(), 2, "{:?}", verdict.wrong);
    assert!(verdict.wrong[0].starts_with("after: "));
}

#[test]
fn stalled_reader_is_reported() {
    let late = |at: u64| at >= FAULT_WINDOW.to;
    let case = Case::good().without(|e| matches!(e, LoadRecordEntry::Read { at, .. } if late(*at)));
    case.assert_only_problem("after: the consumer read nothing");
}

#[test]
fn message_skipped_by_reader_is_reported() {
    let case = Case::good().without(|e| matches!(e, LoadRecordEntry::Read { s: Some(44), .. }));
    case.assert_only_problem("the consumer did not get 1 acknowledged messages: 0-22");
}

#[test]
fn a_replica_that_did_not_lead_is_reported() {
    let mut case = Case::good();
    case.readings.pop();
    assert_eq!(
        case.judge().wrong,
        [
            "partition 0 was not read with broker 2 as its leader",
            "partition 1 was not read with broker 1 as its leader",
        ]
    );
    case.readings.clear();
    assert!(!case.judge().good, "nothing read proves nothing");
}

#[test]
fn incomplete_read_is_reported() {
    let mut case = Case::good();
    case.readings[0]
        .trouble
        .push("partition 1 begins at offset 5".to_owned());
    case.assert_only_problem("reading 1: partition 1 begins at offset 5");
    // Unread messages do not count as lost; fully read partitions are still compared.
    case.readings[0].unread.insert(1);
    case.readings[0].found.remove(&at(1, 149));
    assert_eq!(
        case.judge().wrong,
        [
            "reading 1: partition 1 begins at offset 5",
            "partition 1 was not read with broker 2 as its leader",
        ]
    );
    case.readings[0].found.remove(&at(0, 149));
    assert_eq!(case.judge().rounds[0].lost, [at(0, 149)]);
}

#[test]
fn unacknowledged_message_may_be_present_or_absent() {
    let mut case = Case::good();
    let (sent, at) = (LOAD_START_MS, LOAD_START_MS + 15_000);
    for (s, why) in [(400, "timed out"), (401, "timed out"), (402, "refused")] {
        let why = why.to_owned();
        case.record.entries.push(LoadRecordEntry::Unsure {
            p: 0,
            s,
            sent,
            at,
            why,
        });
    }
    for reading in &mut case.readings {
        reading
            .found
            .insert(self::at(0, 150), StoredMessage::Ours(401));
        reading
            .found
            .insert(self::at(0, 151), StoredMessage::Ours(500));
    }
    let verdict = case.judge();
    assert!(verdict.good, "{:?}", verdict.wrong);
    let unsure = verdict.unsure;
    assert_eq!(
        (unsure.present, unsure.absent, unsure.unrecorded),
        (1, 2, 1)
    );
    assert_eq!(unsure.causes["timed out"], 2);
}

#[test]
fn lossy_topic_configs_are_reported() {
    let good = settings::required_settings(3);
    assert_eq!(settings::unsuitable_settings(&good, 3), [""; 0]);
    let with = |key: &str, value: &str| {
        let mut have = good.clone();
        have.insert(key.to_owned(), value.to_owned());
        settings::unsuitable_settings(&have, 3)
    };
    assert_eq!(
        with("min.insync.replicas", "1"),
        ["min.insync.replicas is 1 on the topic, not 2"]
    );
    assert_eq!(with("min.insync.replicas", "3"), [""; 0]);
    assert_eq!(
        with("unclean.leader.election.enable", "true"),
        ["unclean.leader.election.enable is true on the topic, not false"]
    );
    assert_eq!(with("retention.ms", "1000").len(), 1);
    assert_eq!(with("cleanup.policy", "compact").len(), 1);
    assert_eq!(settings::unsuitable_settings(&BTreeMap::new(), 3).len(), 5);
}

/// Removes the offset from one message's acknowledgement, as `DUPLICATE_SEQUENCE_NUMBER` does after
/// a lost response.
fn ack_without_offset(mut case: Case, sequence: u64) -> Case {
    for entry in &mut case.record.entries {
        match entry {
            LoadRecordEntry::Ack { o, s, .. } if *s == sequence => *o = -1001,
            _ => {}
        }
    }
    case
}

#[test]
fn message_acked_without_offset_is_found_in_its_partition() {
    let case = ack_without_offset(ack_without_offset(Case::good(), 7), 9);
    let verdict = case.judge();
    assert_eq!(verdict.wrong, Vec::<String>::new());
    assert_eq!(verdict.acked, 300);
}

#[test]
fn lost_message_acked_without_offset_is_reported() {
    let mut case = ack_without_offset(Case::good(), 7);
    case.readings[0].found.remove(&at(1, 3));
    case.assert_only_problem("reading 1: 1 acknowledged messages are lost: 1-3");
    case.readings[1].found.remove(&at(1, 3));
    let case = case.without(|e| matches!(e, LoadRecordEntry::Read { s: Some(7), .. }));
    let verdict = case.judge();
    let lost = "1 acknowledged messages are lost: 1-?";
    let (first, second) = (&verdict.wrong[0], &verdict.wrong[1]);
    assert_eq!(first, &format!("reading 1: {lost}"));
    assert_eq!(second, &format!("reading 2: {lost}"));
}
