//! Ends a run before it changes anything if the hosts have files or services that do not belong to the cluster.

use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan::{PlanInput, check, ownership, planner};

use super::{Facts, Session, plan_failure};

impl Session {
    /// Fails if a host has nothing of this cluster, but has another cluster with the same folder and unit names.
    ///
    /// # Errors
    /// With a problem and advice for each such host.
    pub(super) fn refuse_taken_hosts(&self, facts: &Facts) -> Result<(), CommandFailure> {
        refuse_if_any(ownership::taken_host_refusals(&self.cluster, facts))
    }

    /// Fails if no host has a ledger of this cluster, but files that sdtd did not create are at the cluster's paths.
    ///
    /// This may be the wrong inventory.
    ///
    /// # Errors
    /// When it is so, or a template can't be rendered.
    pub fn check_may_destroy(&self, facts: &Facts) -> Result<(), CommandFailure> {
        if facts.values().any(|facts| facts.ledger.is_some()) {
            return Ok(());
        }
        let foreign = foreign_thing_problems(self.plan_input(facts))?;
        if foreign.is_empty() {
            return Ok(());
        }
        let name = &self.cluster.name;
        let cause = format!("sdtd has deployed nothing of cluster {name} on these hosts");
        let help =
            "check whether this is the right inventory: sdtd only removes what it created itself";
        let log = foreign.into_iter().map(|problem| problem.cause).collect();
        let problem = Problem::new(ErrorCode::NothingDeployed, cause)
            .with_log(log)
            .with_help(help);
        refuse_if_any(vec![problem])
    }
}

/// Fails if files, units or other things that sdtd did not create are where the cluster needs to put its own.
///
/// # Errors
/// When there is any, or a template can't be rendered.
pub(super) fn refuse_foreign_things(input: PlanInput<'_>) -> Result<(), CommandFailure> {
    refuse_if_any(foreign_thing_problems(input)?)
}

/// Returns a problem for each file, unit or other thing that sdtd did not create, but that is in the cluster's way.
fn foreign_thing_problems(input: PlanInput<'_>) -> Result<Vec<Problem>, CommandFailure> {
    let checks = planner::host_checks(input).map_err(plan_failure)?;
    Ok(check::foreign_thing_problems(&checks))
}

/// Returns a failure of the kind `Refused` with these problems, or success if there are none.
fn refuse_if_any(problems: Vec<Problem>) -> Result<(), CommandFailure> {
    match problems.is_empty() {
        true => Ok(()),
        false => Err(CommandFailure {
            kind: FailureKind::Refused,
            problems,
        }),
    }
}
