//! `sdtd backup`: saves the data of the cluster's stores in a folder, or lists the backups there.

use clap::Args;
use serde_json::json;

use sdtd_backup::{BackupFolder, BackupLocation, BackupOptions, StoredBackup, create_backup};
use sdtd_model::error::CommandFailure;
use sdtd_model::event::{RunSummary, SCHEMA};
use sdtd_model::id::ServiceName;
use sdtd_traffic::quantities::format_local_time;

use crate::report::{format_bytes, standard_output};

use super::live_cluster::{begin_silent_run, create_deployed_prober};
use super::setup::{self, CommandRun, UnreachablePolicy};
use super::{GlobalArgs, InventoryArg, output_error};

/// Arguments of `sdtd backup`: the inventory, the folder to write to or to list, the stores, and how many to keep.
#[derive(Debug, Args)]
pub struct BackupArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// The folder in which the backup gets a folder of its own: on this machine, or on a host of the inventory.
    #[arg(long, value_name = "[HOST:]DIR", required_unless_present = "list")]
    to: Option<BackupLocation>,
    /// Afterwards delete all but the newest N backups of this cluster there.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u32).range(1..))]
    keep: Option<u32>,
    /// Only the data of this service (may be repeated).
    #[arg(long, value_name = "SERVICE")]
    only: Vec<ServiceName>,
    /// List the backups in this folder instead.
    #[arg(long, value_name = "[HOST:]DIR", conflicts_with_all = ["to", "keep", "only"])]
    list: Option<BackupLocation>,
}

/// Runs `sdtd backup`: writes a backup while the cluster runs, also if hosts are down; or lists backups.
///
/// # Errors
/// As the exit codes tell.
pub(crate) async fn run_backup_command(
    global: &GlobalArgs,
    args: &BackupArgs,
) -> Result<(), CommandFailure> {
    let opened = setup::open_inventory(global, &args.inventory)?;
    if let Some(location) = &args.list {
        let run = begin_silent_run(global, opened, "backup").await?;
        let listed = print_backups(global, &run, location).await;
        run.close().await;
        return listed;
    }
    let Some(location) = &args.to else {
        return Ok(());
    };
    let options = BackupOptions {
        only: args.only.iter().cloned().collect(),
        keep: args.keep,
    };
    let mut run = setup::begin_run(global, opened, "backup", UnreachablePolicy::OutOfReach).await?;
    let backup = match back_up_cluster(global, &mut run, location, &options).await {
        Ok(backup) => backup,
        Err(failure) => {
            let headline = "no backup was made";
            return Err(run.end_with_failure(Some(failure), headline).await);
        }
    };
    let size = format_bytes(backup.manifest.size());
    let summary = RunSummary {
        headline: format!("backed up {size} as {} in {location}", backup.name),
        ..RunSummary::default()
    };
    run.finish_with_summary(summary).await;
    Ok(())
}

/// Saves the stores' data as a new backup in `location`, using the reachable hosts; fails while another run is active.
/// It holds no lock itself.
///
/// # Errors
/// When another run holds the cluster's lock, or a store or the folder fails.
pub(super) async fn back_up_cluster(
    global: &GlobalArgs,
    run: &mut CommandRun,
    location: &BackupLocation,
    options: &BackupOptions,
) -> Result<StoredBackup, CommandFailure> {
    let (facts, _) = run.session.fetch_facts_within_reach().await?;
    let destination = BackupFolder::open(&run.session, location)?;
    // Holding the lock would keep repairs waiting, and silence the alerts.
    run.acquire_lock(global).await?.release().await;
    let prober = create_deployed_prober(run, &facts);
    Box::pin(create_backup(&run.session, &prober, &destination, options)).await
}

/// Prints the complete backups in a folder, oldest first: as a table, or with their manifests as JSON.
async fn print_backups(
    global: &GlobalArgs,
    run: &CommandRun,
    location: &BackupLocation,
) -> Result<(), CommandFailure> {
    let folder = BackupFolder::open(&run.session, location)?;
    let (backups, problems) = folder.list_backups().await?;
    let mut output = standard_output();
    if global.json {
        let document = json!({ "v": SCHEMA, "backups": backups, "problems": problems });
        return output.write_json(&document).map_err(output_error);
    }
    for problem in &problems {
        output.write_note(problem).map_err(output_error)?;
    }
    let rows: Vec<_> = backups.iter().map(backup_row).collect();
    let written = match rows.is_empty() {
        true => output.write_line(&format!("There are no backups in {location}.")),
        false => output.write_table(&["BACKUP", "TIME", "SIZE", "STORES"], &rows),
    };
    written.map_err(output_error)
}

/// Returns the name, local time, size and stores of a backup.
fn backup_row(backup: &StoredBackup) -> Vec<String> {
    let manifest = &backup.manifest;
    let stores = manifest.stores.iter().map(|dump| dump.service.as_str());
    vec![
        backup.name.clone(),
        format_local_time(manifest.time.cast_signed().saturating_mul(1000)),
        format_bytes(manifest.size()),
        Vec::from_iter(stores).join(", "),
    ]
}
