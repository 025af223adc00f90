//! `sdtd exec` and `sdtd logs`: run scripts on many hosts at once, and print their output.

use std::collections::VecDeque;
use std::time::Duration;

use clap::Args;
use regex_lite::Regex;
use serde::Serialize;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;

use sdtd_host::HostError;
use sdtd_host::host_problems;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, SCHEMA};
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;
use sdtd_monitor::instance_logs::{READ_FACTOR, log_choice_script, log_tail_script};
use sdtd_plan::operations::start_stop::InstanceSelection;
use sdtd_plan_model::{ClusterView, InstanceView};
use sdtd_run::apply::shell_line;
use sdtd_run::exec::log_excerpt::compile_patterns;
use sdtd_run::observe::observe_reachable;

use crate::report::standard_output;

use super::error::CommandResult;
use super::inventory_arg::InventoryOption;
use super::setup::{self, CommandRun};
use super::{GlobalArgs, InventoryArg, output_error};

#[derive(Debug, Args)]
pub struct ExecArgs {
    #[command(flatten)]
    inventory: InventoryOption,
    /// Run it only on this host (may be repeated).
    #[arg(long, value_name = "HOST")]
    only: Vec<HostName>,
    /// Seconds that the command may take on each host.
    #[arg(long, default_value_t = 300, value_name = "SECONDS", value_parser = sdtd_model::units::parse_seconds)]
    within: u64,
    /// The command. A single argument is run by the shell, several are a program and its arguments.
    #[arg(required = true, trailing_var_arg = true, value_name = "COMMAND")]
    command: Vec<String>,
}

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

/// A line of output, with the name of the host or instance that printed it.
#[derive(Debug, Serialize)]
struct OutputLine {
    v: u32,
    who: String,
    line: String,
}

/// The name for a script's output, its host, and how it ended.
type ScriptResult = (String, HostName, Result<ScriptEnd, HostError>);

enum ScriptEnd {
    Exited(i32),
    TimedOut,
    Killed,
}

/// A script for a host, with a name for its output, a time limit and a filter for its lines.
struct ScriptJob {
    who: String,
    host: HostName,
    script: String,
    within: Duration,
    shown: LineFilter,
}

/// Which lines of a script's output are shown.
#[derive(Default)]
struct LineFilter {
    /// Lines that match one of these patterns are hidden.
    without: Vec<Regex>,
    /// Show only this many lines, the last ones, when the script has ended; `None` shows all as they come.
    last: Option<usize>,
}

/// The keep-alive line that the script for following a log prints regularly.
/// Once nobody reads it, the script ends, and `tail` and `journalctl` with it.
const ALIVE: &str = "@sdtd-alive";
/// The longest that a log is followed.
const LONGEST_FOLLOWING: Duration = Duration::from_secs(24 * 60 * 60);
const TAIL_TIMEOUT: Duration = Duration::from_secs(30);

/// Runs `sdtd exec`.
///
/// # Errors
/// `Unreachable`, `Failed` if the command failed on a host, and `Interrupted` after Ctrl-C.
pub(crate) async fn run_exec_command(global: &GlobalArgs, args: &ExecArgs) -> CommandResult {
    let (inventory, command) = split_inventory_and_command(args);
    let run = setup::begin_unlogged_run(global, &inventory, "exec").await?;
    let hosts = run.session.inventory.hosts.keys();
    let known: Vec<HostName> = hosts.cloned().collect();
    if let Some(host) = args.only.iter().find(|host| !known.contains(host)) {
        run.close().await;
        return Err(CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::UnknownHost,
            format!("the inventory has no host `{host}`"),
        )
        .into());
    }

    let command = shell_line(&command);
    let within = Duration::from_secs(args.within.max(1));
    let job_for_host = |host: HostName| ScriptJob {
        who: host.to_string(),
        host,
        script: format!("(\n{command}\n) </dev/null 2>&1"),
        within,
        shown: LineFilter::default(),
    };
    let wanted = known
        .into_iter()
        .filter(|h| args.only.is_empty() || args.only.contains(h));

    let Some(ended) = run_scripts(global, &run, wanted.map(job_for_host).collect()).await? else {
        return Err(end_interrupted_run(run).await.into());
    };
    let missing = run.session.fleet.missing().to_vec();
    Ok(finish_run(run, missing, ended).await?)
}

/// An existing YAML file before `--` counts as the inventory.
fn split_inventory_and_command(args: &ExecArgs) -> (InventoryArg, Vec<String>) {
    match &args.command[..] {
        [file, dashes, command @ ..] if dashes == "--" && !command.is_empty() => {
            let mut named = vec![file.clone()];
            let inventory = args.inventory.take_from(&mut named);
            if named.is_empty() {
                return (inventory, command.to_vec());
            }
            (inventory, args.command.clone())
        }
        command => (args.inventory.clone().into(), command.to_vec()),
    }
}

/// Runs `sdtd logs`.
pub(crate) async fn run_logs(global: &GlobalArgs, args: &LogsArgs) -> CommandResult {
    let run = setup::begin_unlogged_run(global, &args.inventory, "logs").await?;
    let observed = observe_reachable(&run.session).await;
    let view = run.session.cluster_view(&observed);

    let selection = InstanceSelection(args.only.clone());
    let wanted = view.members.iter().filter(|m| selection.includes(m));
    let jobs: Vec<ScriptJob> = wanted.map(|member| log_job(&view, member, args)).collect();
    if jobs.is_empty() {
        run.close().await;
        return Err(CommandFailure::from_cause(
            FailureKind::Usage,
            ErrorCode::UnknownInstance,
            "`--only` matches no instance of this cluster",
        )
        .into());
    }

    let ended = match run_scripts(global, &run, jobs).await? {
        Some(ended) => ended,
        // Ctrl-C is the usual end of following.
        None if args.follow => Vec::new(),
        None => return Err(end_interrupted_run(run).await.into()),
    };
    Ok(finish_run(run, observed.missing, ended).await?)
}

/// Lines that sdtd's own probes cause are hidden, so more lines are read than shown.
fn log_job(view: &ClusterView, member: &InstanceView, args: &LogsArgs) -> ScriptJob {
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

    let (log, unit) = ("\"$log\"", quote(&member.unit));
    let choose_log = log_choice_script(member);
    let script = if args.follow {
        format!(
            "{choose_log}\n(while echo {ALIVE}; do sleep 10; done) & alive=$!\n\
             if [ -e {log} ]; then tail -n {n} -F --pid=$alive {log} </dev/null 2>/dev/null\n\
             else journalctl --no-pager -q -o cat -n {n} -f -u {unit} </dev/null 2>&1 & of=$!\n\
             while kill -0 $alive 2>/dev/null; do sleep 1; done; kill $of; fi"
        )
    } else {
        log_tail_script(member, n)
    };

    ScriptJob {
        who: member.id.to_string(),
        host: member.id.host.clone(),
        script,
        within: if args.follow {
            LONGEST_FOLLOWING
        } else {
            TAIL_TIMEOUT
        },
        shown,
    }
}

/// Runs scripts at once on the connected hosts, and prints their output. Returns their results in
/// the order in which they ended; `None` if interrupted.
async fn run_scripts(
    global: &GlobalArgs,
    run: &CommandRun,
    jobs: Vec<ScriptJob>,
) -> Result<Option<Vec<ScriptResult>>, CommandFailure> {
    let (sender, lines) = unbounded_channel();
    let mut tasks = JoinSet::new();
    let width = jobs.iter().map(|job| job.who.len()).max().unwrap_or(0);
    for job in jobs {
        let hosts = run.session.fleet.hosts();
        let sender = sender.clone();
        tasks.spawn(async move {
            let remote = hosts.get(&job.host)?;
            let mut last = VecDeque::new();
            let mut handle_line = |line: &str| {
                if job
                    .shown
                    .without
                    .iter()
                    .any(|pattern| pattern.is_match(line))
                {
                    return;
                }
                match job.shown.last {
                    Some(most) => {
                        last.push_back(line.to_owned());
                        last.drain(..last.len().saturating_sub(most));
                    }
                    None => send_line(&sender, &job.who, line),
                }
            };

            let began = tokio::time::Instant::now();
            let ended = remote
                .run_script(&job.script, job.within, &mut handle_line)
                .await;
            // A command can also end with the exit code of `timeout` by itself.
            let ended = ended.map(|code| match code {
                Some(124) if began.elapsed() >= job.within => ScriptEnd::TimedOut,
                Some(code) => ScriptEnd::Exited(code),
                None => ScriptEnd::Killed,
            });

            for line in &last {
                send_line(&sender, &job.who, line);
            }
            Some((job.who, job.host, ended))
        });
    }
    drop(sender);

    let stop = run.session.stop.wait_until_requested();
    let printed = tokio::select! {
        result = print_lines(global, lines, width) => result,
        () = stop => Ok(()),
    };
    printed.map_err(output_error)?;

    if run.session.stop.is_requested() {
        tasks.shutdown().await;
        return Ok(None);
    }
    Ok(Some(tasks.join_all().await.into_iter().flatten().collect()))
}

fn send_line(sender: &UnboundedSender<OutputLine>, who: &str, line: &str) {
    if line != ALIVE {
        // Nobody listens any more only when the run ends.
        let _ = sender.send(OutputLine {
            v: SCHEMA,
            who: who.to_owned(),
            line: line.to_owned(),
        });
    }
}

async fn print_lines(
    global: &GlobalArgs,
    mut lines: UnboundedReceiver<OutputLine>,
    width: usize,
) -> std::io::Result<()> {
    let mut out = standard_output();
    while let Some(line) = lines.recv().await {
        if global.json {
            out.write_json_line(&line)?;
        } else {
            out.write_named_line(&line.who, width, &line.line)?;
        }
    }
    Ok(())
}

async fn end_interrupted_run(run: CommandRun) -> CommandFailure {
    run.close().await;
    CommandFailure::from_cause(
        FailureKind::Interrupted,
        ErrorCode::Interrupted,
        "interrupted before all hosts had finished; the command may still run there",
    )
}

/// Ends the run. The error names each unreachable host and each failed script.
async fn finish_run(
    run: CommandRun,
    mut unreachable: Vec<(HostName, HostError)>,
    ended: Vec<ScriptResult>,
) -> Result<(), CommandFailure> {
    let mut failed = Vec::new();
    for (who, host, result) in ended {
        let cause = match result {
            Ok(ScriptEnd::Exited(0)) => continue,
            Ok(ScriptEnd::Exited(code)) => {
                format!("{who}: the command ended with exit code {code}")
            }
            Ok(ScriptEnd::TimedOut) => format!("{who}: the command took too long"),
            Ok(ScriptEnd::Killed) => format!("{who}: the command was killed"),
            Err(error) => {
                unreachable.push((host, error));
                continue;
            }
        };
        failed.push(Problem::new(ErrorCode::HostCommandFailed, cause));
    }
    run.close().await;

    unreachable.sort_by(|a, b| a.0.cmp(&b.0));
    unreachable.dedup_by(|a, b| a.0 == b.0);
    let kind = if !unreachable.is_empty() {
        FailureKind::Unreachable
    } else if failed.is_empty() {
        return Ok(());
    } else {
        FailureKind::Failed
    };
    let mut problems = host_problems(&unreachable);
    problems.extend(failed);
    Err(CommandFailure::of_problems(kind, problems))
}
