//! Tests of alerts, the timeline and Prometheus metrics, on synthetic snapshots.

use std::time::Duration;

use sdtd_driver::PartitionInfo;
use sdtd_driver::messaging::{BrokerAddress, TopicPartition};
use sdtd_run::verify::InstanceStatus;

use crate::*;

/// Returns a healthy cluster: two hosts with a broker each, one partition, and a group that keeps
/// up with its topic.
fn healthy_snapshot() -> ClusterSnapshot {
    let state = DeploymentState {
        is_deployed: true,
        drift: Drift::Compared(Vec::new()),
        ..DeploymentState::default()
    };
    let mut snapshot = ClusterSnapshot {
        state: StateEvidence::Known(state.into()),
        ..ClusterSnapshot::default()
    };
    for (id, host) in [(1, "a"), (2, "b")] {
        let instance = format!("bus.broker@{host}");
        snapshot.hosts.push(HostSnapshot {
            name: host.parse().unwrap(),
            usage: Some(HostUsage {
                disk_free_bytes: Some(390 << 20),
                disk_size_bytes: 1000 << 20,
                ..HostUsage::default()
            }),
            cpu_history: vec![1.0, 0.2],
            usage_age: Duration::ZERO,
        });
        snapshot.instances.push(InstanceSnapshot {
            id: instance.parse().unwrap(),
            process: Some(ProcessUsage {
                state: ProcessState::Running,
                ..ProcessUsage::default()
            }),
            metrics: [("latency".to_owned(), 5.0)].into(),
            limits: [("latency".to_owned(), 5.0)].into(),
            exported: [("bus_size".to_owned(), 7.0)].into(),
            status: Some(InstanceStatus {
                is_healthy: true,
                role: "follower".to_owned(),
                ..InstanceStatus::default()
            }),
            diagnosis: None,
        });
        snapshot.brokers.push(BrokerAddress {
            id,
            instance: instance.parse().unwrap(),
            address: host.to_owned(),
            port: 1,
        });
    }
    snapshot.topics.push(TopicSnapshot {
        name: "clicks".to_owned(),
        is_internal: false,
        messages: Some(90),
        messages_per_s: Some(3.0),
        disk_bytes: None,
        min_in_sync: None,
        partitions: vec![PartitionSnapshot {
            info: PartitionInfo {
                index: 0,
                leader: Some(2),
                replicas: vec![1, 2],
                in_sync: vec![1, 2],
            },
            is_healthy: true,
            offsets: Some(10..100),
            messages_per_s: Some(3.0),
        }],
    });
    snapshot.groups.push(GroupSnapshot {
        name: "a \"shop\"\n".to_owned(),
        state: "Stable".to_owned(),
        members: Vec::new(),
        lag: Some(4),
        read_per_s: None,
        written_per_s: None,
        catch_up_s: Some(0.0),
        partitions: vec![GroupPartition {
            is_beyond_end: false,
            id: TopicPartition::new("clicks", 0),
            committed: Some(96),
            end: Some(100),
            lag: Some(4),
            read_per_s: None,
        }],
    });
    snapshot
}

fn set_state(snapshot: &mut ClusterSnapshot, state: ProcessState) {
    snapshot.instances[0].process.as_mut().unwrap().state = state;
}

fn set_free_space(snapshot: &mut ClusterSnapshot, free_mb: u64) {
    snapshot.hosts[0].usage.as_mut().unwrap().disk_free_bytes = Some(free_mb << 20);
}

/// Returns the sentences of the alerts after a change of the healthy cluster.
fn sentences_after(change: impl FnOnce(&mut ClusterSnapshot)) -> Vec<String> {
    let (mut snapshot, mut tracker) = (healthy_snapshot(), FindingTracker::default());
    change(&mut snapshot);
    tracker.add_snapshot(&snapshot, 0);
    tracker
        .current_findings()
        .iter()
        .map(|alert| alert.sentence())
        .collect()
}

#[test]
fn causes_come_first_and_hide_their_symptoms() {
    assert_eq!(sentences_after(|_| {}), [""; 0]);
    let unhealthy = Some(InstanceStatus::unavailable("out of sync"));
    let sentences = sentences_after(|snapshot| snapshot.instances[1].status = unhealthy.clone());
    assert_eq!(sentences, ["bus.broker@b is not healthy"]);
    let sentences = sentences_after(|snapshot| {
        set_state(snapshot, ProcessState::Frozen);
        snapshot.instances[1].status = unhealthy;
    });
    assert_eq!(
        sentences,
        [
            "bus.broker@a is frozen",
            "Partitions with a replica out of sync: 1"
        ]
    );
    let sentences = sentences_after(|snapshot| {
        set_state(snapshot, ProcessState::Down);
        snapshot.hosts[0].usage_age = Duration::from_millis(2500);
    });
    assert_eq!(
        sentences,
        [
            "a does not answer",
            "Partitions with a replica out of sync: 1"
        ]
    );
}

#[test]
fn values_beyond_their_limits_raise_alerts() {
    let sentences = sentences_after(|snapshot| {
        snapshot.instances[0].metrics["latency"] = 5.1;
        snapshot.hosts[1].cpu_history = vec![1.0, 0.8];
        set_free_space(snapshot, 140);
    });
    let expected = [
        "The data disk of a is filling up: 14% is free",
        "A metric of bus.broker@a is above its limit",
        "The CPU of b is 90% busy",
    ];
    assert_eq!(sentences, expected);
}

#[test]
fn an_overdue_backup_is_an_alert_and_a_metric_and_outlasts_dead_hosts() {
    let (mut snapshot, mut tracker) = (healthy_snapshot(), FindingTracker::default());
    assert!(!format_metrics(&snapshot, &[], 0).contains("sdtd_backup"));
    for usage in snapshot.hosts.iter_mut().flat_map(|host| &mut host.usage) {
        let record = sdtd_plan::BackupRecord::from_lines("1000", "every 3600 since 5");
        usage.deadlines.backups = Some(record);
    }

    snapshot.hosts[1].usage.as_mut().unwrap().is_locked = true;
    tracker.add_snapshot_for_alerts(&snapshot, 11_800);
    let [alert] = tracker.current_findings() else {
        panic!("{tracker:?}")
    };
    let cause = "the last complete backup was made 3 hours ago, and one is due every 60 min";
    assert_eq!(alert.cause, cause);
    let metrics = format_metrics(&snapshot, tracker.current_findings(), 11_800);
    assert!(metrics.contains("\nsdtd_backup_overdue 1\n"));

    assert!(!alert.is_undecidable_in(&snapshot));
    snapshot.hosts[0].usage = None;
    assert!(alert.is_undecidable_in(&snapshot));
}

#[test]
fn a_restart_loop_is_one_alert() {
    let (mut snapshot, mut tracker) = (healthy_snapshot(), FindingTracker::default());
    snapshot.instances[0].status = Some(InstanceStatus::unavailable("port is closed"));
    for (time, state) in [
        (100, ProcessState::Down),
        (130, ProcessState::Running),
        (160, ProcessState::Down),
    ] {
        set_state(&mut snapshot, state);
        tracker.add_snapshot(&snapshot, time);
    }
    let alert = &tracker.current_findings()[0];
    assert!(alert.has_lasted(60, 160) && !alert.has_lasted(61, 160));
    snapshot = healthy_snapshot();
    assert!(!alert.is_undecidable_in(&snapshot));
    snapshot.instances[0].status = None;
    assert!(alert.is_undecidable_in(&snapshot));
}

#[test]
fn the_alerts_that_version_1_0_0_has_stored_stay_open() {
    let alert = r#"{"kind":"HostDown","subject":"a","host":"a","value":0,"cause":"","since":5}"#;
    let tracker = format!(
        r#"{{"alerts":[{alert}],"free_space":{{"a":[[5,9]]}},"lag_baselines":{{}},"stalls":{{}}}}"#
    );
    let text = format!(r#"{{"tracker":{tracker},"open":[{alert}]}}"#);

    let memory: WatchMemory = serde_json::from_str(&text).unwrap();

    assert_eq!(memory.open.0[0].key(), "Outage a");
    assert_eq!(memory.tracker.current_findings()[0].since, 5);
}

#[test]
fn free_disk_space_is_extrapolated_after_half_an_hour() {
    let (mut snapshot, mut tracker) = (healthy_snapshot(), FindingTracker::default());
    for (time, free, count) in [(0, 390, 0), (1000, 380, 0), (2000, 370, 1), (5000, 369, 0)] {
        set_free_space(&mut snapshot, free);
        tracker.add_snapshot(&snapshot, time);
        assert_eq!(tracker.current_findings().len(), count, "at {time}");
    }
}

/// Returns the times at which a group's lag alert fires or resolves, while 10 messages per second
/// are produced for 5 hours.
fn list_lag_changes(step_s: usize, committed_at: fn(i64) -> i64) -> Vec<i64> {
    let (mut snapshot, mut tracker, mut changes) =
        (healthy_snapshot(), FindingTracker::default(), Vec::new());
    for time in (0..18_000).step_by(step_s) {
        snapshot.groups[0].lag = Some(time * 10 - committed_at(time));
        snapshot.groups[0].partitions[0].end = Some(time * 10);
        tracker.add_snapshot(&snapshot, time as u64);
        let is_firing = tracker
            .current_findings()
            .iter()
            .any(|alert| alert.has_lasted(900, time as u64));
        changes.extend((is_firing != (changes.len() % 2 == 1)).then_some(time));
    }
    changes
}

#[test]
fn a_running_group_that_is_stuck_in_one_partition_falls_behind() {
    let mut snapshot = healthy_snapshot();
    let group = &mut snapshot.groups[0];
    group.members.push(sdtd_driver::messaging::GroupMember {
        id: String::new(),
        client: String::new(),
        address: String::new(),
        partitions: Vec::new(),
    });
    group.partitions.push(GroupPartition {
        is_beyond_end: false,
        id: TopicPartition::new("clicks", 1),
        committed: None,
        end: Some(2500),
        lag: Some(2500),
        read_per_s: None,
    });
    group.lag = Some(2504);

    let mut tracker = FindingTracker::default();
    for time in (0..=900).step_by(300) {
        let busy = &mut snapshot.groups[0].partitions[0];
        busy.committed = Some(time * 100);
        busy.end = Some(time * 100 + 4);
        tracker.add_snapshot(&snapshot, time as u64);
    }

    let mut alerts = tracker.current_findings().iter();
    assert!(alerts.any(|alert| alert.value == 2504 && alert.has_lasted(900, 900)));
}

#[test]
fn lag_alert_is_independent_of_commit_and_poll_intervals() {
    for step_s in [5, 307] {
        assert_eq!(
            list_lag_changes(step_s, |time| time / 30 * 300),
            [0; 0],
            "it keeps up"
        );
        assert_eq!(
            list_lag_changes(step_s, |time| time / 30 * 240).len(),
            1,
            "it reads 80 %"
        );
        let changes = list_lag_changes(step_s, |time| if time < 5000 { 0 } else { time * 10 });
        assert!(
            matches!(changes[..], [900..1600, 5000..5400]),
            "it pauses: {changes:?}"
        );
    }
}

#[test]
fn timeline_is_bounded_and_records_stops_elections_and_gaps() {
    let (mut snapshot, mut timeline) = (healthy_snapshot(), ClusterTimeline::default());
    (0..1000).for_each(|time| timeline.add_snapshot(&snapshot, time));
    assert_eq!(
        (timeline.points.len(), timeline.transitions.len()),
        (900, 0)
    );
    assert_eq!(
        (timeline.points[0].messages, timeline.points[0].lag),
        (Some(3), Some(4))
    );
    set_state(&mut snapshot, ProcessState::Down);
    snapshot.instances[1].status.as_mut().unwrap().role = "leader".to_owned();
    snapshot
        .missing
        .extend(snapshot.brokers.iter().map(|broker| MissingSource {
            source: broker.instance.to_string(),
            cause: String::new(),
            silent_for_s: None,
            silence: Silence::Outage,
        }));
    timeline.add_snapshot(&snapshot, 1000);
    let kinds = timeline
        .transitions
        .iter()
        .map(|transition| transition.kind)
        .collect::<Vec<_>>();
    assert_eq!(kinds, [TransitionKind::Stopped, TransitionKind::Role]);
    assert_eq!(
        (timeline.points[899].messages, timeline.points[899].lag),
        (None, None)
    );
}

#[test]
fn metrics_use_exporter_names_and_omit_unknown_values() {
    let text = format_metrics(&healthy_snapshot(), &[], 0);
    for line in [
        "bus_brokers 2",
        r#"bus_broker_info{address="b:1",id="2"} 1"#,
        r#"bus_topic_partition_current_offset{partition="0",topic="clicks"} 100"#,
        r#"bus_topic_partition_leader_is_preferred{partition="0",topic="clicks"} 0"#,
        r#"bus_consumergroup_lag_sum{consumergroup="a \"shop\"\n",topic="clicks"} 4"#,
        r#"bus_size{member="bus.broker@a",host="a"} 7"#,
    ] {
        assert!(
            text.lines().any(|found| found == line),
            "no {line} in\n{text}"
        );
    }
    assert_eq!(text.matches("# TYPE sdtd_host_up gauge").count(), 1);
    assert!(!text.contains("topic_disk_bytes"), "{text}");
}
