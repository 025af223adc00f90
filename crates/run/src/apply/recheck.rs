//! Checks under the lock whether the hosts have changed since a plan was made.
//!
//! Minutes may have passed: the user has read the plan, packages were downloaded, or another run
//! had the lock. Even very recent facts must be checked again, since that other run may have ended
//! a moment ago.

use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::text_for_people::join_first;
use sdtd_plan::describe_drift;

use crate::error::RunError;
use crate::fleet::host_state_paths;
use crate::observe::observe_reachable;
use crate::observed::Observed;
use crate::prepare::{DriftPolicy, PackagePolicy, PreparedPlan, prepare_plan};
use crate::session::Session;

/// How many changes of a host the message lists.
const MAX_LISTED_CHANGES: usize = 3;

pub(super) enum RecheckedPlan {
    /// The plan's steps are still valid after the recheck. The facts may be newer.
    Valid(PreparedPlan),
    /// The hosts need another plan.
    Replaced {
        by: PreparedPlan,
        /// What has changed, a line for each host.
        changes: Vec<String>,
    },
}

/// Fails if the hosts have changed and the plan may not, or can't, be made again.
pub(super) async fn recheck_plan(
    session: &Session,
    prepared: PreparedPlan,
) -> Result<RecheckedPlan, RunError> {
    let now = observe_reachable(&session.without_events()).await;
    let changes = describe_changes(&prepared.observed, &now);
    if changes.is_empty() {
        return Ok(RecheckedPlan::Valid(prepared));
    }
    debug!(?changes, "the hosts have changed since the plan was made");

    if prepared.on_drift == DriftPolicy::Refuse {
        let cause = "the hosts have changed since the plan was shown";
        let problem = Problem::new(ErrorCode::PlanOutdated, cause)
            .with_log(changes)
            .with_help("run the same command again: it makes a new plan");
        return Err(RunError::refused(problem));
    }

    let by = prepare_plan(session, &prepared.request, PackagePolicy::Fetch).await?;
    if by.plan.waves == prepared.plan.waves {
        return Ok(RecheckedPlan::Valid(by));
    }
    Ok(RecheckedPlan::Replaced { by, changes })
}

fn describe_changes(before: &Observed, now: &Observed) -> Vec<String> {
    let state_paths = host_state_paths(&before.cluster);
    let mut lines = Vec::new();
    for (host, facts_before) in &before.facts {
        let error = now.missing.iter().find(|(name, _)| name == host);
        let mut changes = match (now.facts.get(host), error) {
            (Some(facts_now), _) => describe_drift(facts_before, facts_now),
            (None, Some((_, error))) => vec![error.to_string()],
            (None, None) => vec!["it no longer answers".to_owned()],
        };

        // This run's lock may have created the state folder.
        let state_folder = state_paths.get(host).map(|paths| &paths.state);
        changes.retain(|change| Some(change) != state_folder);
        if !changes.is_empty() {
            lines.push(format!(
                "{host}: {}",
                join_first(changes, MAX_LISTED_CHANGES, ", ")
            ));
        }
    }
    lines
}
