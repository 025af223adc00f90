//! Checks the hosts before packages are downloaded, which may take minutes.

use sdtd_model::error::CommandFailure;
use sdtd_plan::check::{CheckVerdict, JOBS, problems_with_verdict};
use sdtd_plan::{PlanError, PlanInput, planner};

use super::plan_failure;

/// Fails if a host does not pass the preflight checks; for a deployed cluster, only those of memory and jobs count.
///
/// Whatever else is in the way there may belong to the cluster, and be removed by the plan.
///
/// # Errors
/// When a check fails.
pub(super) fn check_hosts_before_downloads(input: PlanInput<'_>) -> Result<(), CommandFailure> {
    // The plan reports what can't be rendered.
    let Ok(mut checks) = planner::host_checks(input) else {
        return Ok(());
    };
    if input.facts.values().any(|facts| facts.record.is_some()) {
        checks.retain(|check| check.what == "memory" || check.what == JOBS);
    }
    let blocked = problems_with_verdict(&checks, CheckVerdict::Fail);
    if blocked.is_empty() {
        return Ok(());
    }
    Err(plan_failure(PlanError::Blocked(blocked)))
}
