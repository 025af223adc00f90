//! Determines which facts each host must report before a plan can be made.
//!
//! Only the records say what runs where, and they arrive with the facts. So each host is queried
//! about every role, as if the role ran there.

use std::collections::BTreeMap;

use tracing::debug;

use sdtd_catalog::Catalog;
use sdtd_facts::FactsRequest;
use sdtd_inventory::{Cluster, HostConnection, Service};
use sdtd_model::id::{CpuArchitecture, HostName, InstanceId};

use crate::desired::initialized_data::InitializedData;
use crate::desired::needrestart;
use crate::desired::{DesiredInstance, init_marker_path};
use crate::hosts::firewall::FirewallPaths;
use crate::hosts::names::NamesPaths;
use crate::hosts::paths::{HostPaths, is_hook_path, is_within};
use crate::hosts::platform::python_interpreter_paths;
use crate::hosts::preflight_fixes::PreflightFix;
use crate::input::PlanInput;
use crate::packages;
use crate::placement::Placement;
use crate::render::context::RenderContext;
use crate::state::backups::{LastBackup, RecordedSchedule};
use crate::state::files::StateFile;
use crate::state::last_deploy::LastDeploy;
use crate::state::moves::MoveList;
use crate::state::previous::PreviousHostState;
use crate::state::restores::UnfinishedRestores;
use crate::state::secrets::StoredSecrets;
use crate::transitions::generated_values::with_generated_values;
use crate::transitions::runtime_patches::release_file;

use super::drain::drain_markers;

/// Returns for each host the paths, units, users and disks that it must report.
#[must_use]
pub fn facts_requests(cluster: &Cluster, catalog: &Catalog) -> BTreeMap<HostName, FactsRequest> {
    let no_facts = BTreeMap::new();
    let cluster = &with_generated_values(PlanInput::of_new_hosts(cluster, catalog, &no_facts));
    let input = PlanInput::of_new_hosts(cluster, catalog, &no_facts);
    let everywhere = every_role_on_every_host(cluster, catalog);

    // Templates read the folders of packages, which are not known yet.
    let mut context = RenderContext::without_packages(input, &everywhere);
    for host in cluster.hosts.keys() {
        for service in cluster.services.keys() {
            let key = (host.clone(), service.clone());
            context.homes.insert(key, "-".to_owned());
        }
    }

    cluster
        .hosts
        .keys()
        .map(|host| (host.clone(), facts_request(&context, host)))
        .collect()
}

fn every_role_on_every_host(cluster: &Cluster, catalog: &Catalog) -> Placement {
    let mut placement = Placement::default();
    for (service, wanted) in &cluster.services {
        let Some(folder) = catalog.service_folder(service) else {
            continue;
        };
        for (role, role_spec) in folder.descriptor.roles_with(&wanted.settings) {
            let number = role_spec.id.as_ref().map(|rule| rule.first);
            for host in cluster.hosts.keys() {
                for copy in 1..=role_spec.max_per_host(wanted.per_host) {
                    let id = InstanceId {
                        service: service.clone(),
                        role: role.clone(),
                        host: host.clone(),
                        copy,
                    };
                    placement.instances.push((id, number));
                }
            }
        }
    }
    placement
}

fn facts_request(context: &RenderContext<'_>, name: &HostName) -> FactsRequest {
    let host = &context.cluster.hosts[name];
    let paths = HostPaths::new(context.cluster, host);
    let mut request = FactsRequest {
        state: paths.state_folder(),
        store: paths.package_store(),
        pidfiles: matches!(host.connection, HostConnection::Local { .. }),
        ..FactsRequest::default()
    };
    request.shared_files.insert(paths.profile_file());
    request.paths.extend([
        paths.state_folder(),
        paths.package_store(),
        paths.incoming_folder(),
        InitializedData::path(&paths),
        MoveList::path(&paths),
        UnfinishedRestores::path(&paths),
        LastBackup::path(&paths),
        RecordedSchedule::path(&paths),
        LastDeploy::path(&paths),
        StoredSecrets::path(&paths),
        PreviousHostState::path(&paths),
        paths.relay_folder(),
    ]);
    request.disks.insert(paths.package_store());

    if matches!(host.connection, HostConnection::Ssh { .. }) {
        request.paths.insert(paths.operators_file());
        FirewallPaths::new(context.cluster, host).add_to_request(context.cluster, &mut request);
        let blocks = PreflightFix::block_locations().map(|(path, _)| path);
        request.shared_files.extend(blocks);
        needrestart::add_to_request(&paths, &mut request);
        NamesPaths::new(context.cluster, host).add_to_request(context.cluster, &mut request);
    }

    for service in context.cluster.services.keys() {
        let folder = context.catalog.service_folder(service);
        request.users.extend(context.system_user(host, service));
        let link = packages::package_link(context.catalog, service, &paths);
        request.paths.extend(link);
        let release = release_file(context.catalog, service, &paths);
        request.shared_files.extend(release);
        let wanted = &context.cluster.services[service];
        if packages::uses_wheels(context.catalog, wanted) || !wanted.libraries.is_empty() {
            request.markers.extend(python_interpreter_paths());
        }
        ask_for_apt_packages(&mut request, context.catalog, wanted);
        let hooks = folder
            .into_iter()
            .flat_map(|f| f.text_files())
            .filter(|(p, _)| is_hook_path(p));
        request
            .paths
            .extend(hooks.map(|(p, _)| format!("{}/{p}", paths.hooks_folder(service))));
    }

    for id in context.placement.instances_on(name) {
        match context.desired_instance(id) {
            Ok(Some(desired)) => {
                ask_for_instance(&mut request, context.catalog, &paths, &desired);
                let given = context.cluster.services[&id.service].data_on(name);
                ask_for_inner_folders(&mut request, &paths, &desired, given);
            }
            Ok(None) => {}
            // The plan reports the error if the instance is actually placed on this host.
            Err(error) => {
                debug!(
                    instance = %id,
                    template = %error.template,
                    line = error.line,
                    "asking only for the unit of an instance that can't be rendered"
                );
                request.units.insert(paths.unit_name(id));
            }
        }
    }
    request
}

fn ask_for_instance(
    request: &mut FactsRequest,
    catalog: &Catalog,
    paths: &HostPaths,
    desired: &DesiredInstance,
) {
    let state = paths.unit_state_folder(&desired.member.unit);
    request.units.insert(desired.member.unit.clone());
    request.disks.extend(desired.data.iter().cloned());

    request.paths.insert(state.clone());
    request.paths.insert(desired.fingerprint_file.0.clone());
    request.paths.extend(desired.old_paths.iter().cloned());
    for file in desired.files.iter().chain([&desired.unit]) {
        request.paths.insert(file.path.clone());
    }
    for folder in &desired.dirs {
        request.paths.insert(folder.path.clone());
    }

    for guard in &desired.guards {
        request.markers.insert(guard.marker.clone());
    }
    if let Some(certificate) = &desired.certificate {
        request.markers.insert(certificate.paths.key.clone());
        request.keys.insert(certificate.paths.key.clone());
    }

    // Request the markers of all initialization steps, including those that only the first instance
    // runs: which instance is first is only known from the records.
    let id = &desired.member.id;
    let Some(role) = catalog.role_spec(&id.service, &id.role) else {
        return;
    };
    for step in &role.init {
        request.markers.insert(init_marker_path(&state, &step.name));
    }
    if let Some(hooks) = &role.restart.drain {
        request.markers.extend(drain_markers(hooks, &state));
    }
}

/// Requests whether a service's apt packages are installed, for each version that a release may
/// select. A second request once the version is known would cost every command a round trip.
fn ask_for_apt_packages(request: &mut FactsRequest, catalog: &Catalog, wanted: &Service) {
    let folder = catalog.service_folder(&wanted.name);
    let of_releases = folder
        .into_iter()
        .flat_map(|folder| &folder.descriptor.versions)
        .filter(|(_, spec)| !spec.releases.is_empty())
        .map(|(version, _)| version);

    for version in of_releases.chain([&wanted.version]) {
        let service = Service {
            version: version.clone(),
            ..wanted.clone()
        };
        for arch in CpuArchitecture::ALL {
            if let Some(apt) = packages::apt_packages(catalog, &service, arch) {
                let names = apt.names.iter();
                let markers = names.flat_map(|name| packages::dpkg_marker_files(name, arch));
                request.markers.extend(markers);
                request.paths.insert(apt.home);
            }
        }
    }
}

/// Requests facts about `<folder>/<unit>` too, which an instance uses if its data folder, or the one
/// that is `given` in the inventory, existed before sdtd.
fn ask_for_inner_folders(
    request: &mut FactsRequest,
    paths: &HostPaths,
    desired: &DesiredInstance,
    given: &[String],
) {
    let markers = desired.guards.iter().map(|guard| &guard.marker);
    let files = desired.files.iter().map(|file| &file.path);
    for (folder, given) in desired.data.iter().zip(given) {
        for outer in [folder.clone(), paths.on_host(given.trim_end_matches('/'))] {
            let inner = format!("{outer}/{}", desired.member.unit);
            let in_inner =
                |path: &String| is_within(path, folder).then(|| path.replacen(folder, &inner, 1));
            request.markers.extend(markers.clone().filter_map(in_inner));
            request.paths.extend(files.clone().filter_map(in_inner));
            request.paths.extend([outer, inner]);
        }
    }
}
