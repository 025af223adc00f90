//! `sdtd start`, `stop` and `restart`.

use clap::Args;

use sdtd_plan::operations::start_stop::InstanceSelection;
use sdtd_run::prepare::{Request, RequestedAction};

use super::change::apply_request;
use super::error::CommandResult;
use super::history::TimingsArg;
use super::roll_args::RollArgs;
use super::setup::{self, UnreachablePolicy};
use super::{GlobalArgs, InventoryArg};

/// Arguments of `sdtd start` and `sdtd stop`: the inventory, the selected instances, and whether to show timings.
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

/// Arguments of `sdtd restart`: those of `sdtd start`, and the options for rolling restarts.
#[derive(Debug, Args)]
pub struct RestartArgs {
    #[command(flatten)]
    start_stop: StartStopArgs,
    #[command(flatten)]
    roll: RollArgs,
}

/// Runs `sdtd start`: asks, starts the selected instances that do not run, and shows the state of all.
///
/// # Errors
/// As the exit codes tell.
pub(crate) async fn run_start(global: &GlobalArgs, args: &StartStopArgs) -> CommandResult {
    let request = RequestedAction::Start(args.selected_instances()).into();
    connect_and_apply(global, "start", args, request).await
}

/// Runs `sdtd stop`: shows the plan, asks, and stops the selected instances (all by default).
///
/// # Errors
/// As the exit codes tell.
pub(crate) async fn run_stop(global: &GlobalArgs, args: &StartStopArgs) -> CommandResult {
    let request = RequestedAction::Stop(args.selected_instances()).into();
    connect_and_apply(global, "stop", args, request).await
}

/// Runs `sdtd restart`: asks, then does a rolling restart of the selected instances (all by default).
///
/// # Errors
/// As the exit codes tell.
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
    /// Returns the instances selected with `--only`; all by default.
    fn selected_instances(&self) -> InstanceSelection {
        InstanceSelection(self.only.clone())
    }
}

/// Connects to the hosts, plans a request, asks the user, and applies the plan.
async fn connect_and_apply(
    global: &GlobalArgs,
    command: &str,
    args: &StartStopArgs,
    request: Request,
) -> CommandResult {
    let opened = setup::open_inventory(global, &args.inventory)?;
    let run = setup::begin_run(global, opened, command, UnreachablePolicy::Fatal).await?;
    apply_request(global, run, request.into(), &args.timings).await
}
