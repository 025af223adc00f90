//! The table of jobs in `sdtd jobs list` and `sdtd status`.

use serde::Serialize;

use sdtd_inventory::Cluster;
use sdtd_model::DesiredJob;
use sdtd_model::id::{JobName, ServiceName};
use sdtd_model::text_for_people::group_digits;
use sdtd_plan_model::{JobFlow, JobState, JobsByEngine, ObservedJob, RolloutPhase};

use super::output::Output;
use super::output::OutputResult;
use super::style::remove_control_characters;

/// A job, as a row of the table or in JSON.
#[derive(Debug, Serialize)]
pub struct JobRow {
    job: JobName,
    engine: ServiceName,
    /// The name of a [`JobState`], or `unknown` if the engine does not respond.
    state: &'static str,
    /// Whether the job is running or has finished.
    pub healthy: bool,
    /// Whether the inventory no longer has the job on this engine.
    pub removed: bool,
    #[serde(flatten)]
    flow: JobFlow,
    detail: String,
    error: Vec<String>,
    /// The ID of the job's latest run.
    run: Option<String>,
    /// The savepoint or checkpoint from which the job would resume, if it is not active.
    restore_point: Option<String>,
}

impl JobRow {
    /// Creates the row of a deployed job, noting how the inventory differs; a rejected rollout
    /// counts as failed.
    fn of_deployed(
        cluster: &Cluster,
        engine: &ServiceName,
        name: &JobName,
        job: &ObservedJob,
    ) -> Self {
        let wanted = cluster
            .jobs
            .get(name)
            .filter(|wanted| wanted.engine == *engine);
        let state = if job.record.phase == RolloutPhase::Rejected {
            JobState::Failed
        } else {
            job.status.state
        };

        let mut details = vec![job.status.detail.as_str()];
        match wanted {
            None => details.push("not in the inventory"),
            Some(wanted) if has_other_version(wanted, job) => {
                details.push("the inventory has another version")
            }
            Some(_) => {}
        }
        details.retain(|detail| !detail.is_empty());

        Self {
            job: name.clone(),
            engine: engine.clone(),
            state: state.as_str(),
            healthy: matches!(state, JobState::Running | JobState::Finished),
            removed: wanted.is_none(),
            flow: job.status.flow,
            detail: details.join("; "),
            error: job.status.error.clone(),
            run: Some(job.record.run.id.clone()),
            restore_point: job.restore_point().filter(|_| !state.is_active()),
        }
    }
}

/// Whether the deployed job differs from the inventory. Secrets are ignored, since only a plan
/// knows their values.
fn has_other_version(wanted: &DesiredJob, deployed: &ObservedJob) -> bool {
    let mut deployed = deployed.record.run.definition.clone();
    deployed.secrets_digest.clear();
    deployed != wanted.definition
}

/// Returns a row for each deployed job, and for each job of the inventory that is absent or
/// unknown; sorted by name.
#[must_use]
pub fn job_rows(cluster: &Cluster, engines: &JobsByEngine) -> Vec<JobRow> {
    let mut rows = Vec::new();
    for (engine, jobs) in engines {
        rows.extend(
            jobs.iter()
                .flatten()
                .map(|(name, job)| JobRow::of_deployed(cluster, engine, name, job)),
        );
    }

    for (name, job) in &cluster.jobs {
        let (state, detail) = match engines.get(&job.engine) {
            Some(Ok(jobs)) if jobs.contains_key(name) => continue,
            Some(Err(problem)) => (
                "unknown",
                problem.log.last().unwrap_or(&problem.cause).clone(),
            ),
            _ => (JobState::Absent.as_str(), "not deployed".to_owned()),
        };
        rows.push(JobRow {
            job: name.clone(),
            engine: job.engine.clone(),
            state,
            healthy: false,
            removed: false,
            flow: JobFlow::default(),
            detail,
            error: Vec::new(),
            run: None,
            restore_point: None,
        });
    }

    rows.sort_by(|first, second| first.job.cmp(&second.job));
    rows
}

/// Writes the table of jobs, and below it the cause of each failure and the saved state of each job
/// that has ended.
///
/// # Errors
/// The I/O error if the output can't be written.
pub fn write_job_table(out: &mut Output, rows: &[JobRow]) -> OutputResult {
    let figure =
        |count: Option<u64>| count.map_or_else(|| "?".to_owned(), |count| group_digits(count, ","));
    let cells = rows.iter().map(|row| {
        vec![
            row.job.to_string(),
            row.engine.to_string(),
            row.state.to_owned(),
            figure(row.flow.records_in),
            figure(row.flow.records_out),
            figure(row.flow.lag),
            row.detail.clone(),
        ]
    });
    out.write_table(
        &["Job", "Engine", "State", "In", "Out", "Lag", "Detail"],
        &cells.collect::<Vec<_>>(),
    )?;

    for row in rows {
        if let Some(cause) = row.error.last() {
            out.write_line(&format!(
                "{}: {}",
                row.job,
                remove_control_characters(cause)
            ))?;
        }
        if let Some(path) = &row.restore_point {
            out.write_line(&format!("{}: its state is in {path}", row.job))?;
        }
    }
    Ok(())
}
