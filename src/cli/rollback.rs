//! `sdtd rollback`: undoes the last change on each host.

use clap::Args;

use sdtd_run::prepare::RequestedAction;

use super::change::apply_request;
use super::error::CommandResult;
use super::history::TimingsArg;
use super::roll_args::RollArgs;
use super::setup::{self, UnreachablePolicy};
use super::{GlobalArgs, InventoryArg};

#[derive(Debug, Args)]
pub struct RollbackArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    #[command(flatten)]
    roll: RollArgs,
    #[command(flatten)]
    timings: TimingsArg,
}

/// Runs `sdtd rollback`. Fails if nothing is known of an earlier state.
pub(crate) async fn run_rollback_command(
    global: &GlobalArgs,
    args: &RollbackArgs,
) -> CommandResult {
    let opened = setup::open_inventory(global, &args.inventory)?;
    let run = setup::begin_run(global, opened, "rollback", UnreachablePolicy::Fatal).await?;
    let request = args.roll.request(RequestedAction::Rollback);
    apply_request(global, run, request.into(), &args.timings).await
}
