//! Compatibility with the records of unfinished moves that version 0.1.0 wrote on hosts, before
//! changes had a tag.

use sdtd_driver::ReplicaPlacement;
use sdtd_plan_model::{
    MoveRecordLine, MovesByRole, ReplicaChange, ResourceChange, RoleMoves, ServiceChange,
    format_move_records, parse_move_records,
};

use super::moves::Bench;
use crate::driver::KafkaDriver;

/// Real records of three runs: a raised replication factor on three brokers, a cancellation, and a
/// member that starts empty.
const RECORDED_MOVES: &str = include_str!("recorded-moves-0.1.0.jsonl");

fn replicas(change: &ResourceChange) -> &ReplicaChange {
    match &change.change {
        ServiceChange::Replicas(change) => change,
        other => panic!("{other:?}"),
    }
}

#[test]
fn all_changes_of_version_0_1_are_parsed() {
    let lines = parse_move_records(RECORDED_MOVES);
    let counts = lines
        .iter()
        .map(|l| (l.changes.len(), l.refill.len(), l.reinitialized.len()));
    assert_eq!(
        counts.collect::<Vec<_>>(),
        [(4, 0, 0), (0, 0, 1), (1, 3, 1)]
    );
    let changes = lines
        .iter()
        .flat_map(|line| line.changes.iter().chain(&line.refill));
    for change in changes {
        // The recorded text was generated from the same data, in the old wording.
        let text = replicas(change).to_string();
        let waits = change
            .text
            .starts_with("wait for all copies of 1 partition to be back");
        let reworded = change
            .text
            .replace("limit what is sent", "throttle replication")
            .replace("take off the limits of speed", "remove the throttles")
            .replace("call off what is under way", "cancel the reassignment")
            .replace("put the leaders", "elect the preferred leaders")
            .replace(" back", "")
            .replace(" 1 topics", " 1 topic")
            .replace("copies of", "replicas of");
        assert!(waits || text == reworded, "{text}: {}", change.text);
    }
}

#[test]
fn old_records_round_trip_through_current_format() {
    let lines = parse_move_records(RECORDED_MOVES);
    let moves = |line: &MoveRecordLine| {
        let moves = RoleMoves {
            changes: line.changes.clone(),
            refill: line.refill.clone(),
            reinitialized: line.reinitialized.clone(),
            ..RoleMoves::default()
        };
        (line.role.clone(), moves)
    };
    let moves: MovesByRole = lines.iter().map(moves).collect();
    let written = format_move_records(&moves);
    assert!(written.contains(r#""change":{"replicas":{"move":"#) && !written.contains("spread"));
    assert_eq!(parse_move_records(&written), lines);
}

#[tokio::test(start_paused = true)]
async fn old_moves_are_canceled_and_their_throttles_removed() {
    let bench = Bench::new();
    let lines = parse_move_records(RECORDED_MOVES);
    bench.set(
        "topic velib",
        super::moves::LEADER_THROTTLED_REPLICAS,
        "0:1,1:2,1:3,2:3",
    );
    bench.set("broker 1", super::moves::SENDING_RATE, "1048576");
    let cancellation = bench.with("replicas", async |call| {
        KafkaDriver.plan_cancellation(call, &lines[0].changes)
    });
    bench.apply(&cancellation.await.unwrap()).await.unwrap();
    assert!(bench.limits().is_empty(), "{:?}", bench.limits());
}

#[test]
fn an_unknown_change_does_not_hide_the_rest_of_its_line() {
    let later = RECORDED_MOVES.replace(r#"{"call-off":"#, r#"{"something-new":"#);
    let lines = parse_move_records(&later);
    assert_eq!((lines[2].changes.len(), lines[2].refill.len()), (0, 3));
    assert_eq!(lines[2].reinitialized.len(), 1);
}
