//! Summarizes an earlier run from its log.

use std::path::PathBuf;

use serde::Serialize;
use tracing::debug;

use sdtd_model::event::EventKind;

use super::run_log::read_log;

/// The summary of an earlier run.
#[derive(Debug, Clone, Serialize)]
pub struct PastRun {
    /// The run's ID.
    pub run: String,
    /// The cluster's name.
    pub cluster: String,
    /// The command, such as `deploy`.
    pub command: String,
    /// When the run began, as Unix time in seconds.
    pub time: u64,
    /// Duration in milliseconds; for an interrupted run, until its last event.
    pub took_ms: u64,
    /// The exit code; `None` if the run was killed or has not ended.
    pub exit: Option<u8>,
    /// The run's result in one line.
    pub result: String,
    /// The path of the run's log.
    #[serde(skip)]
    pub log: PathBuf,
}

/// Reads and summarizes the log of a run; `None` if it is unreadable, or its command logs no
/// summary.
#[must_use]
pub fn summarize_run(log: PathBuf) -> Option<PastRun> {
    let events = read_log(&log)
        .inspect_err(|error| debug!(log = %log.display(), %error, "could not read a run's log"))
        .ok()?;
    let EventKind::RunStarted {
        command,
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
    let result = match end {
        None => "killed, or still running",
        Some(summary) if !summary.headline.is_empty() => &summary.headline,
        Some(summary) if summary.exit == 0 => "done",
        Some(_) => "failed",
    };
    Some(PastRun {
        run: run.clone(),
        cluster: cluster.clone(),
        command: command.clone(),
        time: *time,
        took_ms: end.map_or(last.at_ms, |summary| summary.took_ms),
        exit: end.map(|summary| summary.exit),
        result: result.to_owned(),
        log,
    })
}
