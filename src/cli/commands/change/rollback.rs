//! `sdtd rollback`: undoes the last change on each host.

use clap::Args;

use sdtd_run::prepare::RequestedAction;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::args::roll::RollArgs;
use crate::cli::args::timings::TimingsArg;
use crate::cli::context::change::apply_request;
use crate::cli::context::inventory::open_inventory;
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::CommandResult;

#[derive(Debug, Args)]
pub struct RollbackArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    #[command(flatten)]
    roll: RollArgs,
    #[command(flatten)]
    timings: TimingsArg,
}

/// Runs `sdtd rollback`. Fails if no previous state is recorded.
pub(crate) async fn run_rollback_command(
    global: &GlobalArgs,
    args: &RollbackArgs,
) -> CommandResult {
    let opened = open_inventory(global, &args.inventory)?;
    let run = begin_run(global, opened, "rollback", UnreachablePolicy::Fatal).await?;
    let request = args.roll.request(RequestedAction::Rollback);
    apply_request(global, run, request.into(), &args.timings).await
}
