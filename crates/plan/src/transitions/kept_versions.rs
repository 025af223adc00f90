//! A running cluster keeps its versions until the inventory names others.
//!
//! A service's default version applies to new clusters only, since it changes with sdtd itself.
//!
//! A version that the inventory does not pin is taken from the records as soon as the facts are
//! collected. Without a record, the hosts' Linux release may decide (`host_releases.rs`).

use std::collections::BTreeMap;

use tracing::debug;

use sdtd_catalog::Catalog;
use sdtd_catalog::release_line::{is_older_version, is_same_line};
use sdtd_inventory::{Cluster, SecuritySwitch, VersionChoice};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use crate::input::PlanInput;
use crate::state::ClusterState;

/// Gives each service the version in the hosts' records, as far as the inventory leaves that open.
/// If a version changes, the facts may lack the files of that version.
pub(crate) fn keep_recorded_versions(
    cluster: &mut Cluster,
    catalog: &Catalog,
    state: &ClusterState,
) {
    let mut versions = BTreeMap::new();
    for (name, folder) in catalog.folders_of(cluster.services.keys()) {
        let service = &cluster.services[name];
        let kept = state
            .undisputed_versions
            .get(name.as_str())
            .filter(|_| !folder.descriptor.is_own_program())
            .filter(|recorded| folder.descriptor.version_spec(recorded).is_some())
            .filter(|recorded| match service.version_choice {
                VersionChoice::Exact => false,
                VersionChoice::Line => is_same_line(recorded, &service.version),
                VersionChoice::Unstated => true,
            });
        let version = kept.unwrap_or(&service.version).to_owned();
        if version != service.version {
            debug!(
                service = %name,
                %version,
                instead_of = %service.version,
                "keeping the recorded version, since the inventory leaves it open"
            );
        }

        // A service that ships in another service's release gets that service's version, whatever
        // its own record says.
        for need in &folder.descriptor.needs {
            if need.has_same_version() {
                versions.insert(need.service().clone(), version.clone());
            }
        }
        versions.entry(name.clone()).or_insert(version);
    }

    for (name, version) in versions {
        if let Some(service) = cluster.services.get_mut(&name) {
            service.version = version;
        }
    }
}

/// Refuses a kept version that is too old for security, or for a service that depends on it.
/// Validation of the inventory has checked only the default versions.
pub(crate) fn kept_version_refusals(input: PlanInput<'_>) -> Vec<Problem> {
    if input.shared().is_none() {
        return Vec::new();
    }

    let services = &input.cluster.services;
    let mut refused = Vec::new();
    for (name, folder) in input.catalog.folders_of(services.keys()) {
        let version = &services[name].version;
        if input.cluster.security.switch == SecuritySwitch::On
            && folder.descriptor.security.refuses_version(version)
        {
            let cause = format!("{name} runs {version}, which is too old for `security: on`");
            let help = format!(
                "remove `security: on`, and run `sdtd upgrade {name} VERSION` first; `sdtd status` names the versions"
            );
            refused.push(
                Problem::new(ErrorCode::InvalidVersion, cause)
                    .about(name)
                    .with_help(help),
            );
        }

        let spec = folder.descriptor.version_spec(version);
        for (need, min_version) in spec.into_iter().flat_map(|spec| &spec.requires) {
            if let Some(needed) = services.get(need)
                && is_older_version(&needed.version, min_version)
            {
                let cause = format!(
                    "{name} {version} needs {need} {min_version} or later, but the cluster has {}",
                    needed.version
                );
                let help = format!("write `{need}: {{ version: {min_version} }}` under `services`");
                let problem = Problem::new(ErrorCode::InvalidVersion, cause).with_help(help);
                refused.push(problem.about(name).about(need));
            }
        }
    }
    refused
}
