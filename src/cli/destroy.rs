//! `sdtd destroy`: removes the cluster from the hosts.

use clap::Args;

use sdtd_run::prepare::{DataRemoval, Request, RequestedAction};

use super::change::apply_request;
use super::error::CommandResult;
use super::history::TimingsArg;
use super::setup::{self, UnreachablePolicy};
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
pub(crate) async fn run_destroy_command(global: &GlobalArgs, args: &DestroyArgs) -> CommandResult {
    let opened = setup::open_inventory(global, &args.inventory)?;
    let run = setup::begin_run(global, opened, "destroy", UnreachablePolicy::Fatal).await?;
    let removal = match args.keep_data {
        true => DataRemoval::Keep,
        false => DataRemoval::Delete,
    };
    let request = Request::from(RequestedAction::Destroy(removal));
    apply_request(global, run, request.into(), &TimingsArg::default()).await
}
