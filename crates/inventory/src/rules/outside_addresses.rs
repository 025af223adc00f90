//! Rules about `outside:`, the address by which clients outside the cluster's network reach a host.

use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;

use super::placed_role::PlacedRole;
use crate::diagnostics::finding::Finding;
use crate::model::cluster::Cluster;
use crate::yaml::tree::YamlNode;

/// Returns errors for `outside:` addresses that clash, and warnings for unused such addresses and
/// outside ports.
pub(super) fn check_outside_addresses(
    cluster: &Cluster,
    placed: &[PlacedRole<'_>],
    root: &YamlNode,
) -> Vec<Finding> {
    let mut findings = shared_endpoints(cluster, placed, root);
    findings.extend(unused_addresses(cluster, placed, root));
    findings.extend(unused_outside_ports(cluster, placed, root));
    findings
}

/// Returns errors for instances that outside clients could reach at the same address and port.
fn shared_endpoints(cluster: &Cluster, placed: &[PlacedRole<'_>], root: &YamlNode) -> Vec<Finding> {
    // Each endpoint so far, with its host and the instance's name in messages.
    let mut seen: Vec<(String, &HostName, String)> = Vec::new();
    let mut findings = Vec::new();
    for at in placed {
        let Some(first_port) = at.outside_port() else {
            continue;
        };
        for host in at.possible_hosts.iter().copied() {
            let Some(outside) = &cluster.hosts[host].outside else {
                continue;
            };
            let endpoints: Vec<String> = (1..=at.role.max_per_host(at.service.per_host))
                .map(|nth| outside.endpoint_of_instance(first_port.saturating_add(nth - 1), nth))
                .collect();
            let who = format!("{} on `{host}`", at.service.name);

            let clash = endpoints
                .iter()
                .find_map(|endpoint| seen.iter().find(|(known, ..)| known == endpoint));
            if let Some((endpoint, other_host, other)) = clash {
                let place =
                    |host: &HostName| root.span_to_show(&["hosts", host.as_str(), "outside"]);
                let cause =
                    format!("outside clients would find both {other} and {who} at `{endpoint}`");
                findings.push(
                    Finding::error(ErrorCode::DuplicateEntry, place(host), cause)
                        .with_related(place(other_host), "the other one")
                        .with_help(
                            "give each host its own address or port, and forward it to that host",
                        ),
                );
                continue;
            }

            seen.extend(
                endpoints
                    .into_iter()
                    .map(|endpoint| (endpoint, host, who.clone())),
            );
        }
    }
    findings
}

fn unused_addresses(
    cluster: &Cluster,
    placed: &[PlacedRole<'_>],
    root: &YamlNode,
) -> Option<Finding> {
    if placed.iter().any(|at| at.role.outside.is_some()) {
        return None;
    }
    let host = cluster.hosts.values().find(|h| h.outside.is_some())?;
    let span = root.span_to_show(&["hosts", host.name.as_str(), "outside"]);
    let cause = "no service of this cluster uses `outside` addresses";
    Some(Finding::warning(ErrorCode::KeyWithoutEffect, span, cause).with_help("remove `outside`"))
}

fn unused_outside_ports(
    cluster: &Cluster,
    placed: &[PlacedRole<'_>],
    root: &YamlNode,
) -> Vec<Finding> {
    if cluster.hosts.values().any(|host| host.outside.is_some()) {
        return Vec::new();
    }

    let mut findings = Vec::new();
    for at in placed {
        let Some(access) = &at.role.outside else {
            continue;
        };
        if at.service.ports.contains_key(&access.port) {
            let name = at.service.name.as_str();
            let span = root.span_to_show(&["services", name, "ports", &access.port]);
            let cause = format!(
                "`{}` is the port for clients outside the cluster's network, but no host has an `outside` address",
                access.port
            );
            let help = "add `outside: ADDRESS` to the hosts, with the address for these clients, or remove the port";
            findings
                .push(Finding::warning(ErrorCode::KeyWithoutEffect, span, cause).with_help(help));
        }
    }
    findings
}
