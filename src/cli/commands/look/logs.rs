//! `sdtd logs`: prints or follows the logs of instances.

use std::time::Duration;

use clap::Args;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_host::HostStatePaths;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;
use sdtd_monitor::{READ_FACTOR, log_choice_script, log_tail_script};
use sdtd_plan::InstanceSelection;
use sdtd_plan_model::{ClusterView, InstanceView};
use sdtd_run::exec::compile_patterns;
use sdtd_run::fleet::host_state_paths;
use sdtd_run::observe::observe_reachable;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::run::begin_unlogged_run;
use crate::cli::context::scripts::{
    KEEP_ALIVE_LINE, LineFilter, MAX_TAIL_BYTES, ScriptJob, end_interrupted_run, finish_run,
    run_scripts,
};
use crate::cli::context::unreachable::fail_if_hosts_are_missing;
use crate::cli::error::CommandResult;
use crate::report::wait_for_closed_pipe;

#[derive(Debug, Args)]
pub struct LogsArgs {
    #[command(flatten)]
    inventory: InventoryArg,
    /// Only this service, `service.role`, `service.role@host` or host (may be repeated).
    #[arg(long, value_name = "WHAT")]
    only: Vec<String>,
    /// Follow the logs until interrupted.
    #[arg(short, long)]
    follow: bool,
    /// Show the last N lines of each log.
    #[arg(short = 'n', long, default_value_t = 20, value_name = "N")]
    lines: usize,
}
/// The timeout of the remote script with `--follow`.
const MAX_FOLLOW_DURATION: Duration = Duration::from_secs(24 * 60 * 60);
const TAIL_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs `sdtd logs`.
pub(crate) async fn run_logs(global: &GlobalArgs, args: &LogsArgs) -> CommandResult {
    let run = begin_unlogged_run(&global.without_stragglers(), &args.inventory, "logs").await?;
    let mut observed = observe_reachable(&run.session).await;
    if let Err(error) = observed.refuse_taken_hosts() {
        run.close().await;
        return Err(CommandFailure::from(error).into());
    }

    let view = run.session.cluster_view(&observed);
    let selection = InstanceSelection(args.only.clone());
    let wanted = view.members.iter().filter(|m| selection.includes(m));
    let paths = host_state_paths(&observed.cluster);
    let jobs: Vec<ScriptJob> = wanted
        .map(|member| log_job(&view, &paths[&member.id.host], member, args))
        .collect();
    if jobs.is_empty() {
        run.close().await;
        return Err(CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::UnknownInstance,
            "`--only` matches no instance of this cluster",
        )
        .into());
    }

    // A host that is off only matters if one of the wanted logs is there.
    let is_wanted = |host: &HostName| jobs.iter().any(|job| job.host == *host);
    observed.missing.retain(|(host, _)| is_wanted(host));

    let ended = tokio::select! {
        ended = run_scripts(global, &run, jobs) => ended?,
        () = wait_for_closed_pipe() => Some(Vec::new()),
    };
    let ended = match ended {
        Some(ended) => ended,
        // Ctrl-C is the normal way to end `--follow`, so it is no error there.
        None if args.follow => Vec::new(),
        None => return Err(end_interrupted_run(run).await.into()),
    };
    finish_run(run, Vec::new(), ended).await?;
    fail_if_hosts_are_missing(&global.without_screen(), &observed)
}

/// Lines that sdtd's own probes cause are hidden, so more lines are read than shown.
fn log_job(
    view: &ClusterView,
    paths: &HostStatePaths,
    member: &InstanceView,
    args: &LogsArgs,
) -> ScriptJob {
    let role = view.role_view(&member.id);
    let shown = LineFilter {
        without: compile_patterns(
            role.map(|role| role.hidden_log_lines.as_slice())
                .unwrap_or_default(),
        ),
        last: (!args.follow).then_some(args.lines),
    };
    let hides_lines = !shown.without.is_empty() && !args.follow;
    let more = if hides_lines { READ_FACTOR } else { 1 };
    let n = args.lines.saturating_mul(more);

    let (log, file, unit) = ("\"$log\"", quote(&member.log), quote(&member.unit));
    let choose_log = log_choice_script(paths, member);
    let script = if args.follow {
        format!(
            "{choose_log}\n(while echo {KEEP_ALIVE_LINE}; do sleep 10; done) & alive=$!\n\
             n={n}; if [ -e {file} ] && print_failed_start {n}; then n=0; fi\n\
             if [ -e {log} ]; then read_log {log} -n \"$n\" -F --pid=$alive </dev/null 2>/dev/null\n\
             else journalctl --no-pager -q -o cat -n {n} -f -u {unit} </dev/null 2>&1 & of=$!\n\
             while kill -0 $alive 2>/dev/null; do sleep 1; done; kill $of; fi"
        )
    } else {
        // The exit code is that of the script, not of `tail`.
        format!(
            "(exec 3>&1; exit \"$( {{ {{ (\n{}\n); echo $? >&4; }} | tail -c {MAX_TAIL_BYTES} >&3; }} 4>&1 )\")",
            log_tail_script(paths, member, n)
        )
    };

    ScriptJob {
        who: member.id.to_string(),
        host: member.id.host.clone(),
        script,
        within: if args.follow {
            MAX_FOLLOW_DURATION
        } else {
            TAIL_TIMEOUT
        },
        shown,
    }
}
