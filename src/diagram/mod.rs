//! The architecture as a picture, made of a plan's view: hosts, what is on each, ports, and who talks to whom.

mod mermaid;
mod svg;

use std::collections::{BTreeMap, BTreeSet};

pub use mermaid::to_mermaid;
pub use svg::{DiagramOverlay, InstanceBadge, to_svg};

use sdtd_catalog::Catalog;
use sdtd_inventory::Cluster;
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_plan::{ClusterView, InstanceView};

/// The contents of a cluster diagram: services with their connections, and hosts with their instances.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Diagram {
    /// The cluster's name.
    pub title: String,
    /// The services that have instances, each after those that it needs.
    pub services: Vec<DiagramService>,
    /// The hosts in the inventory's order.
    pub hosts: Vec<DiagramHost>,
}

/// A service in a diagram, with its connections to other services.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiagramService {
    /// Its name.
    pub name: String,
    /// Its version.
    pub version: String,
    /// The connections to other services.
    pub talks_to: Vec<DiagramLink>,
}

/// A connection from one service to another in a diagram.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiagramLink {
    /// The other service, as its index in [`Diagram::services`].
    pub to: usize,
    /// The client port, if all instances share one; for a load balancer, each of its ports with the backend's port.
    pub ports: Vec<String>,
}

/// A host in a diagram, with its instances.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiagramHost {
    /// Its name.
    pub name: String,
    /// The address at which others reach it.
    pub address: String,
    /// Its instances.
    pub instances: Vec<DiagramInstance>,
}

/// An instance in a diagram, with its ports.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DiagramInstance {
    /// Its ID.
    pub id: InstanceId,
    /// Its ports.
    pub ports: Vec<String>,
}

impl DiagramInstance {
    /// Returns its role, with a number if the host has several of it.
    fn role_label(&self) -> String {
        format!("{}{}", self.id.role, self.id.name_suffix())
    }
}

impl Diagram {
    /// Creates the diagram of a cluster from its inventory and the view of its instances.
    #[must_use]
    pub fn new(cluster: &Cluster, catalog: &Catalog, view: &ClusterView) -> Self {
        let services = diagram_services(cluster, catalog, view);
        let hosts = cluster.listed_hosts().map(|(name, host)| {
            let here = view.members.iter().filter(|m| &m.id.host == name);
            let instances = here.map(|member| DiagramInstance {
                id: member.id.clone(),
                ports: member.ports.values().map(u16::to_string).collect(),
            });
            let address = host.address.clone();
            let (name, instances) = (name.to_string(), instances.collect());
            DiagramHost {
                name,
                address,
                instances,
            }
        });
        let hosts = hosts.collect();
        Self {
            title: cluster.name.to_string(),
            services,
            hosts,
        }
    }
}

/// Returns the services that have instances, in dependency order, with their connections.
fn diagram_services(
    cluster: &Cluster,
    catalog: &Catalog,
    view: &ClusterView,
) -> Vec<DiagramService> {
    let mut seen = BTreeSet::new();
    let names = view.members.iter().map(|m| &m.id.service);
    let names: Vec<&ServiceName> = names.filter(|name| seen.insert(*name)).collect();
    let service = |name: &&ServiceName| {
        let service = cluster.services.get(*name);
        let mut talks_to = dependency_links(cluster, view, &names, name);
        let folder = catalog.service_folder(name);
        if folder.is_some_and(|folder| folder.descriptor.is_load_balancer()) {
            talks_to.extend(load_balancer_links(cluster, catalog, &names));
        }
        DiagramService {
            name: name.to_string(),
            version: service.map(|w| w.version.clone()).unwrap_or_default(),
            talks_to,
        }
    };
    names.iter().map(service).collect()
}

/// Returns the connections from service `name` to the services in `names` that it needs, with their client ports.
fn dependency_links(
    cluster: &Cluster,
    view: &ClusterView,
    names: &[&ServiceName],
    name: &ServiceName,
) -> Vec<DiagramLink> {
    let service = cluster.services.get(name);
    let needs = service.into_iter().flat_map(|spec| &spec.needs);
    let link = |need| {
        let ports = view
            .instances_of_service(need)
            .map(InstanceView::client_port);
        let ports: BTreeSet<u16> = ports.flatten().collect();
        Some(DiagramLink {
            to: names.iter().position(|name| *name == need)?,
            ports: match ports.first() {
                Some(port) if ports.len() == 1 => vec![port.to_string()],
                _ => Vec::new(),
            },
        })
    };
    needs.filter_map(link).collect()
}

/// Returns the connections from the load balancer to the services behind it, with the ports on both sides.
fn load_balancer_links(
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

#[cfg(test)]
mod tests {
    use super::*;

    fn instance(id: &str, ports: &[&str]) -> DiagramInstance {
        DiagramInstance {
            id: id.parse().unwrap(),
            ports: ports.iter().map(ToString::to_string).collect(),
        }
    }

    #[test]
    fn many_hosts_with_the_same_instances_share_a_column() {
        let mut diagram = diagram();
        diagram.hosts.extend((1..200).map(|n| DiagramHost {
            name: format!("b{n}"),
            address: String::new(),
            instances: vec![instance(&format!("web.page@b{n}"), &[])],
        }));
        let mut overlay = DiagramOverlay::default();
        for (id, is_faulty) in [("web.page@b1", false), ("web.page@b77", true)] {
            let text = id.to_owned();
            overlay
                .badges
                .insert(id.parse().unwrap(), InstanceBadge { text, is_faulty });
        }
        let text = to_svg(&diagram, Some(&overlay));
        assert_eq!(text.matches("class=\"host\"").count(), 2);
        assert!(
            text.contains("b1 … b199") && text.contains("web.page@b77"),
            "{text}"
        );
    }

    fn diagram() -> Diagram {
        let service = |name: &str, talks_to: &[(usize, &str)]| DiagramService {
            name: name.to_owned(),
            version: "1".to_owned(),
            talks_to: talks_to
                .iter()
                .map(|(to, label)| DiagramLink {
                    to: *to,
                    ports: vec![(*label).to_owned()],
                })
                .collect(),
        };
        Diagram {
            title: "two & more".to_owned(),
            services: vec![
                service("db", &[]),
                service("web", &[(0, "7000")]),
                service("front", &[(1, "80 to 8080")]),
            ],
            hosts: vec![DiagramHost {
                name: "a-1".to_owned(),
                address: "10.0.0.1".to_owned(),
                instances: vec![
                    instance("db.node@a-1", &["7000", "7001"]),
                    instance("web.page@a-1", &[]),
                ],
            }],
        }
    }

    #[test]
    fn as_mermaid_it_names_hosts_instances_ports_and_who_talks_to_whom() {
        insta::assert_snapshot!(to_mermaid(&diagram()));
    }

    #[test]
    fn as_svg_it_is_well_formed_and_says_the_same() {
        let text = to_svg(&diagram(), None);
        for word in [
            "two &amp; more",
            "a-1",
            "10.0.0.1",
            "7000, 7001",
            "page",
            "web",
            "7000",
            "80 to 8080",
        ] {
            assert!(text.contains(word), "no {word} in\n{text}");
        }
        let (opened, closed) = (text.matches("<g").count(), text.matches("</g>").count());
        assert_eq!(opened, closed);
    }
}
