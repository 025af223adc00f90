//! `sdtd destroy`: removes the cluster from the hosts.

use clap::Args;

use sdtd_run::prepare::{DataRemoval, Request, RequestedAction};

use super::change::apply_request;
use super::error::CommandResult;
use super::history::TimingsArg;
use super::setup::{self, UnreachablePolicy};
use super::{GlobalArgs, InventoryArg};

#[derive(Debug, Args)]
pub struct DestroyArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Keep the data, and the record of the instances that they belong to.
    #[arg(long)]
    keep_data: bool,
}

/// Runs `sdtd destroy`. The user confirms it by typing the cluster's name.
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
