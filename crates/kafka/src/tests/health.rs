//! The health checks on metadata, case by case.

use std::collections::BTreeMap;

use super::{cluster, partition};
use crate::admin::PartitionMetadata;
use crate::health::gates::describe_backlog;
use crate::health::partitions::{
    BrokerReadiness, PartitionState, broker_readiness, partitions_below_min_isr_without,
    partitions_only_in_sync_on, stop_blockers, stop_blockers_of_unhealthy_broker,
    unreplicated_partitions,
};

fn labels(found: &[PartitionState]) -> Vec<String> {
    found
        .iter()
        .map(|s| format!("{}-{}", s.topic, s.partition.index))
        .collect()
}

fn min(n: usize) -> BTreeMap<String, usize> {
    BTreeMap::from([("t".to_owned(), n)])
}

fn offline(mut p: PartitionMetadata, ids: &[i32]) -> PartitionMetadata {
    p.offline = ids.to_vec();
    p
}

#[test]
fn replicas_that_are_offline_or_behind_are_out_of_sync() {
    let cases: &[(PartitionMetadata, &[i32])] = &[
        (partition(0, 1, &[1, 2, 3], &[3, 1, 2]), &[]),
        (partition(0, 1, &[1, 2, 3], &[1, 2]), &[3]),
        // Without a leader, the last ISR member stays listed.
        (partition(0, 0, &[1, 2, 3], &[1]), &[2, 3]),
        (offline(partition(0, 1, &[1, 2, 3], &[1, 2]), &[3]), &[3]),
        // Killed a moment ago: still in the ISR, but already listed as offline.
        (offline(partition(0, 1, &[1, 2, 3], &[1, 2, 3]), &[3]), &[3]),
        (partition(0, 1, &[1], &[1]), &[]),
    ];
    for (p, missing) in cases {
        assert_eq!(p.out_of_sync_replicas(), *missing, "{p:?}");
        assert_eq!(p.is_healthy(), missing.is_empty(), "{p:?}");
    }
}

#[test]
fn topic_with_error_blocks_a_stop() {
    let mut found = cluster(3, &[("t", &[])]);
    found.topics[0].error = 5;
    assert_eq!(stop_blockers(&found, 1).len(), 1);
}

#[test]
fn stop_gate_opens_only_when_all_partitions_are_healthy() {
    let whole = partition(0, 1, &[1, 2, 3], &[3, 2, 1]);
    let closed = [
        partition(1, 2, &[2, 3], &[2]),
        partition(1, 0, &[2, 3], &[2]),
        partition(1, 0, &[2], &[2]),
        offline(partition(1, 2, &[2, 3], &[2, 3]), &[3]),
        partition(1, 2, &[2, 3], &[2, 4]),
    ];
    assert!(stop_blockers(&cluster(3, &[("t", std::slice::from_ref(&whole))]), 1).is_empty());
    for p in closed {
        let blocked = stop_blockers(&cluster(3, &[("t", &[whole.clone(), p.clone()])]), 1);
        assert_eq!(labels(&blocked), ["t-1"], "{p:?}");
    }
}

#[test]
fn only_in_sync_replicas_on_other_live_brokers_count() {
    let found = cluster(
        3,
        &[(
            "t",
            &[
                partition(0, 1, &[1, 2, 3], &[1, 2]),
                partition(1, 0, &[2, 3], &[2]),
                partition(2, 2, &[2], &[2]),
                // Broker 4 is no longer registered.
                partition(3, 0, &[2, 4], &[4]),
                partition(4, 3, &[3, 1], &[3]),
            ],
        )],
    );
    assert_eq!(
        labels(&partitions_only_in_sync_on(&found, 2)),
        ["t-1", "t-2", "t-3"]
    );
    assert_eq!(
        labels(&partitions_only_in_sync_on(&found, 1)),
        Vec::<String>::new()
    );
}

#[test]
fn the_gate_names_the_brokers_own_partitions_first() {
    let found = cluster(
        4,
        &[
            ("a", &[partition(0, 2, &[2, 3], &[2])]),
            ("b", &[partition(0, 1, &[1, 4], &[1])]),
        ],
    );
    let blocked = stop_blockers(&found, 4);
    assert_eq!(labels(&blocked), ["b-0", "a-0"]);
    assert_eq!(
        blocked[0].to_string(),
        "b-0: in sync [1] of [1, 4], leader 1"
    );
    assert!(blocked[0].has_replica_on(4) && !blocked[1].has_replica_on(4));
}

#[test]
fn partitions_with_a_single_replica_are_found() {
    let t = [
        partition(0, 1, &[1, 2, 3], &[1, 2, 3]),
        partition(1, 2, &[2, 3], &[2, 3]),
        partition(2, 3, &[3], &[3]),
        partition(3, 1, &[1, 2, 3], &[1, 2]),
    ];
    let found = cluster(3, &[("t", &t)]);
    assert_eq!(labels(&unreplicated_partitions(&found, 3)), ["t-2"]);
    assert_eq!(
        labels(&unreplicated_partitions(&found, 1)),
        Vec::<String>::new()
    );
}

#[test]
fn a_broker_is_ready_once_it_is_in_sync_everywhere() {
    let found = cluster(
        2,
        &[(
            "t",
            &[
                partition(0, 1, &[1, 2], &[1, 2]),
                partition(1, 1, &[1, 2], &[1]),
            ],
        )],
    );
    assert_eq!(broker_readiness(&found, 1), BrokerReadiness::Ready);
    assert_eq!(broker_readiness(&found, 3), BrokerReadiness::Unregistered);
    let BrokerReadiness::CatchingUp(behind) = broker_readiness(&found, 2) else {
        panic!("it is behind")
    };
    assert_eq!(labels(&behind), ["t-1"]);
}

#[test]
fn unhealthy_broker_may_stop_unless_a_degraded_partition_needs_it() {
    // partition, whether broker 1 may be stopped
    let cases = [
        (
            partition(0, 2, &[1, 2, 3], &[2, 3]),
            true,
            "it is out of it already",
        ),
        (
            partition(0, 2, &[1, 2, 3], &[2]),
            true,
            "nor does it matter how the others are",
        ),
        (
            partition(0, 1, &[1, 2, 3], &[1]),
            true,
            "what it leads is served to nobody",
        ),
        (
            partition(0, 0, &[1, 2, 3], &[1]),
            true,
            "what nobody leads neither",
        ),
        (
            partition(0, 2, &[1, 2, 3], &[1, 2, 3]),
            true,
            "all others have it too",
        ),
        (
            partition(0, 2, &[1, 2, 3], &[1, 2]),
            false,
            "broker 3 is missing",
        ),
        (partition(0, 2, &[2, 3], &[2]), true, "it is not about it"),
    ];
    for (p, may, why) in cases {
        let (blocked, _) =
            stop_blockers_of_unhealthy_broker(&cluster(3, &[("t", std::slice::from_ref(&p))]), 1);
        assert_eq!(blocked.is_empty(), may, "{why}: {p:?}");
    }
    let all = partition(0, 2, &[1, 2, 3], &[1, 2, 3]);
    let (_, others) = stop_blockers_of_unhealthy_broker(&cluster(3, &[("t", &[all])]), 1);
    assert_eq!(
        others.into_iter().collect::<Vec<_>>(),
        [2, 3],
        "they have to live"
    );
}

#[test]
fn stop_must_keep_min_isr() {
    let live = |ids: &[i32]| ids.iter().copied().collect();
    // partition, min ISR, brokers that stop together with broker 1, whether it may be stopped
    let cases: &[(PartitionMetadata, usize, &[i32], bool)] = &[
        (partition(0, 1, &[1, 2, 3], &[1, 2, 3]), 2, &[], true),
        (partition(0, 1, &[1, 2, 3], &[1, 2]), 2, &[], false),
        (partition(0, 2, &[1, 2, 3], &[2, 3]), 2, &[], true),
        (partition(0, 2, &[1, 2, 3], &[2]), 2, &[], false),
        (partition(0, 1, &[1, 2, 3], &[1, 2]), 1, &[], true),
        // No more replicas than the min ISR: waiting would not help.
        (partition(0, 1, &[1, 2], &[1, 2]), 2, &[], true),
        (partition(0, 1, &[1], &[1]), 1, &[], true),
        // Broker 1 stops together with other brokers.
        (partition(0, 1, &[1, 2, 3], &[1, 2, 3]), 2, &[2], false),
        (partition(0, 1, &[1, 2, 3], &[1, 2, 3]), 1, &[2], true),
        (partition(0, 1, &[1, 2, 3], &[1, 2, 3]), 1, &[2, 3], false),
        (partition(0, 1, &[1, 2], &[1, 2]), 2, &[2], false),
        (partition(0, 1, &[1, 2, 4], &[1, 2, 4]), 2, &[3], true),
    ];
    for (p, least, beside, may) in cases {
        let metadata = cluster(4, &[("t", std::slice::from_ref(p))]);
        let short =
            partitions_below_min_isr_without(&metadata, &min(*least), 1, beside, &live(&[2, 3, 4]));
        assert_eq!(short.is_empty(), *may, "{p:?}, {least}, {beside:?}");
    }
    // A broker that is in the ISR but does not respond does not count.
    let p = partition(0, 1, &[1, 2, 3], &[1, 2, 3]);
    let metadata = cluster(3, &[("t", &[p])]);
    assert!(!partitions_below_min_isr_without(&metadata, &min(2), 1, &[], &live(&[2])).is_empty());
}

#[test]
fn a_backlog_names_the_hosts_of_its_leaders() {
    let t = [
        partition(0, 2, &[2, 1], &[2]),
        partition(1, 3, &[3, 1], &[3, 1]),
        partition(2, 2, &[2, 1], &[2]),
        partition(3, 4, &[4, 1], &[4]),
    ];
    let BrokerReadiness::CatchingUp(behind) = broker_readiness(&cluster(4, &[("t", &t)]), 1) else {
        panic!("broker 1 is out of sync");
    };
    let hosts = BTreeMap::from([(1, "pi1"), (2, "pi2"), (3, "pi3")]);
    assert_eq!(
        describe_backlog(&behind, &hosts),
        "catching up with 3 partitions led by pi2, broker 4: t-0: in sync [2] of [2, 1], leader 2"
    );
}
