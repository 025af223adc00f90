//! The last 15 minutes of a cluster: a point of each chart for each second, and the restarts and
//! elections.

use std::collections::{BTreeMap, VecDeque};

use serde::Serialize;

use sdtd_model::id::InstanceId;

use crate::cluster_snapshot::{ClusterSnapshot, InstanceSnapshot};
use crate::host_usage::{HostUsage, ProcessState};

/// The number of points that are kept.
const POINT_CAPACITY: usize = 900;
/// The number of topics whose rates are kept.
const TOPIC_CAPACITY: usize = 200;
/// The number of events that are kept.
const EVENT_CAPACITY: usize = 100;

/// The values of all charts in one second; `None` where they are unknown.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct ChartPoint {
    /// The time in seconds since 1970.
    pub time: u64,
    /// The new messages per second in non-internal partitions whose leaders respond.
    pub messages: Option<u64>,
    /// The sum of the lags of all groups; `None` if one of them is unknown.
    pub lag: Option<i64>,
    /// The bytes per second that all hosts receive.
    pub network: Option<u64>,
    /// The bytes per second that all hosts write to their data disks.
    pub written: Option<u64>,
    /// The percentage of the busiest CPU.
    pub cpu: Option<u64>,
    /// The percentage of the busiest data disk.
    pub disk: Option<u64>,
}

impl ChartPoint {
    /// Computes the values of all charts from a snapshot that was taken at `time`.
    #[must_use]
    pub fn of_snapshot(snapshot: &ClusterSnapshot, time: u64) -> Self {
        let has_broker = snapshot.brokers.iter().any(|broker| {
            snapshot
                .find_silence_cause(&broker.instance.to_string())
                .is_none()
        });

        let topics = snapshot.topics.iter().filter(|topic| !topic.is_internal);
        let partitions = topics.flat_map(|topic| &topic.partitions);
        let messages: f64 = partitions
            .filter_map(|partition| partition.messages_per_s)
            .sum();

        let mut lags = snapshot
            .groups
            .iter()
            .filter(|group| {
                group
                    .partitions
                    .iter()
                    .any(|partition| partition.committed.is_some())
            })
            .map(|group| group.lag);
        let lag = lags.try_fold(0, |sum, lag| Some(sum + lag?));

        Self {
            time,
            messages: has_broker.then_some(messages.round() as u64),
            lag: lag.filter(|_| has_broker && snapshot.has_all_groups()),
            network: combine_hosts(snapshot, |usage| usage.received_bytes_per_s, |a, b| a + b),
            written: combine_hosts(snapshot, |usage| usage.disk_write_bytes_per_s, |a, b| a + b),
            cpu: combine_hosts(snapshot, |usage| usage.cpu * 100.0, f64::max),
            disk: combine_hosts(snapshot, |usage| usage.disk_busy * 100.0, f64::max),
        }
    }
}

/// Combines one value of each responding host; `None` if no host responds.
fn combine_hosts(
    snapshot: &ClusterSnapshot,
    value_of: fn(&HostUsage) -> f64,
    combine: fn(f64, f64) -> f64,
) -> Option<u64> {
    let usages = snapshot.hosts.iter().flat_map(|host| &host.usage);
    usages
        .map(value_of)
        .reduce(combine)
        .map(|value| value.round() as u64)
}

/// What can happen to an instance between two snapshots.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum TransitionKind {
    /// The instance's processes run again.
    Started,
    /// The instance's processes have exited.
    Stopped,
    /// The instance's processes were stopped by a signal.
    Frozen,
    /// The instance's host has stopped responding.
    Lost,
    /// The instance has a new role, as after an election.
    Role,
}

impl TransitionKind {
    /// All kinds of instance transitions.
    pub const ALL: [Self; 5] = [
        Self::Started,
        Self::Stopped,
        Self::Frozen,
        Self::Lost,
        Self::Role,
    ];

    /// Returns the message template, with `{subject}` for the instance and `{role}` for its new
    /// role.
    #[must_use]
    pub fn sentence(self) -> &'static str {
        match self {
            Self::Started => "{subject} runs again",
            Self::Stopped => "{subject} went down",
            Self::Frozen => "{subject} froze",
            Self::Lost => "{subject} is out of reach",
            Self::Role => "{subject} is now {role}",
        }
    }
}

/// A change of an instance's state or role, with its time.
#[derive(Debug, Clone)]
pub struct InstanceTransition {
    /// The Unix time at which the transition was observed.
    pub time: u64,
    /// How the instance's state or role changed.
    pub kind: TransitionKind,
    /// The instance whose state or role changed.
    pub instance: InstanceId,
    /// The instance's last known role.
    pub role: String,
}

/// Ring buffers of chart points and of the transitions of instances.
#[derive(Debug, Default)]
pub struct ClusterTimeline {
    /// The timeline's chart points, the oldest first.
    pub points: VecDeque<ChartPoint>,
    /// The new messages per second of each topic at the times of the last points, the oldest first.
    topic_rates: BTreeMap<String, VecDeque<Option<f32>>>,
    /// The transitions, the oldest first.
    pub transitions: VecDeque<InstanceTransition>,
    /// The last state and the last known role of each instance.
    previous: BTreeMap<InstanceId, (Option<ProcessState>, String)>,
}

impl ClusterTimeline {
    /// Adds the transitions since the last snapshot, and at most one chart point per second.
    pub fn add_snapshot(&mut self, snapshot: &ClusterSnapshot, time: u64) {
        if self.points.back().is_none_or(|point| point.time < time) {
            self.points
                .push_back(ChartPoint::of_snapshot(snapshot, time));
            self.add_topic_rates(snapshot);
        }

        for instance in &snapshot.instances {
            // Before its host's first sample, an instance is unknown, not lost.
            let silence = snapshot.find_silence_cause(instance.id.host.as_str());
            if instance.process.is_some() || silence.is_some() {
                self.add_transitions(instance, time);
            }
        }

        self.points
            .drain(..self.points.len().saturating_sub(POINT_CAPACITY));
        self.transitions
            .drain(..self.transitions.len().saturating_sub(EVENT_CAPACITY));
    }

    /// Returns the rate of a topic's new messages at each of the points, the newest first.
    pub fn topic_rates(&self, topic: &str) -> impl Iterator<Item = Option<f32>> {
        let rates = self.topic_rates.get(topic).into_iter().flatten();
        rates.rev().copied().chain(std::iter::repeat(None))
    }

    fn add_topic_rates(&mut self, snapshot: &ClusterSnapshot) {
        for topic in &snapshot.topics {
            if self.topic_rates.len() < TOPIC_CAPACITY {
                self.topic_rates.entry(topic.name.clone()).or_default();
            }
        }
        self.topic_rates.retain(|name, rates| {
            let topic = snapshot.topics.iter().find(|topic| topic.name == *name);
            rates.push_back(topic.and_then(|topic| Some(topic.messages_per_s? as f32)));
            rates.drain(..rates.len().saturating_sub(POINT_CAPACITY));
            topic.is_some() || rates.iter().any(Option::is_some)
        });
    }

    fn add_transitions(&mut self, instance: &InstanceSnapshot, time: u64) {
        let state = instance.process.map(|process| process.state);
        let (previous_state, role) = self
            .previous
            .entry(instance.id.clone())
            .or_insert((state, String::new()));

        let mut kinds = Vec::new();
        if *previous_state != state {
            *previous_state = state;
            kinds.push(match state {
                Some(ProcessState::Running) => TransitionKind::Started,
                Some(ProcessState::Down) => TransitionKind::Stopped,
                Some(ProcessState::Frozen) => TransitionKind::Frozen,
                None => TransitionKind::Lost,
            });
        }

        if let Some(status) = &instance.status
            && status.known_role().is_some()
            && status.role != *role
        {
            // The first observed role is not a transition.
            if !role.is_empty() {
                kinds.push(TransitionKind::Role);
            }
            role.clone_from(&status.role);
        }

        for kind in kinds {
            self.transitions.push_back(InstanceTransition {
                time,
                kind,
                instance: instance.id.clone(),
                role: role.clone(),
            });
        }
    }
}
