//! Makes the plan for a request.
//!
//! The planner (`sdtd_plan`) is pure, so everything that it needs to know is found out here first:
//!
//! - the facts of the hosts ([`crate::observe`]),
//! - whether the hosts can reach each other and get their packages (`connections`, `preflight`),
//! - the packages themselves (`package_search`), and whether they fit the hosts (`native_code`),
//! - and what only running services know: topics, settings, replicas, votes and logins.
//!
//! `deployment` does all that in order. The other requests need only facts, and are planned in this
//! file. Preparing a plan changes nothing on a host.

mod apt_availability;
pub(crate) mod connections;
mod cut_off_clients;
mod data_moves;
mod deleted_data;
mod deployment;
mod discovered_values;
mod dynamic_drift;
mod feature_raise;
mod few_replicas;
mod floating_address;
mod host_replacement;
mod local_tools;
mod native_code;
mod outage;
mod package_search;
mod package_verification;
mod planner;
mod preflight;
mod prepared_plan;
mod recovery;
mod reinitialization;
mod request;
mod resources;
mod security;
mod system_settings;

use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan::{
    InstanceSelection, PlanInput, check_may_destroy, host_checks, plan_destroy, plan_fixes,
    plan_job_action, plan_restart, plan_start, plan_stop, roll_option_refusals,
};

use crate::error::{RunError, refuse_if_any};
use crate::observe::{observe_all, observe_majority};
use crate::observed::Observed;
use crate::session::Session;

pub use apt_availability::check_apt_packages;
pub use connections::{check_connections, test_connections};
pub use dynamic_drift::list_differences_in_effect;
pub use floating_address::check_floating_address;
pub use local_tools::check_local_tools;
pub use outage::{OutagePolicy, check_outage};
pub use package_search::{PackagePolicy, fetch_packages};
pub use prepared_plan::{DriftPolicy, PreparedPlan};
pub use recovery::wait_for_recovery;
pub use request::{DataMoveOptions, DataRemoval, DeployOptions, Request, RequestedAction};
pub(crate) use security::prepare_security;
pub use system_settings::check_system_settings;

use planner::RequestPlanner;

/// Observes the hosts, and makes the plan for a request. `package_policy` says whether missing
/// packages are fetched.
///
/// # Errors
/// When hosts are unreachable, a package is found nowhere, or there is no safe plan.
pub async fn prepare_plan(
    session: &Session,
    request: &Request,
    package_policy: PackagePolicy,
) -> Result<PreparedPlan, RunError> {
    // This future is large. Without the box it would inflate every caller's future.
    let plan = || Box::pin(plan_action(session, request, package_policy));
    let mut planned = plan().await;
    let may_be_too_early = matches!(planned, Err(RunError::Refused(_)));
    if may_be_too_early && Box::pin(wait_for_recovery(session)).await? {
        planned = plan().await;
    }
    let mut prepared = planned?;
    deleted_data::measure_deleted_data(session, &prepared.observed, &mut prepared.plan).await?;

    let steps = prepared.plan.step_count();
    debug!(waves = prepared.plan.waves.len(), steps, "made a plan");
    Ok(prepared)
}

async fn plan_action(
    session: &Session,
    request: &Request,
    package_policy: PackagePolicy,
) -> Result<PreparedPlan, RunError> {
    match &request.action {
        RequestedAction::Rollback => prepare_rollback(session, request).await,
        RequestedAction::Start(selection)
        | RequestedAction::Stop(selection)
        | RequestedAction::Restart(selection) => {
            prepare_start_stop(session, request, selection).await
        }
        RequestedAction::Destroy(removal) => prepare_destruction(session, request, *removal).await,
        RequestedAction::FixHosts => {
            let observed = observe_majority(session).await?;
            let input = session.plan_input(&observed);
            let plan = plan_fixes(input, &host_checks(input)?);
            Ok(PreparedPlan::new(session, request, observed, plan))
        }
        RequestedAction::ChangeJob {
            engine,
            job,
            action,
        } => {
            let observed = observe_majority(session).await?;
            let plan = plan_job_action(session.plan_input(&observed), engine, job, action.clone());
            Ok(PreparedPlan::new(session, request, observed, plan))
        }
        _ => deployment::prepare_deployment(session, request, package_policy).await,
    }
}

/// Plans to restore the previous state that each host has kept. The inventory does not count here,
/// since it may have changed since.
async fn prepare_rollback(session: &Session, request: &Request) -> Result<PreparedPlan, RunError> {
    let mut observed = observe_all(session).await?;
    if observed.facts.values().all(|host| host.record.is_none()) {
        return Err(no_previous_state("the cluster is not deployed"));
    }
    session.warn_of_unseen_deploy(&observed);
    observed.refuse_disputes(&request.plan_options())?;
    let mut session = session.clone();
    prepare_security(&mut session, &mut observed, request.plan_options().security)?;

    // Only the planner gets the earlier cluster: the recheck must ask for the same facts as before.
    let earlier = Observed {
        cluster: sdtd_plan::cluster_before_last_change(session.plan_input(&observed))
            .map_err(RunError::refused)?,
        ..observed.clone()
    };
    let planner = RequestPlanner::new(&session, request, &earlier);
    let live = dynamic_drift::find_dynamic_drift(&planner).await?;
    let input = PlanInput {
        live: &live,
        ..planner.input()
    };

    let plan = sdtd_plan::plan(input)?;
    if plan.is_empty() {
        let reason = "nothing was changed since the first deployment, or since a change that can't be rolled back";
        return Err(no_previous_state(reason));
    }
    Ok(PreparedPlan::new(&session, request, observed, plan))
}

async fn prepare_start_stop(
    session: &Session,
    request: &Request,
    selection: &InstanceSelection,
) -> Result<PreparedPlan, RunError> {
    let observed = observe_majority(session).await?;
    let planner = RequestPlanner::new(session, request, &observed);
    let mut plan = match &request.action {
        RequestedAction::Start(_) => plan_start(planner.input(), selection),
        RequestedAction::Stop(_) => plan_stop(planner.input(), selection),
        _ => plan_restart(planner.input(), selection),
    };

    if let Some(selector) = selection.first_unknown(&plan.view) {
        let cause = format!("`{selector}` matches no instance of this cluster");
        let problem = Problem::new(ErrorCode::UnknownInstance, cause);
        return Err(RunError::InvalidRequest(problem));
    }
    let refusals = roll_option_refusals(&plan, &session.config.catalog, &request.roll_options);
    refuse_if_any(refusals)?;
    let outages =
        outage::check_restarts_beside_dead_hosts(session, &plan, request.accepts_outage).await?;
    plan.warnings.extend(outages);

    Ok(PreparedPlan::new(session, request, observed, plan))
}

async fn prepare_destruction(
    session: &Session,
    request: &Request,
    removal: DataRemoval,
) -> Result<PreparedPlan, RunError> {
    let observed = observe_all(session).await?;
    check_may_destroy(session.plan_input(&observed))?;

    warn_of_removed_hosts(session, &observed);
    let plan = plan_destroy(session.plan_input(&observed), removal);
    Ok(PreparedPlan::new(session, request, observed, plan))
}

/// Says which of the hosts that have left the inventory `destroy` cleans too, and which it can't.
fn warn_of_removed_hosts(session: &Session, observed: &Observed) {
    for (name, host) in observed.cluster.leaving_hosts() {
        let address = &host.address;
        let cause = format!("{name} ({address}) is no longer in the inventory; it is cleaned too");
        let problem = Problem::new(ErrorCode::HostRemoved, cause);
        session.events.emit_warning(problem);
    }

    for (host, _) in &observed.lost {
        if observed.cluster.replaced.contains_key(host) {
            let cause = format!("{host} was replaced and does not answer, so it is not cleaned");
            let problem = Problem::new(ErrorCode::HostRemoved, cause);
            let help = "wipe its disk if you use it again";
            session.events.emit_warning(problem.with_help(help));
        }
    }

    // Other lost hosts are named in the run's result.
    let mut placement = session.planned_placement(observed);
    placement
        .removed
        .retain(|host, _| !observed.cluster.hosts.contains_key(host) && !observed.is_lost(host));
    for what in placement.describe_removed_hosts() {
        let cause = format!("{what}, which are not removed");
        let help = "to clean it too, put it back into the inventory and run the same command again";
        let problem = Problem::new(ErrorCode::HostRemoved, cause).with_help(help);
        session.events.emit_warning(problem);
    }
}

fn no_previous_state(reason: &str) -> RunError {
    let cause = format!("no host has an earlier state: {reason}");
    let problem = Problem::new(ErrorCode::NoPreviousState, cause);
    RunError::refused(problem.with_help("`sdtd history` lists the runs from this machine"))
}
