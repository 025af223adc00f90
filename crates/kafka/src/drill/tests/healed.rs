use std::collections::BTreeMap;

use crate::admin::{
    BrokerMetadata, ClusterMetadata, ConfigEntry, ConfigResource, ConfigSource,
    OngoingReassignment, PartitionMetadata, TopicMetadata,
};
use crate::drill::healed::{ClusterSnapshot, find_cluster_problems};

const NOW_SECONDS: u64 = 0x0123_5000;

fn view() -> ClusterMetadata {
    let broker = |id: i32| BrokerMetadata {
        id,
        host: format!("b{id}"),
        port: 9092,
        rack: None,
    };
    let partition = PartitionMetadata {
        index: 0,
        leader: Some(1),
        replicas: vec![1, 2],
        isr: vec![1, 2],
        offline: Vec::new(),
    };
    ClusterMetadata {
        cluster_id: None,
        controller: Some(2),
        brokers: vec![broker(1), broker(2)],
        topics: vec![TopicMetadata {
            name: "t".to_owned(),
            partitions: vec![partition],
            ..TopicMetadata::default()
        }],
    }
}

fn healthy_snapshot() -> ClusterSnapshot {
    ClusterSnapshot {
        expected: vec![1, 2],
        views: [(1, view()), (2, view())].into(),
        controllers: [Some(2)].into(),
        now: NOW_SECONDS,
        ..ClusterSnapshot::default()
    }
}

fn setting(name: &str, value: &str, source: ConfigSource) -> Vec<ConfigEntry> {
    vec![ConfigEntry {
        name: name.to_owned(),
        value: Some(value.to_owned()),
        source,
    }]
}

#[test]
fn healthy_cluster_has_no_problems() {
    let mut state = healthy_snapshot();
    let rate = "leader.replication.throttled.rate";
    // A throttle from the defaults or from the broker's file is not a leftover.
    let usual = setting(rate, "9223372036854775807", ConfigSource::Default);
    state.configs = [(ConfigResource::Broker(1), usual)].into();
    assert_eq!(find_cluster_problems(&state), [""; 0]);
}

#[test]
fn leftover_throttles_are_reported() {
    let mut state = healthy_snapshot();
    let rate = "follower.replication.throttled.rate";
    let list = "leader.replication.throttled.replicas";
    let (topic, all) = (
        ConfigResource::Topic("t".to_owned()),
        ConfigResource::AllBrokers,
    );
    state.configs = BTreeMap::from([
        (topic, setting(list, "0:1", ConfigSource::Topic)),
        (
            ConfigResource::Broker(1),
            setting(rate, "1000", ConfigSource::Broker),
        ),
        (all, setting(rate, "2000", ConfigSource::AllBrokers)),
    ]);
    assert_eq!(
        find_cluster_problems(&state),
        [
            "a throttle was not removed: topic t: leader.replication.throttled.replicas = 0:1 (set on the topic)",
            "a throttle was not removed: broker 1: follower.replication.throttled.rate = 1000 (set on the broker)",
            "a throttle was not removed: all brokers: follower.replication.throttled.rate = 2000 (set for all brokers)",
        ]
    );
}

#[test]
fn unhealthy_partitions_are_reported_per_broker() {
    let mut state = healthy_snapshot();
    let seen = state.views.get_mut(&2).unwrap();
    seen.topics[0].partitions[0].isr = vec![1];
    let wrong = find_cluster_problems(&state);
    assert_eq!(
        wrong,
        [
            "1 partitions are not in sync according to broker 2: t-0: in sync [1] of [1, 2], leader 1"
        ]
    );
    let seen = state.views.get_mut(&2).unwrap();
    seen.topics[0].partitions[0].leader = None;
    assert!(find_cluster_problems(&state)[0].ends_with("no leader"));
}

#[test]
fn missing_broker_is_reported() {
    let mut state = healthy_snapshot();
    state.views.remove(&2);
    state.views.get_mut(&1).unwrap().brokers.pop();
    assert_eq!(
        find_cluster_problems(&state),
        [
            "broker 1 reports that broker 2 is not registered",
            "broker 2 does not answer",
        ]
    );
}

#[test]
fn two_controllers_or_none_are_reported() {
    let mut state = healthy_snapshot();
    state.controllers = [Some(1), Some(2)].into();
    assert_eq!(
        find_cluster_problems(&state),
        ["the brokers do not agree on one controller: 1, 2"]
    );
    state.controllers = [None].into();
    assert_eq!(
        find_cluster_problems(&state),
        ["the brokers do not agree on one controller: none"]
    );
    state.controllers.clear();
    assert_eq!(find_cluster_problems(&state).len(), 1);
}

#[test]
fn ongoing_moves_lagging_voters_and_old_probe_topics_are_reported() {
    let mut state = healthy_snapshot();
    state.moves.push(OngoingReassignment {
        topic: "t".to_owned(),
        partition: 0,
        replicas: vec![1, 2, 3],
        adding: vec![3],
        removing: Vec::new(),
    });
    state.quorum = Some("controller 3 lags by 5 s".to_owned());
    // The second topic may still be in use, and the third is left to the next probe's cleanup.
    for name in [
        "__sdtd_probe_0123456789abcdef",
        "__sdtd_probe_01234fff89abcdef",
        "__sdtd_probe_01234d0089abcdef",
    ] {
        let probe = TopicMetadata {
            name: name.to_owned(),
            ..TopicMetadata::default()
        };
        state.views.get_mut(&1).unwrap().topics.push(probe);
    }
    assert_eq!(
        find_cluster_problems(&state),
        [
            "controller 3 lags by 5 s",
            "t-0 is still being moved",
            "the probe topic __sdtd_probe_0123456789abcdef was not removed",
        ]
    );
}
