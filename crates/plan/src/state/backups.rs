//! What the hosts remember of backups: when the last complete backup began, and the schedule.
//!
//! 1. Each is a world-readable file of one line, so that a dashboard's sampler can read it. They
//!    are two files, so that a backup never overwrites a schedule that has changed meanwhile.
//! 2. A damaged line counts as missing, and so does a backup from the future.
//! 3. A claim that postpones the alert needs more than half of the responding hosts. Unlike a vote
//!    on equal values, this also gives an answer while some hosts are behind.

use std::collections::BTreeMap;
use std::fmt;
use std::str::FromStr;

use serde::{Deserialize, Serialize};

use sdtd_model::id::HostName;
use sdtd_model::units::DAY;

use super::files::StateFile;
use super::majority::Electorate;

/// The seconds by which a recorded time may be ahead of the reader's clock.
const MAX_CLOCK_SKEW_S: u64 = 900;
/// The longest interval in seconds, which is also the limit of `--backup-every`.
const MAX_INTERVAL_S: u64 = 30 * DAY;
/// The minimum time that a backup may take after it is due, in seconds.
const MIN_GRACE_S: u64 = 30;

/// A schedule of backups. As text it is `every INTERVAL since TIME`, or `never`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub enum RecordedSchedule {
    /// Backups are due regularly.
    Active {
        /// The seconds between two backups.
        interval_s: u64,
        /// The Unix time at which the schedule began.
        since: u64,
    },
    /// The user has ended the schedule. Unlike a missing file, this outvotes a host that was off.
    Ended,
}

impl FromStr for RecordedSchedule {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.split_whitespace().collect::<Vec<_>>()[..] {
            ["never"] => Ok(Self::Ended),
            ["every", interval, "since", since] => match (interval.parse(), since.parse()) {
                (Ok(interval_s @ 1..=MAX_INTERVAL_S), Ok(since)) => {
                    Ok(Self::Active { interval_s, since })
                }
                _ => Err("a schedule has an impossible number"),
            },
            _ => Err("the text is not a schedule"),
        }
    }
}

impl fmt::Display for RecordedSchedule {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Active { interval_s, since } => write!(f, "every {interval_s} since {since}"),
            Self::Ended => f.write_str("never"),
        }
    }
}

impl TryFrom<String> for RecordedSchedule {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Self, Self::Error> {
        text.parse()
    }
}

impl From<RecordedSchedule> for String {
    fn from(schedule: RecordedSchedule) -> Self {
        schedule.to_string()
    }
}

impl StateFile for RecordedSchedule {
    const NAME: &str = "backup-schedule";

    fn parse(text: &str) -> Option<Self> {
        text.parse().ok()
    }

    fn to_text(&self) -> String {
        format!("{self}\n")
    }
}

/// The Unix time at which the last complete backup of the whole cluster began.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct LastBackup(pub u64);

impl StateFile for LastBackup {
    const NAME: &str = "last-backup";

    fn parse(text: &str) -> Option<Self> {
        text.trim().parse().ok().map(Self)
    }

    fn to_text(&self) -> String {
        format!("{}\n", self.0)
    }
}

/// What one host remembers of backups, or what the hosts agree on.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupRecord {
    /// The Unix time at which the last complete backup of the whole cluster began.
    pub last: Option<u64>,
    /// The schedule; `None` if there never was one.
    pub schedule: Option<RecordedSchedule>,
}

impl BackupRecord {
    /// Parses the lines of a host's two files. The line of a missing file is empty.
    #[must_use]
    pub fn from_lines(last: &str, schedule: &str) -> Self {
        Self {
            last: LastBackup::parse(last).map(|last| last.0),
            schedule: RecordedSchedule::parse(schedule),
        }
    }

    /// Combines the records of the responding hosts, by the rules of this module.
    #[must_use]
    pub fn combine(records: &[Self], now: u64) -> Self {
        let times = records.iter().map(|record| record.last);
        let times = times.map(|time| time.filter(|time| is_past(*time, now)));
        let last = lower_median(times.collect(), |time| *time).flatten();

        let schedules = records.iter().filter_map(|record| record.schedule);
        let schedule = lower_median(schedules.collect(), |schedule| {
            let schedule = Some(*schedule);
            Self { last, schedule }.deadline(now).unwrap_or(u64::MAX)
        });
        Self { last, schedule }
    }

    /// Returns the seconds between two backups; `None` without a schedule.
    #[must_use]
    pub fn interval_s(&self) -> Option<u64> {
        match self.schedule? {
            RecordedSchedule::Active { interval_s, .. } => Some(interval_s),
            RecordedSchedule::Ended => None,
        }
    }

    /// Returns the seconds since the last complete backup began.
    #[must_use]
    pub fn age_s(&self, now: u64) -> Option<u64> {
        self.last.map(|last| now.saturating_sub(last))
    }

    /// Whether a scheduled backup has been due for half of its interval.
    #[must_use]
    pub fn is_overdue(&self, now: u64) -> bool {
        self.deadline(now).is_some_and(|deadline| now > deadline)
    }

    fn deadline(&self, now: u64) -> Option<u64> {
        let RecordedSchedule::Active { interval_s, since } = self.schedule? else {
            return None;
        };
        let starts = self.last.into_iter().chain([since]);
        let start = starts.filter(|time| is_past(*time, now)).max();
        Some(start.unwrap_or(0) + interval_s + (interval_s / 2).max(MIN_GRACE_S))
    }
}

/// Whether a recorded Unix time has passed, as far as clocks agree.
#[must_use]
pub fn is_past(time: u64, now: u64) -> bool {
    time <= now + MAX_CLOCK_SKEW_S
}

/// Returns the highest value that more than half of the values reach.
fn lower_median<T: Copy, K: Ord>(mut values: Vec<T>, key: impl Fn(&T) -> K) -> Option<T> {
    values.sort_by_key(key);
    values.get(values.len().checked_sub(1)? / 2).copied()
}

/// The backup records of the responding hosts on which the cluster is deployed.
#[derive(Debug, Clone, Default)]
pub struct HostBackupRecords {
    /// Each host's record.
    pub by_host: BTreeMap<HostName, BackupRecord>,
    /// The values that most hosts have exactly, and that the other hosts may thus be given.
    pub agreed: BackupRecord,
}

impl HostBackupRecords {
    /// Returns what is known of the cluster's backups at the Unix time `now`.
    #[must_use]
    pub fn combine(&self, now: u64) -> BackupRecord {
        BackupRecord::combine(&Vec::from_iter(self.by_host.values().copied()), now)
    }
}

pub(super) fn agree_on_backups(members: &Electorate<'_>) -> HostBackupRecords {
    let to_record = |(last, schedule): (Option<LastBackup>, _)| BackupRecord {
        last: last.map(|last| last.0),
        schedule,
    };
    let records = members.read_files().into_iter().zip(members.read_files());
    let names = members.names().into_iter();
    HostBackupRecords {
        by_host: names.zip(records.map(to_record)).collect(),
        agreed: to_record((members.agree_on_file(), members.agree_on_file())),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NOW: u64 = 1_000_000;
    const HOURLY: &str = "every 3600 since 5";
    const FRESH: (&str, &str) = ("999000", HOURLY);
    const STALE: (&str, &str) = ("900000", HOURLY);

    fn is_overdue(hosts: &[(&str, &str)]) -> bool {
        let parse = |(last, schedule): &(&str, &str)| BackupRecord::from_lines(last, schedule);
        let records: Vec<_> = hosts.iter().map(parse).collect();
        BackupRecord::combine(&records, NOW).is_overdue(NOW)
    }

    #[test]
    fn a_backup_is_overdue_after_one_and_a_half_intervals() {
        assert!(!is_overdue(&[("994600", HOURLY)]));
        assert!(is_overdue(&[("994599", HOURLY)]));
        assert!(!is_overdue(&[("", "every 3600 since 994600")]));
        assert!(is_overdue(&[("", "every 3600 since 994599")]));
        assert!(!is_overdue(&[("5", "")]) && !is_overdue(&[("5", "never")]));
    }

    #[test]
    fn one_host_neither_hides_an_overdue_backup_nor_outvotes_two() {
        for lie in [
            FRESH,
            ("", ""),
            ("900000", "never"),
            ("900000", "every 2592000 since 5"),
            ("900000", "every 3600 since 999999"),
            ("18446744073709551615", "every 1 since 18446744073709551615"),
            ("\0\0", "every 0 since 5"),
        ] {
            assert!(is_overdue(&[lie, STALE]), "{lie:?}");
            assert!(is_overdue(&[STALE, lie, ("", HOURLY)]), "{lie:?}");
            assert!(!is_overdue(&[FRESH, lie, FRESH]), "{lie:?}");
        }
        assert!(!is_overdue(&[STALE, ("5", "never"), ("5", "never")]));
    }

    #[test]
    fn times_in_the_future_hide_nothing() {
        assert!(is_overdue(&[("2000000", HOURLY); 3]));
        assert!(is_overdue(&[("900000", "every 3600 since 2000000"); 3]));
    }
}
