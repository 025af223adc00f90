//! `sdtd jobs`: lists, stops and starts the inventory's jobs, reads their logs, and writes
//! savepoints.

use clap::{Args, Subcommand};
use serde_json::json;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_inventory::Cluster;
use sdtd_inventory::nearest::suggest_names;
use sdtd_model::DesiredJob;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, SCHEMA_VERSION};
use sdtd_model::id::JobName;
use sdtd_plan_model::{JobAction, JobStart};
use sdtd_run::observe::{observe_jobs, read_job_log};
use sdtd_run::prepare::{Request, RequestedAction};

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::args::timings::TimingsArg;
use crate::cli::context::change::apply_request;
use crate::cli::context::inventory::open_inventory;
use crate::cli::context::live_cluster::with_reachable_hosts;
use crate::cli::context::run::begin_run;
use crate::cli::context::unreachable::UnreachablePolicy;
use crate::cli::error::{CommandError, CommandResult};
use crate::report::job_table::{job_rows, write_job_table};
use crate::report::{remove_control_characters, standard_output};

/// The subcommands of `sdtd jobs`: `list`, `logs`, `stop`, `start` and `savepoint`.
#[derive(Debug, Subcommand)]
pub enum JobsCommand {
    /// List all jobs with their state, also those that were removed from the inventory.
    List(InventoryArg),
    /// Print the end of a job's log.
    Logs {
        #[command(flatten)]
        subject: JobArg,
        /// How many lines, at most.
        #[arg(short = 'n', long, value_name = "N", default_value_t = 100)]
        lines: usize,
    },
    /// Stop a job and keep its state; the next deploy starts it again.
    Stop(JobArg),
    /// Start a job as the inventory has it, from its saved state; a finished job runs again.
    Start {
        #[command(flatten)]
        subject: JobArg,
        /// Start without any state, for a new version that the saved state does not fit.
        #[arg(long, conflicts_with = "from")]
        fresh: bool,
        /// Start from this savepoint or checkpoint; `latest` keeps the job's state after an edit that changes what it computes.
        #[arg(long, value_name = "PATH")]
        from: Option<String>,
    },
    /// Write a savepoint of a running job, and print its path.
    Savepoint(JobArg),
}

/// The job and the inventory that a subcommand of `sdtd jobs` works on.
#[derive(Debug, Clone, Args)]
pub struct JobArg {
    /// The job's name in the inventory.
    job: String,
    #[command(flatten)]
    inventory: InventoryArg,
}

/// Runs `sdtd jobs`.
///
/// # Errors
/// When the job is unknown, its engine does not respond, or the change fails.
pub(crate) async fn run_jobs_command(global: &GlobalArgs, command: &JobsCommand) -> CommandResult {
    match command {
        JobsCommand::List(inventory) => print_jobs(global, inventory).await,
        JobsCommand::Logs { subject, lines } => {
            print_job_log(global, subject.clone(), *lines).await
        }
        JobsCommand::Stop(subject) => {
            change_job(global, subject.clone(), &|_| JobAction::Stop).await
        }
        JobsCommand::Savepoint(subject) => {
            change_job(global, subject.clone(), &|_| JobAction::Savepoint).await
        }
        JobsCommand::Start {
            subject,
            fresh,
            from,
        } => {
            let start = match from {
                Some(path) if path == "latest" => JobStart::Unchecked,
                Some(path) => JobStart::From(path.clone()),
                None if *fresh => JobStart::Fresh,
                None => JobStart::ResumeOrRepeat,
            };
            change_job(global, subject.clone(), &|job| {
                JobAction::Deploy(Box::new(job.clone()), start.clone())
            })
            .await
        }
    }
}

/// Prints the jobs, then fails if an engine did not respond.
async fn print_jobs(global: &GlobalArgs, inventory: &InventoryArg) -> CommandResult {
    with_reachable_hosts(global, inventory, "jobs", async |run, observed| {
        let engines = observe_jobs(&run.session, observed).await;
        let rows = job_rows(&run.session.inventory, &engines);
        let mut out = standard_output();
        let problems: Vec<Problem> = engines.into_values().filter_map(Result::err).collect();

        let written = if global.json {
            out.write_json(&json!({ "v": SCHEMA_VERSION, "jobs": rows, "problems": problems }))
        } else if rows.is_empty() {
            out.write_line("The inventory has no `jobs:`.")
        } else {
            write_job_table(&mut out, &rows)
        };
        written?;

        if global.json && !problems.is_empty() {
            return Err(CommandError::Reported(FailureKind::Failed));
        }
        Ok(CommandFailure::if_any(FailureKind::Failed, problems)?)
    })
    .await
}

async fn print_job_log(global: &GlobalArgs, mut subject: JobArg, count: usize) -> CommandResult {
    subject
        .inventory
        .separate_from_subject("job", &mut subject.job)?;
    with_reachable_hosts(global, &subject.inventory, "jobs", async |run, observed| {
        let (name, job) = find_job(&run.session.inventory, &subject.job)?;
        let log = read_job_log(&run.session, observed, &job.engine, name).await?;
        let (lines, mut out) = (&log[log.len().saturating_sub(count)..], standard_output());
        let written = if global.json {
            out.write_json(&json!({ "v": SCHEMA_VERSION, "job": name, "lines": lines }))
        } else {
            lines
                .iter()
                .try_for_each(|line| out.write_line(&remove_control_characters(line)))
        };
        Ok(written?)
    })
    .await
}

async fn change_job(
    global: &GlobalArgs,
    mut subject: JobArg,
    create_action: &dyn Fn(&DesiredJob) -> JobAction,
) -> CommandResult {
    subject
        .inventory
        .separate_from_subject("job", &mut subject.job)?;
    let opened = open_inventory(global, &subject.inventory)?;
    let (name, job) = find_job(&opened.loaded.cluster, &subject.job)?;
    let request = Request::from(RequestedAction::ChangeJob {
        engine: job.engine.clone(),
        job: name.clone(),
        action: create_action(job),
    });

    let run = begin_run(global, opened, "jobs", UnreachablePolicy::OutOfReach).await?;
    apply_request(global, run, request.into(), &TimingsArg::default()).await
}

fn find_job<'a>(
    cluster: &'a Cluster,
    name: &str,
) -> Result<(&'a JobName, &'a DesiredJob), CommandFailure> {
    cluster.jobs.get_key_value(name).ok_or_else(|| {
        let help = suggest_names(name, cluster.jobs.keys().map(JobName::as_str).collect());
        let problem = Problem::new(
            ErrorCode::UnknownJob,
            format!("the inventory has no job `{name}`"),
        );
        CommandFailure::new(FailureKind::Usage, problem.with_optional_help(help))
    })
}
