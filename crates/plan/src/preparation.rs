//! What a run has to know between the observation of the hosts and the plan.
//!
//! A deploy asks in this order, with its own I/O in between:
//!
//! 1. [`check_before_downloads`]: is it worth fetching packages at all?
//! 2. [`connections_to_test`]: which connections between hosts could a firewall block?
//! 3. [`package_search`]: where is each package that hosts lack searched for?
//! 4. [`instances_to_start_empty`]: which instances must copy their data from others? This renders
//!    their files, and so needs the packages.
//!
//! A destroy only asks [`check_may_destroy`].

use std::collections::BTreeSet;

use sdtd_catalog::RenderError;
use sdtd_facts::Facts;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_packages::PackageRequest;
use sdtd_plan_model::{ClusterView, InstanceView};

use crate::check::{
    CheckKind, CheckVerdict, RequiredConnection, damaged_block_checks, foreign_thing_problems,
    problems_with_verdict, required_connections,
};
use crate::hosts::firewall::awaits_admission;
use crate::input::{PlanError, PlanInput, refuse_if_any};
use crate::packages::{AptPackages, PackageKey, apt_packages, package_request};
use crate::planner::{host_checks, instances_with_lost_data, rendered_files};
use crate::state::moves::instances_to_reinitialize;
use crate::transitions::host_replacement::replacements_to_start;
use crate::transitions::packages_in_use::{hashes_in_use, remove_incomplete_sources};
use crate::view::cluster_view::cluster_view;

/// Runs the preflight checks that can save the user a download.
///
/// Foreign things always count. The other checks count only if the run `will_download`, and for a
/// deployed cluster only those of memory, jobs and Python: any other obstacle there may belong to
/// the cluster, and be removed by the plan.
///
/// # Errors
/// [`PlanError::Refused`] if something that sdtd did not create is in the way,
/// [`PlanError::Blocked`] if another check fails, and [`PlanError::Render`].
pub fn check_before_downloads(input: PlanInput<'_>, will_download: bool) -> Result<(), PlanError> {
    let mut checks = host_checks(input)?;
    refuse_if_any(foreign_thing_problems(&checks))?;
    if !will_download {
        return Ok(());
    }

    if input.shared().is_some() {
        checks.retain(|check| {
            matches!(
                check.kind,
                CheckKind::Memory | CheckKind::Jobs | CheckKind::Python
            )
        });
    }
    let blocked = problems_with_verdict(&checks, CheckVerdict::Fail);
    if blocked.is_empty() {
        return Ok(());
    }
    Err(PlanError::Blocked(blocked))
}

/// Returns the connections from or to the instances that `concerns` selects, except those whose
/// test would prove nothing: another program has the port, or sdtd's own firewall is yet to be
/// updated.
///
/// # Errors
/// When a template can't be rendered.
pub fn connections_to_test(
    input: PlanInput<'_>,
    concerns: impl Fn(&InstanceView) -> bool,
) -> Result<Vec<RequiredConnection>, PlanError> {
    let files = rendered_files(input)?;
    let view = cluster_view(input);

    let mut connections =
        required_connections(input.cluster, input.catalog, &view, &files, concerns);
    connections.retain(|connection| {
        !has_other_listener(connection, &view, input.facts)
            && !awaits_admission(input.cluster, input.facts, &connection.from, &connection.to)
    });
    Ok(connections)
}

/// Whether a program that is not the cluster's listens on a connection's target port.
fn has_other_listener(connection: &RequiredConnection, view: &ClusterView, facts: &Facts) -> bool {
    let Some(host) = facts.get(&connection.to) else {
        return false;
    };
    let is_own = |member: &InstanceView| {
        let has_port = member.ports.values().any(|port| *port == connection.port);
        member.id.host == connection.to && has_port && host.is_unit_running(&member.unit)
    };
    let is_taken = host
        .listening
        .iter()
        .any(|listener| listener.port == connection.port);
    is_taken && !view.members.iter().any(is_own)
}

/// Where a package is searched for.
pub struct PackageSearch {
    /// The usable sources, and the packages that other hosts run, which are preferred.
    pub request: PackageRequest,
    /// The packages of the hosts' distribution, to fall back on.
    pub apt_packages: Option<AptPackages>,
    /// What the sources that were ruled out lack, although another service needs it.
    pub lacking: Option<String>,
}

/// Returns the search for a package that hosts lack.
///
/// # Errors
/// When the sources of the package can't be rendered.
pub fn package_search(
    input: PlanInput<'_>,
    key: &PackageKey,
) -> Result<PackageSearch, RenderError> {
    let (name, platform) = key;
    let service = &input.cluster.services[name];
    let mut request = package_request(input.catalog, service, platform.clone())?;
    // The first source decides which hosts can share a package, so no source is removed before.
    request.in_use = hashes_in_use(input, service, &request);
    let lacking = remove_incomplete_sources(&mut request, input.cluster);
    Ok(PackageSearch {
        request,
        apt_packages: apt_packages(input.catalog, service, platform.arch),
        lacking,
    })
}

/// Returns the instances that start empty although they had data: those that the options name,
/// those that an interrupted run had begun, those that take over from a dead host, and those that
/// have lost their data on the `restored` host.
///
/// # Errors
/// When a template can't be rendered.
pub fn instances_to_start_empty(
    input: PlanInput<'_>,
    restored: Option<&HostName>,
) -> Result<BTreeSet<InstanceId>, PlanError> {
    let mut options = input.options.clone();
    let interrupted = instances_to_reinitialize(input.cluster, input.facts, &input.state.moves);
    options.instances_to_reinitialize.extend(interrupted);

    let taken_over = replacements_to_start(input.cluster, input.state);
    if !taken_over.is_empty() || restored.is_some() {
        let mut lost = instances_with_lost_data(PlanInput {
            options: &options,
            ..input
        })?;
        lost.retain(|id| taken_over.contains(id) || restored == Some(&id.host));
        options.instances_to_reinitialize.extend(lost);
    }
    Ok(options.instances_to_reinitialize)
}

/// Checks that the cluster can be removed from its hosts without harm to anything else.
///
/// # Errors
/// [`PlanError::Refused`] if the inventory may be the wrong one, or one of sdtd's blocks in a
/// shared file lacks a mark; [`PlanError::Render`].
pub fn check_may_destroy(input: PlanInput<'_>) -> Result<(), PlanError> {
    refuse_wrong_inventory(input)?;
    let checks = damaged_block_checks(input.cluster, input.facts);
    refuse_if_any(problems_with_verdict(&checks, CheckVerdict::Fail))
}

/// Fails if no host has a ledger of this cluster, but files that sdtd did not create are at the
/// cluster's paths.
fn refuse_wrong_inventory(input: PlanInput<'_>) -> Result<(), PlanError> {
    if input.facts.values().any(|facts| facts.ledger.is_some()) {
        return Ok(());
    }
    let foreign = foreign_thing_problems(&host_checks(input)?);
    if foreign.is_empty() {
        return Ok(());
    }

    let name = &input.cluster.name;
    let cause = format!("sdtd has deployed nothing of cluster {name} on these hosts");
    let help =
        "check whether this is the right inventory: sdtd only removes what it created itself";
    let log = foreign.into_iter().map(|problem| problem.cause).collect();
    let problem = Problem::new(ErrorCode::NothingDeployed, cause)
        .with_log(log)
        .with_help(help);
    Err(PlanError::Refused(vec![problem]))
}
