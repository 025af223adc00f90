//! Prepares the plan that converges the cluster to the inventory.
//!
//! The order saves the user's time: checks that need only the facts come first, then downloads,
//! which may take minutes, and last the queries to running services, whose responses should be
//! fresh.

use std::collections::BTreeMap;
use std::path::PathBuf;

use sdtd_model::event::RunPhase;
use sdtd_plan::{
    PackageOffers, Placement, PlanInput, SecurityAction, added_package_requests,
    check_before_downloads, different_package_warnings, is_relocated, missing_packages,
    relocation_refusal, removal_refusals,
};
use sdtd_plan_model::Plan;

use crate::error::{RunError, refuse_if_any};
use crate::observe::connectors::observe_connectors;
use crate::observe::jobs::observe_jobs;
use crate::observe::observe_majority;
use crate::observe::plaintext_clients::find_plaintext_clients;
use crate::observed::Observed;
use crate::session::Session;

use super::connections::require_connections;
use super::cut_off_clients::check_cut_off_clients;
use super::data_moves::{add_vote_repairs, plan_moves};
use super::discovered_values::discover_unrecorded_values;
use super::dynamic_drift::find_dynamic_drift;
use super::few_replicas::few_replicas_notes;
use super::host_replacement::{check_may_replace, forget_replaced_hosts};
use super::native_code::check_native_code;
use super::package_search::{FoundPackage, PackagePolicy, find_added_packages, find_packages};
use super::package_verification::verify_packages;
use super::planner::RequestPlanner;
use super::preflight::{
    require_fallback_packages, require_floating_address, require_package_sources,
};
use super::prepared_plan::{DriftPolicy, PreparedPlan};
use super::reinitialization::{check_may_reinitialize, mark_instances_to_reinitialize};
use super::request::{Request, RequestedAction};
use super::resources::compare_resources;
use super::security::{plan_logins, prepare_security};

/// The packages that a plan uploads, by SHA-256.
type PackageFiles = BTreeMap<String, PathBuf>;

/// Plans a deployment. A minority of the hosts may be off; the plan leaves them as they are.
pub(super) async fn prepare_deployment(
    session: &Session,
    request: &Request,
    package_policy: PackagePolicy,
) -> Result<PreparedPlan, RunError> {
    let mut session = session.clone();
    if let RequestedAction::ReplaceHost { host, by, .. } = &request.action {
        session.choices.replacement = Some((host.clone(), by.clone()));
    }

    let mut observed = observe_majority(&session).await?;
    session.warn_of_unseen_deploy(&observed);
    observed.refuse_disputes(&request.plan_options())?;
    if let RequestedAction::Deploy(options) = &request.action {
        forget_replaced_hosts(&mut observed, &options.hosts_to_forget)?;
    }
    let refusals = removal_refusals(RequestPlanner::new(&session, request, &observed).input());
    refuse_if_any(refusals)?;

    let security = prepare_security(&mut session, &mut observed, request.plan_options().security)?;
    let discovered = discover_unrecorded_values(&session, &observed).await?;
    session.choices.discovered.extend(discovered);
    (session.choices).add_to(&mut observed.cluster, &session.config.catalog);
    if matches!(&request.action, RequestedAction::Deploy(options) if options.verifies_packages) {
        verify_packages(&session, &mut observed, package_policy).await?;
    }
    check_may_replace(&session, &observed).await?;

    let mut planner = RequestPlanner::new(&session, request, &observed);
    planner.options.security = security;
    let (plan, files) = plan_deployment(planner, package_policy).await?;

    let mut prepared = PreparedPlan::new(&session, request, observed, plan);
    prepared.files = files;
    prepared.on_drift = DriftPolicy::PlanAgain;
    Ok(prepared)
}

async fn plan_deployment(
    mut planner: RequestPlanner<'_>,
    package_policy: PackagePolicy,
) -> Result<(Plan, PackageFiles), RunError> {
    let session = planner.session;
    let observed = planner.observed;
    let placement = session.planned_placement(observed);

    let cut_off_clients = check_cut_off_clients(&planner).await?;
    require_floating_address(session, planner.input()).await?;
    let missing_tools = require_package_sources(session, planner.input()).await?;
    let (packages, files) = offer_packages(&planner, &placement, package_policy).await?;

    session.events.emit_phase(RunPhase::Plan);
    mark_instances_to_reinitialize(&mut planner, &packages)?;
    if let Some(problem) = relocation_refusal(planner.input(), &placement) {
        return Err(RunError::refused(problem));
    }
    let accepted_losses = check_may_reinitialize(&planner).await?;

    // The services of a relocated cluster can't respond, and are stopped before anything else.
    let stopped = is_relocated(planner.input()).then(|| observed.with_stopped_instances());
    let asked = RequestPlanner {
        observed: stopped.as_ref().unwrap_or(observed),
        options: planner.options.clone(),
        ..planner
    };

    // Run all queries concurrently, since each round trip takes long on a slow network.
    let ((logins, unlisted_logins), (jobs, connectors), moves, mut resources, live, few_replicas) =
        tokio::try_join!(
            async { Ok(plan_logins(&asked).await) },
            async {
                Ok(tokio::join!(
                    observe_jobs(session, asked.observed),
                    observe_connectors(session, asked.observed)
                ))
            },
            async {
                let mut moves = plan_moves(&asked, &placement).await?;
                add_vote_repairs(&asked, &placement, &mut moves).await?;
                Ok(moves)
            },
            compare_resources(&asked),
            find_dynamic_drift(&asked),
            async { Ok(few_replicas_notes(&asked, &placement).await) },
        )?;
    resources.extend(logins);

    let input = PlanInput {
        packages: &packages,
        resources: &resources,
        jobs: &jobs,
        connectors: &connectors,
        moves: &moves,
        live: &live,
        ..planner.input()
    };
    let mut plan = sdtd_plan::plan(input)?;
    let foreign_code = check_native_code(session, input, &plan, &files).await?;

    plan.left.extend(unlisted_logins);
    let warnings = &mut plan.warnings;
    warnings.extend(observed.removed_host_notes(&placement));
    warnings.extend(accepted_losses);
    warnings.extend(cut_off_clients);
    warnings.extend(few_replicas.iter().cloned());
    warnings.extend(missing_tools);
    warnings.extend(foreign_code);
    // Without a download it is not known whether a source has the cluster's package.
    if package_policy == PackagePolicy::Fetch {
        warnings.extend(different_package_warnings(input, &placement));
    }
    if planner.options.security == SecurityAction::FinalizePhase && !plan.view.security.is_plain() {
        warnings.extend(find_plaintext_clients(session, &planner.cluster_view()).await);
    }

    // A plan without changes shows no warnings, and these must not get lost.
    if plan.is_empty() {
        warn_of_replaced_hosts(session, observed);
        for note in few_replicas {
            session.events.emit_warning(note);
        }
    }
    Ok((plan, files))
}

/// Finds or fetches the packages that hosts lack. The hosts are checked first, since downloads take
/// time.
async fn offer_packages(
    planner: &RequestPlanner<'_>,
    placement: &Placement,
    package_policy: PackagePolicy,
) -> Result<(PackageOffers, PackageFiles), RunError> {
    let session = planner.session;
    let input = planner.input();
    let needed = missing_packages(input.cluster, input.catalog, placement, input.facts);
    let fetches = package_policy == PackagePolicy::Fetch;

    if !needed.is_empty() {
        check_before_downloads(input, fetches)?;
    }
    if fetches {
        require_connections(session, input).await?;
    }

    let mut offers = PackageOffers::new();
    let mut files = PackageFiles::new();
    if !needed.is_empty() {
        session.events.emit_phase(RunPhase::Packages);
        for (key, found) in find_packages(session, planner.observed, needed, package_policy).await?
        {
            if let FoundPackage::File(archive) = &found {
                files.insert(archive.sha256.clone(), archive.path.clone());
            }
            offers.insert(key, found.into_offer());
        }
        // Without a download, the distribution only stands in for a source that may work.
        if fetches {
            require_fallback_packages(session, input, &offers).await?;
        }
    }

    let observed = planner.observed;
    let added = added_package_requests(&observed.cluster, placement, &observed.facts);
    find_added_packages(
        session,
        observed,
        added,
        package_policy,
        &mut offers,
        &mut files,
    )
    .await?;
    Ok((offers, files))
}

/// A replaced host that is unreachable may come back with its old data.
fn warn_of_replaced_hosts(session: &Session, observed: &Observed) {
    for (host, error) in &observed.lost {
        if observed.cluster.replaced.contains_key(host) {
            let note = observed.lost_host_note(host, error);
            session.events.emit_warning(note);
        }
    }
}
