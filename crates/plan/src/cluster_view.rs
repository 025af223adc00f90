//! Creates the view of the cluster that probes and drivers get: members, addresses, ports and the probes of roles.

use sdtd_catalog::RoleSpec;
use sdtd_inventory::Host;
use sdtd_model::id::{RoleName, ServiceName};

use crate::host_paths::HostPaths;
use crate::model::{ClusterView, RoleRef, RoleView};
use crate::placement::Placement;
use crate::plan_input::PlanInput;
use crate::planning_context::{package_trees, planned_placement, render_context};

/// Returns the cluster as probes and drivers see it, from the inventory and the hosts' records.
#[must_use]
pub fn cluster_view(input: PlanInput<'_>) -> ClusterView {
    let placement = planned_placement(input.cluster, input.catalog, input.facts);
    view_of_placement(input, &placement)
}

/// Returns the cluster as probes and drivers see it, with the instances of this placement.
pub(super) fn view_of_placement(input: PlanInput<'_>, placement: &Placement) -> ClusterView {
    let trees = package_trees(input, &placement.with_leaving());
    let context = render_context(input, placement, &trees);
    let mut roles = Vec::new();
    let mut verify = Vec::new();
    for (service, wanted) in &input.cluster.services {
        let Some(folder) = input.catalog.service_folder(service) else {
            continue;
        };
        for (role, role_spec) in folder.descriptor.roles_with(&wanted.settings) {
            roles.push(role_view(service, role, role_spec));
        }
        verify.push((service.clone(), folder.descriptor.verify.clone()));
    }
    let root = |host: &Host| HostPaths::new(input.cluster, host).root;
    let roots = input
        .cluster
        .hosts
        .values()
        .map(|host| (host.name.clone(), root(host)));
    let roots = roots.filter(|(_, root)| !root.is_empty()).collect();
    ClusterView {
        cluster: input.cluster.name.clone(),
        members: context.planned_instances().cloned().collect(),
        leaving: context.leaving_instances(),
        absent: input
            .cluster
            .hosts
            .keys()
            .filter(|h| !input.facts.contains_key(*h))
            .cloned()
            .collect(),
        roles,
        security: input.cluster.security.state.clone(),
        roots,
        verify,
    }
}

/// Returns the probes and time limits of a role, from its descriptor.
fn role_view(service: &ServiceName, role: &RoleName, role_spec: &RoleSpec) -> RoleView {
    RoleView {
        role: RoleRef {
            service: service.clone(),
            role: role.clone(),
        },
        quorum: role_spec.lifecycle.quorum_state().cloned(),
        status: role_spec.status.clone(),
        verify: role_spec.verify.clone(),
        verify_outside: role_spec
            .outside
            .as_ref()
            .map(|access| access.verify.clone())
            .unwrap_or_default(),
        ready: role_spec.ready.clone(),
        ready_within: role_spec.run.ready_within,
        stop_within: role_spec.run.stop_within,
        hidden_log_lines: role_spec.hidden_log_lines.clone(),
    }
}
