//! The interface to the person or program that requests a change and confirms its plan.

use async_trait::async_trait;

use sdtd_plan_model::Plan;
use sdtd_security::ClusterSecrets;

use crate::error::OperatorError;
use crate::prepare::OutagePolicy;

/// The person or program that confirms a change: at a terminal, behind the dashboard, or in a test.
#[async_trait(?Send)]
pub trait Operator {
    /// Shows a plan, with the edit of the inventory that belongs to it.
    fn show_plan(&mut self, plan: &Plan);

    /// Whether somebody will read a plan's warnings before agreeing to it.
    fn reads_warnings(&self) -> bool;

    /// Whether [`commit`](Self::commit) changes the inventory. Then even an empty plan needs
    /// consent.
    fn has_edit(&self) -> bool;

    /// Asks for confirmation of the plan that was shown last.
    ///
    /// # Errors
    /// When nobody is there to answer.
    async fn confirm(&mut self, confirmation: Confirmation) -> Result<Answer, OperatorError>;

    /// Saves the secrets and the edited inventory. It is called once, under the lock, right before
    /// the first step: from then on hosts depend on both.
    ///
    /// # Errors
    /// When either can't be saved. No host is changed then.
    fn commit(&mut self, secrets: &ClusterSecrets) -> Result<(), OperatorError>;
}

/// What the operator is asked to agree to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Confirmation {
    /// A plan, for which a yes is enough.
    Plan,
    /// A plan that undoes a deploy which this copy of the inventory has not seen.
    Undoing,
    /// The removal of the whole cluster, which must not be confirmed out of habit.
    Destruction,
}

/// The operator's answer to whether a plan should be applied.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Answer {
    /// Apply the plan.
    Yes,
    /// Decline the plan and change nothing.
    No,
}

/// An outage needs consent: in advance, or by confirming a plan that warns of it.
pub(super) fn outage_policy(is_accepted: bool, operator: &dyn Operator) -> OutagePolicy {
    if is_accepted || operator.reads_warnings() {
        OutagePolicy::Warn
    } else {
        OutagePolicy::Refuse
    }
}
