//! Which leaderless partitions qualify for an unclean election.

use sdtd_driver::LeaderlessPartition;

use super::{cluster, partition};
use crate::admin::PartitionMetadata;
use crate::replicas::unclean_election::find_leaderless;

fn find_candidates(
    p: PartitionMetadata,
    index: Option<i32>,
) -> Result<Vec<LeaderlessPartition>, String> {
    let mut live = cluster(3, &[("velib", &[partition(0, 1, &[1, 2], &[1]), p])]);
    // Broker 3 is dead.
    live.brokers.retain(|broker| broker.id != 3);
    find_leaderless(&live, "velib", index).map_err(|problem| problem.cause)
}

fn without_leader(replicas: &[i32], isr: &[i32]) -> PartitionMetadata {
    PartitionMetadata {
        leader: None,
        ..partition(1, 3, replicas, isr)
    }
}

#[test]
fn first_live_replica_is_the_unclean_candidate() {
    let found = find_candidates(without_leader(&[3, 2, 1], &[3]), None).unwrap();
    assert_eq!(found.len(), 1, "the other one is led");
    let leaderless = &found[0];
    assert_eq!(
        (leaderless.index, leaderless.next, &leaderless.last[..]),
        (1, 2, &[3][..])
    );
    // Stale metadata may still name the dead broker as the leader.
    let found = find_candidates(partition(1, 3, &[3, 1], &[3]), Some(1)).unwrap();
    assert_eq!(found[0].next, 1);
    // The ISR may be empty (KIP-966).
    assert_eq!(
        find_candidates(without_leader(&[3, 1], &[]), None).unwrap()[0].next,
        1
    );
}

#[test]
fn unneeded_or_impossible_election_is_refused() {
    for (p, index, why) in [
        (without_leader(&[3, 2], &[3]), Some(0), "velib-0 by 1"),
        (partition(1, 2, &[3, 2], &[2]), None, "velib-1 by 2"),
        (
            without_leader(&[3, 2], &[3, 2]),
            None,
            "broker 2 is alive and in sync",
        ),
        (
            without_leader(&[3], &[3]),
            None,
            "none of its brokers [3] is alive",
        ),
        (
            without_leader(&[3, 2], &[3]),
            Some(7),
            "no partition velib-7",
        ),
    ] {
        let refused = find_candidates(p, index).expect_err(why);
        assert!(refused.contains(why), "{refused}");
    }
}
