//! The folders in which instances keep data that must not be lost.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::id::RoleName;

use super::probe::{DriverAction, Probe};

/// The rules for an instance's data directories. The inventory's `data:` names the directories.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DataFolderSpec {
    /// Whether an instance can spread its data over several directories, such as one for each disk.
    #[serde(default)]
    pub several_folders: bool,
    /// A path in each directory (*template*), such as `current/VERSION`, that exists as long as the
    /// directory has the instance's data. An instance that once had this path is never started
    /// while the path is missing.
    #[serde(default)]
    pub marker: Option<String>,
    /// A later role of the service that creates the data at its first start, for services that
    /// format the data of several roles in one step.
    #[serde(default)]
    pub created_by: Option<RoleName>,
    /// A suffix for the first directory in the inventory, such as `-journal`, for a role that
    /// shares its hosts with another role of the service.
    #[serde(default)]
    pub suffix: String,
    /// Whether an instance may have data that no other instance has, for services that neither
    /// replicate nor hand over their data. Such an instance is only removed with `--delete-data`.
    #[serde(default)]
    pub unshared: bool,
    /// Probes that must hold before an instance whose data are lost or corrupt may start with empty
    /// directories (`--reinitialize`).
    #[serde(default)]
    pub may_reinitialize: Vec<Probe>,
    /// A hook that lists the data whose only replicas are on the instances at `$SDTD_LOST`, or, if
    /// that variable is empty, all data with a single replica. The hook prints a line `@sole NAME`
    /// for each item, and runs on any member that responds. Such data are only given up with
    /// `--accept-loss`, and only become unavailable in a restart with `--accept-unavailable`.
    #[serde(default)]
    pub sole_copies_hook: Option<String>,
    /// Whether the role's only instance may start empty once the user has accepted the data loss,
    /// for services whose data no other service refers to. In a static quorum, all members together
    /// may, unless another service has `external_state` there that `is_data`.
    #[serde(default)]
    pub may_begin_anew: bool,
    /// How an instance that started with empty directories recovers its data, for services where
    /// the recovery takes long and would slow down clients.
    #[serde(default)]
    pub refill: Option<DataRefillSpec>,
}

/// How the data of an instance that started empty are restored.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DataRefillSpec {
    /// The driver action that finds the missing data, throttles the transfer, and waits for its
    /// completion.
    pub action: DriverAction,
    /// Probes that must hold for the instance before `action` runs, instead of the role's `ready`.
    #[serde(default)]
    pub started: Vec<Probe>,
}

impl DataFolderSpec {
    /// Returns the folders of an instance, from those `given` in the inventory.
    ///
    /// `instance_suffix` distinguishes several instances on one host. A role with a `suffix` uses
    /// only the first folder.
    #[must_use]
    pub fn instance_folders(&self, given: &[String], instance_suffix: &str) -> Vec<String> {
        let used_folders = if self.suffix.is_empty() {
            given.len()
        } else {
            1
        };

        given
            .iter()
            .take(used_folders)
            .map(|path| path.trim_end_matches('/'))
            .map(|path| format!("{path}{}{instance_suffix}", self.suffix))
            .collect()
    }
}

impl DataFolderSpec {
    /// Whether an instance of this role that starts empty needs other members to get its data back.
    #[must_use]
    pub fn is_restored_by_peers(&self, own_role: &RoleName) -> bool {
        self.may_reinitialize.iter().any(|probe| match probe {
            Probe::Others { .. } | Probe::QuorumOfOthers => true,
            Probe::AnyOfRole { role, .. } => role == own_role,
            _ => false,
        })
    }
}
