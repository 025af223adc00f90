//! Creates the view of the cluster that probes and drivers get: members, addresses, ports, and the
//! probes of roles.

use std::collections::{BTreeMap, BTreeSet};

use minijinja::context;
use minijinja::value::{Serde, Value};
use tracing::debug;

use sdtd_catalog::RoleSpec;
use sdtd_catalog::descriptor::CountRule;
use sdtd_catalog::descriptor::RestartPolicy;
use sdtd_inventory::Service;
use sdtd_model::id::RoleName;
use sdtd_plan_model::{ClusterView, MonitorAccess, RoleRef, RoleView};

use crate::hosts::paths::HostPaths;
use crate::input::PlanInput;
use crate::placement::Placement;
use crate::planning_context::{package_trees, planned_placement, render_context};
use crate::render::context::RenderContext;

/// The loss in a power cut of a role whose descriptor does not describe it.
const UNKNOWN_LOSS: &str = "its last writes (its descriptor does not say)";

/// Returns the cluster as probes and drivers see it, from the inventory and the hosts' records.
#[must_use]
pub fn cluster_view(input: PlanInput<'_>) -> ClusterView {
    let placement = planned_placement(input);
    view_of_placement(input, &placement)
}

/// Returns the cluster as probes and drivers see it, with the instances of this placement.
pub(crate) fn view_of_placement(input: PlanInput<'_>, placement: &Placement) -> ClusterView {
    let trees = package_trees(input, &placement.with_leaving());
    ClusterView {
        accepted_losses: input.options.accepted_losses.clone(),
        ..view_of_context(&render_context(input, placement, &trees))
    }
}

/// Returns the view with the instances for which a context renders files.
pub(crate) fn view_of_context(context: &RenderContext<'_>) -> ClusterView {
    let mut roles = Vec::new();
    let mut verify = Vec::new();
    for (service, wanted) in &context.cluster.services {
        let Some(folder) = context.catalog.service_folder(service) else {
            continue;
        };
        for (role, role_spec) in folder.descriptor.roles_with(&wanted.settings) {
            roles.push(role_view(context, wanted, role, role_spec));
        }
        verify.push((service.clone(), folder.descriptor.verify.clone()));
    }

    let mut roots = BTreeMap::new();
    for (name, host) in &context.cluster.hosts {
        let root = HostPaths::new(context.cluster, host).root;
        if !root.is_empty() {
            roots.insert(name.clone(), root);
        }
    }

    ClusterView {
        cluster: context.cluster.name.clone(),
        members: context.planned_instances().cloned().collect(),
        leaving: context.leaving_instances(),
        absent: context
            .cluster
            .hosts
            .keys()
            .filter(|h| !context.facts.contains_key(*h))
            .cloned()
            .collect(),
        accepted_losses: BTreeSet::new(),
        roles,
        security: context.cluster.security.state.clone(),
        roots,
        verify,
    }
}

fn role_view(
    context: &RenderContext<'_>,
    service: &Service,
    role: &RoleName,
    role_spec: &RoleSpec,
) -> RoleView {
    let monitor = role_spec
        .monitor
        .as_ref()
        .map(|spec| match &spec.reads_messages_when {
            Some(condition) if condition.holds_with(&service.settings) => MonitorAccess::Messages,
            _ => MonitorAccess::Metadata,
        });

    // A load balancer's own ports are listed first, but its clients connect to the endpoints of
    // other services.
    let client_port = if role_spec.load_balancer {
        let endpoints = context.cluster.balanced_endpoints(context.catalog);
        endpoints.first().map(|endpoint| endpoint.title())
    } else {
        None
    };

    let data = role_spec.data.as_ref();
    let describe_loss = |template: &str, is_minority| {
        describe_power_cut_loss(context, service, template, is_minority)
    };
    let power_cut_loss = match &role_spec.power_cut_loss {
        Some(template) => Some(describe_loss(template, false)),
        None => data.map(|_| UNKNOWN_LOSS.to_owned()),
    };

    RoleView {
        power_cut_loss,
        single_cut_loss: describe_loss(&role_spec.single_cut_loss, true),
        can_be_rebuilt: data.is_some_and(|data| !data.may_reinitialize.is_empty()),
        monitor,
        client_port,
        role: RoleRef {
            service: service.name.clone(),
            role: role.clone(),
        },
        quorum: role_spec.lifecycle.quorum_state().cloned(),
        needs_majority: role_spec.lifecycle.static_quorum.is_some()
            || role_spec.lifecycle.dynamic_quorum.is_some()
            || matches!(role_spec.count, CountRule::Key { odd: true, .. }),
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
        starts_once: role_spec.run.restart_policy == RestartPolicy::Once,
        hidden_log_lines: role_spec.hidden_log_lines.clone(),
    }
}

/// Renders a role's `power_cut_loss` or `single_cut_loss`. A host's own `config:` counts if the
/// service's loses nothing.
fn describe_power_cut_loss(
    context: &RenderContext<'_>,
    service: &Service,
    template: &str,
    is_minority: bool,
) -> String {
    if template.is_empty() {
        return String::new();
    }

    let services = context.cluster.services.iter();
    let services: BTreeMap<_, _> = services
        .map(|(name, other)| {
            (
                name,
                context! { config => Value::from(Serde(&other.config)) },
            )
        })
        .collect();
    let place = format!("{}/service.yaml (power_cut_loss)", service.name);
    let render = |config: BTreeMap<&String, &String>| {
        let values = context! {
            config => Value::from(Serde(config)),
            service => Value::from(Serde(&service.settings)),
            services => Value::from(Serde(&services)),
            topics => Value::from(Serde(&context.cluster.topics)),
            is_minority,
        };
        let rendered = context.renderer.render(&place, template, &values);
        let rendered = rendered.inspect_err(|error| debug!(%error, "the loss is unknown"));
        rendered.unwrap_or_else(|_| UNKNOWN_LOSS.to_owned())
    };

    let of_hosts = service.hosts.values();
    let of_hosts = of_hosts.map(|host| service.config.iter().chain(&host.config).collect());
    let configs = std::iter::once(service.config.iter().collect()).chain(of_hosts);
    let mut losses = configs.map(render);
    losses.find(|loss| !loss.is_empty()).unwrap_or_default()
}
