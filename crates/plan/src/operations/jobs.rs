//! Compares the inventory's jobs with the deployed ones. See `docs/design/jobs.md`.
//!
//! 1. Before all other changes, jobs are stopped if they left the inventory, or if their engine
//!    changes version, or begins or ceases to use an optional service.
//! 2. After all other changes, new, changed, stopped and failed jobs are started.
//! 3. An engine that does not respond blocks only its own upgrade, since the plan may be what
//!    repairs it.

use tracing::debug;

use sdtd_inventory::LibraryPackage;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{JobName, ServiceName};
use sdtd_model::{DesiredJob, JobDefinition};
use sdtd_plan_model::{
    JobAction, JobChange, JobStart, JobState, ObservedJob, Plan, RolloutPhase, Wave,
};

use crate::input::plan_basis::plan_basis;
use crate::input::{PlanError, PlanInput};
use crate::transitions::finalization::recorded_versions;
use crate::transitions::secret_settings::job_secrets_digest;
use crate::view::cluster_view::cluster_view;

/// Returns the wave that stops jobs before all other changes, if any has to stop.
///
/// # Errors
/// [`PlanError::Refused`] if an engine is upgraded whose jobs are unknown.
pub(crate) fn job_stop_waves(input: PlanInput<'_>) -> Result<Vec<Wave>, PlanError> {
    let mut changes = Vec::new();
    for (engine, jobs) in input.jobs {
        let is_upgraded = is_engine_upgraded(input, engine);
        let jobs = match jobs {
            Ok(jobs) => jobs,
            Err(problem) if is_upgraded => {
                let cause = format!(
                    "the jobs of {engine} must stop before its version changes, but {}",
                    problem.cause
                );
                let help = "repair the cluster with its present version first; `sdtd status` shows what is down";
                let problem = Problem::new(ErrorCode::VersionChangeRefused, cause)
                    .about(engine)
                    .with_help(help);
                return Err(PlanError::Refused(vec![problem]));
            }
            Err(_) => {
                debug!(%engine, "no job is stopped: the engine's jobs are unknown");
                continue;
            }
        };

        for (name, _) in jobs.iter().filter(|(_, job)| job.status.state.is_active()) {
            let reason = match input.cluster.jobs.get(name) {
                None => "it is not in the inventory",
                Some(job) if job.engine != *engine => "it moves to another engine",
                Some(_) if is_upgraded => "its engine gets another version",
                Some(_) if changes_optional_needs(input, engine) => {
                    "its engine will keep its list of jobs elsewhere"
                }
                Some(_) => continue,
            };
            changes.push(JobChange {
                text: format!("stop job {name} and keep its state: {reason}"),
                ..job_change(input, engine, name, JobAction::Stop)
            });
        }
    }
    Ok(waves_of_changes("stop jobs", changes))
}

/// Returns the wave that starts jobs after all other changes, if any has to start.
pub(crate) fn job_start_waves(input: PlanInput<'_>) -> Vec<Wave> {
    if input.options.is_rollback {
        return Vec::new();
    }

    let mut changes = Vec::new();
    for (name, job) in &input.cluster.jobs {
        let Some(text) = describe_start(input, name, &with_secrets_digest(input, name, job)) else {
            debug!(job = %name, "a job is as the inventory has it, and is left alone");
            continue;
        };
        let action = JobAction::Deploy(Box::new(job.clone()), JobStart::Resume);
        changes.push(JobChange {
            text,
            ..job_change(input, &job.engine, name, action)
        });
    }
    waves_of_changes("jobs", changes)
}

/// Returns a job with the digest of its secrets, so that a new value makes a new version.
fn with_secrets_digest(input: PlanInput<'_>, name: &JobName, job: &DesiredJob) -> DesiredJob {
    let mut job = job.clone();
    job.definition.secrets_digest =
        job_secrets_digest(input.cluster, input.catalog, name, |secret| {
            secret.effective_value(input.state, input.seed)
        });
    job
}

/// Whether a package in a host's store must stay, because a deployed job may need it.
///
/// Only a plan that changes jobs removes their libraries. Otherwise the acceptance of a version
/// would leave the removal of its fallback's libraries to the next plan, which must be empty.
pub(crate) fn is_kept_for_jobs(input: PlanInput<'_>, tree: &str) -> bool {
    let mut services = input.cluster.services.keys();
    let Some(engine) = services.find(|name| {
        LibraryPackage::is_of_service(tree, name) && input.catalog.job_agent_hook(name).is_some()
    }) else {
        return false;
    };
    let Some(Ok(jobs)) = input.jobs.get(engine) else {
        return true;
    };

    let wanted = input.cluster.jobs.iter();
    let wanted: Vec<_> = wanted.filter(|(_, job)| job.engine == *engine).collect();
    let starts_none = !wanted.is_empty() && job_start_waves(input).is_empty();

    let records = wanted.iter().filter_map(|(name, _)| jobs.get(*name));
    let runs = records.flat_map(|job| match &job.record.phase {
        RolloutPhase::Trial { fallback } => [Some(&job.record.run), fallback.as_deref()],
        _ => [Some(&job.record.run), None],
    });
    let mut packages = runs
        .flatten()
        .flat_map(|run| [&run.definition.jar_package, &run.definition.wheel_package])
        .flatten();
    starts_none || packages.any(|package| tree.starts_with(package.as_str()))
}

/// Describes why and how a job is started; `None` if it needs no start.
fn describe_start(input: PlanInput<'_>, name: &JobName, job: &DesiredJob) -> Option<String> {
    let observed = match input.jobs.get(&job.engine) {
        None => None,
        Some(Ok(jobs)) => jobs.get(name),
        Some(Err(problem)) => {
            let cause = &problem.cause;
            return Some(format!(
                "start or upgrade job {name} if it needs that: {cause}"
            ));
        }
    };
    let Some(observed) = observed else {
        return Some(format!("submit job {name}"));
    };

    describe_needed_change(name, &job.definition, observed).or_else(|| {
        // This plan stops the job earlier.
        let was_stopped = observed.status.state.is_active()
            && (is_engine_upgraded(input, &job.engine)
                || changes_optional_needs(input, &job.engine));
        was_stopped.then(|| format!("start job {name} from its saved state"))
    })
}

/// Creates the plan that changes one job and nothing else.
#[must_use]
pub fn plan_job_action(
    input: PlanInput<'_>,
    engine: &ServiceName,
    job: &JobName,
    action: JobAction,
) -> Plan {
    let waves = waves_of_changes("jobs", vec![job_change(input, engine, job, action)]);
    Plan::new(plan_basis(input), cluster_view(input), waves)
}

/// Describes the change that gives a deployed job its desired definition; `None` if the job has
/// that definition already, and is active or has finished.
fn describe_needed_change(
    name: &JobName,
    wanted: &JobDefinition,
    observed: &ObservedJob,
) -> Option<String> {
    let present = &observed.record.run.definition;
    let state = observed.status.state;
    let changed = present.changed_keys(wanted);

    Some(match observed.record.phase {
        RolloutPhase::Rejected => format!("submit job {name} again"),
        _ if !changed.is_empty() => format!("upgrade job {name}: {} changed", changed.join(", ")),
        RolloutPhase::Trial { .. } => format!("finish the interrupted start of job {name}"),
        RolloutPhase::Accepted if state.is_active() || state == JobState::Finished => return None,
        RolloutPhase::Accepted => format!(
            "start the {} job {name} from its saved state",
            state.as_str()
        ),
    })
}

/// Whether the records have another version of an engine than the inventory.
fn is_engine_upgraded(input: PlanInput<'_>, engine: &ServiceName) -> bool {
    let wanted = &input.cluster.services[engine].version;
    recorded_versions(input, engine).is_some_and(|recorded| recorded.runs != wanted)
}

/// Whether an engine begins or ceases to use an optional dependency.
fn changes_optional_needs(input: PlanInput<'_>, engine: &ServiceName) -> bool {
    let folder = input.catalog.service_folder(engine);
    let mut needs = folder
        .into_iter()
        .flat_map(|folder| &folder.descriptor.needs);
    needs.any(|need| {
        let is_used = input.cluster.services[engine]
            .needs
            .contains(need.service());
        let footprint = input
            .shared()
            .and_then(|record| record.services.get(engine));
        need.is_used_if_present()
            && footprint
                .is_some_and(|footprint| footprint.needs.contains(need.service()) != is_used)
    })
}

fn job_change(
    input: PlanInput<'_>,
    engine: &ServiceName,
    job: &JobName,
    mut action: JobAction,
) -> JobChange {
    if let JobAction::Deploy(wanted, _) = &mut action {
        **wanted = with_secrets_digest(input, job, wanted);
    }

    let text = match &action {
        JobAction::Stop => format!("stop job {job} and keep its state"),
        JobAction::Savepoint => format!("write a savepoint of job {job}"),
        JobAction::Rewind { .. } => format!("move job {job} to its position in the backup"),
        JobAction::Deploy(_, JobStart::Fresh) => {
            format!("start job {job} without its state; it may repeat or skip records")
        }
        JobAction::Deploy(_, JobStart::From(path)) => {
            format!("start job {job} from {path}; it repeats the records since then")
        }
        JobAction::Deploy(_, JobStart::Unchecked) => {
            format!("start job {job} from its saved state, also if that is of another computation")
        }
        JobAction::Deploy(..) => {
            format!("start job {job} as the inventory has it, from its saved state")
        }
    };

    let agent = input
        .catalog
        .job_agent_hook(engine)
        .unwrap_or_default()
        .to_owned();
    JobChange {
        engine: engine.clone(),
        agent,
        job: job.clone(),
        text,
        action,
    }
}

fn waves_of_changes(title: &str, jobs: Vec<JobChange>) -> Vec<Wave> {
    if jobs.is_empty() {
        return Vec::new();
    }
    vec![Wave {
        title: title.to_owned(),
        jobs,
        ..Wave::default()
    }]
}

#[cfg(test)]
mod tests {
    use sdtd_plan_model::{JobRecord, JobRun, JobStatus};
    use serde_json::json;

    use super::*;
    use crate::planner::assumed_facts;
    use crate::tests::setup::load_with_service;

    /// Returns the texts of the changes for an inventory with the job `kept` on version 2 of its
    /// engine. The hosts have `version`, and the jobs `kept` and `removed` in `state`; without a
    /// state, the engine does not respond.
    fn plan_jobs(
        version: &str,
        state: Option<JobState>,
        parallelism: u16,
    ) -> Result<Vec<String>, PlanError> {
        let descriptor =
            "{ title: Mill, versions: { '2': {} }, jobs: { agent: a, files: { yaml: {} } } }";
        let text = "{ cluster: c, hosts: { a: a.local }, services: { mill: {} }, jobs: { kept: { file: service.yaml } } }";
        let (cluster, catalog) = load_with_service(text, "mill", descriptor);
        let mut facts = assumed_facts(&cluster);
        let record = json!({ "format": 1, "cluster": "c", "host": "a", "versions": { "mill": version },
            "placement": {}, "numbers": {}, "fixed": {}, "owns": [], "data": [], "units": [] });
        facts.get_mut("a").unwrap().record = Some(serde_json::from_value(record).unwrap());
        let definition = JobDefinition {
            parallelism,
            ..cluster.jobs["kept"].definition.clone()
        };
        let run = JobRun {
            checks_state: false,
            id: String::new(),
            definition,
            from: None,
            ignores_extra_state: false,
            discards: None,
            positions: Default::default(),
        };
        let job = state.map(|state| ObservedJob {
            record: JobRecord {
                run,
                phase: RolloutPhase::Accepted,
            },
            status: JobStatus {
                state,
                ..JobStatus::default()
            },
        });
        let jobs = job.map(|job| {
            ["kept", "removed"]
                .map(|name| (name.parse().unwrap(), job.clone()))
                .into()
        });
        let jobs = &[(
            "mill".parse().unwrap(),
            jobs.ok_or(Problem::new(ErrorCode::JobAgentLost, "down")),
        )]
        .into();
        let state = crate::agree(&cluster, &catalog, &facts);
        let input = PlanInput {
            jobs,
            ..PlanInput::new(&cluster, &catalog, &facts, &state)
        };
        let waves = [job_stop_waves(input)?, job_start_waves(input)].concat();
        Ok(waves
            .into_iter()
            .flat_map(|wave| wave.jobs)
            .map(|change| change.text)
            .collect())
    }

    #[test]
    fn only_jobs_that_need_a_change_are_planned() {
        use JobState::{Failed, Finished, Restarting, Running};
        for (version, state, parallelism, expected) in [
            ("2", Some(Running), 1, &["stop job removed"][..]),
            ("2", Some(Restarting), 1, &["stop job removed"]),
            (
                "2",
                Some(Running),
                2,
                &["stop job removed", "upgrade job kept: parallelism"],
            ),
            ("2", Some(Failed), 1, &["start the failed job kept"]),
            ("2", None, 1, &["start or upgrade job kept"]),
            ("1", Some(Finished), 1, &[]),
            (
                "1",
                Some(Running),
                1,
                &["stop job kept", "stop job removed", "start job kept"],
            ),
        ] {
            let texts = plan_jobs(version, state, parallelism).unwrap();
            assert_eq!(texts.len(), expected.len(), "{texts:?}");
            assert!(
                texts
                    .iter()
                    .zip(expected)
                    .all(|(text, start)| text.starts_with(start)),
                "{texts:?}"
            );
        }
    }

    #[test]
    fn an_engine_with_unknown_jobs_is_not_upgraded() {
        assert!(matches!(
            plan_jobs("1", None, 1),
            Err(PlanError::Refused(_))
        ));
    }
}
