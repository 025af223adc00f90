//! `sdtd start`, `stop` and `restart`.

use std::time::Duration;

use clap::Args;
use futures_util::future::join_all;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_inventory::HostConnection;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, RunSummary};
use sdtd_model::id::HostName;
use sdtd_plan::InstanceSelection;
use sdtd_run::apply::{RunOutcome, apply};
use sdtd_run::prepare::{Request, RequestedAction};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::args::roll::RollArgs;
use crate::cli::args::timings::TimingsArg;
use crate::cli::context::change::{
    UNCHANGED_HEADLINE, apply_request, create_operator, report_outcome,
};
use crate::cli::context::inventory::open_inventory;
use crate::cli::context::operator::ask_to_continue;
use crate::cli::context::run::{CommandRun, begin_run};
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::{CommandResult, usage_error};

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
pub struct StopArgs {
    #[command(flatten)]
    start_stop: StartStopArgs,
    /// Then switch the hosts off. When they get power again, everything starts by itself.
    #[arg(long, conflicts_with = "only")]
    poweroff: bool,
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
pub(crate) async fn run_stop(global: &GlobalArgs, args: &StopArgs) -> CommandResult {
    if args.poweroff {
        return stop_and_power_off(global, &args.start_stop).await;
    }
    let request = RequestedAction::Stop(args.start_stop.selected_instances()).into();
    connect_and_apply(global, "stop", &args.start_stop, request).await
}

async fn stop_and_power_off(global: &GlobalArgs, args: &StartStopArgs) -> CommandResult {
    let opened = open_inventory(global, &args.inventory)?;
    let mut hosts = opened.loaded.cluster.hosts.values();
    if let Some(host) = hosts.find(|host| matches!(host.connection, HostConnection::Local { .. })) {
        let cause = format!(
            "{} is this machine, which sdtd does not switch off",
            host.name
        );
        return Err(usage_error(cause, "run `sdtd stop` without `--poweroff`").into());
    }

    let run = begin_run(global, opened, "stop", UnreachablePolicy::OutOfReach).await?;
    // Later the run also connects to hosts that only the records name. Those stay on.
    let hosts: Vec<HostName> = run.session.fleet.hosts().keys().cloned().collect();
    let names = hosts
        .iter()
        .map(HostName::as_str)
        .collect::<Vec<_>>()
        .join(", ");
    let cause = format!("after the stop, these hosts are switched off: {names}");
    let help = "sdtd can't switch them on again; you do that by their power";
    run.events
        .emit_warning(Problem::new(ErrorCode::ServiceInterrupted, cause).with_help(help));

    let request = RequestedAction::Stop(InstanceSelection::default()).into();
    let mut operator = create_operator(global, &run, &request, None);
    let outcome = apply(&run.session, &request, &mut operator).await;
    let RunOutcome::Complete(complete) = &outcome else {
        return report_outcome(run, &request, outcome).await;
    };

    // If everything was stopped already, the user has not confirmed yet.
    if complete.report.is_none()
        && let Err(error) = ask_to_continue(global, &run).await
    {
        return Err(run.fail(error, UNCHANGED_HEADLINE).await);
    }

    // Power off only after the lock is released, or it would still be on disk at the next boot.
    let failed = power_off(&run, &hosts).await;
    if !failed.is_empty() {
        let failure = CommandFailure::of_problems(FailureKind::Failed, failed);
        return Err(run
            .fail(failure, "stopped, but some hosts are still on")
            .await);
    }
    let headline = format!("stopped; switching off {names}");
    if !complete.skipped.is_empty() {
        let skipped = complete.skipped.listed.clone();
        let failure = CommandFailure::of_problems(FailureKind::Unreachable, skipped);
        let headline = format!("{headline}; the others do not answer, and may still be on");
        return Err(run.fail(failure, &headline).await);
    }
    let summary = RunSummary {
        headline,
        next: vec!["wait half a minute before you pull the plugs".to_owned()],
        ..RunSummary::default()
    };
    run.finish_with_summary(summary).await;
    Ok(())
}

/// Schedules a poweroff on the named hosts. Returns a problem for each host where that fails.
async fn power_off(run: &CommandRun, names: &[HostName]) -> Vec<Problem> {
    // The delay lets every host respond first, including those behind a jump host.
    const POWER_OFF_SCRIPT: &str = "systemd-run --quiet --on-active=5 --timer-property=AccuracySec=1s \
                          systemctl poweroff 2>&1";

    let hosts = run.session.fleet.hosts();
    let wanted = hosts.iter().filter(|(host, _)| names.contains(host));
    let requests = wanted.map(async |(host, remote)| {
        let mut output = Vec::new();
        let mut add_line = |line: &str| output.push(line.to_owned());
        let within = Duration::from_secs(30);
        match remote
            .run_script(POWER_OFF_SCRIPT, within, &mut add_line)
            .await
        {
            Ok(Some(0)) => return None,
            Ok(_) => {}
            Err(error) => output.push(error.to_string()),
        }
        let problem = Problem::new(ErrorCode::HostCommandFailed, format!("{host} stays on"));
        Some(
            problem
                .with_log(output)
                .with_help("run `sudo poweroff` there"),
        )
    });
    join_all(requests).await.into_iter().flatten().collect()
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
    let run = begin_run(global, opened, command, UnreachablePolicy::OutOfReach).await?;
    apply_request(global, run, request.into(), &args.timings).await
}
