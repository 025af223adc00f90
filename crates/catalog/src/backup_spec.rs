//! How the data of a service are backed up and restored.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How `sdtd backup` and `sdtd restore` dump, restore and count the data of a service.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct BackupSpec {
    /// The hook. Its argument is an action such as `dump`; `docs/extend/backups.md` has the protocol.
    /// It runs on a healthy instance of the service's last role, and on the primary if that role
    /// has one.
    pub hook: String,
    /// Whether it is dumped before other stores, for services in which programs note how far they
    /// have come. Such a note is then never ahead of the other stores' data.
    #[serde(default)]
    pub dump_first: bool,
    /// Whether each instance gets the dump, for services whose instances do not replicate
    /// each other's data.
    #[serde(default)]
    pub restore_on_each: bool,
    /// Whether each instance has data of its own, and so a dump of its own, for services whose
    /// data are plain files. The hook then also runs while the instance is stopped, as it is
    /// during a restore.
    #[serde(default)]
    pub dump_each: bool,
    /// Whether a dump needs a part from each instance, for services that spread their data over
    /// all of them. One instance gets all parts back, one after another.
    #[serde(default)]
    pub sharded: bool,
    /// Whether the hook gets the action `rewind` after a store that the service needs was restored.
    /// For services that remember what they have done to another store.
    #[serde(default)]
    pub rewinds: bool,
    /// How the hook replaces the data.
    #[serde(default)]
    pub restore_by: RestoreMethod,
}

/// How a backup hook replaces the data of its service.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "kebab-case")]
pub enum RestoreMethod {
    /// By `restore`, after sdtd has saved the present data. Its backups can't be rehearsed.
    #[default]
    Overwrite,
    /// The same, after `stage` has shown that the service accepts the dump.
    Rehearsal,
    /// By `stage`, and then `swap`.
    Swap,
}
