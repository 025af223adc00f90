//! Board health: under-voltage, overheating, a failing SD card, an unsynchronized clock.
//!
//! `board.sh` prints the kernel's readings, and [`BoardSigns`] evaluates them. If a host lacks the
//! kernel file for a reading, that reading counts as healthy.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;
use sdtd_model::units::DAY;
use sdtd_plan_model::ClusterView;

/// The bits of `get_throttled` for under-voltage: now, and since the boot.
const UNDER_VOLTAGE_BITS: u32 = 1 | 1 << 16;
/// The bits of `get_throttled` for a processor that is currently capped or throttled. The soft
/// temperature limit is ignored, since a Raspberry Pi 3B+ reaches it under any load.
const THROTTLED_BITS: u32 = 0b110;
/// The maximum number of units that are read from one host.
const MAX_UNITS: usize = 256;

/// The interval in which a host was without power, as Unix times by its own clock.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct HostOutage {
    /// The time of the last write to a data folder that survived the power cut.
    pub last_write: u64,
    /// The time at which the host's first instance started again.
    pub back_at: u64,
}

impl HostOutage {
    /// Narrows the outage to its intersection with `other`.
    pub fn merge(self, other: Self) -> Self {
        Self {
            last_write: self.last_write.max(other.last_write),
            back_at: self.back_at.min(other.back_at),
        }
    }
}

/// A host's hardware health, as its kernel reports it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BoardSigns {
    pub(crate) under_voltage: bool,
    pub(crate) throttled: bool,
    pub(crate) degrees: u64,
    pub(crate) read_only: bool,
    pub(crate) disk_errors: u64,
    pub(crate) unsynchronized: bool,
    /// The terabytes that the busiest SD card takes in a year, at its mean rate since the boot.
    pub(crate) card_tb_per_year: u64,
    /// The units that were installed after the outage.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub(crate) newer_units: BTreeSet<String>,
    /// The power outage that ended with the host's current boot, if any.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub(crate) outage: Option<HostOutage>,
}

impl BoardSigns {
    /// Adds a line of `board.sh`, without its `board:`.
    pub fn add_line(&mut self, line: &str) {
        let (name, value) = line.split_once(' ').unwrap_or_default();
        let number: u64 = value.parse().unwrap_or(0);
        match name {
            "voltage-alarm" => self.under_voltage |= number > 0,
            "throttled" => {
                let bits = u32::from_str_radix(value.trim_start_matches("0x"), 16).unwrap_or(0);
                self.under_voltage |= bits & UNDER_VOLTAGE_BITS != 0;
                self.throttled |= bits & THROTTLED_BITS != 0;
            }
            "millidegrees" => self.degrees = number / 1000,
            // Since Linux 6.15, ext4 stays `rw` after an error, and adds this option.
            "root" => self.read_only = value.split(',').any(|o| o == "ro" || o == "emergency_ro"),
            // The file system and the log may count the same errors.
            "disk-errors" => self.disk_errors = self.disk_errors.max(number),
            "synchronized" => self.unsynchronized = value == "no",
            "power-cut" => self.add_outage(value),
            "newer-unit" if self.newer_units.len() < MAX_UNITS => {
                _ = self.newer_units.insert(value.to_owned())
            }
            "card-written" => self.add_card(value),
            _ => {}
        }
    }

    fn add_card(&mut self, counters: &str) {
        let counters: Vec<u64> = counters.split(' ').flat_map(str::parse).collect();
        if let [sectors, uptime_s] = counters[..] {
            // A deploy writes a gigabyte in its first minutes, which says nothing about the year.
            let days = uptime_s.max(DAY) as f64 / DAY as f64;
            let terabytes = sectors as f64 * 512.0 / 1e12 / days * 365.0;
            self.card_tb_per_year = self.card_tb_per_year.max(terabytes as u64);
        }
    }

    fn add_outage(&mut self, times: &str) {
        let times: Vec<u64> = times.split(' ').flat_map(str::parse).collect();
        if let [last_write, back_at] = times[..] {
            // A clock that is not synchronized yet can be earlier than the last write.
            let outage = HostOutage {
                last_write,
                back_at: back_at.max(last_write),
            };
            self.outage = Some(self.outage.map_or(outage, |known| known.merge(outage)));
        }
    }
}

/// Returns the shell text that defines the function `print_board` for a host.
pub(crate) fn board_function(view: &ClusterView, host: &HostName) -> String {
    let root = view.roots.get(host).map_or("", String::as_str);
    let units_state = format!("{root}/var/lib/sdtd/{}/units", view.cluster);
    format!(
        "root={}\nunits_state={}\n{}",
        quote(root),
        quote(&units_state),
        include_str!("board.sh")
    )
}
