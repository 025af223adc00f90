//! `--timings`, for the commands that change the cluster.

use std::path::Path;

use anyhow::Context;
use clap::Args;

use crate::failure::CommandFailure;
use sdtd_model::event::SCHEMA_VERSION;

use crate::cli::error::CommandResult;
use crate::report::{self, phase_timings, standard_output};

use super::global::GlobalArgs;

/// The option `--timings` of commands that change the cluster.
#[derive(Debug, Clone, Copy, Default, Args)]
pub struct TimingsArg {
    /// Show at the end how long each part took, like `history show --timings`.
    #[arg(long)]
    timings: bool,
}

impl TimingsArg {
    /// Prints the timings of a finished run if requested, and returns the run's result.
    ///
    /// # Errors
    /// The run's own failure; else when its log can't be read.
    pub fn show_after_run(
        self,
        global: &GlobalArgs,
        log: &Path,
        done: CommandResult,
    ) -> CommandResult {
        if !self.timings {
            return done;
        }
        let shown = append_timings(global, log);
        done?;
        Ok(shown?)
    }
}

fn append_timings(global: &GlobalArgs, log: &Path) -> Result<(), CommandFailure> {
    let events = report::read_log(log).with_context(|| format!("can't read {}", log.display()))?;
    let rows = phase_timings(&events);

    let mut out = standard_output();
    if global.json {
        // One JSON line, like the run's events before it.
        let event = serde_json::json!({ "v": SCHEMA_VERSION, "event": "timings", "timings": rows });
        return Ok(out.write_json_line(&event)?);
    }
    out.write_line("")?;
    Ok(out.write_lines(&report::timing_lines(&rows))?)
}
