//! Determines which facts each host must report before a plan can be made.

use std::collections::BTreeMap;

use sdtd_catalog::{Catalog, TemplateRenderer};
use sdtd_facts::FactsRequest;
use sdtd_inventory::{Cluster, HostConnection, Service};
use sdtd_model::id::{CpuArchitecture, HostName, InstanceId};

use crate::desired::{DesiredInstance, init_marker_path};
use crate::generated_values::with_generated_values;
use crate::heaps::HeapSizes;
use crate::host_paths::{HostPaths, is_hook_path, is_within};
use crate::host_platform::python_interpreter_paths;
use crate::operations::drain_markers;
use crate::packages;
use crate::placement::Placement;
use crate::preflight_fixes::PreflightFix;
use crate::render_cache::RenderCache;
use crate::render_context::RenderContext;

/// Returns for each host the request that names the paths, units, users and disks that it must report for a plan.
/// They cover every role on every host, since only the records tell what runs where.
#[must_use]
pub fn facts_requests(cluster: &Cluster, catalog: &Catalog) -> BTreeMap<HostName, FactsRequest> {
    let facts = BTreeMap::new();
    let cluster = &with_generated_values(cluster, catalog, &facts, "");
    // Every role on every host: where the roles are is known only after the records are read.
    let mut everywhere = Placement::default();
    for (service, wanted) in &cluster.services {
        let Some(folder) = catalog.service_folder(service) else {
            continue;
        };
        for (role, role_spec) in folder.descriptor.roles_with(&wanted.settings) {
            let number = role_spec.id.as_ref().map(|rule| rule.first);
            for host in cluster.hosts.keys() {
                let id = |copy| InstanceId {
                    service: service.clone(),
                    role: role.clone(),
                    host: host.clone(),
                    copy,
                };
                let copies = 1..=role_spec.max_per_host(wanted.per_host);
                let all = copies.map(|copy| (id(copy), number));
                everywhere.instances.extend(all);
            }
        }
    }
    let context = RenderContext {
        cluster,
        catalog,
        facts: &facts,
        placement: &everywhere,
        homes: cluster
            .hosts
            .keys()
            .flat_map(|h| {
                cluster
                    .services
                    .keys()
                    .map(|s| ((h.clone(), s.clone()), "-".to_owned()))
            })
            .collect(),
        unfinalized: BTreeMap::new(),
        heaps: HeapSizes::default(),
        renderer: TemplateRenderer::new(),
        shared: RenderCache::default(),
    };
    cluster
        .hosts
        .keys()
        .map(|host| (host.clone(), facts_request(&context, host)))
        .collect()
}

/// Builds the request that names the paths, markers, units, users, disks and DNS names that one host must report.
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
        paths.initialized_data_file(),
        paths.moves_file(),
        paths.unfinished_restores_file(),
        paths.secrets_file(),
        paths.previous_state_file(),
        paths.relay_folder(),
    ]);
    request.disks.insert(paths.package_store());
    if matches!(host.connection, HostConnection::Ssh { .. }) {
        let blocks = PreflightFix::block_locations().map(|(path, _)| path);
        request.shared_files.extend(blocks);
        let staying = context.cluster.listed_hosts().map(|(_, host)| host);
        let named = staying.filter(|other| other.has_dns_name());
        request
            .names
            .extend(named.map(|other| other.address.clone()));
    }
    for service in context.cluster.services.keys() {
        let folder = context.catalog.service_folder(service);
        request.users.extend(context.system_user(host, service));
        let link = packages::package_link(context.catalog, service, &paths);
        request.paths.extend(link);
        let wanted = &context.cluster.services[service];
        if packages::uses_wheels(context.catalog, wanted) {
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
        // A template that can't be rendered is reported when the plan is made.
        if let Ok(Some(desired)) = context.desired_instance(id) {
            request.units.insert(desired.member.unit.clone());
            request
                .paths
                .insert(paths.unit_state_folder(&desired.member.unit));
            request
                .paths
                .extend(desired.files.iter().map(|f| f.path.clone()));
            request.paths.extend(desired.old_paths.iter().cloned());
            request
                .paths
                .extend(desired.dirs.iter().map(|folder| folder.path.clone()));
            request.paths.extend([
                desired.unit.path.clone(),
                desired.fingerprint_file.0.clone(),
            ]);
            request.disks.extend(desired.data.iter().cloned());
            let guards = desired.guards.iter().map(|guard| guard.marker.clone());
            request.markers.extend(guards);
            request.markers.extend(
                desired
                    .certificate
                    .iter()
                    .map(|certificate| certificate.paths.key.clone()),
            );
            ask_for_inner_folders(&mut request, &desired);
            // Include the steps that only the first instance runs: only the records tell which instance that is.
            let role = context.catalog.role_spec(&id.service, &id.role);
            let state = paths.unit_state_folder(&desired.member.unit);
            let steps = role.into_iter().flat_map(|role| &role.init);
            request
                .markers
                .extend(steps.map(|step| init_marker_path(&state, &step.name)));
            if let Some(hooks) = role.and_then(|role| role.restart.drain.as_ref()) {
                request.markers.extend(drain_markers(hooks, &state));
            }
        }
    }
    request
}

/// Requests whether a service's apt packages are installed, in each version that a release may
/// choose: asking again once that is known would cost every command a round trip.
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

/// Also requests facts of `<data folder>/<unit>`, which an instance uses if its data folder existed before sdtd.
fn ask_for_inner_folders(request: &mut FactsRequest, desired: &DesiredInstance) {
    for folder in &desired.data {
        let inner = format!("{folder}/{}", desired.member.unit);
        let moved = |path: &String| path.replacen(folder, &inner, 1);
        let guards = desired
            .guards
            .iter()
            .filter(|guard| &guard.folder == folder);
        request
            .markers
            .extend(guards.map(|guard| moved(&guard.marker)));
        let files = desired.files.iter().map(|file| &file.path);
        request
            .paths
            .extend(files.filter(|path| is_within(path, folder)).map(moved));
        request.paths.insert(inner);
    }
}
