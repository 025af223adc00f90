//! `sdtd restore`: fills the stores of a deployed cluster from a backup, while their clients are
//! stopped.

use std::collections::BTreeSet;

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_backup::{
    BackupFolder, BackupLocation, DataSelector, PreparedRestore, PresentData, RestoreOptions,
    RestoreReport, StoreClients, StoreState, describe_counts,
};
use sdtd_host::lock::ClusterLock;
use sdtd_model::StopSignal;
use sdtd_model::event::{EventKind, RunPhase, RunSummary};
use sdtd_plan::UnfinishedRestores;
use sdtd_run::Observed;
use sdtd_run::observe::observe_all;
use sdtd_run::prepare::wait_for_recovery;
use sdtd_traffic::format_local_time;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::change::UNCHANGED_HEADLINE;
use crate::cli::context::inventory::open_inventory;
use crate::cli::context::live_cluster::create_recorded_prober;
use crate::cli::context::operator::{ask_to_continue, confirm_by_name};
use crate::cli::context::run::{CommandRun, begin_run};
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::{CommandError, CommandResult};
use crate::report::remove_control_characters;

#[derive(Debug, Args)]
pub struct RestoreArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// A backup, or a folder of backups from which this cluster's newest is taken.
    #[arg(long, value_name = "[HOST:]DIR")]
    from: BackupLocation,
    /// Only this service, or this database, keyspace, table or topic, such as `SERVICE:shop.public.orders` (may be repeated).
    #[arg(long, value_name = "[SERVICE:]NAME")]
    only: Vec<DataSelector>,
    /// Restore into stores that have data: their databases, topics and folders that the backup has too are replaced.
    #[arg(long)]
    replace: bool,
    /// Restore these topics although some of their messages are older than the retention, and so are deleted soon.
    #[arg(long, value_name = "TOPIC,…", value_delimiter = ',')]
    accept_loss: Vec<String>,
    /// Leave the apps, services and jobs that use the stores stopped, to look at the data first.
    #[arg(long)]
    no_start: bool,
}

/// A restore to which the user has agreed.
struct ConfirmedRestore {
    restore: PreparedRestore,
    clients: StoreClients,
    unfinished: UnfinishedRestores,
    /// The topics with messages that are older than their retention.
    expiring: Vec<String>,
    /// The names of the dumps whose stores have data.
    filled_stores: BTreeSet<String>,
    /// Whether a deploy would change nothing but the restored keys, and so may run without asking.
    may_deploy: bool,
}

/// Runs `sdtd restore`: checks the backup, asks the user, and restores it under the lock.
///
/// # Errors
/// When the backup is damaged or refused, stores have data and `--replace` is missing, a store
/// fails, or its data differ from the backup afterwards.
pub(crate) async fn run_restore_command(global: &GlobalArgs, args: &RestoreArgs) -> CommandResult {
    let opened = open_inventory(global, &args.inventory)?;
    let run = begin_run(global, opened, "restore", UnreachablePolicy::Fatal).await?;
    let (observed, confirmed) = match Box::pin(confirm_restore(global, args, &run)).await {
        Ok(confirmed) => confirmed,
        Err(error) => return Err(run.fail(error, UNCHANGED_HEADLINE).await),
    };

    let locked = run.with_lock(&observed, async |lock| {
        let restored = Box::pin(apply_restore(args, &run, lock, confirmed)).await;
        if let Some(problem) = lock.loss_reason() {
            run.events.emit_warning(problem);
        }
        restored
    });
    match locked.await {
        Err(failure) => Err(run.fail(failure, UNCHANGED_HEADLINE).await),
        Ok((Err(failure), summary)) => Err(run.fail_with_summary(failure, summary).await),
        Ok((Ok(()), summary)) => {
            run.finish_with_summary(summary).await;
            Ok(())
        }
    }
}

async fn confirm_restore(
    global: &GlobalArgs,
    args: &RestoreArgs,
    run: &CommandRun,
) -> Result<(Observed, ConfirmedRestore), CommandError> {
    Box::pin(wait_for_recovery(&run.session)).await?;
    let observed = observe_all(&run.session).await?;
    let unfinished = observed.state.restores.clone();
    for (store, restore) in &unfinished {
        run.events.emit_warning(restore.to_note(store));
    }

    let source = BackupFolder::open(&run.session, &args.from)?;
    let prober = create_recorded_prober(run, &observed);
    let restore =
        PreparedRestore::prepare(&run.session, &observed, prober, &source, &args.only).await?;

    run.events.emit_phase(RunPhase::Plan);
    let present = restore.find_present_data().await?;
    if !present.is_empty() && !args.replace {
        return Err(PreparedRestore::refuse_present_data(present.values().flatten()).into());
    }
    let filled_stores = present.keys().cloned().collect();
    let present: Vec<String> = present
        .values()
        .flatten()
        .map(PresentData::describe)
        .collect();
    let may_deploy =
        !restore.key_changes.is_empty() && StoreClients::is_deploy_empty(&run.session).await;

    let expiring = restore.check_topics(&args.accept_loss).await?;
    let clients = StoreClients::find(&run.session, &observed, &restore.manifest).await?;
    run.events.emit(EventKind::Planned {
        text: describe_restore(args, &restore, &clients, &present),
        steps: restore.manifest.stores.len(),
        unchanged: 0,
    });

    if present.is_empty() {
        ask_to_continue(global, run).await?;
    } else {
        let consequence = "The backup will replace data that the cluster has now.";
        confirm_by_name(global, run, "replacing data", consequence).await?;
    }
    let confirmed = ConfirmedRestore {
        restore,
        clients,
        unfinished,
        expiring,
        filled_stores,
        may_deploy,
    };
    Ok((observed, confirmed))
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
    let names = services.chain(jobs).collect::<Vec<_>>().join(", ");
    if !names.is_empty() {
        lines.push(format!("  stop {names}"));
    }
    for dump in &manifest.stores {
        let counts = describe_counts(&dump.summary.counts);
        let only = Vec::from_iter(dump.filter.only.iter().cloned()).join(", ");
        let part = if only.is_empty() {
            only
        } else {
            format!("only {only} of ")
        };
        lines.push(format!("  restore {part}{} ({counts})", dump.name()));
    }
    for key in &restore.key_changes {
        lines.push(format!("  restore the {} of {}", key.setting, key.service));
    }
    if !names.is_empty() && !args.no_start {
        lines.push(format!("  start {names}"));
    }

    if !clients.jobs.is_empty() && manifest.has_topics() {
        lines.push(
            "  jobs continue from their position in the backup; one that counts or joins reads its \
             topics again, and repeats its results"
                .to_owned(),
        );
    }
    if !present.is_empty() {
        let is_limited = manifest
            .stores
            .iter()
            .all(|dump| !dump.filter.only.is_empty());
        let replaced = if is_limited {
            "each database, table and topic that is named"
        } else {
            "each database, keyspace, topic and top folder that the backup has too"
        };
        lines.push(format!(
            "{replaced} is replaced as a whole, with all that was added to it since; the others \
             stay. The data now:"
        ));
        lines.extend(present.iter().map(|line| format!("  {line}")));
    }
    // The names of tables come from the manifest and from hooks.
    let lines = lines
        .iter()
        .map(|line| remove_control_characters(line) + "\n");
    lines.collect()
}

/// Restores the stores, and starts their clients again if the data are intact. Returns the result
/// and a summary with the headline and the next steps.
async fn apply_restore(
    args: &RestoreArgs,
    run: &CommandRun,
    lock: &ClusterLock,
    confirmed: ConfirmedRestore,
) -> (Result<(), CommandFailure>, RunSummary) {
    let ConfirmedRestore {
        restore,
        clients,
        unfinished,
        expiring,
        filled_stores,
        may_deploy,
    } = confirmed;
    let was_intact = unfinished.is_empty();
    let options = RestoreOptions {
        may_replace: args.replace,
        folder_for_saved_data: &run.state_folder().join("replaced"),
        unfinished,
        filled_stores,
    };
    let mut report = restore.restore(lock, &clients, options).await;
    if report.result.is_ok() {
        report.skipped.extend(restore.list_gaps());
    }

    let mut summary = RunSummary::default();
    let has_new_keys = !report.stored_keys.is_empty();
    let starts_clients = if report.result.is_ok() {
        summary = describe_finished_restore(&report, &expiring);
        !args.no_start && (may_deploy || !has_new_keys)
    } else if report.is_unchanged() {
        UNCHANGED_HEADLINE.clone_into(&mut summary.headline);
        was_intact
    } else {
        summary = describe_incomplete_restore(&restore, &report);
        false
    };

    let mut result = report.result.map_err(CommandFailure::from);
    match &mut result {
        Ok(()) => result = CommandFailure::if_any(FailureKind::Failed, report.skipped),
        Err(failure) => failure.problems.extend(report.skipped),
    }
    if !report.has_stopped_clients {
        return (result, summary);
    }
    if !starts_clients {
        let commands = start_commands(&clients, has_new_keys).into_iter();
        summary.next.extend(
            commands.map(|command| format!("to start the clients with these data: {command}")),
        );
        return (result, summary);
    }

    // Start the clients even after Ctrl-C, since that only undoes the restore's own stop.
    let mut session = run.session.clone();
    if session.stop.is_cancelled() {
        session.stop = StopSignal::default();
    }
    if let Err(failure) = clients.start(&session, lock, has_new_keys).await {
        summary.headline += "; not all clients have started";
        summary.next.push("sdtd status".to_owned());
        match &mut result {
            Ok(()) => result = Err(failure.into()),
            Err(first) => first.problems.extend(failure.to_problems()),
        }
    }
    (result, summary)
}

/// Says what a restore that has reached its end has left out, and what it keeps.
fn describe_finished_restore(report: &RestoreReport, expiring: &[String]) -> RunSummary {
    let mut headline = if report.skipped.is_empty() {
        "restored, and the data agree with the backup".to_owned()
    } else {
        "not restored completely: the errors name what is missing, and all other data agree with \
         the backup"
            .to_owned()
    };
    if !expiring.is_empty() {
        headline += &format!(
            ", but old messages of {} will be deleted soon",
            expiring.join(", ")
        );
    }

    let next = report.saved.iter().map(|saved| {
        format!(
            "since some data were not restored, what the stores had before is kept in {}: delete \
             that once you miss nothing",
            saved.location
        )
    });
    RunSummary {
        headline,
        next: next.collect(),
        ..RunSummary::default()
    }
}

/// Says which data each store has after a restore that failed midway, and how to continue.
fn describe_incomplete_restore(restore: &PreparedRestore, report: &RestoreReport) -> RunSummary {
    let mut parts = vec!["not restored completely".to_owned()];
    for (state, label) in [
        (StoreState::Restored, "loaded from the backup"),
        (StoreState::Unchanged, "unchanged"),
        (StoreState::Partial, "only partly loaded"),
    ] {
        let stores = restore.manifest.stores.iter().zip(&report.states);
        let names: Vec<String> = stores
            .filter(|(_, store_state)| **store_state == state)
            .map(|(dump, _)| dump.name())
            .collect();
        if !names.is_empty() {
            parts.push(format!("{label}: {}", names.join(", ")));
        }
    }

    // Name the backup's own directory: by the retry, a scheduled backup may be the newest.
    let mut next = vec![format!(
        "run the same command again, with `--replace --from {}`",
        restore.folder.location
    )];
    if let Some(saved) = &report.saved {
        next.push(format!(
            "what was overwritten is saved: `sdtd restore --replace --from {}` brings it back",
            saved.location
        ));
    }
    RunSummary {
        headline: parts.join("; "),
        next,
        ..RunSummary::default()
    }
}

/// Returns the commands that start the jobs and services which a restore has stopped.
fn start_commands(clients: &StoreClients, has_new_keys: bool) -> Vec<String> {
    let jobs = clients.jobs.iter();
    let mut commands: Vec<_> = jobs.map(|job| format!("sdtd jobs start {job}")).collect();
    if has_new_keys {
        commands.push("sdtd deploy".to_owned());
    } else if !clients.services.is_empty() {
        commands.push("sdtd start".to_owned());
    }
    commands
}
