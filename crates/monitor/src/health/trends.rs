//! The history that shows a disk filling up, and a consumer group falling behind.

use std::collections::{BTreeMap, VecDeque};

use serde::{Deserialize, Serialize};

use sdtd_model::id::HostName;
use sdtd_model::units::DAY;

use crate::cluster_snapshot::ClusterSnapshot;
use crate::topic_snapshots::GroupSnapshot;

use super::kinds::FindingKind;

/// The seconds between two kept samples of a disk's free space.
const DISK_SAMPLE_INTERVAL_S: u64 = 240;
/// The window over which free disk space is extrapolated, in seconds. Half of it must be sampled.
const DISK_WINDOW_S: u64 = 3600;

/// A consumer group's lag and end offsets at a point in time, which the group must catch up to.
///
/// Rates can't show that a group falls behind: one that commits every 30 seconds looks stalled most
/// of the time.
#[derive(Debug, Clone, Copy, Serialize, Deserialize)]
struct LagBaseline {
    /// The Unix time of the baseline.
    time: u64,
    lag: i64,
    /// The sum of the end offsets of the group's partitions at that time.
    end: i64,
    /// Whether the group has failed to reach `end` within the alert's delay.
    has_fired: bool,
}

/// Earlier samples of disks and groups.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct Trends {
    /// The times and the free bytes of each host's data disk in the last hour.
    free_space: BTreeMap<HostName, VecDeque<(u64, u64)>>,
    /// The baseline of each group, by its name.
    lag_baselines: BTreeMap<String, LagBaseline>,
    /// By group and partition: a committed offset with lag, and since when it has not advanced. The
    /// total lag can't show that: it need not grow, and other partitions may be busy.
    #[serde(default)]
    stalls: BTreeMap<String, BTreeMap<String, (Option<i64>, u64)>>,
}

impl Trends {
    pub(crate) fn add_snapshot(&mut self, snapshot: &ClusterSnapshot, now: u64) {
        for host in &snapshot.hosts {
            if let Some(free) = host.usage.as_ref().and_then(|usage| usage.disk_free_bytes) {
                let samples = self.free_space.entry(host.name.clone()).or_default();
                samples.retain(|(time, _)| time + DISK_WINDOW_S >= now);
                if (samples.back()).is_none_or(|(time, _)| now >= time + DISK_SAMPLE_INTERVAL_S) {
                    samples.push_back((now, free));
                }
            }
        }

        // A group's history is dropped only if the group is known to be gone.
        self.lag_baselines.retain(|name, _| {
            !snapshot.has_all_groups() || snapshot.groups.iter().any(|group| group.name == *name)
        });
        self.stalls
            .retain(|name, _| self.lag_baselines.contains_key(name));
        for group in &snapshot.groups {
            if let Some(lag) = group.lag {
                self.move_baseline(group, lag, now);
                self.note_stalls(group, now);
            }
        }
    }

    pub(crate) fn forget_groups(&mut self) {
        self.lag_baselines.clear();
        self.stalls.clear();
    }

    fn move_baseline(&mut self, group: &GroupSnapshot, lag: i64, now: u64) {
        let end = group
            .partitions
            .iter()
            .filter_map(|partition| partition.end)
            .sum();
        let present = LagBaseline {
            time: now,
            lag,
            end,
            has_fired: false,
        };
        let baseline = self
            .lag_baselines
            .entry(group.name.clone())
            .or_insert(present);

        // An alert that has fired stays active while the lag is above the baseline.
        let has_fired = baseline.has_fired && lag > baseline.lag;
        if end - lag >= baseline.end && !has_fired {
            *baseline = present;
        }
        let delay_s = FindingKind::GroupFallsBehind.definition().delay_s;
        baseline.has_fired = now >= baseline.time + delay_s.unwrap_or(0);
    }

    fn note_stalls(&mut self, group: &GroupSnapshot, now: u64) {
        let earlier = self.stalls.remove(&group.name).unwrap_or_default();
        let mut stalls = BTreeMap::new();
        for partition in &group.partitions {
            if partition.lag > Some(0) && !group.members.is_empty() {
                let name = partition.id.to_string();
                let same = earlier
                    .get(&name)
                    .filter(|(offset, _)| *offset == partition.committed);
                stalls.insert(name, *same.unwrap_or(&(partition.committed, now)));
            }
        }
        self.stalls.insert(group.name.clone(), stalls);
    }

    /// Returns since when a group has not reached its baseline while its lag has grown, or has not
    /// advanced in a partition; `None` if it keeps up.
    pub(super) fn behind_since(&self, group: &GroupSnapshot) -> Option<u64> {
        let baseline = self.lag_baselines.get(&group.name)?;
        let has_grown = (group.lag? > baseline.lag).then_some(baseline.time);
        let stalls = self
            .stalls
            .get(&group.name)
            .into_iter()
            .flat_map(BTreeMap::values);
        stalls.map(|(_, since)| *since).chain(has_grown).min()
    }

    pub(super) fn is_full_in_a_day(&self, host: &HostName, free: u64, now: u64) -> bool {
        let first = self.free_space.get(host).and_then(VecDeque::front);
        first.is_some_and(|(time, earlier_free)| {
            let seconds = now.saturating_sub(*time);
            seconds >= DISK_WINDOW_S / 2 && earlier_free.saturating_sub(free) * DAY / seconds > free
        })
    }
}
