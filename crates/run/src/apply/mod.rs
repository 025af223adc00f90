//! The protocol of a change. The terminal, the dashboard and the scenarios all go through it.
//!
//! 1. Plan, and ask the running services what the plan would make unavailable.
//! 2. Show the plan, and ask the [`Operator`]. We ask before we lock, so that an open question
//!    blocks nobody.
//! 3. Lock the cluster, and read the hosts again (`recheck`). If a deployment needs another plan by
//!    now, release the lock and ask about that one. Any other plan, and a saved one, is refused if
//!    its hosts have changed.
//! 4. Let the operator save the inventory and the secrets, admit this machine to the firewall,
//!    record who deploys (`teamwork`), and execute the plan.
//! 5. If it fails, roll back the services that ask for that (`failure_rollback`).
//! 6. Otherwise verify the cluster and plan again, which must find nothing (`follow_up`). The lock
//!    is still held: a run that waits for it would change what is being verified.
//! 7. An instance reports its settings only once it runs. So if that plan changes nothing but
//!    running services, show it, ask, execute it and verify, once.
//!
//! The result is a [`RunOutcome`]. Only the command line maps it to a message and an exit code.
//!
//! [`maintain`] asks and locks in the same way, but then makes a plan for each host in turn.

mod failure_rollback;
mod follow_up;
mod job_recovery;
mod maintenance;
mod operator;
mod outcome;
mod recheck;
mod verification_marker;

use std::collections::BTreeMap;

use sdtd_host::lock::ClusterLock;
use sdtd_inventory::Cluster;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan::client_addresses;
use sdtd_plan_model::{Plan, Wave};

use crate::admission::admit_operator;
use crate::error::RunError;
use crate::prepare::{
    DriftPolicy, PackagePolicy, PreparedPlan, Request, RequestedAction, check_outage, prepare_plan,
};
use crate::session::Session;
use crate::verify::instance_summaries;

pub use follow_up::FollowUp;
pub use maintenance::{MaintenanceOutcome, MaintenanceTask, maintain, shell_line};
pub use operator::{Answer, Confirmation, Operator};
pub use outcome::{
    AutomaticRollback, CompleteRun, IncompleteRun, RollbackResult, RunOutcome, SkippedHosts,
    Verification,
};
pub use verification_marker::VerificationMarker;

use failure_rollback::{ReplacedFiles, roll_back_failed_services};
use follow_up::verify_change;
use recheck::{RecheckedPlan, recheck_plan};

/// How often a run plans again because the hosts have changed. Further drift fails the run.
const MAX_REPLANS: u32 = 3;

/// Plans a request, and applies the plan if the operator agrees.
pub async fn apply(
    session: &Session,
    request: &Request,
    operator: &mut dyn Operator,
) -> RunOutcome {
    match prepare_plan(session, request, PackagePolicy::Fetch).await {
        Ok(prepared) => apply_prepared(session, prepared, operator).await,
        Err(failure) => RunOutcome::NoPlan(failure),
    }
}

/// Applies a plan that was made before, such as a saved one, if the operator agrees.
pub async fn apply_prepared(
    session: &Session,
    mut prepared: PreparedPlan,
    operator: &mut dyn Operator,
) -> RunOutcome {
    let mut replans = 0;
    loop {
        let session = prepared.continue_session(session);
        // This future is large. Without the box it would inflate every caller's future.
        let (new_plan, changes) = match Box::pin(attempt(&session, prepared, operator)).await {
            Attempt::Ended(outcome) => return outcome,
            Attempt::Outdated { new_plan, changes } => (new_plan, changes.join("; ")),
        };

        let cause = format!("the hosts have changed since the plan was made: {changes}");
        let problem = Problem::new(ErrorCode::PlanOutdated, cause);
        session
            .events
            .emit_warning(problem.with_help("the new plan is below"));

        prepared = *new_plan;
        replans += 1;
        if replans == MAX_REPLANS {
            prepared.on_drift = DriftPolicy::Refuse;
        }
    }
}

/// How the protocol has ended for one plan.
enum Attempt {
    Ended(RunOutcome),
    Outdated {
        new_plan: Box<PreparedPlan>,
        changes: Vec<String>,
    },
}

async fn attempt(
    session: &Session,
    mut prepared: PreparedPlan,
    operator: &mut dyn Operator,
) -> Attempt {
    if let Err(failure) = warn_of_outages(session, &mut prepared, operator).await {
        return Attempt::Ended(RunOutcome::Refused(failure));
    }

    operator.show_plan(&prepared.plan);
    if prepared.plan.is_empty() && !operator.has_edit() {
        return Attempt::Ended(finish_unchanged(session, &prepared).await);
    }

    let confirmation = match choose_confirmation(session, &prepared, operator) {
        Ok(confirmation) => confirmation,
        Err(failure) => return Attempt::Ended(RunOutcome::Refused(failure)),
    };
    match operator.confirm(confirmation).await {
        Ok(Answer::Yes) => {}
        Ok(Answer::No) => return Attempt::Ended(RunOutcome::Declined),
        Err(error) => return Attempt::Ended(RunOutcome::NotBegun(RunError::Operator(error))),
    }

    let cluster = prepared.observed.cluster.clone();
    let locked = session.with_lock(&cluster, async |lock| {
        match recheck_plan(session, prepared).await? {
            RecheckedPlan::Replaced { by, changes } => Ok(Attempt::Outdated {
                new_plan: Box::new(by),
                changes,
            }),
            RecheckedPlan::Valid(prepared) => {
                operator
                    .commit(&prepared.secrets)
                    .map_err(RunError::Operator)?;
                let session = prepared.continue_session(session);
                let cluster = prepared.observed.cluster.clone();
                let may_plan_again = prepared.on_drift == DriftPolicy::PlanAgain;
                let outcome = match execute(&session, prepared, lock).await {
                    RunOutcome::Complete(run) if may_plan_again => {
                        let remainder = execute_remainder(&session, &cluster, run, lock, operator);
                        Box::pin(remainder).await
                    }
                    outcome => outcome,
                };
                Ok(Attempt::Ended(outcome))
            }
        }
    });
    match locked.await {
        Ok(Ok(attempt)) => attempt,
        Ok(Err(failure)) | Err(failure) => Attempt::Ended(RunOutcome::NotBegun(failure)),
    }
}

/// Fails if the plan undoes a teammate's deploy, and nobody is there to read that.
fn choose_confirmation(
    session: &Session,
    prepared: &PreparedPlan,
    operator: &dyn Operator,
) -> Result<Confirmation, RunError> {
    if matches!(prepared.request.action, RequestedAction::Destroy(_)) {
        return Ok(Confirmation::Destruction);
    }
    let undoes = FollowUp::of_request(&prepared.request).verifies()
        && (session.find_unseen_deploy(&prepared.observed))
            .is_some_and(|unseen| unseen.would_be_undone);
    if !undoes {
        return Ok(Confirmation::Plan);
    }
    if operator.reads_warnings() {
        return Ok(Confirmation::Undoing);
    }

    let cause = "this plan undoes a deploy that your copy of the inventory has not seen";
    let help = "get the newer inventory, as with `git pull`. To undo that deploy on purpose, run this at a terminal without `--yes`";
    let problem = Problem::new(ErrorCode::InventoryOutdated, cause);
    Err(RunError::refused(problem.with_help(help)))
}

/// Adds to the plan's warnings what its restarts make unavailable, or fails if nobody accepts that.
async fn warn_of_outages(
    session: &Session,
    prepared: &mut PreparedPlan,
    operator: &dyn Operator,
) -> Result<(), RunError> {
    // Whoever stops or destroys instances wants them to be unavailable.
    if FollowUp::of_request(&prepared.request) == FollowUp::Nothing {
        return Ok(());
    }

    let policy = operator::outage_policy(prepared.request.accepts_outage, operator);
    let warnings = check_outage(session, &prepared.plan, &prepared.observed, policy).await?;
    prepared.plan.warnings.extend(warnings);
    Ok(())
}

/// Ends a run whose plan is empty. It verifies the cluster if the last change never was.
async fn finish_unchanged(session: &Session, prepared: &PreparedPlan) -> RunOutcome {
    let mut run = complete_run(session, prepared);
    admit_this_machine(session, prepared).await;

    let follow_up = FollowUp::of_request(&prepared.request);
    if follow_up == FollowUp::VerifyAndPlan {
        session.correct_own_deploy(&prepared.observed).await;
    }
    let marker = VerificationMarker::in_folder(&session.config.state_folder);
    if follow_up == FollowUp::VerifyAndPlan && marker.is_set() {
        let cause = "the last change was not verified; verifying it now";
        let problem = Problem::new(ErrorCode::VerificationPending, cause);
        session.events.emit_warning(problem);
        let jobs = session.inventory.jobs.values();
        let engines = jobs.map(|job| job.engine.clone()).collect();
        (run.verification, run.instances) = verify_change(
            session,
            &prepared.plan.view,
            follow_up,
            &engines,
            &run.skipped,
        )
        .await;
    }
    RunOutcome::Complete(Box::new(run))
}

async fn execute(session: &Session, prepared: PreparedPlan, lock: &ClusterLock) -> RunOutcome {
    let follow_up = FollowUp::of_request(&prepared.request);
    let mut run = complete_run(session, &prepared);
    let view = prepared.plan.view.clone();
    let replaced = ReplacedFiles::of_plan(&prepared.plan);
    let engines = job_recovery::list_restarted_engines(session, &prepared.plan);

    admit_this_machine(session, &prepared).await;
    if follow_up == FollowUp::VerifyAndPlan {
        session.record_deploy(&prepared.observed).await;
    }
    if follow_up.verifies() {
        VerificationMarker::in_folder(&session.config.state_folder).set();
    }
    let mut report = session
        .execute_plan(
            lock,
            &prepared.observed.cluster,
            prepared.plan,
            prepared.files,
        )
        .await;

    if !report.is_complete() {
        // If the lock is lost, another run may be making changes, which a rollback would undo.
        let rollback = if follow_up == FollowUp::VerifyAndPlan && lock.loss_reason().is_none() {
            roll_back_failed_services(session, lock, &replaced, &mut report).await
        } else {
            None
        };
        return RunOutcome::Incomplete(Box::new(IncompleteRun {
            report,
            rollback,
            skipped: run.skipped,
        }));
    }

    run.report = Some(report);
    if follow_up.verifies() {
        (run.verification, run.instances) =
            verify_change(session, &view, follow_up, &engines, &run.skipped).await;
    } else if follow_up == FollowUp::ShowInstances {
        (run.instances, _) = instance_summaries(&session.create_prober(view)).await;
    }
    RunOutcome::Complete(Box::new(run))
}

/// Executes the plan that has followed a run, if it has no step on a host and the operator agrees.
async fn execute_remainder(
    session: &Session,
    cluster: &Cluster,
    mut run: Box<CompleteRun>,
    lock: &ClusterLock,
    operator: &mut dyn Operator,
) -> RunOutcome {
    let plan = match &run.verification {
        Verification::NotConverged(plan) if plan.waves.iter().all(changes_only_services) => {
            Plan::clone(plan)
        }
        _ => return RunOutcome::Complete(run),
    };
    operator.show_plan(&plan);
    if !matches!(operator.confirm(Confirmation::Plan).await, Ok(Answer::Yes)) {
        return RunOutcome::Complete(run);
    }

    let view = plan.view.clone();
    let report = session
        .execute_plan(lock, cluster, plan, BTreeMap::new())
        .await;
    if !report.is_complete() {
        return RunOutcome::Incomplete(Box::new(IncompleteRun {
            report,
            rollback: None,
            skipped: run.skipped,
        }));
    }
    (run.verification, run.instances) = verify_change(
        session,
        &view,
        FollowUp::VerifyAndPlan,
        &[].into(),
        &run.skipped,
    )
    .await;
    RunOutcome::Complete(run)
}

fn changes_only_services(wave: &Wave) -> bool {
    wave.batches.is_empty() && wave.jobs.is_empty() && wave.connectors.is_empty()
}

/// It precedes the plan's steps, so that a new firewall cuts no connection of this machine.
async fn admit_this_machine(session: &Session, prepared: &PreparedPlan) {
    if FollowUp::of_request(&prepared.request) != FollowUp::Nothing {
        for warning in admit_operator(session, &prepared.observed).await {
            session.events.emit_warning(warning);
        }
    }
}

/// Returns the part of a run's result that its plan decides.
fn complete_run(session: &Session, prepared: &PreparedPlan) -> CompleteRun {
    let plan = &prepared.plan;
    let addresses = if FollowUp::of_request(&prepared.request).verifies() {
        client_addresses(
            &prepared.observed.cluster,
            &session.config.catalog,
            &plan.view,
        )
    } else {
        Vec::new()
    };
    CompleteRun {
        report: None,
        unchanged: plan.unchanged,
        left: plan.left.clone(),
        skipped: SkippedHosts::of_plan(prepared),
        verification: Verification::NotDue,
        instances: Vec::new(),
        addresses,
    }
}
