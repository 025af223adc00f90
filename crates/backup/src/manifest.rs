//! The manifest of a backup: its stores, their files with checksums, and the counts of what is in them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use sdtd_model::DesiredTopic;
use sdtd_model::id::{ClusterName, ServiceName};
use sdtd_model::text_for_people::{group_digits, join_first};

/// The version of the format of backups; it grows when an earlier sdtd could not restore them.
pub(crate) const FORMAT: u32 = 1;

/// The number of records in each table, topic or folder of a store, by its name.
pub(crate) type RecordCounts = BTreeMap<String, u64>;

/// The description of a complete backup (`manifest.json`): cluster, time, and each store's files, checksums and counts.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The version of the format.
    pub format: u32,
    /// The cluster from which it was made.
    pub cluster: ClusterName,
    /// When it began, in seconds since 1970.
    pub time: u64,
    /// The services to which the user limited it; empty if it has all stores.
    pub only: BTreeSet<ServiceName>,
    /// The stores, in the order in which they were dumped.
    pub stores: Vec<StoreDump>,
}

impl Manifest {
    /// Returns the size of all files in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        let files = self.stores.iter().flat_map(StoreDump::files);
        files.map(|file| file.size).sum()
    }
}

/// The manifest's entry for one service in a backup: its version, record counts and files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreDump {
    /// The service.
    pub service: ServiceName,
    /// Its version.
    pub version: String,
    /// What the files hold.
    pub counts: RecordCounts,
    /// The files.
    pub content: DumpContent,
}

impl StoreDump {
    /// Returns all files of the dump.
    pub(crate) fn files(&self) -> Vec<&DumpFile> {
        match &self.content {
            DumpContent::Hook(file) => vec![file],
            DumpContent::Topics(topics) => topics.values().map(|topic| &topic.file).collect(),
        }
    }
}

/// The files of a store's dump: the output of its hook, or one for each topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DumpContent {
    /// The output of the service's hook.
    Hook(DumpFile),
    /// The topics by name.
    Topics(BTreeMap<String, TopicDump>),
}

/// The definition of a topic, the file with its messages, and the positions of its consumer groups.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicDump {
    /// Its partitions, replicas and settings.
    pub definition: DesiredTopic,
    /// Its messages.
    pub file: DumpFile,
    /// For each group and partition, how many of the file's messages the group has read: its offset after a restore.
    pub positions: BTreeMap<String, BTreeMap<i32, i64>>,
    /// Whether a restore gives each message the offset that it had: all partitions begin at 0 and have no gaps.
    pub keeps_offsets: bool,
}

/// A compressed file of a backup, with its size and checksum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DumpFile {
    /// Its name in the backup's folder.
    pub name: String,
    /// Its size in bytes.
    pub size: u64,
    /// Its SHA-256 in hexadecimal digits.
    pub sha256: String,
}

/// Describes the largest counts for people, such as `app.orders: 1,200, app.users: 3`; `empty` if all are zero.
#[must_use]
pub fn describe_counts(counts: &RecordCounts) -> String {
    let mut filled: Vec<_> = counts.iter().filter(|(_, count)| **count > 0).collect();
    if filled.is_empty() {
        return "empty".to_owned();
    }
    filled.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
    let texts = filled
        .into_iter()
        .map(|(name, count)| format!("{name}: {}", group_digits(*count, ",")));
    join_first(texts, 3, ", ")
}

/// Returns a line for each expected count that a store does not have. Names that only the store has are ignored.
/// A name that the store lacks counts as zero.
pub(crate) fn list_differences(expected: &RecordCounts, found: &RecordCounts) -> Vec<String> {
    let mut lines = Vec::new();
    for (name, expected) in expected {
        let found = found.get(name).copied().unwrap_or(0);
        if found != *expected {
            lines.push(format!("{name}: {found} instead of {expected}"));
        }
    }
    lines
}

#[cfg(test)]
mod tests {
    use super::*;

    fn counts(entries: &[(&str, u64)]) -> RecordCounts {
        let entries = entries.iter();
        entries.map(|(name, n)| ((*name).to_owned(), *n)).collect()
    }

    #[test]
    fn missing_and_surplus_records_differ_but_other_tables_do_not() {
        let expected = counts(&[("fewer", 2), ("gone", 1), ("more", 2), ("same", 2)]);
        let found = counts(&[("fewer", 1), ("more", 3), ("other", 9), ("same", 2)]);
        assert_eq!(
            list_differences(&expected, &found),
            [
                "fewer: 1 instead of 2",
                "gone: 0 instead of 1",
                "more: 3 instead of 2"
            ]
        );
    }

    #[test]
    fn the_largest_counts_are_named_first() {
        assert_eq!(describe_counts(&counts(&[("a", 0)])), "empty");
        let filled = counts(&[("a", 3), ("b", 1200), ("c", 0)]);
        assert_eq!(describe_counts(&filled), "b: 1,200, a: 3");
    }
}
