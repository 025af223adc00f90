//! What a service needs as a client of the cluster's topics: a login, and topics of its own.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The login (credentials and ACLs) that a service gets with `security: on`, for services that read
/// or write topics. The login has the service's name, and a user of that name under `users:` adds
/// to its permissions. The login may read, write and manage the service's `own_topics`. A name that
/// ends with `*` is a prefix.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ServiceLoginSpec {
    /// The secret setting from which templates read the login's password. Users can't set that
    /// setting.
    pub password: String,
    /// The topics that the login may read. For services that consume users' topics.
    #[serde(default)]
    pub read: BTreeSet<String>,
    /// The topics that the login may write. For services that produce to users' topics.
    #[serde(default)]
    pub write: BTreeSet<String>,
    /// The topics that the login may create, change and delete. For services in which people
    /// experiment.
    #[serde(default)]
    pub manage: BTreeSet<String>,
    /// The consumer groups that the login may join.
    #[serde(default)]
    pub groups: BTreeSet<String>,
    /// The transactional IDs that the login may use. For services that write in transactions.
    #[serde(default)]
    pub transactions: BTreeSet<String>,
    /// Whether the login may describe the brokers, all topics and groups, and their settings. For
    /// services that query the cluster's metadata.
    #[serde(default)]
    pub inspect: bool,
}

/// An internal topic that is created before the service starts, for services that keep their state
/// in topics. The topic has the default replication factor of the inventory's topics.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OwnTopicSpec {
    /// The number of the topic's partitions.
    pub partitions: u16,
    /// The topic's settings, by upstream key.
    #[serde(default)]
    pub config: BTreeMap<String, String>,
}
