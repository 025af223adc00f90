//! `sdtd start`, `stop` and `restart`.

use clap::Args;

use sdtd_plan::operations::start_stop::InstanceSelection;
use sdtd_run::prepare::{Request, RequestedAction};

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
pub struct StartStopArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Only this service, `service.role`, `service.role@host` or host (may be repeated).
    #[arg(long, value_name = "WHAT")]
    only: Vec<String>,
    #[command(flatten)]
    timings: TimingsArg,
}

#[derive(Debug, Args)]
pub struct RestartArgs {
    #[command(flatten)]
    start_stop: StartStopArgs,
    #[command(flatten)]
    roll: RollArgs,
}

/// Runs `sdtd start`.
pub(crate) async fn run_start(global: &GlobalArgs, args: &StartStopArgs) -> CommandResult {
    let request = RequestedAction::Start(args.selected_instances()).into();
    connect_and_apply(global, "start", args, request).await
}

/// Runs `sdtd stop`.
pub(crate) async fn run_stop(global: &GlobalArgs, args: &StartStopArgs) -> CommandResult {
    let request = RequestedAction::Stop(args.selected_instances()).into();
    connect_and_apply(global, "stop", args, request).await
}

/// Runs `sdtd restart`.
pub(crate) async fn run_restart(global: &GlobalArgs, args: &RestartArgs) -> CommandResult {
    let action = RequestedAction::Restart(args.start_stop.selected_instances());
    connect_and_apply(
        global,
        "restart",
        &args.start_stop,
        args.roll.request(action),
    )
    .await
}

impl StartStopArgs {
    fn selected_instances(&self) -> InstanceSelection {
        InstanceSelection(self.only.clone())
    }
}

async fn connect_and_apply(
    global: &GlobalArgs,
    command: &str,
    args: &StartStopArgs,
    request: Request,
) -> CommandResult {
    let opened = open_inventory(global, &args.inventory)?;
    let run = begin_run(global, opened, command, UnreachablePolicy::Fatal).await?;
    apply_request(global, run, request.into(), &args.timings).await
}
