//! Who can do what in a cluster without a password or a certificate.
//!
//! A descriptor says what a port allows without authentication (`security.exposure`); the firewall
//! determines who can connect.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::net::IpAddr;

use indexmap::IndexMap;
use ipnet::IpNet;
use minijinja::value::{Serde, Value};
use serde::{Deserialize, Serialize};
use serde_json::json;

use sdtd_catalog::descriptor::ServiceSecuritySpec;
use sdtd_inventory::{Firewall, PlacedEndpoint};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;
use sdtd_model::security::SecurityPhase;
use sdtd_plan_model::{InstanceView, RoleRef};

use crate::hosts::firewall::deployed_firewall;
use crate::input::{PackageTrees, PlanError, PlanInput};
use crate::planning_context::{planned_placement, render_context};
use crate::render::context::RenderContext;

/// The key under `security.exposure` that applies to all ports without an entry of their own.
const OTHER_PORTS: &str = "*";
/// The key for the ports that a service chooses itself.
const RANDOM_PORTS: &str = "random";

/// The clients that can connect to a port. The cluster's hosts always can.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Audience {
    /// Every client that can reach the host can connect to the port.
    Network,
    /// The networks that the firewall allows.
    Clients(Vec<IpNet>),
    /// The machines that have run sdtd lately.
    Operators,
    /// Only the cluster's hosts can connect to the port.
    Hosts,
}

impl Audience {
    /// Whether the inventory lets in more machines than the default does.
    #[must_use]
    pub fn is_beyond_default(&self) -> bool {
        *self < Self::Operators
    }
}

/// An action that a service allows without authentication. It displays as a sentence.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Exposure {
    /// The clients that can connect.
    pub who: Audience,
    /// What the clients can do, such as `run programs`.
    pub can: String,
    /// The service or app that allows the action without authentication.
    pub service: ServiceName,
    /// The exposed ports, including those on the load balancer; empty if the ports are random, or
    /// neither TCP nor UDP.
    pub ports: BTreeSet<u16>,
}

impl fmt::Display for Exposure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.who {
            Audience::Network => f.write_str("anyone on this network")?,
            Audience::Operators => f.write_str("any program on the hosts or on your machine")?,
            Audience::Hosts => f.write_str("any program on the hosts")?,
            Audience::Clients(networks) => {
                let format_network = |network: &IpNet| {
                    if network.prefix_len() == network.max_prefix_len() {
                        network.addr().to_string()
                    } else {
                        network.to_string()
                    }
                };
                let names: Vec<_> = networks.iter().map(format_network).collect();
                write!(
                    f,
                    "the hosts, your machine and anyone at {}",
                    names.join(" or ")
                )?;
            }
        }
        write!(f, " can {} through {}", self.can, self.service)?;

        let ports: Vec<_> = self.ports.iter().map(u16::to_string).collect();
        match ports.as_slice() {
            [] => Ok(()),
            [port] => write!(f, " (port {port})"),
            _ => write!(f, " (ports {})", ports.join(", ")),
        }
    }
}

/// Lists the exposures behind the deployed firewall, or behind the inventory's firewall before the
/// first deploy. The widest audience comes first.
///
/// # Errors
/// [`PlanError::Render`] if a text under `security.exposure` can't be rendered.
pub fn current_exposures(input: PlanInput<'_>) -> Result<Vec<Exposure>, PlanError> {
    match input.shared() {
        Some(_) => exposures_behind(
            input,
            deployed_firewall(input.cluster, input.facts).as_ref(),
        ),
        None => exposures_behind(input, input.cluster.firewall.as_ref()),
    }
}

/// Warns of what other machines can do without authentication after a plan; `None` if nothing is
/// exposed.
pub(crate) fn exposure_warning(input: PlanInput<'_>) -> Result<Option<Problem>, PlanError> {
    let mut exposures = exposures_behind(input, input.cluster.firewall.as_ref())?;
    exposures.retain(|exposure| exposure.who.is_beyond_default());

    let warning = Problem::new(ErrorCode::PortsStayOpen, "this is open without a login")
        .with_log(
            exposures
                .iter()
                .map(ToString::to_string)
                .collect::<Vec<_>>(),
        )
        .with_help(exposure_help(input.cluster.firewall.as_ref()));
    Ok((!exposures.is_empty()).then_some(warning))
}

/// Returns advice on how to block untrusted clients, given the inventory's firewall.
#[must_use]
pub fn exposure_help(firewall: Option<&Firewall>) -> &'static str {
    match firewall {
        None => "to keep strangers out, remove `firewall: off` from the inventory, and deploy",
        Some(_) => {
            "after a deploy, the firewall admits your machine and those under `firewall.allow`; name only machines that you trust there"
        }
    }
}

fn exposures_behind(
    input: PlanInput<'_>,
    firewall: Option<&Firewall>,
) -> Result<Vec<Exposure>, PlanError> {
    let placement = planned_placement(input);
    list_exposures(
        &render_context(input, &placement, &PackageTrees::new()),
        firewall,
    )
}

/// Lists what the planned instances expose behind a firewall.
pub(crate) fn list_exposures(
    context: &RenderContext<'_>,
    firewall: Option<&Firewall>,
) -> Result<Vec<Exposure>, PlanError> {
    let instances: Vec<&InstanceView> = context.planned_instances().collect();
    let mut found: IndexMap<(Audience, &ServiceName, String), BTreeSet<u16>> = IndexMap::new();

    // The instances of a role differ only in their ports.
    let distinct = instances.iter().map(|instance| {
        let ports: Vec<_> = instance.ports.values().collect();
        ((RoleRef::of_instance(&instance.id), ports), instance)
    });
    for instance in distinct.collect::<BTreeMap<_, _>>().into_values() {
        let service = &instance.id.service;
        for (name, port) in &instance.ports {
            let who = audience_of(context, firewall, instance, name);
            let endpoints = endpoints_at(context, instance, *port);
            if endpoints.is_empty() {
                let can = describe_access(context, instance, name)?;
                found
                    .entry((who.clone(), service, can))
                    .or_default()
                    .insert(*port);
            }

            // A load balancer port is as exposed as its backend port, unless it adds
            // authentication.
            for endpoint in endpoints
                .iter()
                .filter(|endpoint| endpoint.spec.password.is_none())
            {
                let is_behind = |member: &&InstanceView| {
                    member.id.service == endpoint.service.name && member.id.role == *endpoint.role
                };
                if let Some(backend) = instances.iter().copied().find(is_behind) {
                    let can = describe_access(context, backend, &endpoint.spec.port)?;
                    found
                        .entry((who.clone(), &backend.id.service, can))
                        .or_default()
                        .insert(*port);
                }
            }
        }

        if security_of(context, instance)
            .is_some_and(|spec| spec.exposure.contains_key(RANDOM_PORTS))
        {
            let who = match firewall.map(|rules| clients_of_random_ports(context, rules, instance))
            {
                Some(None) => Audience::Hosts,
                clients => audience_of_clients(instance, clients.flatten()),
            };
            let can = describe_access(context, instance, RANDOM_PORTS)?;
            found.entry((who, service, can)).or_default();
        }

        // The firewall filters only by port, so it can't protect an instance without ports.
        if instance.ports.is_empty() {
            let can = describe_access(context, instance, OTHER_PORTS)?;
            found.entry((Audience::Network, service, can)).or_default();
        }
    }

    let mut exposures = Vec::new();
    for ((who, service, can), ports) in found.into_iter().filter(|((_, _, can), _)| !can.is_empty())
    {
        exposures.push(Exposure {
            who,
            can,
            service: service.clone(),
            ports,
        });
    }
    exposures.sort_by(|a, b| (&a.who, &a.service).cmp(&(&b.who, &b.service)));
    Ok(exposures)
}

/// Returns the networks that a firewall lets reach a port of an instance. For a port of the load
/// balancer, these include the clients of each service behind it.
pub(crate) fn clients_of_port(
    context: &RenderContext<'_>,
    firewall: &Firewall,
    instance: &InstanceView,
    port: u16,
) -> Vec<IpNet> {
    let endpoints = endpoints_at(context, instance, port);
    let behind = endpoints.iter().map(|endpoint| &endpoint.service.name);
    firewall.clients_of(behind.chain([&instance.id.service]))
}

/// Returns the networks that a firewall allows to reach an instance's random ports. Usually it is
/// `None`, and not even operators do: such a port has no authentication, even if the service's web
/// pages have.
pub(crate) fn clients_of_random_ports(
    context: &RenderContext<'_>,
    firewall: &Firewall,
    instance: &InstanceView,
) -> Option<Vec<IpNet>> {
    let is_for_clients = security_of(context, instance)?.clients_use_random_ports;
    is_for_clients.then(|| firewall.clients_of([&instance.id.service]))
}

fn security_of<'a>(
    context: &RenderContext<'a>,
    instance: &InstanceView,
) -> Option<&'a ServiceSecuritySpec> {
    let folder = context.catalog.service_folder(&instance.id.service)?;
    Some(&folder.descriptor.security)
}

/// Returns the endpoints at a port; none unless the instance is a load balancer.
fn endpoints_at<'a>(
    context: &RenderContext<'a>,
    instance: &InstanceView,
    port: u16,
) -> Vec<PlacedEndpoint<'a>> {
    let role = context
        .catalog
        .role_spec(&instance.id.service, &instance.id.role);
    if !role.is_some_and(|role| role.load_balancer) {
        return Vec::new();
    }
    let mut endpoints = context.cluster.balanced_endpoints(context.catalog);
    endpoints.retain(|endpoint| endpoint.listen_port() == port);
    endpoints
}

fn audience_of(
    context: &RenderContext<'_>,
    firewall: Option<&Firewall>,
    instance: &InstanceView,
    port_name: &String,
) -> Audience {
    if security_of(context, instance).is_some_and(|spec| spec.local_ports.contains(port_name)) {
        return Audience::Hosts;
    }
    let port = instance.ports[port_name];
    let clients = firewall.map(|firewall| clients_of_port(context, firewall, instance, port));
    audience_of_clients(instance, clients)
}

/// `clients` is `None` without a firewall.
fn audience_of_clients(instance: &InstanceView, clients: Option<Vec<IpNet>>) -> Audience {
    let address = instance.address.parse::<IpAddr>();
    if address.is_ok_and(|address| address.is_loopback()) {
        return Audience::Hosts;
    }
    let Some(clients) = clients else {
        return Audience::Network;
    };

    match clients.first() {
        None => Audience::Operators,
        Some(first) if first.prefix_len() == 0 => Audience::Network,
        Some(_) => Audience::Clients(clients),
    }
}

/// Returns what a port allows unauthenticated clients to do; empty if nothing.
pub(super) fn describe_access(
    context: &RenderContext<'_>,
    instance: &InstanceView,
    port_name: &str,
) -> Result<String, PlanError> {
    let id = &instance.id;
    let Some(folder) = context.catalog.service_folder(&id.service) else {
        return Ok(String::new());
    };

    let texts = &folder.descriptor.security.exposure;
    let Some(template) = texts.get(port_name).or_else(|| texts.get(OTHER_PORTS)) else {
        let role = context.catalog.role_spec(&id.service, &id.role);
        let is_closed = context.cluster.security.state.phase == SecurityPhase::Closed
            && role.is_some_and(|role| role.tls.is_some());
        let is_open = !is_closed && !instance.ports.is_empty();
        return Ok(if is_open { "send requests" } else { "" }.to_owned());
    };

    let values = json!({
        "security": context.security_values(instance),
        "service": context.cluster.services[&id.service].settings,
    });
    let place = format!("{}/service.yaml (exposure)", folder.origin);
    Ok(context
        .renderer
        .render(&place, template, &Value::from(Serde(values)))?)
}
