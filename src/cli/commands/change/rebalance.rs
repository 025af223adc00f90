//! `sdtd rebalance`: distributes data evenly among the members.

use clap::Args;

use sdtd_run::prepare::RequestedAction;

use crate::cli::args::data_moves::{ReplicasArg, ThrottleArg, data_move_options};
use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::args::roll::AcceptOutageArg;
use crate::cli::args::timings::TimingsArg;
use crate::cli::context::change::apply_request;
use crate::cli::context::inventory::open_inventory;
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::CommandResult;

#[derive(Debug, Args)]
pub struct RebalanceArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    #[command(flatten)]
    moving: ThrottleArg,
    #[command(flatten)]
    replicas: ReplicasArg,
    /// Cancel unfinished moves of an earlier run: partitions return to their earlier brokers, throttles are removed.
    #[arg(long, conflicts_with_all = ["replicas", "throttle"])]
    cancel: bool,
    #[command(flatten)]
    accept: AcceptOutageArg,
    #[command(flatten)]
    timings: TimingsArg,
}

/// Runs `sdtd rebalance`.
pub(crate) async fn run_rebalance(global: &GlobalArgs, args: &RebalanceArgs) -> CommandResult {
    let opened = open_inventory(global, &args.inventory)?;
    let run = begin_run(global, opened, "rebalance", UnreachablePolicy::Fatal).await?;
    let action = if args.cancel {
        RequestedAction::CancelMoves
    } else {
        RequestedAction::Rebalance(data_move_options(&args.moving, &args.replicas))
    };
    let request = args.accept.request(action);
    apply_request(global, run, request.into(), &args.timings).await
}
