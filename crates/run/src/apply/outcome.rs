//! How a change has ended, as data. The command line turns it into words and an exit code.

use std::collections::BTreeSet;

use sdtd_host::host_problems;
use sdtd_model::event::{ClientAddress, InstanceSummary, Problem};
use sdtd_model::id::ServiceName;
use sdtd_plan_model::Plan;

use crate::error::RunError;
use crate::exec::ExecutionReport;
use crate::prepare::{PreparedPlan, RequestedAction};

/// How a change has ended. Only in the last two cases may a host have been changed.
#[derive(Debug)]
pub enum RunOutcome {
    /// No plan could be made.
    NoPlan(RunError),
    /// The plan would have caused an outage to which nobody has agreed.
    Refused(RunError),
    /// The operator declined the plan.
    Declined,
    /// No operator could confirm, the cluster is locked, the plan is stale, or the commit failed.
    NotBegun(RunError),
    /// Steps have failed, or the run was interrupted.
    Incomplete(Box<IncompleteRun>),
    /// All steps are done, or there were none.
    Complete(Box<CompleteRun>),
}

/// A run that has not done all of its steps. The same request continues it.
#[derive(Debug)]
pub struct IncompleteRun {
    /// What was done and what has failed, also in the rollback.
    pub report: ExecutionReport,
    /// The rollback of the failed services, if they ask for one.
    pub rollback: Option<AutomaticRollback>,
    /// The hosts that the plan left out.
    pub skipped: SkippedHosts,
}

/// A run that has done all of its steps.
#[derive(Debug)]
pub struct CompleteRun {
    /// What was done; `None` if there was nothing to do.
    pub report: Option<ExecutionReport>,
    /// How many files, units and other resources were already up to date.
    pub unchanged: usize,
    /// The changes that the plan has left for a later run.
    pub left: Vec<Problem>,
    /// The hosts that the plan left out.
    pub skipped: SkippedHosts,
    /// Whether the cluster works.
    pub verification: Verification,
    /// The state of the instances, if they were verified or started.
    pub instances: Vec<InstanceSummary>,
    /// Where clients reach the services, after a deployment.
    pub addresses: Vec<ClientAddress>,
}

/// The result of verifying a cluster after a change.
#[derive(Debug)]
pub enum Verification {
    /// The request needs no verification, or nothing has changed since the last verification.
    NotDue,
    /// All checks have passed, and a second plan is empty.
    Passed,
    /// Checks have failed, which the skipped hosts may explain.
    Inconclusive,
    /// Checks have failed. Each was reported as an event.
    Failed,
    /// The run was interrupted before all checks had finished.
    Interrupted,
    /// The checks have passed, but this second plan is not empty.
    NotConverged(Box<Plan>),
    /// The checks have passed, but no second plan could be made.
    NoSecondPlan(RunError),
}

/// The rollback of services whose change has failed.
#[derive(Debug)]
pub struct AutomaticRollback {
    /// The services to roll back.
    pub services: BTreeSet<ServiceName>,
    /// The result of the rollback.
    pub result: RollbackResult,
}

/// How an automatic rollback has ended.
#[derive(Debug)]
pub enum RollbackResult {
    /// The rollback restored the earlier version, with the given plan.
    Done(Plan),
    /// Steps of this plan have failed too.
    Incomplete(Plan),
    /// No instance had been changed yet.
    NotNeeded,
    /// No plan for the rollback could be made.
    NoPlan,
}

/// The hosts that a run left out because they are unreachable, each with its error.
#[derive(Debug, Default)]
pub struct SkippedHosts {
    /// The errors of the skipped hosts that the inventory lists.
    pub listed: Vec<Problem>,
    /// Hosts that the inventory no longer lists.
    pub lost: Vec<Problem>,
}

impl SkippedHosts {
    pub(super) fn of_plan(prepared: &PreparedPlan) -> Self {
        let observed = &prepared.observed;
        match &prepared.request.action {
            // A host without a selected instance is not concerned.
            RequestedAction::Start(selection)
            | RequestedAction::Stop(selection)
            | RequestedAction::Restart(selection)
                if !selection.0.is_empty() =>
            {
                let members = prepared.plan.view.members.iter();
                let selected = Vec::from_iter(members.filter(|member| selection.includes(member)));
                let mut missing = observed.missing.clone();
                missing.retain(|(host, _)| selected.iter().any(|member| member.id.host == *host));
                Self {
                    listed: host_problems(&missing),
                    lost: Vec::new(),
                }
            }
            // A job belongs to its engine, not to a host.
            RequestedAction::ChangeJob { .. } => Self::default(),
            // No later run would clean up lost hosts. A replaced host is already known to be dead.
            RequestedAction::Destroy(_) => Self {
                listed: host_problems(&observed.missing),
                lost: (observed.lost.iter())
                    .filter(|(host, _)| !observed.cluster.replaced.contains_key(host))
                    .map(|(host, error)| {
                        observed.lost_host_note(host, error).with_help(
                            "it is not cleaned; once it is reachable, put it back into the \
                             inventory and run `sdtd destroy`",
                        )
                    })
                    .collect(),
            },
            _ => Self {
                listed: host_problems(&observed.missing),
                lost: Vec::new(),
            },
        }
    }

    /// Whether no host was skipped.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.listed.is_empty() && self.lost.is_empty()
    }

    /// Returns the problems of all skipped hosts.
    #[must_use]
    pub fn into_problems(self) -> Vec<Problem> {
        [self.listed, self.lost].concat()
    }
}
