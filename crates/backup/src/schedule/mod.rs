//! The backups that `sdtd watch` makes.
//!
//! 1. The hosts learn the interval before the first backup, so that they notice if none succeeds.
//! 2. A backup is due when the folder's newest complete backup of the whole cluster is older than
//!    the interval, whoever made it.
//! 3. A failure is kept in a file, from which the checks raise the alert, until the folder has a
//!    recent backup.
//! 4. A failed backup is retried after 30 minutes, or after the interval if that is shorter. If
//!    hosts were unreachable, as just after a boot, the next round retries it.
//! 5. A round is skipped while another process has one, since a backup can outlast a timer's period.

mod command;
mod memory;

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;

use sdtd_model::event::Problem;
use sdtd_model::unix_time_seconds;
use sdtd_plan::{BackupRecord, RecordedSchedule, is_past};
use sdtd_run::observe::observe_reachable;
use sdtd_run::{Observed, RunError, Session};

use crate::backup_folder::{BackupFolder, BackupLocation, StoredBackup};
use crate::backup_run::BackupOptions;
use crate::host_notes::{is_complete_backup, write_backup_record};

use command::BackupCommand;
pub use memory::{
    ScheduleFailure, read_backup_failure, read_command_failure, read_json_or_default,
    write_json_atomically,
};
use memory::{forget_command, write_backup_failure};

/// The maximum delay before a failed backup is retried.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(1800);
/// The minimum time that the user's command may take.
const MIN_COMMAND_TIMEOUT: Duration = Duration::from_secs(30);

/// Where backups go, how often, and what follows each.
pub struct BackupSchedule {
    /// The folder of backups.
    pub location: BackupLocation,
    /// The time between two backups.
    pub interval: Duration,
    /// The options of each backup.
    pub options: BackupOptions,
    /// The shell command that runs after each complete backup in a folder of this machine.
    pub command: Option<String>,
    /// Removes secrets and control characters from the command's output.
    pub sanitize: fn(&str) -> String,
}

/// How an attempt to make a backup has ended.
pub enum Attempt {
    /// The backup was made.
    Made(Box<StoredBackup>),
    /// Another run holds the lock, or the user has interrupted. The next round tries again.
    Postponed,
    /// The backup has failed.
    Failed(ScheduleFailure),
}

/// One round of a schedule. No other process on this machine has one meanwhile.
pub struct Round<'a> {
    schedule: &'a BackupSchedule,
    state_folder: PathBuf,
    /// The folder's newest successful backup, which may be an old one.
    newest: Option<StoredBackup>,
    _lock: File,
}

impl BackupSchedule {
    /// Begins a round; `None` if another process has one.
    ///
    /// # Errors
    /// When the state folder can't be written.
    pub fn begin_round(&self, state_folder: &Path) -> anyhow::Result<Option<Round<'_>>> {
        let path = state_folder.join("backup.lock");
        let lock = std::fs::create_dir_all(state_folder)
            .and_then(|()| File::create(&path))
            .with_context(|| format!("can't write {}", path.display()))?;
        // A file system without locks must not stop the backups.
        if matches!(lock.try_lock(), Err(TryLockError::WouldBlock)) {
            return Ok(None);
        }

        if self.command.is_none() {
            forget_command(state_folder)?;
        }
        Ok(Some(Round {
            schedule: self,
            state_folder: state_folder.to_owned(),
            newest: None,
            _lock: lock,
        }))
    }

    /// Whether one of these backups is younger than 95 % of the interval.
    fn has_recent_backup(&self, backups: &[StoredBackup]) -> bool {
        let (now, interval_s) = (unix_time_seconds(), self.interval.as_secs());
        // Allow 5 % slack: when a timer with the same interval fires, the last backup is slightly
        // younger than the interval, and the next backup would be skipped.
        let recent = interval_s - interval_s / 20;
        backups.iter().map(|backup| &backup.manifest).any(|saved| {
            (saved.is_rehearsed || !self.options.rehearses) && now.abs_diff(saved.time) < recent
        })
    }
}

impl Round<'_> {
    /// Tells the hosts the schedule, calls `back_up` if a backup is due, and saves or clears the
    /// failure. Returns a problem for each host that could not be told.
    ///
    /// # Errors
    /// When the failure can't be saved. A failed backup is no error here.
    pub async fn back_up_if_due(
        &mut self,
        session: &Session,
        back_up: impl AsyncFnOnce() -> Attempt,
    ) -> anyhow::Result<Vec<Problem>> {
        let schedule = self.schedule;
        let listed = list_successful_backups(session, &schedule.location).await;
        self.newest = listed.iter().flatten().next_back().cloned();
        let problems = note_schedule(session, schedule.interval, self.newest.as_ref()).await;

        let retry_after_s = schedule.interval.min(MAX_RETRY_DELAY).as_secs();
        let has_just_failed = read_backup_failure(&self.state_folder).is_some_and(|failure| {
            let age_s = unix_time_seconds().abs_diff(failure.since);
            age_s < retry_after_s && !failure.were_hosts_unreachable
        });
        let failure = match listed {
            Ok(backups) if schedule.has_recent_backup(&backups) => None,
            _ if has_just_failed => return Ok(problems),
            Err(error) => Some(ScheduleFailure::new((schedule.sanitize)(
                &error.to_string(),
            ))),
            Ok(_) => match back_up().await {
                Attempt::Postponed => return Ok(problems),
                Attempt::Failed(failure) => Some(failure),
                Attempt::Made(backup) => {
                    self.newest = Some(*backup);
                    None
                }
            },
        };
        write_backup_failure(&self.state_folder, failure.as_ref())?;
        Ok(problems)
    }

    /// Runs the user's command if that is due. Returns the backup's name if it has succeeded.
    ///
    /// # Errors
    /// When the result can't be saved. A failed command is no error here.
    pub async fn run_command_if_due(self) -> anyhow::Result<Option<String>> {
        let schedule = self.schedule;
        let (Some(script), Some(folder), Some(backup)) = (
            &schedule.command,
            local_path(&schedule.location),
            &self.newest,
        ) else {
            return Ok(None);
        };
        let command = BackupCommand {
            script,
            folder: &folder,
            backup: &backup.name,
            timeout: (schedule.interval / 2).max(MIN_COMMAND_TIMEOUT),
            sanitize: schedule.sanitize,
        };
        let has_run = command.run_if_due(&self.state_folder).await?;
        Ok(has_run.then(|| backup.name.clone()))
    }
}

/// Lists the backups of the cluster that a new try would not improve, oldest first. Backups from
/// the future are left out: they would stay the newest.
async fn list_successful_backups(
    session: &Session,
    location: &BackupLocation,
) -> Result<Vec<StoredBackup>, RunError> {
    let folder = BackupFolder::open(session, location)?;
    let (mut backups, _) = folder
        .list_backups()
        .await
        .map_err(|problem| RunError::Failed(vec![problem]))?;
    backups.retain(|StoredBackup { manifest, .. }| {
        manifest.cluster == session.inventory.name
            && manifest.only.is_empty()
            && manifest.failed_services().is_empty()
            && is_past(manifest.time, unix_time_seconds())
    });
    Ok(backups)
}

/// Tells the responding hosts the interval, and the folder's newest backup unless they know a newer.
async fn note_schedule(
    session: &Session,
    interval: Duration,
    newest: Option<&StoredBackup>,
) -> Vec<Problem> {
    let observed = observe_reachable(&session.without_events()).await;
    let now = unix_time_seconds();
    let known = observed.state.backups.combine(now);

    // A restart of `sdtd watch` must not postpone the alert.
    let since = match known.schedule {
        Some(RecordedSchedule::Active { since, .. }) if is_past(since, now) => since,
        _ => now,
    };
    let interval_s = interval.as_secs();
    let complete = newest.filter(|backup| is_complete_backup(&backup.manifest));
    let last = complete.map(|backup| backup.manifest.time);
    let wanted = BackupRecord {
        last: last.filter(|_| last > known.last),
        schedule: Some(RecordedSchedule::Active { interval_s, since }),
    };
    write_backup_record(session, &observed, wanted).await
}

/// Gives hosts that were off, or are new, what most hosts remember of backups. Returns a problem for
/// each host that fails.
pub async fn update_lagging_hosts(session: &Session, observed: &Observed) -> Vec<Problem> {
    let agreed = observed.state.backups.agreed;
    write_backup_record(session, observed, agreed).await
}

/// Tells the hosts that no backups are due any more. Returns a problem for each host that fails;
/// without any, this machine forgets its failures too.
///
/// # Errors
/// When the state folder can't be written.
pub async fn end_schedule(session: &Session, observed: &Observed) -> anyhow::Result<Vec<Problem>> {
    let wanted = BackupRecord {
        last: None,
        schedule: Some(RecordedSchedule::Ended),
    };
    let problems = write_backup_record(session, observed, wanted).await;
    if problems.is_empty() {
        write_backup_failure(&session.config.state_folder, None)?;
        forget_command(&session.config.state_folder)?;
    }
    Ok(problems)
}

/// Returns the path of a folder on this machine; `None` for a folder on a host.
#[must_use]
pub fn local_path(location: &BackupLocation) -> Option<PathBuf> {
    Some(PathBuf::from(location.to_string())).filter(|path| path.is_absolute())
}
