//! Decisions that depend on the hosts' Linux release, such as Debian 13 (`trixie`).
//!
//! 1. A new service whose versions name `releases` gets the version that its hosts have.
//! 2. If the hosts have different versions, the service gets the oldest. The preflight checks
//!    refuse that if the distribution is the service's only source.
//! 3. Each host's record has its release, so that the plan after an upgrade of the host can say
//!    which packages changed with it. sdtd itself never upgrades a package of the distribution.

use tracing::debug;

use sdtd_catalog::Catalog;
use sdtd_catalog::release_line::version_numbers;
use sdtd_facts::Facts;
use sdtd_inventory::{Cluster, VersionChoice, assign_stand_ins};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use crate::hosts::paths::HostPaths;
use crate::input::PlanInput;
use crate::packages::{apt_packages, package_link, packages_needed_on};
use crate::placement::place_instances;
use crate::state::ClusterState;
use crate::transitions::default_standbys::keep_single_instances;
use crate::transitions::kept_versions::keep_recorded_versions;

/// Resolves the versions that the inventory leaves open: to the recorded versions, else to those of
/// the hosts' release. Then adds the older packages that these versions need. A service that
/// runs without a default standby keeps that too.
///
/// Returns whether the services changed; the facts may then lack some of their files.
pub fn choose_versions(
    cluster: &mut Cluster,
    catalog: &Catalog,
    facts: &Facts,
    state: &ClusterState,
) -> bool {
    let before = cluster.services.clone();
    keep_single_instances(cluster, catalog, state);
    take_versions_of_releases(cluster, catalog, facts, state);
    keep_recorded_versions(cluster, catalog, state);
    // Version constraints that can't be met were already reported when the inventory was read.
    assign_stand_ins(&mut cluster.services, catalog);
    cluster.services != before
}

/// Assigns the version of their hosts' release to services whose version is neither in the
/// inventory nor in a record.
fn take_versions_of_releases(
    cluster: &mut Cluster,
    catalog: &Catalog,
    facts: &Facts,
    state: &ClusterState,
) {
    let open: Vec<_> = catalog
        .folders_of(cluster.services.keys())
        .into_iter()
        .filter(|(name, folder)| {
            let mut versions = folder.descriptor.versions.values();
            versions.any(|version| !version.releases.is_empty())
                && cluster.services[*name].version_choice == VersionChoice::Unstated
                && !state.undisputed_versions.contains_key(name.as_str())
        })
        .collect();
    if open.is_empty() {
        return;
    }

    let placement = place_instances(cluster, catalog, state);
    for (name, folder) in open {
        let oldest = facts
            .iter()
            .filter(|(host, _)| {
                // Include the hosts of dependent services that currently get another version of
                // this service.
                let mut services = placement.instances_on(host).map(|id| &id.service);
                services.any(|service| cluster.services[service].needs.contains(name))
                    || packages_needed_on(host, cluster, catalog, &placement).contains(name)
            })
            .filter_map(|(_, host)| folder.descriptor.version_in_release(&host.release))
            .min_by_key(|version| version_numbers(version));
        if let Some(version) = oldest {
            debug!(service = %name, %version, "a new service gets the version of its hosts' release");
            version.clone_into(&mut cluster.services[name].version);
        }
    }
}

/// Warns of each host whose release has changed since the last deploy, if services run from
/// packages of its distribution.
#[must_use]
pub fn release_change_warnings(input: PlanInput<'_>) -> Vec<Problem> {
    let mut warnings = Vec::new();
    for (name, host) in input.cluster.listed_hosts() {
        let Some(facts) = input.facts.get(name) else {
            continue;
        };
        let before = facts.record.as_ref().map_or("", |record| record.release());
        if before.is_empty() || before == facts.release {
            continue;
        }

        let paths = HostPaths::new(input.cluster, host);
        let mut services = Vec::new();
        for service in input.cluster.services.values() {
            let link = package_link(input.catalog, &service.name, &paths);
            let home = link.and_then(|link| facts.links.get(&link));
            let apt = apt_packages(input.catalog, service, facts.arch);
            if apt.is_some_and(|apt| Some(&apt.home) == home) {
                services.push(service.name.as_str());
            }
        }
        if services.is_empty() {
            continue;
        }

        let cause = format!(
            "{name} has changed from {before} to {}, and with it the packages of {}",
            facts.release,
            services.join(", ")
        );
        let help = "`sdtd status` shows the versions that run. Packages with a version in their name stay as they are: don't let `apt autoremove` take them";
        warnings.push(Problem::new(ErrorCode::VersionChanged, cause).with_help(help));
    }
    warnings
}
