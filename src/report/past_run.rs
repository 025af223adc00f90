//! Summarizes an earlier run from its log.

use std::path::PathBuf;

use serde::Serialize;
use tracing::debug;

use sdtd_model::event::EventKind;
use sdtd_model::format::shell::quote_if_needed;

use crate::exit_code::exit_code;
use crate::failure::FailureKind;

use super::run_log::{is_being_written, read_log};

/// Whether a run has ended, and how.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum RunState {
    /// Its process is at work, or waits for a confirmation.
    Running,
    /// It has succeeded.
    Done,
    /// The user has declined its plan.
    Cancelled,
    /// The user has stopped it.
    Interrupted,
    /// It has ended with an error.
    Failed,
    /// Its process has ended without a summary.
    Killed,
}

impl RunState {
    /// All states.
    pub const ALL: [Self; 6] = [
        Self::Running,
        Self::Done,
        Self::Cancelled,
        Self::Interrupted,
        Self::Failed,
        Self::Killed,
    ];

    /// Returns the state's name, as in JSON.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Running => "running",
            Self::Done => "done",
            Self::Cancelled => "cancelled",
            Self::Interrupted => "interrupted",
            Self::Failed => "failed",
            Self::Killed => "killed",
        }
    }
}

/// The summary of an earlier run.
#[derive(Debug, Clone, Serialize)]
pub struct PastRun {
    /// The run's ID.
    pub run: String,
    /// The cluster's name.
    pub cluster: String,
    /// The command, such as `deploy`.
    pub command: String,
    /// The command with its arguments, as a shell takes it.
    pub command_line: String,
    /// Whether the run has ended, and how.
    pub state: RunState,
    /// When the run began, as Unix time in seconds.
    pub time: u64,
    /// Duration in milliseconds; for an interrupted run, until its last event.
    pub took_ms: u64,
    /// The exit code; `None` if the run was killed or has not ended.
    pub exit: Option<u8>,
    /// The run's headline, or else the cause of its failure; may be empty.
    pub result: String,
    /// The path of the run's log.
    #[serde(skip)]
    pub log: PathBuf,
}

/// Reads and summarizes the log of a run; `None` if it is unreadable, or its command logs no
/// summary.
#[must_use]
pub fn summarize_run(log: PathBuf) -> Option<PastRun> {
    // Before the log is read, or a run that ends in between would seem killed.
    let is_running = is_being_written(&log);
    let events = read_log(&log)
        .inspect_err(|error| debug!(log = %log.display(), %error, "could not read a run's log"))
        .ok()?;
    let EventKind::RunStarted {
        command,
        arguments,
        cluster,
        run,
        time,
        ..
    } = &events.first()?.kind
    else {
        return None;
    };

    // These commands print their own results, and log no summary.
    if ["plan", "drill load", "drill check", "secret", "support"].contains(&command.as_str()) {
        return None;
    }

    let last = events.last()?;
    let end = events.iter().rev().find_map(|event| match &event.kind {
        EventKind::RunFinished(summary) => Some(summary),
        _ => None,
    });
    let state = match end {
        None if is_running => RunState::Running,
        None => RunState::Killed,
        Some(summary) if summary.exit == 0 => RunState::Done,
        Some(summary) if summary.cancelled => RunState::Cancelled,
        Some(summary) if summary.exit == exit_code(FailureKind::Interrupted) => {
            RunState::Interrupted
        }
        Some(_) => RunState::Failed,
    };
    let result = end.and_then(|summary| {
        let headline = Some(&summary.headline).filter(|text| !text.is_empty());
        headline.or(summary.problems.first().map(|problem| &problem.cause))
    });

    let words: Vec<String> = arguments.iter().map(|word| quote_if_needed(word)).collect();
    Some(PastRun {
        run: run.clone(),
        cluster: cluster.clone(),
        command: command.clone(),
        command_line: if words.is_empty() {
            command.clone()
        } else {
            words.join(" ")
        },
        state,
        time: *time,
        took_ms: end.map_or(last.at_ms, |summary| summary.took_ms),
        exit: end.map(|summary| summary.exit),
        result: result.cloned().unwrap_or_default(),
        log,
    })
}
