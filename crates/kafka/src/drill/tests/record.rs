use std::io::Write as _;
use std::sync::atomic::Ordering;
use std::sync::mpsc;

use crate::drill::message::{StoredMessage, identify_message, message_payload};
use sdtd_driver::drill::record::{
    LoadRecord, LoadRecordCounters, LoadRecordEntry, LoadRecordHeader, create_record_file,
    write_entries,
};

fn header() -> LoadRecordHeader {
    LoadRecordHeader::new("abc".to_owned(), "t".to_owned(), 3, (10, 100))
}

fn entries() -> Vec<LoadRecordEntry> {
    let (p, sent, at) = (1, 5, 9);
    let why = "timed out".to_owned();
    vec![
        LoadRecordEntry::Ack {
            p,
            o: 4,
            s: 7,
            sent,
            at,
        },
        LoadRecordEntry::Unsure {
            p,
            s: 8,
            sent,
            at,
            why,
        },
        LoadRecordEntry::Read {
            p,
            o: 4,
            s: Some(7),
            at,
        },
        LoadRecordEntry::Read {
            p,
            o: 5,
            s: None,
            at,
        },
        LoadRecordEntry::End { at: 12 },
    ]
}

#[test]
fn record_round_trips_and_ignores_truncated_last_line() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("record");
    let file = create_record_file(&path, &header()).unwrap();
    let (sender, receiver) = mpsc::channel();
    entries().into_iter().for_each(|e| sender.send(e).unwrap());
    drop(sender);
    let kept = LoadRecordCounters::default();
    write_entries(file, &receiver, &kept).unwrap();
    let counted = [&kept.acked, &kept.unsure, &kept.read].map(|n| n.load(Ordering::SeqCst));
    assert_eq!(counted, [1, 1, 1]);

    let mut file = std::fs::OpenOptions::new()
        .append(true)
        .open(&path)
        .unwrap();
    file.write_all(b"{\"k\":\"ack\",\"p\":2").unwrap();
    let record = LoadRecord::read(&path).unwrap();
    assert_eq!(record.header, header());
    assert_eq!(record.entries, entries());
    assert_eq!(record.end_ms(), 12);

    file.write_all(b"\n").unwrap();
    let error = LoadRecord::read(&path).unwrap_err().to_string();
    assert!(error.starts_with("line 7: "), "{error}");
    assert!(
        create_record_file(&path, &header()).is_err(),
        "an older record stays"
    );
}

#[test]
fn a_record_of_another_format_is_refused() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("record");
    create_record_file(&path, &LoadRecordHeader { v: 9, ..header() }).unwrap();
    let error = LoadRecord::read(&path).unwrap_err().to_string();
    assert_eq!(error, "line 1: format 9 is unknown");
}

#[test]
fn any_change_to_a_payload_is_detected() {
    for size in [0, 100, 500] {
        let whole = message_payload("abc", 2, 41, size);
        assert!(whole.len() >= size);
        let of = |bytes: &[u8]| identify_message(bytes, "abc", 2, size);
        assert_eq!(of(whole.as_bytes()), StoredMessage::Ours(41));
        assert_eq!(
            identify_message(whole.as_bytes(), "abc", 1, size),
            StoredMessage::Foreign
        );
        assert_eq!(
            identify_message(whole.as_bytes(), "xyz", 2, size),
            StoredMessage::OtherRun
        );
        assert_eq!(of(&whole.as_bytes()[1..]), StoredMessage::Foreign);
        assert_eq!(
            of(&whole.as_bytes()[..whole.len() - 1]),
            StoredMessage::Foreign
        );
        let mut torn = whole.into_bytes();
        let last = torn.len() - 2;
        torn[last] ^= 1;
        assert_eq!(of(&torn), StoredMessage::Foreign);
    }
    assert_eq!(identify_message(b"", "abc", 0, 100), StoredMessage::Foreign);
    assert_eq!(
        identify_message(&[0xff, 0], "abc", 0, 100),
        StoredMessage::Foreign
    );
}
