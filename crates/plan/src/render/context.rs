//! The context from which templates are rendered, and the view of an instance that probes, drivers
//! and hooks get.

use std::collections::BTreeMap;

use indexmap::IndexMap;

use sdtd_catalog::descriptor::RoleSpec;
use sdtd_catalog::{Catalog, ServiceFolder, TemplateRenderer, hook_environment};
use sdtd_facts::HostFacts;
use sdtd_inventory::{Cluster, Host, HostConnection, Service};
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_model::security::SecurityPhase;
use sdtd_plan_model::{InstanceView, RoleRef};

use crate::hosts::paths::HostPaths;
use crate::input::PlanInput;
use crate::packages::extra_files::ExtraFiles;
use crate::parallel::parallel_map;
use crate::placement::Placement;
use crate::placement::heaps::{HeapInput, HeapSize, HeapSizes};
use crate::state::ClusterState;

use super::cache::RenderCache;

/// The context from which the templates of all instances are rendered, for one placement.
pub struct RenderContext<'a> {
    /// The cluster that the inventory describes.
    pub cluster: &'a Cluster,
    /// The descriptors of all services, with their templates.
    pub catalog: &'a Catalog,
    /// The facts of the reachable hosts.
    pub facts: &'a BTreeMap<HostName, HostFacts>,
    /// What those hosts agree on.
    pub state: &'a ClusterState,
    /// The Unix time at which new certificates are issued.
    pub now: u64,
    /// Where all instances run.
    pub placement: &'a Placement,
    /// The folder of the package from which each host runs each service.
    pub homes: BTreeMap<(HostName, ServiceName), String>,
    /// The last finalized version of services whose present version is not finalized.
    pub unfinalized: BTreeMap<ServiceName, String>,
    /// The heap sizes of the placed instances.
    pub heaps: HeapSizes,
    /// The template engine.
    pub renderer: TemplateRenderer,
    /// Values that are computed once for all instances.
    pub shared: RenderCache,
}

/// One service's entries in the catalog and in the inventory.
#[derive(Clone, Copy)]
pub(crate) struct ServiceContext<'a> {
    pub(crate) name: &'a ServiceName,
    pub(crate) folder: &'a ServiceFolder,
    pub(crate) service: &'a Service,
    pub(crate) phase: SecurityPhase,
}

impl<'a> ServiceContext<'a> {
    /// Returns an instance's ports in this security phase, by name.
    ///
    /// The first instance on a host has the inventory's ports, or else the role's. Each further
    /// instance on that host has the next higher port numbers.
    pub(crate) fn instance_ports(&self, id: &InstanceId, role: &RoleSpec) -> IndexMap<String, u16> {
        let mut ports = role.ports.clone();
        ports.retain(|name, _| role.has_port_in(name, self.phase));
        for (name, port) in &mut ports {
            let first = self.service.ports.get(name).copied().unwrap_or(*port);
            *port = first.saturating_add(id.copy - 1);
        }
        ports
    }

    /// Returns the name of the service's folders on hosts, such as that in `/etc`.
    pub(crate) fn host_folder_name(&self) -> &'a str {
        let given = self.folder.descriptor.folder_name.as_deref();
        given.unwrap_or(self.name.as_str())
    }
}

impl<'a> RenderContext<'a> {
    /// Creates a context without packages, upgrades or reduced heaps. It is enough to compute the
    /// addresses and paths of instances, but not the contents of their files.
    pub(crate) fn without_packages(input: PlanInput<'a>, placement: &'a Placement) -> Self {
        Self {
            cluster: input.cluster,
            catalog: input.catalog,
            facts: input.facts,
            state: input.state,
            now: input.now,
            placement,
            homes: BTreeMap::new(),
            unfinalized: BTreeMap::new(),
            heaps: HeapSizes::default(),
            renderer: TemplateRenderer::new(),
            shared: RenderCache::default(),
        }
    }

    /// Returns `None` for a service that the inventory or the catalog does not have.
    pub(crate) fn service_context(&self, name: &'a ServiceName) -> Option<ServiceContext<'_>> {
        let folder = self.catalog.service_folder(name)?;
        let service = self.cluster.services.get(name)?;
        Some(ServiceContext {
            name,
            folder,
            service,
            phase: self.cluster.security.state.phase,
        })
    }

    /// Whether a role exists with the settings that its service has in the cluster.
    pub(crate) fn has_role(&self, role: &RoleRef) -> bool {
        let role_spec = self.catalog.role_spec(&role.service, &role.role);
        let service = self.cluster.services.get(&role.service);
        role_spec
            .zip(service)
            .is_some_and(|(role, service)| role.when.holds_with(&service.settings))
    }

    /// Returns the user that runs a service on a host; `None` on a local host, where services run
    /// as the user that runs sdtd.
    #[must_use]
    pub fn system_user(&self, host: &Host, service: &ServiceName) -> Option<String> {
        if matches!(host.connection, HostConnection::Local { .. }) {
            return None;
        }
        let descriptor = &self.catalog.service_folder(service)?.descriptor;
        let user = descriptor.user.as_deref().unwrap_or(service.as_str());
        Some(HostPaths::new(self.cluster, host).system_user(user))
    }

    /// Describes an instance for probes and drivers.
    pub(crate) fn instance_view(
        &self,
        id: &InstanceId,
        service_context: &ServiceContext<'_>,
        role: &RoleSpec,
        host: &Host,
    ) -> InstanceView {
        let paths = HostPaths::new(self.cluster, host);
        let number = self.instance_number(id);

        let mut ports = service_context.instance_ports(id, role);
        let outside = outside_endpoint(host, role, &ports, id.copy);
        if let (None, Some(access)) = (&outside, &role.outside) {
            ports.shift_remove(&access.port);
        }
        if role.load_balancer {
            let endpoints = self.cluster.balanced_endpoints(self.catalog);
            let endpoints = endpoints.iter();
            ports.extend(endpoints.map(|endpoint| (endpoint.title(), endpoint.listen_port())));
        }

        let unit = paths.unit_name(id);
        let mut view = InstanceView {
            number,
            address: host.address.clone(),
            local_address: own_address(host),
            outside,
            tls_ports: tls_ports(role, &ports),
            ports,
            version: service_context.service.version.clone(),
            user: self.system_user(host, service_context.name),
            log: format!(
                "{}/{unit}.log",
                paths.log_folder(service_context.host_folder_name())
            ),
            hooks: paths.hooks_folder(service_context.name),
            id: id.clone(),
            unit,
            env: BTreeMap::new(),
        };
        view.env = self.hook_environment(service_context, &paths, &view);
        view
    }

    fn hook_environment(
        &self,
        service_context: &ServiceContext<'_>,
        paths: &HostPaths,
        member: &InstanceView,
    ) -> BTreeMap<String, String> {
        let id = &member.id;
        let number = member.number.map(|n| n.to_string());
        let data = self.data_folders(service_context, id, paths);
        let config = paths.config_folder(service_context.host_folder_name());
        let own_values = [
            (hook_environment::INSTANCE, id.to_string()),
            (hook_environment::SERVICE, id.service.to_string()),
            (hook_environment::ROLE, id.role.to_string()),
            (hook_environment::HOST, id.host.to_string()),
            (hook_environment::ADDRESS, member.address.clone()),
            (hook_environment::PEERS, self.peer_addresses(id)),
            (hook_environment::NUMBER, number.unwrap_or_default()),
            (hook_environment::UNIT, member.unit.clone()),
            (hook_environment::CONFIG, config),
            (hook_environment::DATA, data.join(":")),
        ];
        let own_values = own_values.map(|(name, value)| (name.to_owned(), value));
        let mut env = BTreeMap::from(own_values);

        env.extend(self.member_variables(service_context));
        for (name, port) in &member.ports {
            env.insert(hook_environment::port_variable(name), port.to_string());
        }
        let package = (id.host.clone(), service_context.name.clone());
        if let Some(home) = self.homes.get(&package) {
            env.insert(hook_environment::HOME.to_owned(), home.clone());
        }
        if let Some(earlier) = self.unfinalized.get(&id.service) {
            env.insert(hook_environment::UPGRADED_FROM.to_owned(), earlier.clone());
        }
        env
    }

    /// Returns the folders in which an instance keeps its data; empty if its role has no data.
    pub(crate) fn data_folders(
        &self,
        service_context: &ServiceContext<'_>,
        id: &InstanceId,
        paths: &HostPaths,
    ) -> Vec<String> {
        let role = service_context.folder.descriptor.roles.get(&id.role);
        let Some(data) = role.and_then(|role| role.data.as_ref()) else {
            return Vec::new();
        };

        let given = service_context.service.data_on(&id.host);
        if given.is_empty() {
            let folder = paths.data_folder(service_context.host_folder_name());
            return vec![format!("{folder}/{}{}", id.role, id.name_suffix())];
        }
        let folders = data.instance_folders(given, &id.name_suffix());
        let on_host = |path: &str| paths.on_host(path.trim_end_matches('/'));
        (folders.iter().zip(given))
            .map(|(own, given)| self.data_folder(id, paths, on_host(own), &on_host(given)))
            .collect()
    }

    /// Returns the instance's `own` folder, which is `given` with a suffix or without. If either
    /// existed before sdtd, as the mount point of a disk does, returns a folder in that one.
    fn data_folder(&self, id: &InstanceId, paths: &HostPaths, own: String, given: &str) -> String {
        let Some(facts) = self
            .facts
            .get(&id.host)
            .filter(|facts| !facts.owns_path(&own))
        else {
            return own;
        };
        let inner = [own.as_str(), given].into_iter().find_map(|outer| {
            let inner = format!("{outer}/{}", paths.unit_name(id));
            (!facts.owns_path(outer) && (facts.has_path(outer) || facts.owns_path(&inner)))
                .then_some(inner)
        });
        inner.unwrap_or(own)
    }

    /// Returns the listed hosts that responded, in the inventory's order, with their paths and
    /// facts.
    pub fn asked_hosts(&self) -> impl Iterator<Item = (&'a HostName, HostPaths, &'a HostFacts)> {
        let cluster = self.cluster;
        let hosts = self.listed_hosts_with_facts().into_iter();
        hosts.map(move |(host, facts)| (&host.name, HostPaths::new(cluster, host), facts))
    }

    /// Returns the listed hosts that responded, in the inventory's order, with their facts.
    pub fn listed_hosts_with_facts(&self) -> Vec<(&'a Host, &'a HostFacts)> {
        self.cluster
            .listed_hosts()
            .filter_map(|(name, host)| Some((host, self.facts.get(name)?)))
            .collect()
    }

    /// Returns the views of all instances that the cluster will have.
    pub fn planned_instances(&self) -> impl Iterator<Item = &InstanceView> {
        let placed = self.placed_instances().iter();
        placed.filter(|instance| self.cluster.is_listed(&instance.id.host))
    }

    /// Returns the views of all placed instances, also on hosts that the inventory no longer lists.
    pub(crate) fn placed_instances(&self) -> &[InstanceView] {
        self.shared.instances.get_or_init(|| {
            let views = parallel_map(&self.placement.instances, |(id, _)| self.view_of_id(id));
            views.into_iter().flatten().collect()
        })
    }

    /// Returns the views of all instances to be removed, also on hosts that are no longer listed.
    #[must_use]
    pub fn leaving_instances(&self) -> Vec<InstanceView> {
        let is_on_unlisted_host =
            |(id, _): &&(InstanceId, Option<u32>)| !self.cluster.is_listed(&id.host);
        let there = self.placement.instances.iter().filter(is_on_unlisted_host);
        let leaving = there.chain(&self.placement.leaving);
        leaving.filter_map(|(id, _)| self.view_of_id(id)).collect()
    }

    /// Returns the view of an instance; `None` if its service, role or host no longer exists.
    pub(crate) fn view_of_id(&self, id: &InstanceId) -> Option<InstanceView> {
        let (name, _) = self.cluster.services.get_key_value(&id.service)?;
        let service_context = self.service_context(name)?;
        let role = service_context.folder.descriptor.roles.get(&id.role)?;
        Some(self.instance_view(
            id,
            &service_context,
            role,
            self.cluster.hosts.get(&id.host)?,
        ))
    }

    /// Returns the heap size of an instance; `None` if its role has no heap.
    /// An instance that is not placed gets the usual size.
    #[must_use]
    pub fn heap_size(&self, id: &InstanceId) -> Option<HeapSize> {
        let placed = self.heaps.get(id);
        placed.or_else(|| self.heap_input().usual_heap(id))
    }

    /// Returns the memory of a host in MiB: the inventory's value, else the value in the host's
    /// facts, else 1024.
    #[must_use]
    pub fn host_memory_mb(&self, host: &HostName) -> u64 {
        self.heap_input().host_memory_mb(host)
    }

    /// Returns the memory in MiB into which a host's instances must fit.
    pub fn available_memory_mb(&self, host: &HostName) -> u64 {
        self.heap_input().available_memory_mb(host)
    }

    fn heap_input(&self) -> HeapInput<'_> {
        HeapInput {
            cluster: self.cluster,
            catalog: self.catalog,
            facts: self.facts,
        }
    }

    /// Returns the files that the inventory adds to a service, with their places on a host.
    pub(crate) fn extra_files(
        &self,
        service_context: &ServiceContext<'_>,
        host: &Host,
    ) -> ExtraFiles {
        let paths = HostPaths::new(self.cluster, host);
        let config = paths.config_folder(service_context.host_folder_name());
        ExtraFiles::new(service_context.service, &host.name, &paths, &config)
    }
}

/// Returns the TLS ports among an instance's ports, by their own names and by those of the ports
/// that they replace.
fn tls_ports(role: &RoleSpec, ports: &IndexMap<String, u16>) -> BTreeMap<String, u16> {
    let Some(tls) = &role.tls else {
        return BTreeMap::new();
    };
    let names = tls
        .ports
        .iter()
        .map(|name| (name, name))
        .chain(&tls.replaced_ports);
    names
        .filter_map(|(name, tls_name)| Some((name.clone(), *ports.get(tls_name)?)))
        .collect()
}

/// Returns the `address:port` at which outside clients reach a host's `nth` instance of a role;
/// `None` if they can't.
fn outside_endpoint(
    host: &Host,
    role: &RoleSpec,
    ports: &IndexMap<String, u16>,
    nth: u16,
) -> Option<String> {
    let own_port = ports.get(&role.outside.as_ref()?.port)?;
    Some(host.outside.as_ref()?.endpoint_of_instance(*own_port, nth))
}

/// Returns the address on which services listen. Local hosts share one machine, so each binds only
/// its own address.
pub(crate) fn bind_address(host: &Host) -> String {
    match &host.connection {
        HostConnection::Local { .. } => host.address.clone(),
        HostConnection::Ssh { .. } => "0.0.0.0".to_owned(),
    }
}

/// Returns the address at which a host reaches its own services.
pub(crate) fn own_address(host: &Host) -> String {
    match &host.connection {
        HostConnection::Local { .. } => host.address.clone(),
        HostConnection::Ssh { .. } => "127.0.0.1".to_owned(),
    }
}
