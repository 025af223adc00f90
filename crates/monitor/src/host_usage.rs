//! Computes how busy a host was from two samples of its counters.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use sdtd_host::lock::{LEASE_SECONDS, LockOwner};

use crate::board::BoardSigns;
use crate::deadlines::HostDeadlines;
use crate::host_counters::{DiskCounters, HostCounters};

/// How busy a host was between two samples. Fractions go from 0 to 1.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct HostUsage {
    /// The busy fraction of all cores, or of the quota in a container that has one.
    pub cpu: f64,
    /// The part of `cpu` that processes with a positive nice value spent in user mode; 0 under a
    /// quota.
    #[serde(skip)]
    pub nice_cpu: f64,
    /// The number of cores that `cpu` refers to.
    pub cores: f64,
    /// The memory that is not available to new programs.
    pub memory_used_bytes: u64,
    /// The host's total memory in bytes.
    pub memory_total_bytes: u64,
    /// The fraction of time in which the busiest data disk had requests.
    pub disk_busy: f64,
    /// The write throughput of the busiest data disk.
    pub disk_write_bytes_per_s: f64,
    /// The smallest free space among the data folders.
    pub disk_free_bytes: Option<u64>,
    /// The size of the file system that `disk_free_bytes` refers to.
    #[serde(default)]
    pub disk_size_bytes: u64,
    /// The inbound throughput of the busiest network interface.
    pub received_bytes_per_s: f64,
    /// The outbound throughput of the busiest network interface.
    pub sent_bytes_per_s: f64,
    /// The speed of the busiest network interface, or its traffic shaping rate; `None` if unknown,
    /// as with Wi-Fi.
    pub link_bytes_per_s: Option<f64>,
    /// The temperature in degrees Celsius, if the host has a sensor.
    pub temperature_c: Option<f64>,
    /// The host's hardware health, as its kernel reports it; at most 30 seconds old.
    #[serde(default)]
    pub board: BoardSigns,
    /// What the host knows of backups and certificates; at most 5 seconds old.
    #[serde(default)]
    pub deadlines: HostDeadlines,
    /// Whether a run of sdtd holds the cluster's lock on this host.
    #[serde(default)]
    pub is_locked: bool,
    /// The run that holds it, or held it last.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub lock_owner: Option<LockOwner>,
    /// The resource usage of each unit's processes, by unit name.
    #[serde(skip)]
    pub units: BTreeMap<String, ProcessUsage>,
}

/// Whether the processes of an instance run, are stopped by a signal, or do not exist.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum ProcessState {
    /// The instance's processes are running.
    Running,
    /// At least one process is stopped, as by SIGSTOP.
    Frozen,
    /// The instance has no process.
    #[default]
    Down,
}

/// The state, CPU and memory of all processes of an instance together.
#[derive(Debug, Clone, Copy, Default, Serialize, Deserialize)]
pub struct ProcessUsage {
    /// Whether the processes are running, frozen or gone.
    pub state: ProcessState,
    /// The CPU usage of the processes; 1 is one full core.
    pub cpu_cores: f64,
    /// The anonymous memory of the processes.
    pub memory_bytes: u64,
    /// What the processes have written to disks since their start; 0 if that is unknown.
    #[serde(default)]
    pub written_bytes: u64,
}

impl HostUsage {
    /// Returns what a single sample shows. All rates are 0.
    pub(crate) fn at(counters: &HostCounters) -> Self {
        let units = counters.units.iter();
        Self {
            cores: counters.cpu_count,
            memory_used_bytes: (counters.memory_total - counters.memory_available) as u64,
            memory_total_bytes: counters.memory_total as u64,
            disk_free_bytes: counters.disk_free.map(|bytes| bytes as u64),
            disk_size_bytes: counters.disk_size as u64,
            is_locked: (counters.lock_age).is_some_and(|age| age <= LEASE_SECONDS as f64)
                && !(counters.lock_owner.as_ref()).is_some_and(LockOwner::is_known_dead),
            lock_owner: counters.lock_owner.clone(),
            temperature_c: counters.temperature_c,
            board: counters.board.clone(),
            deadlines: counters.deadlines.clone(),
            units: units
                .map(|(unit, pids)| (unit.clone(), sum_processes(pids, counters, counters)))
                .collect(),
            ..Self::default()
        }
    }

    /// Computes the usage between two samples; `None` unless `after` is later.
    pub(crate) fn between(before: &HostCounters, after: &HostCounters) -> Option<Self> {
        let seconds = Some(after.uptime - before.uptime).filter(|seconds| *seconds > 0.0)?;
        let cpu_seconds = (after.cpu_total - before.cpu_total).max(f64::EPSILON);
        let mut usage = Self {
            cpu: (after.cpu_busy - before.cpu_busy) / cpu_seconds,
            nice_cpu: (after.cpu_nice - before.cpu_nice) / cpu_seconds,
            ..Self::at(after)
        };

        // A container with a quota is at its limit long before the machine's cores are.
        if after.cgroup_quota > 0.0 && after.cgroup_quota < after.cgroup_period * after.cpu_count {
            usage.cores = after.cgroup_quota / after.cgroup_period;
            usage.cpu = (after.cgroup_cpu - before.cgroup_cpu) / seconds / usage.cores;
            usage.nice_cpu = 0.0;
        }
        usage.cpu = usage.cpu.clamp(0.0, 1.0);

        for (device, disk) in data_disks(after) {
            let earlier = before.disks.get(device).unwrap_or(disk);
            let busy = ((disk.busy - earlier.busy) / seconds).min(1.0);
            if busy >= usage.disk_busy {
                usage.disk_busy = busy;
                usage.disk_write_bytes_per_s = (disk.written - earlier.written).max(0.0) / seconds;
            }
        }

        for (name, link) in &after.links {
            let earlier = before.links.get(name).unwrap_or(link);
            let received = (link.received - earlier.received) / seconds;
            let sent = (link.sent - earlier.sent) / seconds;
            if received + sent > usage.received_bytes_per_s + usage.sent_bytes_per_s {
                usage.received_bytes_per_s = received;
                usage.sent_bytes_per_s = sent;
                usage.link_bytes_per_s = link.speed;
            }
        }

        for (unit, pids) in &after.units {
            usage
                .units
                .insert(unit.clone(), sum_processes(pids, before, after));
        }
        Some(usage)
    }

    /// Returns the used fraction of the link in its busier direction; `None` without its speed.
    #[must_use]
    pub fn link_busy(&self) -> Option<f64> {
        let busier = self.received_bytes_per_s.max(self.sent_bytes_per_s);
        Some((busier / self.link_bytes_per_s?).min(1.0))
    }
}

/// Returns the disks under the data folders, or all real disks if the file system hides them, as
/// btrfs and overlayfs do.
fn data_disks(counters: &HostCounters) -> impl Iterator<Item = (&(u64, u64), &DiskCounters)> {
    let are_known = counters
        .data_devices
        .iter()
        .any(|device| counters.disks.contains_key(device));
    counters.disks.iter().filter(move |(device, disk)| {
        if are_known {
            counters.data_devices.contains(device)
        } else {
            !["loop", "ram", "zram"]
                .iter()
                .any(|prefix| disk.name.starts_with(prefix))
        }
    })
}

fn sum_processes(pids: &[String], before: &HostCounters, after: &HostCounters) -> ProcessUsage {
    let seconds = (after.uptime - before.uptime).max(f64::EPSILON);
    let mut sum = ProcessUsage::default();
    for pid in pids {
        // In proc(5), the state `Z` is a zombie, and `T` is stopped by a signal.
        let Some(process) = after
            .processes
            .get(pid)
            .filter(|process| process.state != "Z")
        else {
            continue;
        };

        let earlier = before.processes.get(pid).unwrap_or(process);
        sum.cpu_cores += (process.cpu - earlier.cpu).max(0.0) / seconds;
        sum.written_bytes += process.written as u64;
        sum.memory_bytes += (process.pages * after.page_size) as u64;
        sum.state = if process.state == "T" || sum.state == ProcessState::Frozen {
            ProcessState::Frozen
        } else {
            ProcessState::Running
        };
    }
    sum
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Returns the counters of a Raspberry Pi after `2 * n` seconds of steady load, with the extra
    /// lines `more`.
    fn counters(n: u32, more: &str) -> HostCounters {
        let text = format!(
            "page:16384\ndevice:45826\nfree:100 4096\n/sys/class/net/eth0/speed:1000\nunit:db 7 8\nunit:web 9\n\
             /proc/uptime:{}.00 1.00\n/proc/stat:cpu  {n}00 0 0 {n}00 {}00 0 0 0 0 0\n/proc/stat:cpu0 1\n/proc/stat:cpu1 1\n\
             /proc/diskstats: 179 2 mmcblk0p2 0 0 0 0 0 0 {n}000 0 0 {n}000 0\n/proc/diskstats: 8 0 sda 0 0 0 0 0 0 0 0 0 {}000 0\n\
             /proc/net/dev:    lo: {n}000000000 0\n/proc/net/dev:  eth0: {n}000000 0 0 0 0 0 0 0 {n}000 0\n\
             /proc/7/stat:7 (a) b: c) T 1 1 1 0 -1 0 0 0 0 0 {n}00 0\n/proc/7/statm:100 30 20\n{more}",
            2 * n,
            2 * n,
            2 * n
        );
        let mut counters = HostCounters::default();
        text.lines().for_each(|line| counters.add_line(line));
        counters
    }

    #[test]
    fn usage_ignores_non_data_disks_and_loopback() {
        let usage = HostUsage::between(&counters(1, ""), &counters(2, "")).unwrap();
        assert_eq!(
            (usage.cpu, usage.disk_busy, usage.disk_write_bytes_per_s),
            (0.25, 0.5, 256e3)
        );
        assert_eq!(
            (usage.link_busy(), usage.disk_free_bytes),
            (Some(0.004), Some(409_600))
        );
        let db = usage.units["db"];
        assert_eq!(
            (db.state, db.cpu_cores, db.memory_bytes),
            (ProcessState::Frozen, 0.5, 163_840)
        );
        assert_eq!(usage.units["web"].state, ProcessState::Down);
    }

    #[test]
    fn nice_time_is_a_part_of_the_busy_time() {
        let after = counters(2, "/proc/stat:cpu 200 300 0 100 200 0 0 0 0 0");
        let usage = HostUsage::between(&counters(1, ""), &after).unwrap();
        assert_eq!((usage.cpu, usage.nice_cpu), (1.0, 0.75));
    }

    #[test]
    fn a_cpu_quota_and_traffic_shaping_count_as_capacity() {
        let limits = "/sys/fs/cgroup/cpu.max:50000 100000\n/sys/fs/cgroup/cpu.stat:usage_usec 1000000\n\
                      qdisc tbf 8001: dev eth0 root refcnt 3 rate 8Mbit burst 32Kb lat 50ms";
        let usage = HostUsage::between(&counters(1, ""), &counters(2, limits)).unwrap();
        assert_eq!(
            (usage.cpu, usage.cores, usage.link_busy()),
            (1.0, 0.5, Some(0.5))
        );
    }
}
