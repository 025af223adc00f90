//! Ends a run before it changes anything if the hosts have files or services that do not belong to
//! the cluster.

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan::{PlanInput, foreign_thing_problems, host_checks};

use crate::error::{RunError, refuse_if_any};
use crate::observed::Observed;
use crate::session::Session;

/// Fails if no host has a ledger of this cluster, but files that sdtd did not create are at the
/// cluster's paths: this may be the wrong inventory.
pub(super) fn check_may_destroy(session: &Session, observed: &Observed) -> Result<(), RunError> {
    if observed.facts.values().any(|facts| facts.ledger.is_some()) {
        return Ok(());
    }
    let foreign = find_foreign_things(session.plan_input(observed))?;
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
    Err(RunError::refused(problem))
}

/// Fails if files, units or other things that sdtd did not create are where the cluster needs to
/// put its own.
pub(super) fn refuse_foreign_things(input: PlanInput<'_>) -> Result<(), RunError> {
    refuse_if_any(find_foreign_things(input)?)
}

fn find_foreign_things(input: PlanInput<'_>) -> Result<Vec<Problem>, RunError> {
    let checks = host_checks(input)?;
    Ok(foreign_thing_problems(&checks))
}
