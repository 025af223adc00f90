//! Replication throttles: set before a move, removed from each replica once it has caught up, and
//! left alone if another tool has set them.

use std::collections::BTreeMap;

use sdtd_driver::ReplicaPlacement;
use sdtd_plan_model::ResourceChange;

use super::moves::{Bench, FOLLOWER_THROTTLED_REPLICAS, LEADER_THROTTLED_REPLICAS, SENDING_RATE};
use crate::driver::KafkaDriver;

#[tokio::test(start_paused = true)]
async fn throttle_is_set_before_move_and_removed_afterwards() {
    let bench = Bench::new();
    let changes = bench.planned(Some(1 << 20)).await;
    assert!(
        changes[0].text.contains("at most 1024 KiB/s"),
        "{}",
        changes[0].text
    );
    bench.apply(&changes[0]).await.unwrap();
    let operations = bench.operations();
    let at = |word: &str| {
        operations
            .iter()
            .position(|line| line.contains(word))
            .unwrap()
    };
    assert!(
        at("broker 1: leader.replication.throttled.rate=1048576") < at("move velib-1"),
        "{operations:?}"
    );
    assert!(
        at(&format!("velib: {LEADER_THROTTLED_REPLICAS}=1:2,1:3,2:3")) < at("move velib-1"),
        "{operations:?}"
    );
    assert!(
        at(&format!("velib: {FOLLOWER_THROTTLED_REPLICAS}=1:1,2:1")) < at("move velib-1"),
        "{operations:?}"
    );
    assert!(
        at("move velib-1") < at(&format!("velib: no {LEADER_THROTTLED_REPLICAS}")),
        "{operations:?}"
    );
    assert_eq!(bench.limits(), BTreeMap::new());
}

#[tokio::test(start_paused = true)]
async fn caught_up_replica_is_unthrottled_while_others_copy() {
    let bench = Bench::new();
    bench.sim.lock().unwrap().hangs = Some(2);
    let changes = bench.planned(Some(1 << 20)).await;
    let error = bench.apply(&changes[0]).await.unwrap_err();
    assert!(error.contains("velib-2"), "{error}");
    let operations = bench.operations();
    let set = operations
        .iter()
        .filter(|line| line.contains(FOLLOWER_THROTTLED_REPLICAS));
    let set: Vec<&str> = set.map(|line| line.rsplit('=').next().unwrap()).collect();
    // velib-1 has caught up, velib-2 never does. The list is rewritten only once.
    assert_eq!(set, ["1:1,2:1", "2:1"], "{operations:?}");
}

#[tokio::test(start_paused = true)]
async fn foreign_throttles_are_kept() {
    let bench = Bench::new();
    bench.set("topic velib", LEADER_THROTTLED_REPLICAS, "0:1");
    bench.set("topic velib", FOLLOWER_THROTTLED_REPLICAS, "*");
    bench.set("broker 1", SENDING_RATE, "77");
    let before = bench.limits();
    let changes = bench.planned(Some(1 << 20)).await;
    bench.apply(&changes[0]).await.unwrap();
    assert_eq!(bench.limits(), before);
    let operations = bench.operations();
    assert!(
        operations.contains(&format!(
            "topic velib: {LEADER_THROTTLED_REPLICAS}=0:1,1:2,1:3,2:3"
        )),
        "{operations:?}"
    );
    assert!(
        !operations
            .iter()
            .any(|line| line.starts_with("broker 1: leader")),
        "{operations:?}"
    );
    assert!(
        !operations
            .iter()
            .any(|line| line.contains(FOLLOWER_THROTTLED_REPLICAS)),
        "{operations:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn cleanup_removes_throttles_of_recorded_changes() {
    let bench = Bench::new();
    let without = bench.planned(None).await;
    let none = bench
        .with("replicas", async |call| {
            KafkaDriver.plan_throttle_removal(call, &without)
        })
        .await;
    assert_eq!(none, None);
    let changes = bench.planned(Some(1 << 20)).await;
    let sweep = bench
        .with("replicas", async |call| {
            KafkaDriver.plan_throttle_removal(call, &changes)
        })
        .await;
    bench.set("topic velib", FOLLOWER_THROTTLED_REPLICAS, "1:1,2:1");
    bench.set("broker 1", SENDING_RATE, "1048576");
    bench.apply(&sweep.unwrap()).await.unwrap();
    assert_eq!(bench.limits(), BTreeMap::new());
}

#[tokio::test(start_paused = true)]
async fn cleanup_removes_rates_of_all_interrupted_runs() {
    let bench = Bench::new();
    let (first, second) = (
        bench.planned(Some(2000)).await,
        bench.planned(Some(8000)).await,
    );
    // The second run was interrupted before it could remove the first run's throttle.
    let sweep = async |of: &[ResourceChange]| {
        let of = of.to_vec();
        let sweep = bench.with("replicas", async |call| {
            KafkaDriver.plan_throttle_removal(call, &of)
        });
        sweep.await.expect("limits")
    };
    let left = [vec![sweep(&first).await], second].concat();
    bench.set("broker 1", SENDING_RATE, "2000");
    bench.set("broker 2", SENDING_RATE, "8000");
    bench.set("broker 3", SENDING_RATE, "77");
    bench.apply(&sweep(&left).await).await.unwrap();
    let foreign_rate = BTreeMap::from([(format!("broker 3 {SENDING_RATE}"), "77".to_owned())]);
    assert_eq!(bench.limits(), foreign_rate);
}
