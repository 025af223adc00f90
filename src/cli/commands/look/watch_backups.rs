//! The options of `sdtd watch` for backups, and what a round of their schedule prints.

use std::time::Duration;

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_backup::{
    Attempt, BackupLocation, BackupOptions, BackupSchedule, ScheduleFailure, StoredBackup,
    end_schedule, local_path,
};
use sdtd_run::observe::observe_majority;
use sdtd_traffic::{format_local_time, now_ms, parse_duration};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::commands::protect::backup::{back_up_cluster, describe_gaps};
use crate::cli::context::inventory::open_inventory_to_look;
use crate::cli::context::live_cluster::begin_silent_run;
use crate::cli::context::run::CommandRun;
use crate::cli::error::{CommandResult, usage_error};
use crate::cli::output::print_text;
use crate::report::{SecretMask, format_bytes, print_note, remove_control_characters};

const DEFAULT_INTERVAL: Duration = Duration::from_secs(24 * 3600);

#[derive(Debug, Args)]
pub struct BackupArgs {
    /// Also make backups into this folder, and raise an alert if one fails.
    #[arg(long, value_name = "[HOST:]DIR")]
    backup_to: Option<BackupLocation>,
    /// The time between two backups, 24h if not given. The hosts remember it, until `never` ends the schedule.
    #[arg(long, value_name = "DURATION", value_parser = parse_interval)]
    backup_every: Option<BackupInterval>,
    /// How many backups are kept.
    #[arg(long, value_name = "N", default_value_t = 7, value_parser = clap::value_parser!(u32).range(1..), requires = "backup_to")]
    backup_keep: u32,
    /// Rehearse the restore of each backup, as `sdtd backup --verify` does.
    #[arg(long, requires = "backup_to")]
    backup_verify: bool,
    /// Run this shell command after each complete backup, with its folder in SDTD_BACKUP and the folder of backups in SDTD_BACKUP_FOLDER.
    #[arg(long, value_name = "COMMAND", requires = "backup_to")]
    backup_command: Option<String>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum BackupInterval {
    Every(Duration),
    Never,
}

fn parse_interval(text: &str) -> Result<BackupInterval, String> {
    match text {
        "never" | "0" => Ok(BackupInterval::Never),
        _ => parse_duration(text)
            .map(BackupInterval::Every)
            .map_err(|_| "write a duration from 1s to 30d, such as 24h, or `never`".to_owned()),
    }
}

impl BackupArgs {
    /// Checks the combinations of options that clap can't express.
    ///
    /// # Errors
    /// `Usage` for an interval without a folder, or a command with a folder on a host.
    pub(crate) fn validate(&self) -> Result<(), CommandFailure> {
        match &self.backup_to {
            None if matches!(self.backup_every, Some(BackupInterval::Every(_))) => {
                let help = "add `--backup-to DIR`, or end a schedule with `--backup-every never`";
                Err(usage_error("`--backup-every` needs a folder", help))
            }
            Some(location) if self.backup_command.is_some() && local_path(location).is_none() => {
                let cause = format!(
                    "`--backup-command` runs on this machine, and can't read the backups in {location}"
                );
                let help = "name a folder of this machine with `--backup-to`; the command can copy it to a host";
                Err(usage_error(cause, help))
            }
            _ => Ok(()),
        }
    }

    /// Returns the schedule; `None` if no backups are made.
    fn to_schedule(&self) -> Option<BackupSchedule> {
        Some(BackupSchedule {
            location: self.backup_to.clone()?,
            interval: match self.backup_every {
                None => DEFAULT_INTERVAL,
                Some(BackupInterval::Every(interval)) => interval,
                Some(BackupInterval::Never) => return None,
            },
            options: BackupOptions {
                keep: Some(self.backup_keep),
                rehearses: self.backup_verify,
                ..BackupOptions::default()
            },
            command: self.backup_command.clone(),
            sanitize,
        })
    }

    /// Returns the pause between two rounds: that between checks, unless backups would then be late.
    pub(crate) fn pause(&self, between_checks: Duration) -> Duration {
        let longest = self.to_schedule().map(|schedule| schedule.interval / 10);
        longest.map_or(between_checks, |longest| {
            longest.clamp(Duration::from_secs(1), between_checks)
        })
    }

    /// Runs one round of the schedule. Does nothing without the options for backups.
    ///
    /// # Errors
    /// When the inventory is wrong, a failure can't be saved, or the schedule can't be ended. A
    /// failed backup or command is no error here.
    pub(crate) async fn run_round(
        &self,
        global: &GlobalArgs,
        inventory: &InventoryArg,
    ) -> CommandResult {
        if self.backup_every == Some(BackupInterval::Never) {
            return end_backups(global, inventory).await;
        }
        let Some(schedule) = self.to_schedule() else {
            return Ok(());
        };
        let opened = open_inventory_to_look(global, inventory)?;
        let folder = opened
            .dirs
            .cluster_state_folder(opened.loaded.cluster.name.as_str());
        let Some(mut round) = schedule.begin_round(&folder)? else {
            return Ok(print_progress(
                global,
                "another `sdtd watch` is at work on a backup",
            )?);
        };

        let mut run = begin_silent_run(global, opened, "watch").await?;
        if global.json {
            // The run would print its warnings as text.
            run.session = run.session.without_events();
        }
        let attempt = async || attempt_backup(global, &run, &schedule).await;
        let problems = round.back_up_if_due(&run.session, attempt).await;
        run.close().await;
        for problem in problems? {
            print_note(&problem.cause);
        }

        if let Some(backup) = round.run_command_if_due().await? {
            print_progress(global, &format!("ran the command for {backup}"))?;
        }
        Ok(())
    }
}

fn sanitize(text: &str) -> String {
    let masked = SecretMask::default().mask_for_sharing(text);
    remove_control_characters(&Vec::from_iter(masked.split_whitespace()).join(" "))
}

async fn attempt_backup(
    global: &GlobalArgs,
    run: &CommandRun,
    schedule: &BackupSchedule,
) -> Attempt {
    match back_up(global, run, schedule).await {
        Ok(backup) => Attempt::Made(Box::new(backup)),
        Err(failure) if matches!(failure.kind, FailureKind::Locked | FailureKind::Interrupted) => {
            Attempt::Postponed
        }
        Err(failure) => Attempt::Failed(ScheduleFailure {
            were_hosts_unreachable: failure.kind == FailureKind::Unreachable,
            ..ScheduleFailure::new(sanitize(&failure.to_string()))
        }),
    }
}

/// Makes a backup, and fails if a store does.
async fn back_up(
    global: &GlobalArgs,
    run: &CommandRun,
    schedule: &BackupSchedule,
) -> Result<StoredBackup, CommandFailure> {
    let (backup, problems) = back_up_cluster(run, &schedule.location, &schedule.options).await?;
    CommandFailure::if_any(FailureKind::Failed, problems)?;

    let size = format_bytes(backup.manifest.size());
    let gaps = describe_gaps(&backup.manifest);
    let rehearsed = if schedule.options.rehearses {
        ", and rehearsed its restore"
    } else {
        ""
    };
    print_progress(
        global,
        &format!("backed up {size} as {}{gaps}{rehearsed}", backup.name),
    )?;
    Ok(backup)
}

/// Tells the hosts that no backups are due any more. Most hosts must respond.
async fn end_backups(global: &GlobalArgs, inventory: &InventoryArg) -> CommandResult {
    let run = begin_silent_run(global, open_inventory_to_look(global, inventory)?, "watch").await?;
    let ending = async {
        let observed = observe_majority(&run.session.without_events()).await?;
        CommandFailure::if_any(
            FailureKind::Failed,
            end_schedule(&run.session, &observed).await?,
        )
    };
    let result = ending.await;
    run.close().await;
    result?;
    Ok(print_progress(global, "no backups are scheduled any more")?)
}

fn print_progress(global: &GlobalArgs, text: &str) -> Result<(), CommandFailure> {
    if global.quiet || global.json {
        return Ok(());
    }
    let time = format_local_time(now_ms());
    print_text(&format!("{time}  {text}"))
}
