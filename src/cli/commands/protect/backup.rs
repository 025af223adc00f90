//! `sdtd backup`: saves the data of the cluster's stores in a folder, or lists or rehearses the
//! backups there.

use std::collections::BTreeSet;

use clap::Args;
use serde_json::json;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_backup::{
    BackupFolder, BackupLocation, BackupOptions, ClusterSetup, DataSelector, Manifest,
    PreparedRestore, StoredBackup, create_backup, note_backup,
};
use sdtd_model::event::{Problem, RunSummary, SCHEMA_VERSION};
use sdtd_model::id::ServiceName;
use sdtd_model::security::SecretsSource;
use sdtd_run::observe::observe_majority;
use sdtd_traffic::format_local_time;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::inventory::open_inventory_to_look;
use crate::cli::context::live_cluster::{begin_silent_run, create_recorded_prober};
use crate::cli::context::run::{CommandRun, begin_run};
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::{CommandResult, usage_error};
use crate::report::{count_noun, format_bytes, standard_output};

#[derive(Debug, Args)]
pub struct BackupArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// The folder in which the backup gets a folder of its own: on this machine, or on a host of the inventory.
    #[arg(long, value_name = "[HOST:]DIR", required_unless_present_any = ["list", "verify"])]
    to: Option<BackupLocation>,
    /// Afterwards delete all but the newest N backups of this cluster there, and the last one with data that are gone since.
    #[arg(long, value_name = "N", requires = "to", value_parser = clap::value_parser!(u32).range(1..))]
    keep: Option<u32>,
    /// Only the data of this service (may be repeated). `--verify DIR` also takes a database, table or topic, as `sdtd restore` does.
    #[arg(long, value_name = "SERVICE")]
    only: Vec<DataSelector>,
    /// Rehearse the restore, beside the live data: of the new backup, or without --to of this backup or the newest in this folder.
    #[arg(long, value_name = "[HOST:]DIR", num_args = 0..=1)]
    verify: Option<Option<BackupLocation>>,
    /// List the backups in this folder instead.
    #[arg(long, value_name = "[HOST:]DIR", conflicts_with_all = ["to", "keep", "only", "verify"])]
    list: Option<BackupLocation>,
}

/// Runs `sdtd backup`: writes a backup while the cluster runs, also if hosts are down; or lists or
/// rehearses backups.
///
/// # Errors
/// When the folder or a store fails, a rehearsal fails, or another run holds the cluster's lock.
pub(crate) async fn run_backup_command(global: &GlobalArgs, args: &BackupArgs) -> CommandResult {
    let opened = open_inventory_to_look(global, &args.inventory)?;

    if let Some(location) = &args.list {
        let run = begin_silent_run(global, opened, "backup").await?;
        let listed = print_backups(global, &run, location).await;
        run.close().await;
        return Ok(listed?);
    }

    let location = match (&args.to, args.verify.as_ref().and_then(Option::as_ref)) {
        (Some(location), None) | (None, Some(location)) => location,
        _ => {
            let help =
                "write `--to DIR --verify` for a new backup, or `--verify DIR` for one that exists";
            return Err(usage_error("`--verify` needs exactly one folder", help).into());
        }
    };
    let services = args.only.iter().filter(|_| args.to.is_some());
    let options = BackupOptions {
        only: services.map(require_service).collect::<Result<_, _>>()?,
        keep: args.keep,
        rehearses: args.verify.is_some(),
    };

    let run = begin_run(global, opened, "backup", UnreachablePolicy::OutOfReach).await?;
    let (done, failed_headline) = if args.to.is_some() {
        let done = Box::pin(back_up_cluster(&run, location, &options)).await;
        let done = done.map(|(backup, mut problems)| {
            problems.extend(list_unsupported_services(&backup.manifest));
            (describe_backup(&backup, location), problems)
        });
        (done, "no backup was made")
    } else {
        let done = Box::pin(rehearse_backup(&run, location, &args.only)).await;
        (done, "the backup was not rehearsed")
    };

    match done {
        Err(failure) => Err(run.fail(failure, failed_headline).await),
        Ok((headline, problems)) if problems.is_empty() => {
            run.finish_with_summary(RunSummary {
                headline,
                ..RunSummary::default()
            })
            .await;
            Ok(())
        }
        Ok((headline, problems)) => {
            let failure = CommandFailure::of_problems(FailureKind::Failed, problems);
            Err(run.fail(failure, &headline).await)
        }
    }
}

/// Returns a problem for each service whose data no backup can have.
fn list_unsupported_services(manifest: &Manifest) -> impl Iterator<Item = Problem> {
    let help = "copy these data yourself. A backup of the other services, by `--only`, is complete";
    let unsupported = manifest.list_missing_data().filter(|gap| !gap.is_failure);
    unsupported.map(move |gap| gap.to_warning().with_help(help))
}

fn require_service(selector: &DataSelector) -> Result<ServiceName, CommandFailure> {
    selector.to_string().parse().map_err(|_| {
        usage_error(
            format!("`{selector}` is not the name of a service"),
            "a backup saves whole services; `sdtd restore --only` takes single tables from it",
        )
    })
}

/// Returns the inventory, and what else a deploy of it needs from this machine.
fn describe_setup(run: &CommandRun) -> ClusterSetup {
    let (taken, secrets) = (&run.inventory_inputs, run.secret_store.secrets());
    let folder = std::path::absolute(&run.path).unwrap_or_default();
    let folder = folder.parent().unwrap_or(&folder);
    let paths = taken
        .paths
        .iter()
        .map(|path| match path.strip_prefix(folder) {
            Ok(relative) => format!("./{}, beside the inventory", relative.display()),
            Err(_) => path.display().to_string(),
        });

    let variables = taken.variables.iter();
    let variables = variables
        .filter(|name| !secrets.variables.contains_key(*name))
        .map(|name| format!("the variable {name}"));
    let secrets = match run.secret_store.source() {
        SecretsSource::File(path) if !path.exists() => None,
        source => Some(format!("the secrets: {source}")),
    };
    ClusterSetup {
        inventory: run.inventory_text.clone(),
        inputs: paths.chain(variables).chain(secrets).collect(),
    }
}

/// Saves the stores' data as a new backup in `location`, using the reachable hosts. Also returns
/// the problems that left it incomplete.
///
/// # Errors
/// When another run holds the cluster's lock, or the folder or all stores fail.
pub(crate) async fn back_up_cluster(
    run: &CommandRun,
    location: &BackupLocation,
    options: &BackupOptions,
) -> Result<(StoredBackup, Vec<Problem>), CommandFailure> {
    let observed = observe_majority(&run.session).await?;
    let destination = BackupFolder::open(&run.session, location)?;
    let prober = create_recorded_prober(run, &observed);
    let setup = describe_setup(run);
    let backing_up = Box::pin(async {
        let session = &run.session;
        let made = create_backup(session, &observed, &prober, &destination, options, &setup).await;
        if let Ok((backup, _)) = &made {
            note_backup(session, &observed, &backup.manifest).await;
        }
        made
    });

    // Holding the lock blocks repairs and silences alerts. Only a rehearsal holds it, since it
    // uses the names under which a restore stages its data.
    if options.rehearses {
        let backup = run.with_lock(&observed, async |_| backing_up.await).await?;
        return Ok(backup?);
    }
    // Any other backup only waits until no change is under way.
    run.with_lock(&observed, async |_| ()).await?;
    Ok(backing_up.await?)
}

/// Test-restores an existing backup. Returns the headline and the problems of failed stores.
async fn rehearse_backup(
    run: &CommandRun,
    location: &BackupLocation,
    only: &[DataSelector],
) -> Result<(String, Vec<Problem>), CommandFailure> {
    let observed = observe_majority(&run.session).await?;
    let source = BackupFolder::open(&run.session, location)?;
    let prober = create_recorded_prober(run, &observed);
    let restore = PreparedRestore::prepare(&run.session, &observed, prober, &source, only).await?;

    let failed = run
        .with_lock(&observed, async |_| restore.rehearse().await)
        .await?;

    let mut problems: Vec<Problem> = failed?.into_iter().map(|(_, problem)| problem).collect();
    let backup = &restore.folder.location;
    let headline = if problems.is_empty() {
        format!(
            "{backup} can be restored{}",
            describe_gaps(&restore.manifest)
        )
    } else {
        format!("{backup} can't be restored completely; the live data were not touched")
    };
    problems.extend(restore.list_gaps());
    Ok((headline, problems))
}

fn describe_backup(backup: &StoredBackup, location: &BackupLocation) -> String {
    let manifest = &backup.manifest;
    let done = if manifest.is_rehearsed {
        "backed up and rehearsed"
    } else {
        "backed up"
    };
    let size = format_bytes(manifest.size());
    format!(
        "{done} {size} as {} in {location}{}",
        backup.name,
        describe_gaps(manifest)
    )
}

/// Returns the end of a sentence that says what a backup lacks; empty if it lacks nothing.
pub(crate) fn describe_gaps(manifest: &Manifest) -> String {
    let missing: BTreeSet<&str> = manifest
        .list_missing_data()
        .map(|gap| gap.service.as_str())
        .collect();
    let failed = Vec::from_iter(missing).join(", ");
    match manifest.gaps.len() {
        0 => String::new(),
        gaps if failed.is_empty() => format!(", with {}", count_noun(gaps, "named gap")),
        _ => format!(", but it is incomplete: {failed}"),
    }
}

async fn print_backups(
    global: &GlobalArgs,
    run: &CommandRun,
    location: &BackupLocation,
) -> Result<(), CommandFailure> {
    let folder = BackupFolder::open(&run.session, location)?;
    let (backups, problems) = folder.list_backups().await?;
    let mut output = standard_output();
    if global.json {
        let document = json!({ "v": SCHEMA_VERSION, "backups": backups, "problems": problems });
        return Ok(output.write_json(&document)?);
    }

    for problem in &problems {
        output.write_note(problem)?;
    }
    let rows: Vec<_> = backups.iter().map(backup_row).collect();
    let written = if rows.is_empty() {
        output.write_line(&format!("There are no backups in {location}."))
    } else {
        output.write_table(&["BACKUP", "TIME", "SIZE", "STORES"], &rows)
    };
    Ok(written?)
}

fn backup_row(backup: &StoredBackup) -> Vec<String> {
    let manifest = &backup.manifest;
    let mut stores: Vec<_> = manifest
        .stores
        .iter()
        .map(|dump| dump.service.as_str())
        .collect();
    stores.dedup();
    let rehearsed = if manifest.is_rehearsed {
        "; rehearsed"
    } else {
        ""
    };
    vec![
        backup.name.clone(),
        format_local_time(manifest.time.cast_signed().saturating_mul(1000)),
        format_bytes(manifest.size()),
        format!(
            "{}{rehearsed}{}",
            stores.join(", "),
            describe_gaps(manifest)
        ),
    ]
}
