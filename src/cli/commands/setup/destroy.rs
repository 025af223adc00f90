//! `sdtd destroy`: removes the cluster from the hosts.

use clap::Args;

use sdtd_run::prepare::{DataRemoval, Request, RequestedAction};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::args::timings::TimingsArg;
use crate::cli::context::change::apply_request;
use crate::cli::context::inventory::open_inventory;
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::CommandResult;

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
    let opened = open_inventory(global, &args.inventory)?;
    let run = begin_run(global, opened, "destroy", UnreachablePolicy::Fatal).await?;
    let removal = if args.keep_data {
        DataRemoval::Keep
    } else {
        DataRemoval::Delete
    };
    let request = Request::from(RequestedAction::Destroy(removal));
    apply_request(global, run, request.into(), &TimingsArg::default()).await
}
