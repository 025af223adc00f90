//! Runs scripts on hosts concurrently, and prints their output, for `sdtd exec` and `sdtd logs`.

use std::collections::VecDeque;
use std::time::Duration;

use regex_lite::Regex;
use serde::Serialize;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use tokio::task::JoinSet;

use crate::failure::{CommandFailure, FailureKind};
use crate::report::OutputResult;
use sdtd_host::{HostError, host_problems};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, SCHEMA_VERSION};
use sdtd_model::id::HostName;

use crate::cli::args::global::GlobalArgs;
use crate::report::{print_note, standard_output};

use super::run::CommandRun;

/// A line of output, with the name of the host or instance that printed it.
#[derive(Debug, Serialize)]
struct OutputLine {
    v: u32,
    who: String,
    line: String,
}

/// The name for a script's output, its host, and how it ended.
pub type ScriptResult = (String, HostName, Result<ScriptEnd, HostError>);

/// How a script has ended on a reachable host.
pub enum ScriptEnd {
    Exited(i32),
    TimedOut,
    Killed,
}

/// A script for a host, with a name for its output, a time limit and a filter for its lines.
pub struct ScriptJob {
    pub who: String,
    pub host: HostName,
    pub script: String,
    pub within: Duration,
    pub shown: LineFilter,
}

/// Which lines of a script's output are shown.
#[derive(Default)]
pub struct LineFilter {
    /// Lines that match one of these patterns are hidden.
    pub without: Vec<Regex>,
    /// Show only the last N lines, after the script has ended; `None` streams all lines.
    pub last: Option<usize>,
}

/// How much a script prints at most if only its last lines are shown. It must be below the limit
/// of any script's output.
pub const MAX_TAIL_BYTES: usize = 15 << 20;

/// The keep-alive line that the script for following a log prints regularly.
/// When that write fails because sdtd is gone, the script ends, and so do `tail` and `journalctl`.
pub const KEEP_ALIVE_LINE: &str = "@sdtd-alive";

/// Runs scripts concurrently on the connected hosts, and prints their output. Returns their
/// results in the order in which they ended; `None` if interrupted.
pub async fn run_scripts(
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
            let mut bytes = 0;
            let mut handle_line = |line: &str| {
                bytes += line.len() + 1;
                if job
                    .shown
                    .without
                    .iter()
                    .any(|pattern| pattern.is_match(line))
                {
                    return;
                }
                match job.shown.last {
                    Some(max_lines) => {
                        last.push_back(line.to_owned());
                        last.drain(..last.len().saturating_sub(max_lines));
                    }
                    None => send_line(&sender, &job.who, line),
                }
            };

            let began = tokio::time::Instant::now();
            let ended = remote
                .run_script(&job.script, job.within, &mut handle_line)
                .await;
            // `timeout` exits with 124, but so can the command, so check the elapsed time too.
            let ended = ended.map(|code| match code {
                Some(124) if began.elapsed() >= job.within => ScriptEnd::TimedOut,
                Some(code) => ScriptEnd::Exited(code),
                None => ScriptEnd::Killed,
            });

            if bytes >= MAX_TAIL_BYTES && job.shown.last.is_some_and(|max| last.len() < max) {
                // The first line lacks its beginning.
                last.pop_front();
                let (who, count) = (&job.who, last.len());
                print_note(&format!(
                    "{who}: only the last {count} lines fit into 15 MiB"
                ));
            }
            for line in &last {
                send_line(&sender, &job.who, line);
            }
            Some((job.who, job.host, ended))
        });
    }
    drop(sender);

    let stop = run.session.stop.cancelled();
    let printed = tokio::select! {
        result = print_lines(global, lines, width) => result,
        () = stop => Ok(()),
    };
    printed?;

    if run.session.stop.is_cancelled() {
        tasks.shutdown().await;
        return Ok(None);
    }
    Ok(Some(tasks.join_all().await.into_iter().flatten().collect()))
}

fn send_line(sender: &UnboundedSender<OutputLine>, who: &str, line: &str) {
    if line != KEEP_ALIVE_LINE {
        // The receiver is dropped only when the run ends, so a failed send can be ignored.
        let _ = sender.send(OutputLine {
            v: SCHEMA_VERSION,
            who: who.to_owned(),
            line: line.to_owned(),
        });
    }
}

async fn print_lines(
    global: &GlobalArgs,
    mut lines: UnboundedReceiver<OutputLine>,
    width: usize,
) -> OutputResult {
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

/// Closes the connections of a run that the user interrupted, and returns its error.
pub async fn end_interrupted_run(run: CommandRun) -> CommandFailure {
    run.close().await;
    CommandFailure::from_cause(
        FailureKind::Interrupted,
        ErrorCode::Interrupted,
        "interrupted before all hosts had finished; the command may still run there",
    )
}

/// Ends the run. The error names each unreachable host and each failed script.
pub async fn finish_run(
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
            Err(error @ HostError::TooMuchOutput) => format!("{who}: {error}"),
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
