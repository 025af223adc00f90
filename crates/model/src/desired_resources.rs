//! Topics, connectors, charts and jobs as the inventory asks for them. Plans and drivers pass them
//! on.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::id::{JobName, LoginName, ServiceName};

/// The keys of settings, by the name of their topic.
pub type TopicKeys = BTreeMap<String, BTreeSet<String>>;

/// Among [`TopicKeys`], this stands for the settings that a topic only needs while it has few
/// replicas. The driver knows which those are.
pub const FEW_REPLICAS_KEY: &str = "(few replicas)";

/// The number of partitions and replicas that a topic should have, and its settings.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DesiredTopic {
    /// The number of partitions.
    pub partitions: i32,
    /// The number of replicas of each partition.
    pub replication: i16,
    /// The topic's settings, by upstream key.
    pub config: BTreeMap<String, String>,
}

/// A plugin with its settings, which a service runs to carry data into or out of topics.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DesiredConnector {
    /// The service that runs it.
    pub service: ServiceName,
    /// All its settings, by upstream key. They have no secrets: a secret or a reference stands
    /// there as `${sdtd:NAME}`, which the service's instances replace.
    pub config: BTreeMap<String, String>,
}

/// A chart of a number in the JSON messages of a topic.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ChartSpec {
    /// Its title; empty for one that was put together on a page.
    pub title: String,
    /// The topic.
    pub topic: String,
    /// The field with the number. Dots separate nested fields.
    pub value: String,
    /// The field for each of whose values a line is drawn; empty for a single line.
    pub by: String,
    /// The conditions that a message must meet, each as `FIELD=VALUE`.
    pub conditions: Vec<String>,
    /// The seconds that it shows.
    pub window_s: u64,
}

impl ChartSpec {
    /// The default of [`Self::window_s`].
    pub const DEFAULT_WINDOW_S: u64 = 900;
    /// The limits of [`Self::window_s`]: a minute, and 30 days.
    pub const WINDOWS_S: std::ops::RangeInclusive<u64> = 60..=30 * crate::units::DAY;
}

/// A user's program that a service keeps running.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DesiredJob {
    /// The service that runs it.
    pub engine: ServiceName,
    /// Its file on this machine.
    pub file: PathBuf,
    /// The files of its folder on this machine, by their paths in the folder.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub folder_files: BTreeMap<String, PathBuf>,
    /// For those of its secrets that are the password of a login under `users:`, that login.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub logins: BTreeMap<String, LoginName>,
    /// The seconds that it may take from its submission to its first checkpoint.
    pub ready_within: u64,
    /// Its program and settings.
    pub definition: JobDefinition,
}

/// What a job runs, and how. A change of any field upgrades the job.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct JobDefinition {
    /// The extension of its file, such as `sql`.
    pub kind: String,
    /// The SHA-256 of its file.
    pub sha256: String,
    /// The folder that has its file; `None` if the job is that file alone.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub folder: Option<JobFolder>,
    /// The name of the package with its further jars, which each host of its engine has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub jar_package: Option<ServiceName>,
    /// The name of the package with its Python requirements, without the suffix for a host's Python.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub wheel_package: Option<ServiceName>,
    /// Its environment variables, with their references not yet replaced.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub env: BTreeMap<String, String>,
    /// The names of its secret environment variables. Only the engine's hosts have their values.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub secrets: BTreeSet<String>,
    /// A salted digest of those values; empty without secrets. The planner sets it, since the hosts
    /// keep the generated ones.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub secrets_digest: String,
    /// The main class of a jar; `None` if the jar's manifest names it.
    pub class: Option<String>,
    /// The arguments of the program.
    pub args: Vec<String>,
    /// The number of its tasks that run at once.
    pub parallelism: u16,
    /// Upstream keys for this job.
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
    /// A SHA-256 over the paths and contents of its files.
    pub sha256: String,
    /// The path of the job's file in it.
    pub entry: String,
}

/// Returns the name of the engine's setting that holds the value of a job's secret variable.
#[must_use]
pub fn job_secret_setting(job: &JobName, variable: &str) -> String {
    format!("job_secret.{job}.{variable}")
}
