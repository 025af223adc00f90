//! The desired state of topics, connectors, charts and jobs, shared by the inventory, plans and
//! drivers.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::id::{JobName, LoginName, ServiceName};

/// The setting for the replicas that must be in sync for a write.
pub const MIN_ISR: &str = "min.insync.replicas";
/// With at most this many replicas, the brokers' [`MIN_ISR`] of 2 would stop a topic's writes
/// whenever one of its brokers is down.
pub const LOW_REPLICATION_FACTOR: usize = 2;

/// The number of partitions and replicas that a topic should have, and its settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DesiredTopic {
    /// The number of partitions that the topic should have.
    pub partitions: i32,
    /// The number of replicas of each partition.
    pub replication: i16,
    /// The topic's settings, by upstream key.
    pub config: BTreeMap<String, String>,
}

impl DesiredTopic {
    /// Adds sdtd's own default: a topic with few replicas needs only one of them for a write.
    #[must_use]
    pub fn with_defaults(mut self) -> Self {
        if usize::try_from(self.replication).is_ok_and(|count| count <= LOW_REPLICATION_FACTOR) {
            let min_isr = self.config.entry(MIN_ISR.to_owned());
            min_isr.or_insert_with(|| "1".to_owned());
        }
        self
    }

    /// Takes away what [`Self::with_defaults`] adds at any number of replicas.
    #[must_use]
    pub fn without_defaults(mut self) -> Self {
        (self.config).retain(|key, value| key != MIN_ISR || value != "1");
        self
    }
}

/// A plugin with its settings, which a service runs to carry data into or out of topics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DesiredConnector {
    /// The service that runs the connector.
    pub service: ServiceName,
    /// The connector's settings, by upstream key. They contain no secrets: each secret or reference
    /// is a `${sdtd:NAME}` placeholder, which the service's instances resolve.
    pub config: BTreeMap<String, String>,
}

/// A chart of a number in the JSON messages of a topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChartSpec {
    /// The chart's title; empty for an ad hoc chart that was created on a dashboard page.
    pub title: String,
    /// The topic whose messages are charted.
    pub topic: String,
    /// The field with the number. Dots separate nested fields.
    pub value: String,
    /// The field to group by, with one line per value; empty for a single line.
    pub by: String,
    /// The conditions that a message must meet, each as `FIELD=VALUE`.
    pub conditions: Vec<String>,
    /// The time window that the chart shows, in seconds.
    pub window_s: u64,
}

impl ChartSpec {
    /// The default of [`Self::window_s`].
    pub const DEFAULT_WINDOW_S: u64 = 900;
    /// The limits of [`Self::window_s`]: a minute, and 30 days.
    pub const WINDOWS_S: std::ops::RangeInclusive<u64> = 60..=30 * crate::units::DAY;
}

/// Returns the bytes of a job's file as its engine gets them: SQL as UTF-8, others unchanged.
#[must_use]
pub fn decode_job_program(kind: &str, bytes: Vec<u8>) -> Vec<u8> {
    match kind {
        "sql" => crate::text_input::decode_bytes(&bytes),
        _ => bytes,
    }
}

/// A user's program that a service keeps running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DesiredJob {
    /// The service that runs the job.
    pub engine: ServiceName,
    /// The job's program file on this machine.
    pub file: PathBuf,
    /// The local files of the job's folder, by their paths in the folder.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub folder_files: BTreeMap<String, PathBuf>,
    /// The job's secret variables that hold the password of a login under `users:`, with that
    /// login.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub logins: BTreeMap<String, LoginName>,
    /// The maximum time from the job's submission to its first checkpoint, in seconds.
    pub ready_within: u64,
    /// The job's program and settings.
    pub definition: JobDefinition,
}

/// What a job runs, and how. A change of any field upgrades the job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobDefinition {
    /// The extension of the job's file, such as `sql`.
    pub kind: String,
    /// The SHA-256 of the job's file.
    pub sha256: String,
    /// The folder that contains the job's file; `None` for a single-file job.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<JobFolder>,
    /// The name of the package with the job's extra jars, installed on each host of its engine.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jar_package: Option<ServiceName>,
    /// The name of the package with the job's Python requirements, without the suffix for a host's
    /// Python version.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wheel_package: Option<ServiceName>,
    /// The job's environment variables, with references still unresolved.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// The names of the job's secret environment variables. Only the engine's hosts have the
    /// values.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub secrets: BTreeSet<String>,
    /// A salted digest of the secret values; empty without secrets. The planner sets it, since
    /// generated secrets are stored on the hosts.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub secrets_digest: String,
    /// The main class of a jar; `None` if the jar's manifest names it.
    pub class: Option<String>,
    /// The arguments of the program.
    pub args: Vec<String>,
    /// The number of the job's tasks that run concurrently.
    pub parallelism: u16,
    /// The upstream software's config keys and values for this job.
    pub config: BTreeMap<String, String>,
}

impl JobDefinition {
    /// Returns the keys of the inventory in which two versions of a job differ.
    #[must_use]
    pub fn changed_keys(&self, other: &Self) -> Vec<&'static str> {
        let has_other_file = self.sha256 != other.sha256 || self.kind != other.kind;
        let has_other_secrets =
            self.secrets != other.secrets || self.secrets_digest != other.secrets_digest;
        let comparisons = [
            ("file", has_other_file),
            ("from", self.folder != other.folder && !has_other_file),
            ("jars", self.jar_package != other.jar_package),
            ("python", self.wheel_package != other.wheel_package),
            ("env", self.env != other.env),
            ("secrets", has_other_secrets),
            ("class", self.class != other.class),
            ("args", self.args != other.args),
            ("parallelism", self.parallelism != other.parallelism),
            ("config", self.config != other.config),
        ];
        comparisons
            .into_iter()
            .filter_map(|(key, differs)| differs.then_some(key))
            .collect()
    }
}

/// The folder of a job that consists of several files.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobFolder {
    /// A SHA-256 over the paths and contents of the folder's files.
    pub sha256: String,
    /// The path of the job's program file within the folder.
    pub entry: String,
}

/// Returns the name of the engine's setting that holds the value of a job's secret variable.
#[must_use]
pub fn job_secret_setting(job: &JobName, variable: &str) -> String {
    format!("job_secret.{job}.{variable}")
}
