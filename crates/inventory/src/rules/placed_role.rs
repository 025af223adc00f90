//! The roles that a cluster has, and the hosts that may run them.
//!
//! Where the inventory gives a number, the planner chooses the hosts later. So the rules know only
//! which hosts certainly run an instance, and which may.

use sdtd_catalog::descriptor::CountRule;
use sdtd_catalog::{Catalog, RoleSpec};
use sdtd_model::id::{HostName, RoleName};
use sdtd_model::security::SecurityPhase;

use crate::model::cluster::{Cluster, HostMap, RolePlacement, Service};

/// A role of a service, with its hosts as far as the inventory decides them.
pub(super) struct PlacedRole<'a> {
    pub(super) service: &'a Service,
    pub(super) name: &'a RoleName,
    pub(super) role: &'a RoleSpec,
    /// Hosts that certainly run an instance.
    pub(super) certain_hosts: Vec<&'a HostName>,
    /// Hosts that may run an instance, including the certain ones.
    pub(super) possible_hosts: Vec<&'a HostName>,
    /// Whether any possible host has an address for outside clients.
    has_outside: bool,
    phase: SecurityPhase,
}

impl PlacedRole<'_> {
    /// Returns the port for outside clients of a host's first instance; `None` if the role has no
    /// such port.
    pub(super) fn outside_port(&self) -> Option<u16> {
        let name = &self.role.outside.as_ref()?.port;
        let given = self.service.ports.get(name);
        given.or_else(|| self.role.ports.get(name)).copied()
    }

    /// Whether a port of the role is opened in the security phase; its outside port only if a host
    /// has `outside:`.
    pub(super) fn opens_port(&self, port: &str) -> bool {
        let outside = self.role.outside.as_ref();
        self.role.has_port_in(port, self.phase)
            && (self.has_outside || outside.is_none_or(|access| access.port != port))
    }
}

/// Lists all roles of the cluster that have a placement, and the hosts that may run them.
pub(super) fn placed_roles<'a>(cluster: &'a Cluster, catalog: &'a Catalog) -> Vec<PlacedRole<'a>> {
    let mut all = Vec::new();
    for service in cluster.services.values() {
        for (name, role, amount) in roles_with_placement(service, catalog) {
            let (certain_hosts, possible_hosts) = possible_hosts(amount, &cluster.hosts);
            let has_outside = possible_hosts
                .iter()
                .any(|host| cluster.hosts[*host].outside.is_some());
            all.push(PlacedRole {
                service,
                name,
                role,
                certain_hosts,
                possible_hosts,
                has_outside,
                phase: cluster.security.state.phase,
            });
        }
    }
    all
}

/// Lists (name, spec, placement) of a service's active roles. A co-located role gets the placement
/// of the role that it follows. Roles without a placement are skipped.
pub(super) fn roles_with_placement<'a>(
    service: &'a Service,
    catalog: &'a Catalog,
) -> Vec<(&'a RoleName, &'a RoleSpec, &'a RolePlacement)> {
    let Some(folder) = catalog.service_folder(&service.name) else {
        return Vec::new();
    };
    let mut all = Vec::new();
    for (name, role) in folder.descriptor.roles_with(&service.settings) {
        let counted = match &role.count {
            CountRule::SameHostsAs(other) => other,
            _ => name,
        };
        let amount = service.roles.get(counted);
        all.extend(amount.map(|amount| (name, role, amount)));
    }
    all
}

/// Returns (hosts that certainly run an instance, hosts that may run one); the second list includes
/// the first.
pub(super) fn possible_hosts<'a>(
    amount: &'a RolePlacement,
    hosts: &'a HostMap,
) -> (Vec<&'a HostName>, Vec<&'a HostName>) {
    match amount {
        RolePlacement::Hosts(list) => (list.iter().collect(), list.iter().collect()),
        RolePlacement::Count(n) if usize::from(*n) >= hosts.len() => {
            (hosts.keys().collect(), hosts.keys().collect())
        }
        RolePlacement::Count(0) => (Vec::new(), Vec::new()),
        RolePlacement::Count(_) => (Vec::new(), hosts.keys().collect()),
    }
}
