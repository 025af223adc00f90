//! Checks before a plan is applied whether the hosts have changed since it was made. Minutes may pass in between: the
//! user reads the plan, packages are downloaded, or another run has the lock.

use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan::drift::describe_drift;

use super::package_search::PackagePolicy;
use super::{PreparedPlan, Session};

/// How many changes of a host are named.
const NAMED: usize = 3;

/// Whether a plan is made again or refused if its hosts have changed since it was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DriftPolicy {
    /// A new plan is made.
    PlanAgain,
    /// The plan is refused.
    Refuse,
}

/// A plan that is still valid, or the new plan that replaces it since the hosts have changed.
pub enum RecheckedPlan {
    /// The same steps are still right. The facts may be newer.
    Valid(PreparedPlan),
    /// The hosts have changed and need another plan.
    Replaced {
        /// The new plan.
        by: PreparedPlan,
        /// What changed, host by host.
        changes: Vec<String>,
    },
}

impl Session {
    /// Rereads a plan's facts; if hosts have changed, plans again or fails, as its drift policy says.
    ///
    /// No facts are young enough to go without this: another run may have ended a moment ago.
    ///
    /// # Errors
    /// When they changed and this plan can't be made again, or there is no plan any more.
    pub async fn recheck_plan(
        &mut self,
        planned: PreparedPlan,
    ) -> Result<RecheckedPlan, CommandFailure> {
        let changes = self.find_changes_since(&planned).await;
        if changes.is_empty() {
            return Ok(RecheckedPlan::Valid(planned));
        }
        if planned.on_drift == DriftPolicy::Refuse {
            let cause = "the hosts have changed since the plan was shown";
            let problem = Problem::new(ErrorCode::PlanOutdated, cause)
                .with_log(changes)
                .with_help("run the same command again: it makes a new plan");
            return Err(CommandFailure::new(FailureKind::Refused, problem));
        }
        let by = self
            .prepare_plan(&planned.request, PackagePolicy::Fetch)
            .await?;
        if by.plan.waves == planned.plan.waves {
            return Ok(RecheckedPlan::Valid(by));
        }
        Ok(RecheckedPlan::Replaced { by, changes })
    }

    /// Reads all facts again, and describes what has changed since a plan was made, a line for each host.
    async fn find_changes_since(&self, planned: &PreparedPlan) -> Vec<String> {
        let (facts, failed) = self.without_events().fetch_reachable_facts().await;
        let state_paths = self.host_state_paths();
        let mut changes = Vec::new();
        for (host, before) in &planned.facts {
            let mut found = match facts.get(host) {
                Some(now) => describe_drift(before, now),
                None => {
                    let error = failed.iter().find(|(name, _)| name == host);
                    vec![
                        error.map_or("it no longer answers".to_owned(), |(_, error)| {
                            error.to_string()
                        }),
                    ]
                }
            };
            // This run's lock may have created the state folder.
            let state = state_paths.get(host).map(|state_paths| &state_paths.state);
            found.retain(|change| Some(change) != state);
            if !found.is_empty() {
                let found = sdtd_model::text_for_people::join_first(found, NAMED, ", ");
                changes.push(format!("{host}: {found}"));
            }
        }
        changes
    }
}
