//! Waits for the jobs that a restart of their engine has interrupted.

use std::collections::BTreeSet;
use std::time::Duration;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Outcome, Problem};
use sdtd_model::id::ServiceName;
use sdtd_plan_model::{JobState, JobsByEngine, Plan, RolloutPhase};

use crate::observe::{observe_jobs, observe_reachable};
use crate::session::Session;

/// An engine waits for the lost instance's timeout, and the job then needs a checkpoint.
const RECOVERY_TIME: Duration = Duration::from_secs(300);
const POLL_INTERVAL: Duration = Duration::from_secs(3);

/// Returns the engines of the inventory's jobs in which a plan starts an instance.
pub(super) fn list_restarted_engines(session: &Session, plan: &Plan) -> BTreeSet<ServiceName> {
    let batches = plan.waves.iter().flat_map(|wave| &wave.batches);
    let started = batches.filter(|batch| batch.starts_instance());
    let services = started.filter_map(|batch| Some(batch.instance.as_ref()?.service.clone()));
    let has_jobs = |name: &ServiceName| {
        session
            .inventory
            .jobs
            .values()
            .any(|job| job.engine == *name)
    };
    services.filter(has_jobs).collect()
}

/// Waits until no job of these engines is still recovering, reports the result, and returns whether
/// that has happened in time.
pub(super) async fn wait_for_jobs(session: &Session, engines: &BTreeSet<ServiceName>) -> bool {
    if engines.is_empty() {
        return true;
    }
    let quiet = session.without_events();
    let observed = observe_reachable(&quiet).await;
    let deadline = session.deadline(RECOVERY_TIME);

    let mut has_passed = true;
    for engine in engines {
        let look = || async { describe_recovering(engine, &observe_jobs(&quiet, &observed).await) };
        let waiting = deadline
            .poll_until(POLL_INTERVAL, look, Option::is_none)
            .await;

        has_passed &= waiting.is_none();
        let outcome = waiting.map_or(Outcome::Ok { detail: None }, |cause| Outcome::Failed {
            error: Problem::new(ErrorCode::VerificationFailed, cause)
                .with_help("`sdtd jobs list` shows why"),
        });
        let (who, what) = (engine.to_string(), "its jobs run again".to_owned());
        session
            .events
            .emit(EventKind::Checked { who, what, outcome });
    }
    has_passed
}

/// Names a job of an engine that does not run yet; `None` if there is none.
fn describe_recovering(engine: &ServiceName, all: &JobsByEngine) -> Option<String> {
    let jobs = match all.get(engine)? {
        Ok(jobs) => jobs,
        Err(problem) => return Some(problem.cause.clone()),
    };
    jobs.iter().find_map(|(name, job)| {
        let state = job.status.state;
        let is_recovering = matches!(state, JobState::Starting | JobState::Restarting);
        (is_recovering && job.record.phase != RolloutPhase::Rejected)
            .then(|| format!("job {name} is still {}", state.as_str()))
    })
}
