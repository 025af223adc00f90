//! The manifest of a backup: its stores, their files with checksums, and the counts of what is in
//! them.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use sdtd_model::DesiredTopic;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{ClusterName, InstanceId, ServiceName};

use crate::data_summary::DataSummary;

/// The version of the format of backups; it grows when an earlier sdtd could not restore them.
pub(crate) const BACKUP_FORMAT_VERSION: u32 = 2;

/// The description of a backup, which is its file `manifest.json`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Manifest {
    /// The version of the manifest's format.
    pub format: u32,
    /// The cluster from which the backup was made.
    pub cluster: ClusterName,
    /// When the backup began, in seconds since 1970.
    pub time: u64,
    /// The services to which the user limited the backup; empty if it has all stores.
    pub only: BTreeSet<ServiceName>,
    /// The stores, in the order in which they were dumped.
    pub stores: Vec<StoreDump>,
    /// The data that the backup lacks.
    pub gaps: Vec<BackupGap>,
    /// Whether a test restore was made at creation. Stores that failed it are among the gaps.
    pub is_rehearsed: bool,
}

/// Something that a backup lacks.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct BackupGap {
    /// The service whose data are missing.
    pub service: ServiceName,
    /// Which data are missing and why, in a sentence that names the service.
    pub cause: String,
    /// Whether the gap is due to a failure. Otherwise backups don't support this kind of data.
    pub is_failure: bool,
}

impl BackupGap {
    /// Returns the gap as a warning for the user.
    #[must_use]
    pub fn to_warning(&self) -> Problem {
        Problem::new(ErrorCode::BackupIncomplete, self.cause.clone())
    }
}

impl Manifest {
    /// Returns the services of which the backup lacks data that it should have had.
    #[must_use]
    pub fn failed_services(&self) -> BTreeSet<&ServiceName> {
        let failures = self.gaps.iter().filter(|gap| gap.is_failure);
        failures.map(|gap| &gap.service).collect()
    }

    /// Returns the size of all files in bytes.
    #[must_use]
    pub fn size(&self) -> u64 {
        let files = self.stores.iter().flat_map(StoreDump::files);
        files.map(|file| file.size).fold(0, u64::saturating_add)
    }
}

/// The manifest's entry for one store.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoreDump {
    /// The service that was dumped.
    pub service: ServiceName,
    /// The instance that was dumped, if each instance has data of its own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instance: Option<InstanceId>,
    /// The service's version at the time of the dump.
    pub version: String,
    /// The record counts and digests of the dump.
    #[serde(flatten)]
    pub summary: DataSummary,
    /// The dump's files.
    pub content: DumpContent,
}

impl StoreDump {
    /// Returns the name of the dumped instance, or else of the service.
    #[must_use]
    pub fn name(&self) -> String {
        match &self.instance {
            Some(instance) => instance.to_string(),
            None => self.service.to_string(),
        }
    }

    /// Whether it is the dump of an instance without data, as those of most apps are. It gets no
    /// line of its own, but stays in the backup, so that a restore empties the instance.
    pub(crate) fn is_of_empty_instance(&self) -> bool {
        self.instance.is_some() && self.summary.counts.values().all(|count| *count == 0)
    }

    /// Returns all files of the dump.
    pub(crate) fn files(&self) -> Vec<&DumpFile> {
        match &self.content {
            DumpContent::Hook(file) => vec![file],
            DumpContent::Shards(files) => files.iter().collect(),
            DumpContent::Topics(topics) => topics.values().map(|topic| &topic.file).collect(),
        }
    }
}

/// The files of a store's dump: the output of its hook, or one for each instance or topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DumpContent {
    /// The output of the service's hook.
    Hook(DumpFile),
    /// The output of the service's hook on each instance.
    Shards(Vec<DumpFile>),
    /// The dump of each topic, by the topic's name.
    Topics(BTreeMap<String, TopicDump>),
}

/// The dump of one topic.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct TopicDump {
    /// The topic's partition count, replication factor and config.
    pub definition: DesiredTopic,
    /// The file with the topic's messages.
    pub file: DumpFile,
    /// For each group and partition, how many of the file's messages the group has read. That is
    /// the group's committed offset after a restore.
    pub positions: BTreeMap<String, BTreeMap<i32, i64>>,
    /// The metadata that groups have committed with their offsets, by group and partition.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub position_metadata: BTreeMap<String, BTreeMap<i32, String>>,
    /// The oldest timestamp among the topic's messages, in milliseconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub oldest_ms: Option<i64>,
    /// Whether a restore gives each message the offset that it had: all partitions begin at 0 and
    /// have no gaps.
    pub keeps_offsets: bool,
}

/// A compressed file of a backup, with its size and checksum.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DumpFile {
    /// The file's name in the backup's folder.
    pub name: String,
    /// The compressed size in bytes.
    pub size: u64,
    /// The SHA-256 of the compressed file, in hexadecimal.
    pub sha256: String,
}
