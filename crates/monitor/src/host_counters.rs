//! Parses the output of `sample.sh`.
//!
//! Most lines are `PATH:TEXT`, as `grep -H` prints them. Their fields are those of proc(5) and of
//! the kernel's `iostats.rst`. Unknown lines are ignored.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_host::lock::LockOwner;

use crate::board::BoardSigns;
use crate::deadlines::HostDeadlines;

/// The clock ticks per second in `/proc` (`USER_HZ`), on all architectures that sdtd supports.
const TICKS_PER_SECOND: f64 = 100.0;
/// The bytes of a sector in `/proc/diskstats`, whatever the disk's own size is.
const SECTOR_BYTES: f64 = 512.0;

/// The raw counters of a host at one moment. Times are in seconds, sizes in bytes.
#[derive(Debug, Default)]
pub(crate) struct HostCounters {
    pub uptime: f64,
    pub cpu_count: f64,
    pub cpu_busy: f64,
    pub cpu_nice: f64,
    pub cpu_total: f64,
    /// The CPU time that a container may use in each period; 0 or less without a limit.
    pub cgroup_quota: f64,
    pub cgroup_period: f64,
    pub cgroup_cpu: f64,
    pub memory_total: f64,
    pub memory_available: f64,
    pub page_size: f64,
    pub temperature_c: Option<f64>,
    pub board: BoardSigns,
    pub deadlines: HostDeadlines,
    /// The smallest free space among the data folders.
    pub disk_free: Option<f64>,
    /// The size of the file system that `disk_free` refers to.
    pub disk_size: f64,
    /// The seconds since a run renewed the cluster's lock; `None` if there is no lock.
    pub lock_age: Option<f64>,
    pub lock_owner: Option<LockOwner>,
    /// The major and minor numbers of the devices under the data folders.
    pub data_devices: BTreeSet<(u64, u64)>,
    pub disks: BTreeMap<(u64, u64), DiskCounters>,
    pub links: BTreeMap<String, LinkCounters>,
    /// The process IDs of each unit.
    pub units: BTreeMap<String, Vec<String>>,
    pub processes: BTreeMap<String, ProcessCounters>,
}

/// The name of a block device, and the bytes written and the seconds busy since boot.
#[derive(Debug)]
pub(crate) struct DiskCounters {
    pub name: String,
    pub written: f64,
    pub busy: f64,
}

/// The bytes that a network interface has moved, and its speed in bytes per second if known.
#[derive(Debug, Default)]
pub(crate) struct LinkCounters {
    pub received: f64,
    pub sent: f64,
    pub speed: Option<f64>,
}

/// The state letter of a process, its CPU seconds, and its pages of anonymous memory.
#[derive(Debug, Default)]
pub(crate) struct ProcessCounters {
    pub state: String,
    pub cpu: f64,
    pub pages: f64,
    /// The bytes that it has sent to disks; 0 without the privilege to know.
    pub written: f64,
}

/// The whitespace-separated fields of a line. A missing field reads as an empty string or 0.
struct LineFields<'a>(Vec<&'a str>);

impl<'a> LineFields<'a> {
    fn split(text: &'a str) -> Self {
        Self(text.split_whitespace().collect())
    }

    fn text_at(&self, index: usize) -> &'a str {
        self.0.get(index).copied().unwrap_or_default()
    }

    fn number_at(&self, index: usize) -> f64 {
        self.text_at(index).parse().unwrap_or(0.0)
    }

    fn field_after(&self, label: &str) -> Option<&'a str> {
        self.0
            .iter()
            .skip_while(|field| **field != label)
            .nth(1)
            .copied()
    }
}

impl HostCounters {
    pub fn add_line(&mut self, line: &str) {
        let Some((source, text)) = line.split_once(':') else {
            return;
        };
        let fields = LineFields::split(text);
        let path: Vec<&str> = source.trim_start_matches('/').split('/').collect();

        match (path.as_slice(), fields.text_at(0)) {
            // The script's own lines.
            (["page"], _) => self.page_size = fields.number_at(0),
            (["device"], number) => self
                .data_devices
                .extend(number.parse().map(split_device_number)),
            (["free"], _) => {
                let free = fields.number_at(0) * fields.number_at(1);
                if self.disk_free.is_none_or(|smallest| free < smallest) {
                    self.disk_free = Some(free);
                    self.disk_size = fields.number_at(2) * fields.number_at(1);
                }
            }
            (["board"], _) => self.board.add_line(text),
            (["deadline"], _) => self.deadlines.add_line(text),
            (["lock"], _) => {
                self.lock_age = Some(fields.number_at(0));
                let owner = text.split_once(' ').map(|(_, owner)| owner);
                self.lock_owner = owner.and_then(|owner| serde_json::from_str(owner).ok());
            }
            (["unit"], unit) => {
                let pids = fields.0.iter().skip(1).map(ToString::to_string);
                self.units.insert(unit.to_owned(), pids.collect());
            }

            (["proc", "uptime"], _) => self.uptime = fields.number_at(0),
            (["proc", "stat"], "cpu") => {
                // Skip the guest times after the eighth field, which user and nice already include.
                self.cpu_total =
                    (1..=8).map(|index| fields.number_at(index)).sum::<f64>() / TICKS_PER_SECOND;
                let idle_and_iowait = fields.number_at(4) + fields.number_at(5);
                self.cpu_busy = self.cpu_total - idle_and_iowait / TICKS_PER_SECOND;
                self.cpu_nice = fields.number_at(2) / TICKS_PER_SECOND;
            }
            (["proc", "stat"], name) if name.starts_with("cpu") => self.cpu_count += 1.0,
            (["proc", "meminfo"], "MemTotal:") => self.memory_total = fields.number_at(1) * 1024.0,
            (["proc", "meminfo"], "MemAvailable:") => {
                self.memory_available = fields.number_at(1) * 1024.0
            }
            (["proc", "diskstats"], _) => {
                let disk = DiskCounters {
                    name: fields.text_at(2).to_owned(),
                    written: fields.number_at(9) * SECTOR_BYTES,
                    busy: fields.number_at(12) / 1e3,
                };
                let device = (fields.number_at(0) as u64, fields.number_at(1) as u64);
                self.disks.insert(device, disk);
            }
            (["proc", "net", "dev"], name) if name.ends_with(':') && name != "lo:" => {
                let link = self
                    .links
                    .entry(name.trim_end_matches(':').to_owned())
                    .or_default();
                link.received = fields.number_at(1);
                link.sent = fields.number_at(9);
            }
            (["proc", pid, "stat"], _) => {
                // The program's name, in parentheses, may contain anything.
                let fields = LineFields::split(text.rsplit(')').next().unwrap_or_default());
                let process = self.processes.entry((*pid).to_owned()).or_default();
                process.state = fields.text_at(0).to_owned();
                process.cpu = (fields.number_at(11) + fields.number_at(12)) / TICKS_PER_SECOND;
            }
            (["proc", pid, "statm"], _) => {
                // Resident pages minus file-backed pages.
                let process = self.processes.entry((*pid).to_owned()).or_default();
                process.pages = fields.number_at(1) - fields.number_at(2);
            }
            (["proc", pid, "io"], "write_bytes:") => {
                let process = self.processes.entry((*pid).to_owned()).or_default();
                process.written = fields.number_at(1);
            }

            ([.., link, "speed"], _) => self.limit_link_speed(link, fields.number_at(0) * 1e6),
            ([.., "temp"], _) => self.temperature_c = Some(fields.number_at(0) / 1e3),

            // A container's CPU under cgroup v2. A quota of `max` reads as 0.
            ([.., "cpu.max"], _) => {
                self.cgroup_quota = fields.number_at(0) / 1e6;
                self.cgroup_period = fields.number_at(1) / 1e6;
            }
            ([.., "cpu.stat"], "usage_usec") => self.cgroup_cpu = fields.number_at(1) / 1e6,

            // A container's CPU under cgroup v1.
            ([.., "cpu.cfs_quota_us"], _) => self.cgroup_quota = fields.number_at(0) / 1e6,
            ([.., "cpu.cfs_period_us"], _) => self.cgroup_period = fields.number_at(0) / 1e6,
            ([.., "cpuacct.usage"], _) => self.cgroup_cpu = fields.number_at(0) / 1e9,

            // Traffic shaping, as `tc qdisc show` prints it.
            (_, "dev") if source.starts_with("qdisc") => {
                let rate = fields
                    .field_after("rate")
                    .or(fields.field_after("bandwidth"));
                self.limit_link_speed(
                    fields.text_at(1),
                    rate.and_then(parse_bit_rate).unwrap_or(0.0),
                );
            }
            _ => {}
        }
    }

    /// Lowers the known speed of a link to this one. A speed of 0 or less means unknown.
    fn limit_link_speed(&mut self, link: &str, bits_per_second: f64) {
        if bits_per_second > 0.0 {
            let speed = &mut self.links.entry(link.to_owned()).or_default().speed;
            *speed = Some((bits_per_second / 8.0).min(speed.unwrap_or(f64::MAX)));
        }
    }
}

/// Splits a device number of stat(2) into its major and minor numbers.
fn split_device_number(device: u64) -> (u64, u64) {
    (
        (device >> 8) & 0xfff,
        (device & 0xff) | ((device >> 12) & 0xfff00),
    )
}

/// Parses a rate as `tc` prints it, such as `16Mbit`, into bits per second.
fn parse_bit_rate(text: &str) -> Option<f64> {
    let mut units = [("Gbit", 1e9), ("Mbit", 1e6), ("Kbit", 1e3)].into_iter();
    units.find_map(|(unit, factor)| Some(text.strip_suffix(unit)?.parse::<f64>().ok()? * factor))
}

#[cfg(test)]
mod tests {
    use sdtd_testkit::ShellTest;

    use super::*;

    #[test]
    fn script_prints_one_sample_per_input_line_despite_missing_files() {
        for test in ShellTest::in_each_shell() {
            let own_pid = std::process::id().to_string();
            test.write("units/live/pid", &format!("{own_pid} 1\n"));
            test.write("units/dead/pid", "99999999 1\n");
            test.write("lock/owner", "{}\n");
            let script = format!(
                "units='live absent dead' state={} has_pid_files=yes; set -- '/no such/folder'\n{}",
                test.path_text(""),
                include_str!("sample.sh")
            );
            let output = test.run_with_input(&script, "\n\n").stdout;
            let samples: Vec<&str> = output.split_terminator("\nend\n").collect();
            assert_eq!(samples.len(), 2, "{output}");
            let mut counters = HostCounters::default();
            samples[1].lines().for_each(|line| counters.add_line(line));
            assert!(
                counters.cpu_total > 0.0
                    && counters.memory_total > 0.0
                    && counters
                        .disk_free
                        .is_some_and(|free| free <= counters.disk_size)
                    && counters.lock_age.is_some_and(|age| age < 60.0),
                "{output}"
            );
            assert_eq!(counters.processes.keys().collect::<Vec<_>>(), [&own_pid]);
            assert!(counters.units["absent"].is_empty());
        }
    }
}
