//! The tunnels of `sdtd connect`: the addresses that a deployment prints, forwarded to the
//! operator's machine.
//!
//! 1. A page that a load balancer serves is reached through the load balancer, which adds the
//!    page's authentication.
//! 2. Any other address leads straight to an instance that the load balancer would choose.
//! 3. An app's variables come from the usual references, rendered for a cluster in which each role
//!    has a single member on `localhost`.

use std::collections::{BTreeMap, BTreeSet};

use minijinja::value::{Serde, Value};
use serde_json::{Value as Json, json};

use sdtd_catalog::descriptor::{ClientAddressSpec, DriverAction, LoadBalancerMode, Probe};
use sdtd_catalog::{Catalog, RenderError, RoleSpec};
use sdtd_inventory::Cluster;
use sdtd_model::event::ClientAddress;
use sdtd_model::id::{JobName, ServiceName};
use sdtd_model::security::TUNNEL_NAME;
use sdtd_plan_model::{ClusterView, InstanceView, RoleRef};

use crate::input::PlanInput;
use crate::planning_context::{planned_placement, with_render_context};

use super::program_variables::{Variables, app_variables, job_variables};

/// The placeholder for a port without a tunnel while references are rendered.
const NO_TUNNEL: &str = "\u{1}";

/// A local port that leads to a port of a role's instances.
#[derive(Debug, Clone)]
pub struct Tunnel {
    /// The role whose instances the tunnel leads to.
    pub role: RoleRef,
    /// The name of the role's port. If security has closed that port, this is the name of a
    /// replaced port.
    pub port: String,
    /// The local port. Until the tunnel is open, this is only the preferred port.
    pub local_port: u16,
    /// The probe that selects the instances that get connections; `None`: any instance.
    pub check: Option<Probe>,
    /// The driver that proxies the tunnel's connections; `None` if bytes are forwarded unchanged.
    pub proxy: Option<DriverAction>,
    /// Whether clients speak TLS, which a proxy must terminate.
    pub is_tls: bool,
    /// The addresses to display, with `{}` in place of `localhost:PORT`. Several routes may share a
    /// port.
    addresses: Vec<ClientAddress>,
}

impl Tunnel {
    /// Returns the addresses at which clients reach the tunnel.
    pub fn client_addresses(&self) -> impl Iterator<Item = ClientAddress> {
        let socket = format!("{TUNNEL_NAME}:{}", self.local_port);
        self.addresses.iter().map(move |address| ClientAddress {
            address: address.address.replacen("{}", &socket, 1),
            ..address.clone()
        })
    }

    /// Returns the port on an instance to which the tunnel forwards.
    #[must_use]
    pub fn remote_port(&self, instance: &InstanceView) -> Option<u16> {
        let open = instance.ports.get(&self.port);
        open.or(instance.tls_ports.get(&self.port)).copied()
    }
}

/// The tunnels of a cluster, and the addresses that can't have one.
#[derive(Debug, Default)]
pub struct TunnelPlan {
    /// The tunnels, in the starting order of their services.
    pub tunnels: Vec<Tunnel>,
    /// The name of each address that gets no tunnel, with the reason.
    pub left_out: Vec<(String, String)>,
}

/// Returns the tunnels to the instances of `view`.
#[must_use]
pub fn plan_tunnels(cluster: &Cluster, catalog: &Catalog, view: &ClusterView) -> TunnelPlan {
    let balancer = view.members.iter().find(|member| {
        let spec = catalog.role_spec(&member.id.service, &member.id.role);
        spec.is_some_and(|spec| spec.load_balancer)
    });

    let mut plan = TunnelPlan::default();
    for role in view.roles.iter().map(|role| &role.role) {
        let spec = catalog.role_spec(&role.service, &role.role);
        let Some(((spec, service), member)) = spec
            .zip(cluster.services.get(&role.service))
            .zip(view.members_of_role(role).next())
        else {
            continue;
        };

        let balanced = balancer.map(|balancer| balanced_tunnels(view, balancer, role, spec));
        let balanced = balanced.unwrap_or_default();
        for (name, address) in &spec.addresses {
            let is_balanced = balanced.iter().any(|(port, _)| **port == address.port);
            if !address.when.holds_with(&service.settings) || (address.page && is_balanced) {
                continue;
            }
            match &address.no_tunnel {
                Some(reason) => plan
                    .left_out
                    .push((format!("{} {name}", role.service), reason.clone())),
                None => plan
                    .tunnels
                    .extend(direct_tunnel(spec, member, name, address)),
            }
        }

        for (_, mut tunnel) in balanced {
            let mut others = plan.tunnels.iter_mut();
            match others
                .find(|other| other.role == tunnel.role && other.local_port == tunnel.local_port)
            {
                Some(shared) => shared.addresses.append(&mut tunnel.addresses),
                None => plan.tunnels.push(tunnel),
            }
        }
    }
    plan
}

/// Returns `None` if security keeps the port closed.
fn direct_tunnel(
    spec: &RoleSpec,
    member: &InstanceView,
    name: &str,
    address: &ClientAddressSpec,
) -> Option<Tunnel> {
    let is_open = member.ports.contains_key(&address.port);
    let uses_own_login =
        !is_open && address.proxy.is_some() && member.tls_ports.contains_key(&address.port);
    if !is_open && !uses_own_login {
        return None;
    }

    let mut endpoints = spec.endpoints.values();
    let endpoint = endpoints.find(|endpoint| endpoint.port == address.port);
    let scheme = address.scheme.as_deref().or(address.page.then_some("http"));
    Some(Tunnel {
        role: RoleRef::of_instance(&member.id),
        port: address.port.clone(),
        // The service's usual port, as in tutorials, even if the inventory has another.
        local_port: *spec.ports.get(&address.port)?,
        check: endpoint.and_then(|endpoint| endpoint.check.clone()),
        proxy: address.proxy.clone(),
        is_tls: spec.tls.iter().any(|tls| tls.ports.contains(&address.port)),
        addresses: vec![ClientAddress {
            service: member.id.service.clone(),
            name: name.to_owned(),
            address: scheme.map_or("{}".to_owned(), |scheme| format!("{scheme}://{{}}")),
            is_page: address.page,
        }],
    })
}

/// Returns the tunnels to a role's endpoints on the load balancer, each with the role's own port.
fn balanced_tunnels<'a>(
    view: &ClusterView,
    balancer: &InstanceView,
    role: &RoleRef,
    spec: &'a RoleSpec,
) -> Vec<(&'a String, Tunnel)> {
    let mut tunnels = Vec::new();
    for (name, endpoint) in &spec.endpoints {
        let title = format!("{}-{name}", role.service);
        let mut addresses = spec.addresses.values();
        let direct = addresses.find(|address| address.port == endpoint.port);
        let needs_more = direct.is_some_and(|own| own.proxy.is_some() || own.no_tunnel.is_some());
        // Requests for `localhost` would not match an endpoint's host names.
        let is_usable = !needs_more && endpoint.hosts.is_empty();
        let Some(port) = balancer.ports.get(&title).filter(|_| is_usable) else {
            continue;
        };

        let is_http = endpoint.mode == LoadBalancerMode::Http;
        let address = if is_http {
            let has_tls = view.security.phase.accepts_tls() || endpoint.certificate.is_some();
            let scheme = if has_tls { "https" } else { "http" };
            format!(
                "{scheme}://{{}}{}",
                endpoint.path.as_deref().unwrap_or_default()
            )
        } else {
            "{}".to_owned()
        };
        let tunnel = Tunnel {
            role: RoleRef::of_instance(&balancer.id),
            port: title,
            local_port: *port,
            check: None,
            proxy: None,
            is_tls: false,
            addresses: vec![ClientAddress {
                service: role.service.clone(),
                name: format!("{name} via {}", balancer.id.service),
                address,
                is_page: is_http && direct.is_none_or(|own| own.page),
            }],
        };
        tunnels.push((&endpoint.port, tunnel));
    }
    tunnels
}

/// A program of the inventory that runs on the operator's machine.
pub enum LocalProgram {
    /// An app, with the variables that sdtd gives every app, such as `PORT`.
    App(ServiceName, Variables),
    /// A job of the inventory, run on the operator's machine.
    Job(JobName),
}

/// The environment of a [`LocalProgram`].
#[derive(Default)]
pub struct LocalEnvironment {
    /// The program's environment variables, which contain secrets.
    pub variables: Variables,
    /// The references that have no tunnel. Their values are valid only inside the cluster's
    /// network.
    pub remote_references: BTreeSet<String>,
}

/// Returns the variables of a program, with the addresses of open `tunnels`.
///
/// # Errors
/// When a reference can't be rendered.
pub fn local_environment(
    input: PlanInput<'_>,
    tunnels: &[Tunnel],
    program: &LocalProgram,
) -> Result<LocalEnvironment, RenderError> {
    let placement = planned_placement(input);
    with_render_context(input, &placement, |_, context, _| {
        let owner = match program {
            LocalProgram::App(name, _) => Some(name),
            LocalProgram::Job(name) => context.cluster.jobs.get(name).map(|job| &job.engine),
        };
        let instances = context.placed_instances();
        let values = instances.iter().find_map(|member| {
            let service =
                context.service_context(owner.filter(|owner| **owner == member.id.service)?)?;
            let host = context.cluster.hosts.get(&member.id.host)?;
            Some(context.template_values(&service, host, member))
        });
        let remote_values = values.unwrap_or_default();

        let mut local_ports = BTreeMap::new();
        for tunnel in tunnels {
            for member in instances
                .iter()
                .filter(|member| tunnel.role.includes(&member.id))
            {
                if let Some(port) = member.ports.get(&tunnel.port) {
                    local_ports
                        .insert((member.id.to_string(), u64::from(*port)), tunnel.local_port);
                }
            }
        }
        let local_values = localize_values(json!(remote_values), &local_ports, input.catalog);

        let mut remote_references = BTreeSet::new();
        let resolve = |name: &str| {
            let value = context.catalog.render_reference(name, &local_values)?;
            if !value.contains(NO_TUNNEL) {
                return Ok(value);
            }
            remote_references.insert(name.to_owned());
            context.catalog.render_reference(name, &remote_values)
        };
        let variables = match program {
            LocalProgram::App(name, own) => app_variables(context.cluster, name, own, resolve)?,
            LocalProgram::Job(name) => job_variables(context.cluster, name, resolve)?,
        };
        Ok(LocalEnvironment {
            variables,
            remote_references,
        })
    })
}

/// The local ports, by instance and remote port.
type LocalPorts = BTreeMap<(String, u64), u16>;

/// Rewrites the addresses in an instance's template values to `localhost` and the tunnels' ports.
fn localize_values(mut values: Json, local_ports: &LocalPorts, catalog: &Catalog) -> Value {
    values["host"]["address"] = json!(TUNNEL_NAME);
    values["host"]["local_address"] = json!(TUNNEL_NAME);

    let mut balancer_ports = Json::Null;
    for (name, folder) in catalog.iter() {
        let Some(services) = values["services"].as_object_mut() else {
            break;
        };
        if folder.descriptor.floating_address.is_some() {
            services.remove(name.as_str());
        }
        for (role, spec) in &folder.descriptor.roles {
            let service = services.get_mut(name.as_str());
            let members =
                service.and_then(|service| service.get_mut(role.as_str())?.as_array_mut());
            let Some(members) = members.filter(|members| !members.is_empty()) else {
                continue;
            };
            members.truncate(1);
            localize_member(&mut members[0], local_ports);
            if spec.load_balancer {
                balancer_ports = members[0]["ports"].clone();
            }
        }
    }

    for endpoint in values["endpoints"].as_array_mut().into_iter().flatten() {
        let title = endpoint["title"].as_str().unwrap_or_default();
        endpoint["listen_port"] = balancer_ports[title].clone();
    }
    Value::from(Serde(&values))
}

fn localize_member(member: &mut Json, local_ports: &LocalPorts) {
    let instance = member["name"].as_str().unwrap_or_default().to_owned();
    let remote = member.clone();
    member["address"] = json!(TUNNEL_NAME);

    for (name, port) in remote["ports"].as_object().into_iter().flatten() {
        let local = local_ports.get(&(instance.clone(), port.as_u64().unwrap_or_default()));
        let socket = local.map_or(NO_TUNNEL.to_owned(), |port| format!("{TUNNEL_NAME}:{port}"));
        if remote["client"] == remote["at"][name] {
            member["client"] = json!(socket);
        }
        member["at"][name] = json!(socket);
        member["ports"][name] = local.map_or(json!(NO_TUNNEL), |port| json!(port));
    }
}
