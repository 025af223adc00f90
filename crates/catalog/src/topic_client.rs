//! What a service needs as a client of the cluster's topics: a login, and topics of its own.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The login that a service gets with `security: on`, for services that read or write topics. It
/// has the service's name, and a user of that name under `users:` adds to its permissions. It may
/// read, write and manage its `own_topics`. A name that ends with `*` is a prefix.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceLoginSpec {
    /// The secret setting in which templates find its password. Users can't write that setting.
    pub password: String,
    /// The topics that it may read.
    #[serde(default)]
    pub read: BTreeSet<String>,
    /// The topics that it may write.
    #[serde(default)]
    pub write: BTreeSet<String>,
    /// The topics that it may create, change and delete. For services in which people experiment.
    #[serde(default)]
    pub manage: BTreeSet<String>,
    /// The consumer groups that it may join.
    #[serde(default)]
    pub groups: BTreeSet<String>,
    /// The transactional IDs that it may use.
    #[serde(default)]
    pub transactions: BTreeSet<String>,
    /// Whether it may see the brokers, all topics and groups, and their settings.
    #[serde(default)]
    pub inspect: bool,
}

/// A topic that is created before the service starts, for services that keep their state in
/// topics. It has as many replicas as the topics of the inventory have by default.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OwnTopicSpec {
    /// The number of its partitions.
    pub partitions: u16,
    /// Its settings, by upstream key.
    #[serde(default)]
    pub config: BTreeMap<String, String>,
}
