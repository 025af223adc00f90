//! The work after the last step of a plan: mostly the verification that the cluster is healthy.

use std::collections::BTreeSet;

use sdtd_model::event::{InstanceSummary, RunPhase};
use sdtd_model::id::ServiceName;
use sdtd_plan::{missing_marker_warnings, postponed_migration_note};
use sdtd_plan_model::{ClusterView, Plan};

use crate::error::RunError;
use crate::prepare::{PackagePolicy, Request, RequestedAction, prepare_plan};
use crate::session::Session;
use crate::verify::{instance_summaries, verify_cluster};

use super::job_recovery::wait_for_jobs;
use super::outcome::{SkippedHosts, Verification};
use super::verification_marker::VerificationMarker;

/// What a run does after its plan.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FollowUp {
    /// Verify the cluster, and plan again: the new plan must be empty.
    VerifyAndPlan,
    /// Only verify the cluster, since the inventory differs from what a rollback restores.
    Verify,
    /// Only query the state of the instances.
    ShowInstances,
    /// Nothing, since the request starts no instances.
    Nothing,
}

impl FollowUp {
    /// Returns what follows the plan of this request.
    #[must_use]
    pub fn of_request(request: &Request) -> Self {
        match request.action {
            RequestedAction::Rollback => Self::Verify,
            RequestedAction::Start(_) | RequestedAction::Restart(_) => Self::ShowInstances,
            RequestedAction::Stop(_)
            | RequestedAction::Destroy(_)
            | RequestedAction::FixHosts
            | RequestedAction::ChangeJob { .. } => Self::Nothing,
            _ => Self::VerifyAndPlan,
        }
    }

    pub(super) fn verifies(self) -> bool {
        matches!(self, Self::VerifyAndPlan | Self::Verify)
    }
}

/// Verifies the cluster. If it passes, the marker is cleared and the instances are returned too.
pub(super) async fn verify_change(
    session: &Session,
    view: &ClusterView,
    follow_up: FollowUp,
    restarted_engines: &BTreeSet<ServiceName>,
    skipped: &SkippedHosts,
) -> (Verification, Vec<InstanceSummary>) {
    let verifying = async {
        let instances = verify_and_plan_again(session, view, follow_up).await?;
        let do_jobs_run = wait_for_jobs(session, restarted_engines).await;
        do_jobs_run.then_some(instances).ok_or(Verification::Failed)
    };
    let verified = tokio::select! {
        verified = verifying => verified,
        () = session.stop.cancelled() => Err(Verification::Interrupted),
    };

    match verified {
        Ok(instances) => {
            VerificationMarker::in_folder(&session.config.state_folder).clear();
            (Verification::Passed, instances)
        }
        Err(Verification::Failed) if !skipped.is_empty() => {
            (Verification::Inconclusive, Vec::new())
        }
        Err(verification) => (verification, Vec::new()),
    }
}

async fn verify_and_plan_again(
    session: &Session,
    view: &ClusterView,
    follow_up: FollowUp,
) -> Result<Vec<InstanceSummary>, Verification> {
    session.events.emit_phase(RunPhase::Verify);
    let prober = session.create_prober(view.clone());
    let (failed_checks, remaining, (instances, are_healthy)) = tokio::join!(
        verify_cluster(&prober, &session.events),
        plan_remaining_changes(session, follow_up),
        instance_summaries(&prober),
    );

    if !failed_checks.is_empty() {
        return Err(Verification::Failed);
    }
    if let Some(plan) = remaining.map_err(Verification::NoSecondPlan)? {
        return Err(Verification::NotConverged(Box::new(plan)));
    }

    // The instances may have been queried while the checks were still waiting for them.
    if !are_healthy {
        return Ok(instance_summaries(&prober).await.0);
    }
    Ok(instances)
}

async fn plan_remaining_changes(
    session: &Session,
    follow_up: FollowUp,
) -> Result<Option<Plan>, RunError> {
    if follow_up != FollowUp::VerifyAndPlan {
        return Ok(None);
    }

    // A requested replacement is done by now. The records have the replacements that still matter.
    let mut quiet = session.without_events();
    quiet.choices.replacement = None;
    let again = prepare_plan(&quiet, &Request::default(), PackagePolicy::OnlyName).await?;

    let input = session.plan_input(&again.observed);
    for warning in missing_marker_warnings(input) {
        session.events.emit_warning(warning);
    }
    if let Some(note) = postponed_migration_note(input) {
        session.events.emit_warning(note);
        return Ok(None);
    }
    Ok((!again.plan.is_empty()).then_some(again.plan))
}
