//! `sdtd history`: lists earlier runs from this machine, and replays their output from their logs.

use std::path::Path;

use anyhow::Context;
use clap::{Args, Subcommand};
use tracing::debug;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Event, Problem, SCHEMA_VERSION};

use crate::cli::args::global::GlobalArgs;
use crate::cli::context::user_folders::UserFolders;
use crate::cli::output::print_text;
use crate::report::{
    self, PastRun, PlainReporter, format_duration, phase_timings, standard_output,
};

const MAX_COMMAND_WIDTH: usize = 48;

#[derive(Debug, Args)]
pub struct HistoryArgs {
    #[command(subcommand)]
    what: Option<HistoryCommand>,
    /// Show only runs of this cluster.
    #[arg(long, value_name = "NAME")]
    cluster: Option<String>,
    /// Show the latest N runs.
    #[arg(short = 'n', long, default_value_t = 20, value_name = "N")]
    last: usize,
}

/// The only subcommand of `sdtd history`, `show`, which prints a run's output or timings.
#[derive(Debug, Subcommand)]
enum HistoryCommand {
    /// Show the output of a run again, even if it was killed.
    Show {
        /// The run's id or the beginning of it; by default the latest run.
        id: Option<String>,
        /// Show how long each part of the run took instead.
        #[arg(long)]
        timings: bool,
    },
}

/// Runs `sdtd history`.
///
/// # Errors
/// When there is no such run, or a log can't be read.
pub fn run_history_command(global: &GlobalArgs, args: &HistoryArgs) -> Result<(), CommandFailure> {
    let newest_first = list_runs(&UserFolders::find()?.state, args.cluster.as_deref())?;
    match &args.what {
        None => {
            let mut past: Vec<PastRun> = newest_first.take(args.last).collect();
            past.reverse();
            print_runs(global, &past)
        }
        Some(HistoryCommand::Show { id, timings }) => {
            let past_run = &find_run(newest_first, id.as_deref())?;
            if *timings {
                print_timings(global, &past_run.log)
            } else {
                replay_run(global, past_run)
            }
        }
    }
}

/// Lists earlier runs, newest first, and reads each log only when its run is asked for. Skips
/// unreadable logs and runs of `sdtd plan`.
fn list_runs<'a>(
    state: &Path,
    cluster: Option<&'a str>,
) -> anyhow::Result<impl Iterator<Item = PastRun> + use<'a>> {
    let describe_error = || format!("can't read {}", state.display());
    let clusters = match std::fs::read_dir(state) {
        Err(e) if e.kind() == std::io::ErrorKind::NotFound => None,
        other => Some(other.with_context(describe_error)?),
    };

    let mut logs = Vec::new();
    for entry in clusters.into_iter().flatten() {
        let dir = entry.with_context(describe_error)?.path();
        let of_cluster = report::list_logs(&dir)
            .inspect_err(|error| debug!(?dir, %error, "could not list the logs"));
        logs.extend(of_cluster.unwrap_or_default());
    }

    // A log is named after its run's ID, which begins with the time.
    logs.sort_by(|a, b| b.file_name().cmp(&a.file_name()));
    let runs = logs.into_iter().filter_map(report::summarize_run);
    Ok(runs.filter(move |run| cluster.is_none_or(|name| run.cluster == name)))
}

/// Finds the latest run whose id begins with `id`. Without an id, it returns the latest run.
fn find_run(
    mut newest_first: impl Iterator<Item = PastRun>,
    id: Option<&str>,
) -> Result<PastRun, CommandFailure> {
    let matches_id = |run: &PastRun| id.is_none_or(|id| run.run.starts_with(id));
    newest_first.find(matches_id).ok_or_else(|| {
        let problem = match id {
            Some(id) => Problem::new(
                ErrorCode::InvalidArgument,
                format!("there is no run `{id}`"),
            ),
            None => Problem::new(ErrorCode::InvalidArgument, "there are no runs yet"),
        };
        CommandFailure::new(
            FailureKind::Usage,
            problem.with_help("`sdtd history` lists the runs from this machine"),
        )
    })
}

fn print_runs(global: &GlobalArgs, past: &[PastRun]) -> Result<(), CommandFailure> {
    let mut out = standard_output();
    let now = sdtd_model::unix_time_seconds();
    let run_row = |run: &PastRun| {
        vec![
            run.run.clone(),
            format!(
                "{} ago",
                format_duration(now.saturating_sub(run.time) * 1000)
            ),
            run.cluster.clone(),
            shorten(&run.command_line),
            format_duration(run.took_ms),
            run.exit
                .map_or_else(|| "-".to_owned(), |exit| exit.to_string()),
            run.state.as_str().to_owned(),
            run.result.clone(),
        ]
    };

    let printed = if global.json {
        out.write_json(&serde_json::json!({ "v": SCHEMA_VERSION, "runs": past }))
    } else {
        let rows: Vec<Vec<String>> = past.iter().map(run_row).collect();
        let headers = [
            "Run", "When", "Cluster", "Command", "Took", "Exit", "State", "Result",
        ];
        out.write_table(&headers, &rows)
    };
    Ok(printed?)
}

/// Cuts a command line for the table; `sdtd history show` has all of it.
fn shorten(line: &str) -> String {
    console::truncate_str(line, MAX_COMMAND_WIDTH, "…").into_owned()
}

fn read_events(log: &Path) -> anyhow::Result<Vec<Event>> {
    report::read_log(log).with_context(|| format!("can't read {}", log.display()))
}

fn replay_run(global: &GlobalArgs, run: &PastRun) -> Result<(), CommandFailure> {
    let events = read_events(&run.log)?;
    let out = standard_output();
    if global.json {
        return Ok(report::replay(
            &events,
            &mut report::JsonReporter::new(out),
        )?);
    }

    print_text(&format!(
        "sdtd {}",
        report::remove_control_characters(&run.command_line)
    ))?;
    let mut reporter = PlainReporter::new(out, global.verbosity());
    report::replay(&events, &mut reporter)?;
    let result = report::remove_control_characters(&run.result);
    print_text(format!("state: {}; {result}", run.state.as_str()).trim_end_matches([';', ' ']))
}

fn print_timings(global: &GlobalArgs, log: &Path) -> Result<(), CommandFailure> {
    let rows = phase_timings(&read_events(log)?);
    let mut out = standard_output();
    let printed = if global.json {
        out.write_json(&serde_json::json!({ "v": SCHEMA_VERSION, "timings": rows }))
    } else {
        out.write_lines(&report::timing_lines(&rows))
    };
    Ok(printed?)
}
