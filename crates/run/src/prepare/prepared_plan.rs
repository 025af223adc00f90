//! A plan with everything that is needed to apply it.

use std::collections::BTreeMap;
use std::path::PathBuf;

use sdtd_plan_model::Plan;
use sdtd_security::ClusterSecrets;

use crate::choices::RunChoices;
use crate::observed::Observed;
use crate::session::Session;

use super::request::Request;

/// What happens to a plan if its hosts have changed since it was made.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DriftPolicy {
    /// If the hosts have changed, a new plan is made.
    PlanAgain,
    /// If the hosts have changed, the plan is refused.
    Refuse,
}

/// A plan, with its request, its packages, and what it was made from.
pub struct PreparedPlan {
    /// The request that the plan was made for.
    pub request: Request,
    /// The plan that was made for the request.
    pub plan: Plan,
    /// The packages that the plan uploads, by SHA-256.
    pub files: BTreeMap<String, PathBuf>,
    /// The hosts as they were when the plan was made. The plan skips the missing hosts.
    pub observed: Observed,
    /// The operator's secrets, with those that were generated for this plan. They must be saved
    /// before it is executed.
    pub secrets: ClusterSecrets,
    /// What happens if the hosts change before the plan is applied.
    pub on_drift: DriftPolicy,
    choices: RunChoices,
}

impl PreparedPlan {
    /// Creates a prepared plan that uploads nothing, and is refused if hosts change.
    pub(super) fn new(
        session: &Session,
        request: &Request,
        observed: Observed,
        plan: Plan,
    ) -> Self {
        Self {
            request: request.clone(),
            plan,
            files: BTreeMap::new(),
            observed,
            secrets: session.secrets.clone(),
            on_drift: DriftPolicy::Refuse,
            choices: session.choices.clone(),
        }
    }

    /// Returns the session in which the run continues: it has this plan's secrets, and further
    /// plans make the same choices, such as that of a new certificate authority.
    #[must_use]
    pub fn continue_session(&self, session: &Session) -> Session {
        Session {
            choices: self.choices.clone(),
            secrets: self.secrets.clone(),
            ..session.clone()
        }
    }
}
