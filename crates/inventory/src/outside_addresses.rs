//! The address by which clients outside the cluster's network reach a host (`outside:`), and its rules.

use sdtd_model::OutsideAddress;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;

use super::address::{self, InvalidAddress};
use super::finding::Finding;
use super::model::Cluster;
use super::placed_role::PlacedRole;
use super::yaml_tree::YamlNode;

/// Parses `address` or `address:port`, the address for clients outside the cluster's network.
pub(super) fn parse_outside_address(text: &str) -> Result<OutsideAddress, InvalidAddress> {
    const EXAMPLE: &str =
        "write a name or an IPv4 address, with or without a port: `home.example.org:19092`";
    let bad = |cause| InvalidAddress {
        cause,
        help: EXAMPLE,
    };
    if text.contains('/') {
        return Err(bad("it contains a slash"));
    }
    let (address, port) = match text.rsplit_once(':') {
        Some((address, port)) if !address.contains(':') => (address, Some(port)),
        _ => (text, None),
    };
    address::check_address(address)?;
    let port = match port.map(str::parse::<u16>) {
        None => None,
        Some(Ok(port)) if port > 0 => Some(port),
        Some(_) => return Err(bad("ports are numbers from 1 to 65535")),
    };
    Ok(OutsideAddress {
        address: address.to_owned(),
        port,
    })
}

/// Returns errors for `outside:` addresses that clash, and warnings for unused such addresses and outside ports.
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
            let instances = 1..=at.role.max_per_host(at.service.per_host);
            let mut endpoints = instances
                .map(|nth| outside.endpoint_of_instance(first_port.saturating_add(nth - 1), nth));
            let who = format!("{} on `{host}`", at.service.name);
            let clash = endpoints.find_map(|endpoint| {
                let other = seen.iter().find(|(known, ..)| known == &endpoint)?;
                Some((endpoint, other.1, other.2.clone()))
            });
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
            let instances = 1..=at.role.max_per_host(at.service.per_host);
            seen.extend(instances.map(|nth| {
                let endpoint =
                    outside.endpoint_of_instance(first_port.saturating_add(nth - 1), nth);
                (endpoint, host, who.clone())
            }));
        }
    }
    findings
}

/// Returns a warning at the first `outside:` address if no service of the cluster supports such addresses.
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

/// Returns a warning for each outside port that the inventory sets although no host has an `outside:` address.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reads_an_address_with_and_without_a_port() {
        for good in [
            "home.example.org",
            "home.example.org:19092",
            "203.0.113.7:1",
            "localhost:19092",
        ] {
            let parsed = parse_outside_address(good).map(|outside| outside.to_string());
            assert_eq!(parsed.ok().as_deref(), Some(good));
        }
        for bad in [
            "",
            ":19092",
            "home:",
            "home:0",
            "home:70000",
            "home:x",
            "http://home",
            "http://home:80",
            "fe80::1",
            "pi@home:1",
            "0.0.0.0:9",
        ] {
            assert!(parse_outside_address(bad).is_err(), "{bad}");
        }
    }

    #[test]
    fn each_instance_of_a_host_has_a_port_of_its_own() {
        let endpoint = |text: &str, own_port, nth| {
            let outside = parse_outside_address(text).ok().expect("an address");
            outside.endpoint_of_instance(own_port, nth)
        };
        assert_eq!(endpoint("home", 19092, 1), "home:19092");
        assert_eq!(endpoint("home", 19093, 2), "home:19093");
        assert_eq!(endpoint("home:5000", 19092, 1), "home:5000");
        assert_eq!(endpoint("home:5000", 19093, 2), "home:5001");
    }
}
