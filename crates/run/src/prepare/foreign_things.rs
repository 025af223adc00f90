//! Ends a run before it changes anything if the hosts have files or services that do not belong to
//! the cluster.

use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan::{PlanInput, check, planner};

use crate::observed::Observed;
use crate::session::Session;

use super::planner::plan_failure;

/// Fails if no host has a ledger of this cluster, but files that sdtd did not create are at the
/// cluster's paths: this may be the wrong inventory.
pub(super) fn check_may_destroy(
    session: &Session,
    observed: &Observed,
) -> Result<(), CommandFailure> {
    if observed.facts.values().any(|facts| facts.ledger.is_some()) {
        return Ok(());
    }
    let foreign = foreign_thing_problems(session.plan_input(observed))?;
    if foreign.is_empty() {
        return Ok(());
    }

    let name = &observed.cluster.name;
    let cause = format!("sdtd has deployed nothing of cluster {name} on these hosts");
    let help =
        "check whether this is the right inventory: sdtd only removes what it created itself";
    let log = foreign.into_iter().map(|problem| problem.cause).collect();
    let problem = Problem::new(ErrorCode::NothingDeployed, cause)
        .with_log(log)
        .with_help(help);
    Err(CommandFailure::new(FailureKind::Refused, problem))
}

/// Fails if files, units or other things that sdtd did not create are where the cluster needs to
/// put its own.
pub(super) fn refuse_foreign_things(input: PlanInput<'_>) -> Result<(), CommandFailure> {
    CommandFailure::if_any(FailureKind::Refused, foreign_thing_problems(input)?)
}

fn foreign_thing_problems(input: PlanInput<'_>) -> Result<Vec<Problem>, CommandFailure> {
    let checks = planner::host_checks(input).map_err(plan_failure)?;
    Ok(check::foreign_thing_problems(&checks))
}
