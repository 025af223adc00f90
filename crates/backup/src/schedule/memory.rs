//! What the schedule remembers in the cluster's state folder on this machine.
//!
//! A file that is missing or damaged counts as empty, which at worst repeats a backup or a command.

use std::path::Path;

use anyhow::Context;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use tracing::debug;

use sdtd_model::unix_time_seconds;

/// Has a [`ScheduleFailure`] after a failed backup, and `null` after a success.
const BACKUP_FILE: &str = "backup-alert.json";
const COMMAND_FILE: &str = "backup-command.json";

/// Why a scheduled backup, or the command after it, has failed.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ScheduleFailure {
    /// The cause, without secrets.
    pub cause: String,
    /// The Unix time of the failure.
    pub since: u64,
    /// Whether hosts were unreachable, as just after a boot.
    #[serde(default)]
    pub were_hosts_unreachable: bool,
}

impl ScheduleFailure {
    /// Creates a failure that has happened just now.
    #[must_use]
    pub fn new(cause: String) -> Self {
        Self {
            cause,
            since: unix_time_seconds(),
            were_hosts_unreachable: false,
        }
    }
}

/// The result of the user's last command.
#[derive(Default, Serialize, Deserialize)]
pub(super) struct CommandMemory {
    /// The digest of the command and the backup of the last success. A command may hold a secret.
    pub done: String,
    pub alert: Option<ScheduleFailure>,
}

impl CommandMemory {
    pub fn read(state_folder: &Path) -> Self {
        read_json_or_default(&state_folder.join(COMMAND_FILE))
    }

    pub fn write(&self, state_folder: &Path) -> anyhow::Result<()> {
        write_json_atomically(&state_folder.join(COMMAND_FILE), self)
    }
}

/// Reads why the last scheduled backup has failed; `None` if it has not.
#[must_use]
pub fn read_backup_failure(state_folder: &Path) -> Option<ScheduleFailure> {
    read_json_or_default(&state_folder.join(BACKUP_FILE))
}

/// Reads why the command after the last scheduled backup has failed; `None` if it has not.
#[must_use]
pub fn read_command_failure(state_folder: &Path) -> Option<ScheduleFailure> {
    CommandMemory::read(state_folder).alert
}

pub(super) fn write_backup_failure(
    state_folder: &Path,
    failure: Option<&ScheduleFailure>,
) -> anyhow::Result<()> {
    write_json_atomically(&state_folder.join(BACKUP_FILE), &failure)
}

/// Ends the failure of a command that is no longer scheduled.
pub(super) fn forget_command(state_folder: &Path) -> anyhow::Result<()> {
    match read_command_failure(state_folder) {
        Some(_) => CommandMemory::default().write(state_folder),
        None => Ok(()),
    }
}

/// Reads a JSON file; the default if it is missing or damaged.
#[must_use]
pub fn read_json_or_default<T: DeserializeOwned + Default>(path: &Path) -> T {
    std::fs::read(path)
        .and_then(|bytes| Ok(serde_json::from_slice(&bytes)?))
        .inspect_err(|error| debug!(?path, %error, "could not read a file of sdtd"))
        .unwrap_or_default()
}

/// Replaces a JSON file atomically, and creates its folder.
///
/// # Errors
/// When the file can't be written. The error names it.
pub fn write_json_atomically(path: &Path, value: &impl Serialize) -> anyhow::Result<()> {
    let write = || -> std::io::Result<()> {
        let folder = path.parent().unwrap_or(path);
        std::fs::create_dir_all(folder)?;
        let file = tempfile::NamedTempFile::new_in(folder)?;
        serde_json::to_writer(&file, value)?;
        file.persist(path)?;
        Ok(())
    };
    write().with_context(|| format!("can't write {}", path.display()))
}
