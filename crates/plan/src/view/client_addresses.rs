//! The addresses that a deployment prints at its end: those for clients, and the web pages.
//!
//! They come from three places: `addresses` of a role, the addresses for clients outside the
//! cluster's network, and the `endpoints` that a load balancer serves.

use sdtd_catalog::descriptor::{ClientAddressSpec, LoadBalancerMode};
use sdtd_catalog::{Catalog, RoleSpec};
use sdtd_inventory::Cluster;
use sdtd_model::event::ClientAddress;
use sdtd_plan_model::{ClusterView, InstanceView, RoleRef};

use crate::hosts::names::floating_address;

/// The maximum number of URLs that are shown for one page. Any of them serves the page, or leads to
/// the instance that does.
const MAX_URLS: usize = 3;

/// Returns the addresses of all services, in their starting order.
///
/// `view` is the cluster after the run: its security phase decides which ports are open.
#[must_use]
pub fn client_addresses(
    cluster: &Cluster,
    catalog: &Catalog,
    view: &ClusterView,
) -> Vec<ClientAddress> {
    let balancer = LoadBalancer::find(cluster, catalog, view);
    let mut addresses = Vec::new();
    for role in view.roles.iter().map(|role| &role.role) {
        let members: Vec<&InstanceView> = view.members_of_role(role).collect();
        let spec = catalog.role_spec(&role.service, &role.role);
        let Some((spec, service)) = spec.zip(cluster.services.get(&role.service)) else {
            continue;
        };
        if members.is_empty() {
            continue;
        }

        for (name, address) in &spec.addresses {
            let is_balanced_page = address.page
                && balancer
                    .as_ref()
                    .is_some_and(|balancer| balancer.serves(role, spec, &address.port));
            if address.when.holds_with(&service.settings) && !is_balanced_page {
                addresses.extend(direct_address(role, name, address, &members));
            }
        }
        addresses.extend(outside_address(role, &members));
        if let Some(balancer) = &balancer {
            addresses.extend(balancer.addresses_of(role, spec));
        }
    }
    addresses
}

fn direct_address(
    role: &RoleRef,
    name: &str,
    spec: &ClientAddressSpec,
    members: &[&InstanceView],
) -> Option<ClientAddress> {
    let sockets: Vec<String> = members
        .iter()
        .filter_map(|member| {
            Some(format!(
                "{}:{}",
                member.address,
                member.ports.get(&spec.port)?
            ))
        })
        .collect();
    if sockets.is_empty() {
        return None;
    }

    let scheme = spec.scheme.as_deref().or(spec.page.then_some("http"));
    let address = match scheme {
        None => sockets.join(","),
        // An HTTP URL can name only a single host.
        Some("http") => {
            let first = sockets.iter().take(MAX_URLS);
            let urls: Vec<String> = first.map(|socket| format!("http://{socket}")).collect();
            urls.join(" ")
        }
        Some(scheme) => format!("{scheme}://{}", sockets.join(",")),
    };
    Some(ClientAddress {
        service: role.service.clone(),
        name: name.to_owned(),
        address,
        is_page: spec.page,
    })
}

fn outside_address(role: &RoleRef, members: &[&InstanceView]) -> Option<ClientAddress> {
    let sockets: Vec<&str> = members
        .iter()
        .filter_map(|member| member.outside.as_deref())
        .collect();
    (!sockets.is_empty()).then(|| ClientAddress {
        service: role.service.clone(),
        name: "from outside".to_owned(),
        address: sockets.join(","),
        is_page: false,
    })
}

/// The cluster's load balancer, as its clients see it.
struct LoadBalancer<'a> {
    /// Any instance of the load balancer: all have the same ports.
    instance: &'a InstanceView,
    /// The floating address if there is one, else the addresses of its hosts.
    hosts: Vec<&'a str>,
    accepts_tls: bool,
}

impl<'a> LoadBalancer<'a> {
    fn find(cluster: &'a Cluster, catalog: &Catalog, view: &'a ClusterView) -> Option<Self> {
        let instances: Vec<&InstanceView> = view
            .members
            .iter()
            .filter(|member| {
                let spec = catalog.role_spec(&member.id.service, &member.id.role);
                spec.is_some_and(|spec| spec.load_balancer)
            })
            .collect();
        let hosts = match floating_address(cluster, catalog) {
            Some(address) => vec![address],
            None => instances
                .iter()
                .map(|instance| instance.address.as_str())
                .collect(),
        };
        Some(Self {
            instance: instances.first()?,
            hosts,
            accepts_tls: view.security.phase.accepts_tls(),
        })
    }

    /// Returns the port on which the load balancer serves an endpoint; `None` if the security phase
    /// keeps that port closed.
    fn listen_port(&self, role: &RoleRef, endpoint: &str) -> Option<u16> {
        let title = format!("{}-{endpoint}", role.service);
        self.instance.ports.get(&title).copied()
    }

    fn serves(&self, role: &RoleRef, spec: &RoleSpec, port: &str) -> bool {
        let mut endpoints = spec.endpoints.iter();
        endpoints
            .any(|(name, endpoint)| endpoint.port == port && self.listen_port(role, name).is_some())
    }

    fn addresses_of(&self, role: &RoleRef, spec: &RoleSpec) -> Vec<ClientAddress> {
        let mut addresses = Vec::new();
        for (name, endpoint) in &spec.endpoints {
            let Some(port) = self.listen_port(role, name) else {
                continue;
            };
            let sockets: Vec<String> = self
                .hosts
                .iter()
                .map(|host| format!("{host}:{port}"))
                .collect();
            let address = match (endpoint.mode, sockets.first()) {
                (LoadBalancerMode::Http, Some(socket)) => {
                    let has_tls = self.accepts_tls || endpoint.certificate.is_some();
                    let scheme = if has_tls { "https" } else { "http" };
                    let named = endpoint.hosts.first().map(|name| format!("{name}:{port}"));
                    let socket = named.as_ref().unwrap_or(socket);
                    let path = endpoint.path.as_deref().unwrap_or_default();
                    format!("{scheme}://{socket}{path}")
                }
                _ => sockets.join(","),
            };

            let mut direct = spec.addresses.values();
            let is_for_programs = direct.any(|own| own.port == endpoint.port && !own.page);
            addresses.push(ClientAddress {
                service: role.service.clone(),
                name: format!("{name} via {}", self.instance.id.service),
                address,
                is_page: endpoint.mode == LoadBalancerMode::Http && !is_for_programs,
            });
        }
        addresses
    }
}
