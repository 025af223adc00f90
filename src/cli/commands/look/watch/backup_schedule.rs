//! The backups that `sdtd watch` makes.
//!
//! 1. A backup is due when the folder's newest complete backup of the whole cluster is older than
//!    the interval, whoever made it.
//! 2. A failure is kept in a file, from which the checks raise the alert, until the folder has a
//!    recent backup.
//! 3. A failed backup is retried after 30 minutes, or after the interval if that is shorter.

use std::path::{Path, PathBuf};
use std::time::Duration;

use anyhow::Context;
use clap::Args;
use tracing::debug;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_backup::{BackupFolder, BackupLocation, BackupOptions};
use sdtd_model::unix_time_seconds;
use sdtd_monitor::{Alert, AlertKind};
use sdtd_traffic::{format_local_time, now_ms, parse_duration};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::commands::protect::backup::{back_up_cluster, describe_gaps};
use crate::cli::context::inventory::{OpenedInventory, open_inventory};
use crate::cli::context::live_cluster::begin_silent_run;
use crate::cli::context::run::CommandRun;
use crate::cli::error::CommandResult;
use crate::cli::output::print_text;
use crate::report::{format_bytes, standard_output};

/// The maximum delay before a failed backup is retried.
const MAX_RETRY_DELAY: Duration = Duration::from_secs(1800);

#[derive(Debug, Args)]
pub struct BackupSchedule {
    /// Also make backups into this folder, and raise an alert if one fails.
    #[arg(long, value_name = "[HOST:]DIR")]
    backup_to: Option<BackupLocation>,
    /// The time between two backups.
    #[arg(long, value_name = "DURATION", default_value = "24h", value_parser = parse_duration, requires = "backup_to")]
    backup_every: Duration,
    /// How many backups are kept.
    #[arg(long, value_name = "N", default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..), requires = "backup_to")]
    backup_keep: u32,
    /// Rehearse the restore of each backup, as `sdtd backup --verify` does.
    #[arg(long, requires = "backup_to")]
    backup_verify: bool,
}

impl BackupSchedule {
    /// Makes a backup if one is due, and saves or clears the alert. Does nothing without
    /// `--backup-to`.
    ///
    /// # Errors
    /// When the inventory is wrong, or the alert can't be saved. A failed backup is no error here.
    pub(crate) async fn back_up_if_due(
        &self,
        global: &GlobalArgs,
        inventory: &InventoryArg,
    ) -> CommandResult {
        let Some(location) = &self.backup_to else {
            return Ok(());
        };
        let opened = open_inventory(global, inventory)?;
        let state_folder = state_folder_of(&opened);
        let mut run = begin_silent_run(global, opened, "watch").await?;

        let retry_after_s = self.backup_every.min(MAX_RETRY_DELAY).as_secs();
        let has_just_failed = self
            .read_alert(&state_folder)
            .is_some_and(|alert| !alert.has_lasted(retry_after_s, unix_time_seconds()));
        let result = match self.has_recent_backup(&run, location).await {
            Ok(true) => Some(Ok(())),
            _ if has_just_failed => None,
            Ok(false) => Some(self.back_up(global, &mut run, location).await),
            Err(failure) => Some(Err(failure)),
        };
        run.close().await;

        let alert = match result {
            None => return Ok(()),
            Some(Ok(())) => None,
            Some(Err(failure)) => match failure.kind {
                // The next check tries again.
                FailureKind::Locked | FailureKind::Interrupted => return Ok(()),
                _ => Some(Alert {
                    cause: standard_output().format_text(&failure.to_string()),
                    since: unix_time_seconds(),
                    ..Alert::new(AlertKind::BackupFailed, "")
                }),
            },
        };

        let path = alert_file(&state_folder);
        let text = serde_json::to_string(&alert).unwrap_or_default();
        std::fs::create_dir_all(&state_folder)
            .and_then(|()| std::fs::write(&path, text))
            .with_context(|| format!("can't write {}", path.display()))?;
        Ok(())
    }

    /// Reads the alert about a failed backup; `None` if there is none, or without `--backup-to`.
    pub fn read_alert(&self, state_folder: &Path) -> Option<Alert> {
        self.backup_to.as_ref()?;
        let bytes = std::fs::read(alert_file(state_folder))
            .inspect_err(|error| debug!(%error, "could not read the alert of the last backup"))
            .ok()?;
        serde_json::from_slice::<Option<Alert>>(&bytes)
            .inspect_err(|error| debug!(%error, "the alert of the last backup is damaged"))
            .ok()?
    }

    /// Whether the folder has a complete backup that is younger than 95 % of the interval.
    async fn has_recent_backup(
        &self,
        run: &CommandRun,
        location: &BackupLocation,
    ) -> Result<bool, CommandFailure> {
        let folder = BackupFolder::open(&run.session, location)?;
        let (backups, _) = folder.list_backups().await?;
        let now = unix_time_seconds();
        // Allow 5 % slack: when a timer with the same interval fires, the last backup is slightly
        // younger than the interval, and the next backup would be skipped.
        let recent = self.backup_every.as_secs() - self.backup_every.as_secs() / 20;
        Ok(backups.iter().map(|backup| &backup.manifest).any(|saved| {
            saved.cluster == run.session.inventory.name
                && saved.only.is_empty()
                && saved.failed_services().is_empty()
                && (saved.is_rehearsed || !self.backup_verify)
                && now.abs_diff(saved.time) < recent
        }))
    }

    async fn back_up(
        &self,
        global: &GlobalArgs,
        run: &mut CommandRun,
        location: &BackupLocation,
    ) -> Result<(), CommandFailure> {
        let options = BackupOptions {
            keep: Some(self.backup_keep),
            rehearses: self.backup_verify,
            ..BackupOptions::default()
        };
        if global.json {
            // The run would print its warnings as text.
            run.session = run.session.without_events();
        }

        let (backup, problems) = back_up_cluster(run, location, &options).await?;
        CommandFailure::if_any(FailureKind::Failed, problems)?;

        if global.quiet || global.json {
            return Ok(());
        }
        let time = format_local_time(now_ms());
        let size = format_bytes(backup.manifest.size());
        print_text(&format!(
            "{time}  backed up {size} as {}{}",
            backup.name,
            describe_gaps(&backup.manifest)
        ))
    }
}

fn state_folder_of(opened: &OpenedInventory) -> PathBuf {
    let cluster = opened.loaded.cluster.name.as_str();
    opened.dirs.cluster_state_folder(cluster)
}

/// Returns the path of the file with the last backup's alert. It contains `null` after a success.
fn alert_file(state_folder: &Path) -> PathBuf {
    state_folder.join("backup-alert.json")
}
