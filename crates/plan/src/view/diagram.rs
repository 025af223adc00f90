//! The contents of a cluster's diagram: hosts, their instances and ports, and which service
//! connects to which.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use indexmap::IndexSet;

use sdtd_catalog::{Catalog, RoleSpec};
use sdtd_inventory::Cluster;
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_plan_model::{ClusterView, InstanceView};

/// The name of the box that stands for the users' programs.
const CLIENTS_BOX_NAME: &str = "clients";
/// The maximum number of topics that a diagram lists by name.
const MAX_TOPICS: usize = 8;

/// The services of a cluster with their connections, and its hosts with their instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Diagram {
    /// The cluster's name.
    pub title: String,
    /// The services that have instances, each after those that it needs.
    pub services: Vec<DiagramService>,
    /// The hosts in the inventory's order.
    pub hosts: Vec<DiagramHost>,
}

/// A service in a diagram: its name, its version and its connections to other services.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiagramService {
    /// The service's name.
    pub name: String,
    /// The service's version.
    pub version: String,
    /// The connections to other services.
    pub talks_to: Vec<DiagramLink>,
    /// Whether the service's instances talk to each other.
    #[serde(default)]
    pub has_peers: bool,
    /// The service's topics, as lines of text.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub topics: Vec<String>,
}

/// A connection to another service in a diagram: that service's index and the ports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiagramLink {
    /// The other service, as its index in [`Diagram::services`].
    pub to: usize,
    /// The client port, if all instances share one; for a load balancer, each of its ports with the
    /// backend's port.
    pub ports: Vec<String>,
}

/// A host in a diagram, with its instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiagramHost {
    /// The host's name.
    pub name: String,
    /// The address at which other hosts reach this host.
    pub address: String,
    /// The instances on the host.
    pub instances: Vec<DiagramInstance>,
}

/// An instance in a diagram, with its ports.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct DiagramInstance {
    /// The instance's ID.
    pub id: InstanceId,
    /// The instance's ports.
    pub ports: Vec<String>,
}

impl DiagramInstance {
    /// Returns the instance's role, with a suffix such as `-2` unless it is the host's first
    /// instance of that role.
    #[must_use]
    pub fn role_label(&self) -> String {
        format!("{}{}", self.id.role, self.id.name_suffix())
    }
}

impl Diagram {
    /// Creates the diagram of a cluster from its inventory and the view of its instances.
    #[must_use]
    pub fn new(cluster: &Cluster, catalog: &Catalog, view: &ClusterView) -> Self {
        let mut hosts = Vec::new();
        for (name, host) in cluster.listed_hosts() {
            let mut instances = Vec::new();
            for member in view.members.iter().filter(|member| &member.id.host == name) {
                // Endpoints with different paths share a port.
                let ports: IndexSet<&u16> = member.ports.values().collect();
                instances.push(DiagramInstance {
                    id: member.id.clone(),
                    ports: ports.into_iter().map(u16::to_string).collect(),
                });
            }
            hosts.push(DiagramHost {
                name: name.to_string(),
                address: host.address.clone(),
                instances,
            });
        }

        Self {
            title: cluster.name.to_string(),
            services: list_diagram_services(cluster, catalog, view),
            hosts,
        }
    }

    /// Adds the inventory's topics to their service, and a box for the users' programs, with a
    /// connection to each service that has addresses for clients.
    #[must_use]
    pub fn with_clients_and_topics(
        mut self,
        cluster: &Cluster,
        catalog: &Catalog,
        view: &ClusterView,
    ) -> Self {
        let mut talks_to = Vec::new();
        for (to, service) in self.services.iter_mut().enumerate() {
            let Some((name, wanted)) = cluster.services.get_key_value(service.name.as_str()) else {
                continue;
            };
            let Some(folder) = catalog.service_folder(name) else {
                continue;
            };
            if folder.descriptor.topics.is_some() {
                service.topics = describe_topics(cluster);
            }

            let mut ports = BTreeSet::new();
            for member in view.instances_of_service(name) {
                let role = folder.descriptor.roles.get(&member.id.role);
                let addresses = role.into_iter().flat_map(|role| role.addresses.values());
                let addresses =
                    addresses.filter(|address| address.when.holds_with(&wanted.settings));
                ports.extend(
                    addresses.filter_map(|address| member.ports.get(&address.port).copied()),
                );
            }
            if folder.descriptor.is_load_balancer() {
                let endpoints = cluster.balanced_endpoints(catalog);
                ports = endpoints
                    .iter()
                    .map(|endpoint| endpoint.listen_port())
                    .collect();
            }
            if !ports.is_empty() {
                let ports = ports.iter().map(u16::to_string).collect();
                talks_to.push(DiagramLink { to, ports });
            }
        }

        if !talks_to.is_empty() {
            self.services.push(DiagramService {
                name: CLIENTS_BOX_NAME.to_owned(),
                version: String::new(),
                talks_to,
                has_peers: false,
                topics: Vec::new(),
            });
        }
        self
    }
}

/// Returns a line such as `clicks (6 × 3)` for each topic: its partitions, and their replicas.
fn describe_topics(cluster: &Cluster) -> Vec<String> {
    let topics = cluster.topics.iter().take(MAX_TOPICS);
    let mut lines: Vec<String> = topics
        .map(|(name, topic)| format!("{name} ({} × {})", topic.partitions, topic.replication))
        .collect();
    if cluster.topics.len() > MAX_TOPICS {
        lines.push(format!("+ {}", cluster.topics.len() - MAX_TOPICS));
    }
    lines
}

/// Returns the services that have instances, in dependency order, with their connections.
fn list_diagram_services(
    cluster: &Cluster,
    catalog: &Catalog,
    view: &ClusterView,
) -> Vec<DiagramService> {
    let mut seen = BTreeSet::new();
    let names = view.members.iter().map(|m| &m.id.service);
    let names: Vec<&ServiceName> = names.filter(|name| seen.insert(*name)).collect();

    let mut services = Vec::new();
    for &name in &names {
        let mut talks_to = list_dependency_links(cluster, view, &names, name);
        let folder = catalog.service_folder(name);
        if folder.is_some_and(|folder| folder.descriptor.is_load_balancer()) {
            talks_to.extend(list_load_balancer_links(cluster, catalog, &names));
        }

        let service = cluster.services.get(name);
        services.push(DiagramService {
            name: name.to_string(),
            version: service.map(|spec| spec.version.clone()).unwrap_or_default(),
            talks_to,
            has_peers: folder.is_some_and(|folder| folder.descriptor.roles.values().any(has_peers)),
            topics: Vec::new(),
        });
    }
    services
}

/// Whether the members of a role share data, or choose one of them as their leader.
fn has_peers(role: &RoleSpec) -> bool {
    role.data.as_ref().is_some_and(|data| !data.unshared)
        || role.lifecycle.restarted_last().is_some()
}

/// Returns the connections from service `name` to those in `names` that it needs.
fn list_dependency_links(
    cluster: &Cluster,
    view: &ClusterView,
    names: &[&ServiceName],
    name: &ServiceName,
) -> Vec<DiagramLink> {
    let service = cluster.services.get(name);
    let mut links = Vec::new();
    for need in service.into_iter().flat_map(|service| &service.needs) {
        let Some(to) = names.iter().position(|name| *name == need) else {
            continue;
        };
        let ports: BTreeSet<u16> = view
            .instances_of_service(need)
            .filter_map(InstanceView::client_port)
            .collect();
        let ports = match ports.first() {
            Some(port) if ports.len() == 1 => vec![port.to_string()],
            _ => Vec::new(),
        };
        links.push(DiagramLink { to, ports });
    }
    links
}

/// Returns the connections from the load balancer to the services behind it, with the ports on both
/// sides.
fn list_load_balancer_links(
    cluster: &Cluster,
    catalog: &Catalog,
    names: &[&ServiceName],
) -> Vec<DiagramLink> {
    let mut ports: BTreeMap<usize, Vec<String>> = BTreeMap::new();
    for endpoint in cluster.balanced_endpoints(catalog) {
        let service = &endpoint.service.name;
        let to = names.iter().position(|name| *name == service);
        let (Some(to), Some(port)) = (to, endpoint.backend_port(catalog)) else {
            continue;
        };
        ports
            .entry(to)
            .or_default()
            .push(format!("{} to {port}", endpoint.listen_port()));
    }
    let links = ports.into_iter();
    links.map(|(to, ports)| DiagramLink { to, ports }).collect()
}
