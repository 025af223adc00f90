//! `sdtd destroy`: removes the cluster from the hosts.

use clap::Args;

use sdtd_model::error::CommandFailure;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_run::session::{DataRemoval, Facts, PackagePolicy, RequestedAction};

use super::deploy::confirm_and_apply_plan;
use super::setup::{self, CommandRun, UnreachablePolicy};
use super::{GlobalArgs, InventoryArg};

/// Arguments of `sdtd destroy`: the inventory, and whether to keep the data.
#[derive(Debug, Args)]
pub struct DestroyArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Keep the data, and the record of the instances that they belong to.
    #[arg(long)]
    keep_data: bool,
}

/// Runs `sdtd destroy`: removes the cluster, by default with its data, after the user has typed the cluster's name.
///
/// # Errors
/// As the exit codes tell.
pub(crate) async fn run_destroy_command(
    global: &GlobalArgs,
    args: &DestroyArgs,
) -> Result<(), CommandFailure> {
    let opened = setup::open_inventory(global, &args.inventory)?;
    let mut run = setup::begin_run(global, opened, "destroy", UnreachablePolicy::Fatal).await?;
    let removal = match args.keep_data {
        true => DataRemoval::Keep,
        false => DataRemoval::Delete,
    };
    let request = RequestedAction::Destroy(removal).into();
    let planned = run
        .session
        .prepare_plan(&request, PackagePolicy::OnlyName)
        .await;
    let planned = match planned {
        Ok(planned) => planned,
        Err(failure) => {
            return Err(run
                .end_with_failure(Some(failure), "nothing was changed")
                .await);
        }
    };
    report_removed_hosts(&run, &planned.facts);
    confirm_and_apply_plan(global, run, planned, None).await
}

/// Warns about hosts that the inventory no longer lists: which `destroy` cleans too, and which keep their files.
fn report_removed_hosts(run: &CommandRun, facts: &Facts) {
    let session = &run.session;
    for (host, host_spec) in session.cluster.leaving_hosts() {
        let address = &host_spec.address;
        let text = format!("{host} ({address}) is no longer in the inventory; it is cleaned too");
        run.events
            .emit_warning(Problem::new(ErrorCode::HostRemoved, text));
    }
    let mut placement = session.planned_placement(facts);
    let is_lost = |host: &HostName| session.lost.iter().any(|(name, _)| name == host);
    placement
        .removed
        .retain(|host, _| !session.cluster.hosts.contains_key(host) && !is_lost(host));
    for what in placement.describe_removed_hosts() {
        let help = "to clean it too, put it back into the inventory and run the same command again";
        let problem = Problem::new(
            ErrorCode::HostRemoved,
            format!("{what}, which are not removed"),
        );
        run.events.emit_warning(problem.with_help(help));
    }
}
