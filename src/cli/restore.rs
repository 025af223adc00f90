//! `sdtd restore`: fills the stores of a deployed cluster from a backup, while their clients are stopped.

use clap::Args;

use sdtd_backup::{BackupFolder, BackupLocation, PreparedRestore, StoreClients, describe_counts};
use sdtd_host::lock::ClusterLock;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem, RunSummary};
use sdtd_model::id::ServiceName;
use sdtd_plan_model::job_model::JobStart;
use sdtd_traffic::quantities::format_local_time;

use super::deploy::{ask_to_continue, confirm_by_name};
use super::live_cluster::create_deployed_prober;
use super::setup::{self, CommandRun, UnreachablePolicy};
use super::{GlobalArgs, InventoryArg};

/// Arguments of `sdtd restore`: the inventory, the backup, the stores, and whether to replace data and start clients.
#[derive(Debug, Args)]
pub struct RestoreArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// A backup, or a folder of backups from which this cluster's newest is taken.
    #[arg(long, value_name = "[HOST:]DIR")]
    from: BackupLocation,
    /// Only the data of this service (may be repeated).
    #[arg(long, value_name = "SERVICE")]
    only: Vec<ServiceName>,
    /// Restore into stores that have data: their databases, topics and folders that the backup has too are deleted.
    #[arg(long)]
    replace: bool,
    /// Leave the apps, services and jobs that use the stores stopped, to look at the data first.
    #[arg(long)]
    no_start: bool,
}

/// Runs `sdtd restore`: checks the backup, asks the user, restores it under the lock, and compares all counts.
///
/// # Errors
/// As the exit codes tell.
pub(crate) async fn run_restore_command(
    global: &GlobalArgs,
    args: &RestoreArgs,
) -> Result<(), CommandFailure> {
    let opened = setup::open_inventory(global, &args.inventory)?;
    let mut run = setup::begin_run(global, opened, "restore", UnreachablePolicy::Fatal).await?;
    let (restore, clients, lock) = match Box::pin(confirm_and_lock(global, args, &mut run)).await {
        Ok(confirmed) => confirmed,
        Err(failure) => {
            let headline = "nothing was changed";
            return Err(run.end_with_failure(Some(failure), headline).await);
        }
    };
    let (mut result, mut summary) = Box::pin(apply_restore(args, &run, restore, &clients)).await;
    if let Some(problem) = lock.loss_reason() {
        run.events.emit_warning(problem);
    }
    lock.release().await;
    if let Err(failure) = &mut result {
        summary.exit = failure.kind.exit_code();
        summary.problems = std::mem::take(&mut failure.problems);
    }
    run.finish_with_summary(summary).await;
    result
}

/// Prepares a restore, shows it, asks the user, and locks the cluster; also returns the stores' clients to stop.
/// Fails if a store has data and `--replace` is not given.
async fn confirm_and_lock(
    global: &GlobalArgs,
    args: &RestoreArgs,
    run: &mut CommandRun,
) -> Result<(PreparedRestore, StoreClients, ClusterLock), CommandFailure> {
    let facts = run.session.fetch_all_facts().await?;
    let source = BackupFolder::open(&run.session, &args.from)?;
    let prober = create_deployed_prober(run, &facts);
    let only = args.only.iter().cloned().collect();
    let restore = PreparedRestore::prepare(&run.session, prober, &source, &only).await?;
    run.events.emit_phase("plan");
    let present = describe_present_data(args, &restore).await?;
    let clients = StoreClients::find(&run.session, &facts, &restore.manifest).await?;
    run.events.emit(EventKind::Planned {
        text: describe_restore(args, &restore, &clients, &present),
        steps: restore.manifest.stores.len(),
        unchanged: 0,
    });
    if present.is_empty() {
        ask_to_continue(global, run).await?;
    } else {
        let no_terminal_error =
            "replacing data needs your confirmation, and there is no terminal to ask on";
        let consequence = "The backup will replace data that the cluster has now.";
        confirm_by_name(global, run, no_terminal_error, consequence).await?;
    }
    let lock = run.acquire_lock(global).await?;
    if !args.replace {
        // Clients may have written while the question was open, or while this run waited for the lock.
        let checked = describe_present_data(args, &restore).await;
        if let Err(failure) = checked {
            lock.release().await;
            return Err(failure);
        }
    }
    Ok((restore, clients, lock))
}

/// Queries the stores, and returns a line for each that has data; fails if any has, unless `--replace` is given.
async fn describe_present_data(
    args: &RestoreArgs,
    restore: &PreparedRestore,
) -> Result<Vec<String>, CommandFailure> {
    let present = restore.find_present_data().await?.into_iter();
    let lines: Vec<String> = present
        .map(|(name, counts)| format!("{name} has {}", describe_counts(&counts)))
        .collect();
    if lines.is_empty() || args.replace {
        return Ok(lines);
    }
    let problem = Problem::new(ErrorCode::StoreHasData, "the cluster has data already")
        .with_log(lines)
        .with_help(
            "add `--replace` if they may be lost, such as those that apps have written since the deploy",
        );
    Err(CommandFailure::new(FailureKind::Refused, problem))
}

/// Returns the text that the user confirms: the backup, the data that are there now, and the steps.
fn describe_restore(
    args: &RestoreArgs,
    restore: &PreparedRestore,
    clients: &StoreClients,
    present: &[String],
) -> String {
    let manifest = &restore.manifest;
    let time = format_local_time(manifest.time.cast_signed().saturating_mul(1000));
    let mut lines = vec![format!("backup {} of {time}", restore.folder.location)];
    let services = clients.services.iter().map(ToString::to_string);
    let jobs = clients.jobs.iter().map(|job| format!("job {job}"));
    let names = Vec::from_iter(services.chain(jobs)).join(", ");
    if !names.is_empty() {
        lines.push(format!("  stop {names}"));
    }
    for dump in &manifest.stores {
        let counts = describe_counts(&dump.counts);
        lines.push(format!("  restore {} ({counts})", dump.service));
    }
    if !names.is_empty() && !args.no_start {
        lines.push(format!("  start {names}"));
    }
    if !clients.jobs.is_empty() && clients.job_start == JobStart::Fresh {
        lines.push("  jobs start without their state, which is not in the backup".to_owned());
    }
    lines.push(
        "databases, topics and folders with the names of the backup's are deleted first".to_owned(),
    );
    if !present.is_empty() {
        lines.extend(present.iter().map(|line| format!("  {line}")));
    }
    lines.join("\n") + "\n"
}

/// Stops the clients, restores the stores, compares counts, and restarts the clients on success unless `--no-start`.
/// Returns the result, and a summary with the headline and the next steps.
async fn apply_restore(
    args: &RestoreArgs,
    run: &CommandRun,
    restore: PreparedRestore,
    clients: &StoreClients,
) -> (Result<(), CommandFailure>, RunSummary) {
    let mut result = clients.stop(&run.session).await;
    if result.is_ok() {
        result = restore.restore_and_compare().await;
    }
    let (headline, next) = match &result {
        Err(failure) => {
            let mut next = vec![format!(
                // A scheduled backup of the partial data may be the newest one by then.
                "run the same command again, with `--replace --from {}`",
                restore.folder.location
            )];
            if failure.kind == FailureKind::Unverified {
                let commands = start_commands(clients).into_iter();
                next.extend(commands.map(|command| format!("or accept the data: {command}")));
            }
            (
                "not restored completely; the stores' clients stay stopped",
                next,
            )
        }
        Ok(()) if args.no_start => ("restored, and all counts agree", start_commands(clients)),
        Ok(()) => {
            result = clients.start(&run.session).await;
            match result {
                Ok(()) => ("restored, and all counts agree", Vec::new()),
                Err(_) => (
                    "restored, and all counts agree, but not all clients have started",
                    vec!["sdtd status".to_owned()],
                ),
            }
        }
    };
    let summary = RunSummary {
        headline: headline.to_owned(),
        next,
        ..RunSummary::default()
    };
    (result, summary)
}

/// Returns the `sdtd` command lines with which the user can start the jobs and services that a restore stopped.
fn start_commands(clients: &StoreClients) -> Vec<String> {
    let option = match clients.job_start {
        JobStart::Fresh => " --fresh",
        _ => "",
    };
    let jobs = clients.jobs.iter();
    let mut commands: Vec<_> = jobs
        .map(|job| format!("sdtd jobs start {job}{option}"))
        .collect();
    if !clients.services.is_empty() {
        commands.push("sdtd start".to_owned());
    }
    commands
}
