//! Describes a cluster for a monitor that runs on its hosts, and has neither the inventory nor SSH.
//!
//! The description has no secrets, and no probe that needs privileges. It leaves out leaving
//! instances and all facts of other hosts, so that it stays the same after a run, and while a host
//! is unreachable.

use serde::{Deserialize, Serialize};

use sdtd_catalog::descriptor::{DriverAction, MetricsSpec, StatusProbes};
use sdtd_catalog::{Catalog, Probe, hook_environment};
use sdtd_inventory::Cluster;
use sdtd_model::ChartSpec;
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_plan_model::{ClusterView, InstanceView, RoleRef};

use crate::check::exposure::{Exposure, list_exposures};
use crate::check::memory_budget::memory_budget;
use crate::hosts::paths::HostPaths;
use crate::render::context::RenderContext;

use super::cluster_view::view_of_context;
use super::diagram::Diagram;
use super::subscriptions::Workloads;

/// A cluster as it is described to a monitor.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct ClusterDescription {
    /// The instances, and those of their probes that only connect to ports.
    pub view: ClusterView,
    /// The hosts, by name.
    pub hosts: Vec<HostDescription>,
    /// The metrics of the roles.
    pub metrics: RoleMetrics,
    /// The roles whose health the monitor can't judge, since a probe of it was left out.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub unchecked_roles: Vec<RoleRef>,
    /// The jobs, connectors and consumers.
    #[serde(default)]
    pub workloads: Workloads,
    /// The service with topics and its driver action; `None` if there is none.
    pub topics: Option<(ServiceName, DriverAction)>,
    /// The memory that is planned for the instances on the monitor's own host, in MiB.
    pub planned_memory_mb: u64,
    /// The diagram of the cluster's services, hosts and connections.
    pub diagram: Diagram,
    /// The actions that clients can perform without authentication.
    #[serde(default)]
    pub exposures: Vec<Exposure>,
    /// The inventory's charts.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub charts: Vec<ChartSpec>,
}

/// A host in a [`ClusterDescription`].
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct HostDescription {
    /// The host's name.
    pub name: HostName,
    /// The address at which other hosts reach this host.
    pub address: String,
    /// The directory in which the host keeps the cluster's record and lock.
    pub state_folder: String,
}

/// The entries under `metrics:` of a cluster's roles, each with its role.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RoleMetrics(Vec<(RoleRef, MetricsSpec)>);

impl RoleMetrics {
    /// Collects the metrics of all roles in a view from their descriptors.
    #[must_use]
    pub fn collect_from_catalog(catalog: &Catalog, view: &ClusterView) -> Self {
        let mut entries = Vec::new();
        for role in view.roles.iter().map(|role_view| &role_view.role) {
            let role_spec = catalog.role_spec(&role.service, &role.role);
            let specs = role_spec
                .into_iter()
                .flat_map(|role_spec| &role_spec.metrics);
            entries.extend(specs.map(|spec| (role.clone(), spec.clone())));
        }
        Self(entries)
    }

    /// Returns the metrics definitions of an instance's role.
    pub fn specs_of_instance(&self, id: &InstanceId) -> impl Iterator<Item = &MetricsSpec> {
        let role = RoleRef::of_instance(id);
        let entries = self.0.iter().filter(move |(owner, _)| *owner == role);
        entries.map(|(_, spec)| spec)
    }
}

/// Describes the cluster for a monitor on `own_host`.
pub(crate) fn describe_cluster(
    context: &RenderContext<'_>,
    own_host: &HostName,
) -> ClusterDescription {
    let cluster = context.cluster;
    let catalog = context.catalog;

    let mut view = view_of_context(context);
    view.leaving.clear();
    view.absent.clear();
    view.verify.clear();
    view.roots.retain(|host, _| cluster.is_listed(host));

    for member in &mut view.members {
        let is_own = member.id.host == *own_host;
        member
            .env
            .retain(|name, _| is_own && name == hook_environment::DATA);
    }
    let mut unchecked_roles = Vec::new();
    for role in &mut view.roles {
        let member = view
            .members
            .iter()
            .find(|member| RoleRef::of_instance(&member.id) == role.role);
        let mut checks = role.status.health.iter().chain(&role.status.data);
        if member.is_some() && checks.any(Probe::runs_hook) {
            unchecked_roles.push(role.role.clone());
        }
        remove_hook_probes(&mut role.status, member);
    }

    let mut metrics = RoleMetrics::collect_from_catalog(catalog, &view);
    metrics.0.retain(|(_, spec)| !spec.probe.runs_hook());

    // The description is a file on the hosts, which must not change with the order of `hosts:`.
    let mut sorted = cluster.clone();
    sorted.hosts.sort_keys();
    let hosts = sorted.listed_hosts().map(|(name, host)| HostDescription {
        name: name.clone(),
        address: host.address.clone(),
        state_folder: HostPaths::new(cluster, host).state_folder(),
    });
    ClusterDescription {
        hosts: hosts.collect(),
        metrics,
        unchecked_roles,
        workloads: Workloads::new(cluster, catalog, &view),
        topics: find_topic_service(cluster, catalog),
        planned_memory_mb: memory_budget(
            context,
            own_host,
            context.placement.instances_on(own_host),
        )
        .planned_mb,
        diagram: Diagram::new(&sorted, catalog, &view),
        exposures: list_exposures(context, cluster.firewall.as_ref())
            .inspect_err(|error| tracing::debug!(%error, "could not tell what is open"))
            .unwrap_or_default(),
        charts: cluster.charts.clone(),
        view,
    }
}

/// Returns the first service that stores messages in topics, with its driver action; `None` if
/// there is none.
#[must_use]
pub fn find_topic_service(
    cluster: &Cluster,
    catalog: &Catalog,
) -> Option<(ServiceName, DriverAction)> {
    cluster.services.keys().find_map(|name| {
        let action = catalog.service_folder(name)?.descriptor.topics.clone()?;
        Some((name.clone(), action))
    })
}

/// Removes the status probes that run hooks. If no health probe is left, the first port is probed.
fn remove_hook_probes(status: &mut StatusProbes, member: Option<&InstanceView>) {
    status.role.take_if(|probe| probe.runs_hook());
    status.version.take_if(|probe| probe.runs_hook());
    status.connectors.take_if(|probe| probe.runs_hook());
    status.jobs.take_if(|probe| probe.runs_hook());
    status.data.retain(|probe| !probe.runs_hook());
    if !status.health.iter().any(Probe::runs_hook) {
        return;
    }
    status.counted = None;
    status.health.retain(|probe| !probe.runs_hook());
    let port = member.and_then(|member| member.ports.keys().next());
    if status.health.is_empty() {
        status.health.extend(port.cloned().map(Probe::Tcp));
    }
}
