//! Rules that hold between the parts of an inventory: ports, memory, racks, data folders.

use sdtd_catalog::Catalog;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{HostName, name_suffix_for};

use super::endpoint_ports;
use super::outside_addresses;
use super::placed_role::{PlacedRole, placed_roles};
use super::unit_names;
use crate::diagnostics::finding::Finding;
use crate::model::address;
use crate::model::cluster::{Cluster, Host, HostConnection, Service};
use crate::model::endpoints::PlacedEndpoint;
use crate::yaml::tree::{SourceSpan, YamlNode};

/// Returns the findings of all rules that span several parts of an inventory.
pub(crate) fn check_rules(cluster: &Cluster, root: &YamlNode, catalog: &Catalog) -> Vec<Finding> {
    let placed = placed_roles(cluster, catalog);
    let mut findings = Vec::new();

    check_racks(cluster, root, &mut findings);
    check_loopback_addresses(cluster, root, &mut findings);
    check_ports(
        &placed,
        &cluster.balanced_endpoints(catalog),
        root,
        &mut findings,
    );
    findings.extend(endpoint_ports::unused_endpoint_ports(
        cluster, root, catalog,
    ));
    findings.extend(outside_addresses::check_outside_addresses(
        cluster, &placed, root,
    ));
    check_data_folders(&placed, root, &mut findings);
    findings.extend(unit_names::find_unit_name_clashes(cluster, root, catalog));
    check_host_overrides(cluster, &placed, root, &mut findings);
    super::memory::check_memory(cluster, root, catalog, &mut findings);
    super::upstream_keys::check_key_rules(cluster, root, catalog, &mut findings);

    findings
}

fn check_racks(cluster: &Cluster, root: &YamlNode, findings: &mut Vec<Finding>) {
    let has_rack = |host: &Host| {
        root.find_path(&["hosts", host.name.as_str(), "rack"])
            .is_some()
    };
    let (with, without): (Vec<_>, Vec<_>) = cluster.hosts.values().partition(|host| has_rack(host));
    let (Some(with), Some(without)) = (with.first(), without.first()) else {
        return;
    };

    let first = root.span_to_show(&["hosts", with.name.as_str(), "rack"]);
    let span = root
        .entry("hosts")
        .and_then(|hosts| hosts.node.entry(without.name.as_str()));
    let span = span.map_or(first, |entry| entry.key_span);
    let cause = format!(
        "host `{}` has no rack, and `{}` has one",
        without.name, with.name
    );
    let finding = Finding::warning(ErrorCode::KeyWithoutEffect, span, cause)
        .with_related(first, "a rack is given here")
        .with_help(
            "give every host a `rack`, or none: replicas are spread over racks only if all hosts have one",
        );
    findings.push(finding);
}

fn check_loopback_addresses(cluster: &Cluster, root: &YamlNode, findings: &mut Vec<Finding>) {
    let is_local = |host: &&Host| matches!(host.connection, HostConnection::Local { .. });
    let local = cluster.hosts.values().find(is_local);
    for host in cluster.hosts.values().filter(|host| !is_local(host)) {
        if let Some(local) = local {
            let span = root.span_to_show(&["hosts", local.name.as_str(), "connection"]);
            let cause = format!(
                "host `{}` is local and `{}` is not, so they can't reach each other",
                local.name, host.name
            );
            let finding = Finding::error(ErrorCode::InvalidHostConnection, span, cause)
                .with_help("make all hosts local, or none; to include this machine, add it as an SSH host with its own name");
            findings.push(finding);
            return;
        }

        if address::is_loopback(&host.address) && cluster.hosts.len() > 1 {
            let span = root.span_to_show(&["hosts", host.name.as_str(), "address"]);
            let cause = format!(
                "the other hosts can't reach `{}` at `{}`",
                host.name, host.address
            );
            let finding = Finding::warning(ErrorCode::InvalidHostConnection, span, cause)
                .with_help("write the name or address by which they reach it");
            findings.push(finding);
        }
    }
}

/// A port that an instance opens on its host.
struct OpenPort<'a> {
    /// The role that opens the port.
    at: &'a PlacedRole<'a>,
    /// The service whose `ports:` sets the port number.
    of: &'a Service,
    name: &'a str,
    port: u16,
    /// The URL path prefix, for an endpoint that can share its port with others.
    path: Option<&'a str>,
    /// The host names to which an endpoint on a shared port is limited.
    hosts: &'a [String],
    title: String,
    span: SourceSpan,
}

impl OpenPort<'_> {
    /// Whether the inventory sets this port instead of the descriptor's default; always true for an
    /// app's port.
    fn is_set_by_user(&self) -> bool {
        self.of.ports.contains_key(self.name) || self.of.is_app()
    }

    /// Whether both need the same port number. Endpoints may share a port if their paths or host
    /// names differ.
    fn conflicts_with(&self, other: &Self) -> bool {
        let paths = self.path.zip(other.path);
        let share_a_name =
            self.hosts == other.hosts || self.hosts.iter().any(|name| other.hosts.contains(name));
        self.port == other.port && paths.is_none_or(|(own, other)| own == other && share_a_name)
    }

    /// Returns the inventory key that sets the port, for messages, such as `ports: { client: … }`.
    fn setting_to_change(&self) -> String {
        if self.of.is_app() {
            let key = if self.path.is_some() { "route" } else { "port" };
            return format!("`{key}` of `{}`", self.of.name);
        }
        let setting = format!("`ports: {{ {}: … }}`", self.name);
        if self.of.name == self.at.service.name {
            setting
        } else {
            format!("{setting} of `{}`", self.of.name)
        }
    }
}

/// Lists the ports that all instances of a role open on a host; for a load balancer, also those of
/// all endpoints.
fn opened_ports<'a>(
    at: &'a PlacedRole<'a>,
    endpoints: &[PlacedEndpoint<'a>],
    root: &YamlNode,
) -> Vec<OpenPort<'a>> {
    let span = |of: &Service, name: &str| {
        root.span_to_show(&["services", of.name.as_str(), "ports", name])
    };

    let mut open = Vec::new();
    for copy in 0..at.role.max_per_host(at.service.per_host) {
        for (name, default) in &at.role.ports {
            if !at.opens_port(name) {
                continue;
            }
            let first = at.service.ports.get(name).copied().unwrap_or(*default);
            open.push(OpenPort {
                at,
                of: at.service,
                name,
                // Additional instances on a host use consecutive ports.
                port: first.saturating_add(copy),
                path: None,
                hosts: &[],
                title: format!("`{name}` of {} {}", at.service.name, at.name),
                span: span(at.service, name),
            });
        }
    }

    let endpoints = endpoints.iter().filter(|_| at.role.load_balancer);
    let balancer_ports = endpoints.map(|endpoint| OpenPort {
        at,
        of: endpoint.service,
        name: endpoint.name,
        port: endpoint.listen_port(),
        path: endpoint.spec.path.as_deref(),
        hosts: &endpoint.spec.hosts,
        title: format!(
            "{} {} for `{}` of {}",
            at.service.name, at.name, endpoint.name, endpoint.service.name
        ),
        span: span(endpoint.service, endpoint.name),
    });
    open.extend(balancer_ports);
    open
}

/// Reports each port that two instances or endpoints may open on the same host.
fn check_ports(
    placed: &[PlacedRole<'_>],
    endpoints: &[PlacedEndpoint<'_>],
    root: &YamlNode,
    findings: &mut Vec<Finding>,
) {
    let mut open: Vec<OpenPort<'_>> = Vec::new();
    let mut clashing_apps = Vec::new();
    for current in placed
        .iter()
        .flat_map(|at| opened_ports(at, endpoints, root))
    {
        let clash = open.iter().find(|other| {
            current.conflicts_with(other) && shared_host(current.at, other.at).is_some()
        });
        let Some(other) = clash else {
            open.push(current);
            continue;
        };

        // An app's second port is derived from its first, so report each pair of apps only once.
        if current.at.service.is_app() {
            let pair = (&current.of.name, &other.of.name);
            if clashing_apps.contains(&pair) {
                continue;
            }
            clashing_apps.push(pair);
        }

        let host = shared_host(current.at, other.at).unwrap_or_default();
        let cause = format!(
            "port {} is used twice on {host}: by {} and by {}",
            current.port, other.title, current.title
        );

        // If the user set only one of the two ports, point at that port.
        let (here, there) = if current.is_set_by_user() || !other.is_set_by_user() {
            (&current, other)
        } else {
            (other, &current)
        };
        let what = match here.path.and(there.path) {
            Some(_) => "`host`, `path` or `port`",
            None => "port",
        };
        let finding = Finding::error(ErrorCode::DuplicateEntry, here.span, cause)
            .with_related(there.span, "the other one")
            .with_help(format!(
                "give one of them another {what}: {}",
                here.setting_to_change()
            ));
        findings.push(finding);
    }
}

/// Returns a phrase for messages about a host that both roles may run on; `None` if they can't
/// share a host.
fn shared_host(a: &PlacedRole<'_>, b: &PlacedRole<'_>) -> Option<String> {
    let are_separated = a.role.never_with.contains(b.name) || b.role.never_with.contains(a.name);
    if are_separated && a.service.name == b.service.name {
        return None;
    }
    let host = a
        .possible_hosts
        .iter()
        .find(|host| b.possible_hosts.contains(host))?;

    let sure = a.certain_hosts.contains(host) && b.certain_hosts.contains(host);
    Some(if sure {
        format!("host `{host}`")
    } else {
        "a host that both may share".to_owned()
    })
}

/// Reports data folders that two instances on a host would share, or that contain each other.
fn check_data_folders(placed: &[PlacedRole<'_>], root: &YamlNode, findings: &mut Vec<Finding>) {
    let mut seen: Vec<(&HostName, String, SourceSpan, &PlacedRole<'_>)> = Vec::new();
    for at in placed.iter().filter(|at| at.role.data.is_some()) {
        let service = at.service.name.as_str();
        for host in &at.possible_hosts {
            let own_folders = at
                .service
                .hosts
                .get(*host)
                .filter(|own| !own.data.is_empty());
            let (folders, span) = match own_folders {
                Some(own) => (
                    &own.data,
                    root.span_to_show(&["services", service, "hosts", host.as_str(), "data"]),
                ),
                None => (
                    &at.service.data,
                    root.span_to_show(&["services", service, "data"]),
                ),
            };

            let spec = at.role.data.as_ref();
            let max_per_host = at.role.max_per_host(at.service.per_host);
            let of = |copy| spec.map(|data| data.instance_folders(folders, &name_suffix_for(copy)));
            for folder in (1..=max_per_host).filter_map(of).flatten() {
                let clash = seen.iter().find(|(other_host, other, ..)| {
                    other_host == host && is_nested(&folder, other)
                });
                if let Some((_, other, first, by)) = clash {
                    let cause = if folder == *other {
                        format!("data folder `{folder}` is given twice on host `{host}`")
                    } else {
                        format!(
                            "the data folders `{other}` of {} and `{folder}` of {service} overlap",
                            by.service.name
                        )
                    };
                    let finding = Finding::error(ErrorCode::DuplicateEntry, span, cause)
                        .with_related(*first, "the other one")
                        .with_help("give each its own folder");
                    if !findings
                        .iter()
                        .any(|known| known.span == finding.span && known.cause == finding.cause)
                    {
                        findings.push(finding);
                    }
                }
                seen.push((host, folder, span, at));
            }
        }
    }
}

/// Whether two folders are the same, or one contains the other.
fn is_nested(a: &str, b: &str) -> bool {
    std::path::Path::new(a).starts_with(b) || std::path::Path::new(b).starts_with(a)
}

/// Reports a service's overrides for a host: an error if it never runs there, a warning if that is
/// uncertain.
fn check_host_overrides(
    cluster: &Cluster,
    placed: &[PlacedRole<'_>],
    root: &YamlNode,
    findings: &mut Vec<Finding>,
) {
    for service in cluster.services.values() {
        let roles: Vec<_> = placed
            .iter()
            .filter(|at| at.service.name == service.name)
            .collect();
        let name = service.name.as_str();
        for host in service.hosts.keys() {
            let span = || {
                let hosts = root.find_path(&["services", name, "hosts"]);
                let entry = hosts.and_then(|hosts| hosts.entry(host.as_str()));
                entry.map_or_else(
                    || root.span_to_show(&["services", name, "hosts"]),
                    |entry| entry.key_span,
                )
            };
            if roles.is_empty() || roles.iter().any(|at| at.certain_hosts.contains(&host)) {
                continue;
            }

            let finding = if roles.iter().any(|at| at.possible_hosts.contains(&host)) {
                Finding::warning(
                    ErrorCode::KeyWithoutEffect,
                    span(),
                    format!("sdtd may not choose `{host}` for `{name}`"),
                )
                .with_help(format!(
                    "to be sure, list the hosts of `{name}` with `{host}`, instead of a number"
                ))
            } else {
                Finding::error(
                    ErrorCode::KeyWithoutEffect,
                    span(),
                    format!("`{name}` is not placed on host `{host}`"),
                )
                .with_help("add the host to the service's list, or remove its settings here")
            };
            findings.push(finding);
        }
    }
}
