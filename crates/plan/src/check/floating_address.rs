//! Checks the floating address before any host gets it.
//!
//! A standby removes the floating address from its interface, so a host whose own address it is
//! drops off the network. Another machine with that address would lose its traffic.
//!
//! 1. The facts show whether the address is valid, and whether sdtd reaches a host by it.
//! 2. A new address is also compared with each host's network, and with whoever answers for it. The
//!    caller asks the hosts for that. A deployed address is not: the cluster itself answers.

use std::net::Ipv4Addr;

use ipnet::Ipv4Net;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{HostName, ServiceName};

use crate::hosts::names::floating_address_setting;
use crate::hosts::paths::{HostPaths, is_within};
use crate::input::PlanInput;
use crate::planning_context::planned_placement;
use crate::render::context::RenderContext;

use super::{CheckKind, HostCheck};

const CHOOSE_ANOTHER: &str =
    "choose a free address of the hosts' network, outside the range that your router hands out";

/// What a host knows about a floating address that is not deployed yet.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct NetworkReport {
    /// The host's addresses, each with the prefix length of its network.
    pub addresses: Vec<Ipv4Net>,
    /// The hardware address of the machine that answers for the floating address (ARP).
    pub answered_by: Option<String>,
}

/// Parses `10.0.0.100/24`. Without a prefix length, the address is a network of its own.
fn parse_address(text: &str) -> Option<Ipv4Net> {
    let single = || text.parse::<Ipv4Addr>().ok().map(Ipv4Net::from);
    text.parse().ok().or_else(single)
}

fn failed_check(host: &HostName, found: String, help: impl Into<String>) -> HostCheck {
    HostCheck::pass(CheckKind::FloatingAddress, host, found)
        .fail(ErrorCode::FloatingAddressUnusable, help)
}

/// Returns the failed checks that follow from the inventory and the facts.
pub(super) fn floating_address_checks(context: &RenderContext<'_>) -> Vec<HostCheck> {
    let Some((_, text)) = floating_address_setting(context.cluster, context.catalog) else {
        return Vec::new();
    };
    let Some(floating) = parse_address(text) else {
        let found = format!("the floating address `{text}` is not an IPv4 address");
        let help = "write it with its prefix length, such as `192.168.1.250/24`";
        let hosts = context.facts.keys();
        return hosts
            .map(|host| failed_check(host, found.clone(), help))
            .collect();
    };

    // A host that is off counts too: the others still resolve its name.
    let address = floating.addr().to_string();
    let owners = context.cluster.listed_hosts().filter(|(_, host)| {
        let mut answers = context.facts.values();
        host.address == address
            || answers.any(|facts| facts.resolves.get(&host.address) == Some(&address))
    });
    owners
        .map(|(name, _)| own_address_check(name, floating))
        .collect()
}

fn own_address_check(host: &HostName, floating: Ipv4Net) -> HostCheck {
    let found = format!(
        "the floating address {} is this host's own address, which the host would lose",
        floating.addr()
    );
    failed_check(host, found, CHOOSE_ANOTHER)
}

/// Returns the floating address with the reachable hosts that would get it; `None` if the inventory
/// has no valid one, or a host has it in its files already.
#[must_use]
pub fn new_floating_address(input: PlanInput<'_>) -> Option<(Ipv4Net, Vec<HostName>)> {
    let (service, text) = floating_address_setting(input.cluster, input.catalog)?;
    let floating = parse_address(text)?;
    if is_deployed(input, service, floating.addr()) {
        return None;
    }

    let placement = planned_placement(input);
    let instances = placement.instances.iter().map(|(id, _)| id);
    let hosts = instances.filter(|id| id.service == *service && input.facts.contains_key(&id.host));
    Some((floating, hosts.map(|id| id.host.clone()).collect()))
}

/// Whether a configuration file of the service has this address, on any reachable host.
fn is_deployed(input: PlanInput<'_>, service: &ServiceName, address: Ipv4Addr) -> bool {
    input.facts.iter().any(|(name, facts)| {
        let paths = HostPaths::new(input.cluster, &input.cluster.hosts[name]);
        let folder = paths.config_folder(input.catalog.host_folder_name(service));
        let files = facts
            .files
            .iter()
            .filter(|(path, _)| is_within(path, &folder));
        let mut words = files.flat_map(|(_, file)| file.text.split_whitespace());
        words.any(|word| parse_address(word).is_some_and(|found| found.addr() == address))
    })
}

/// Checks a new floating address against a host's report.
#[must_use]
pub fn floating_address_check(
    host: &HostName,
    floating: Ipv4Net,
    report: &NetworkReport,
) -> HostCheck {
    let address = floating.addr();
    if report.addresses.iter().any(|own| own.addr() == address) {
        return own_address_check(host, floating);
    }

    let mut networks: Vec<Ipv4Net> = report.addresses.iter().map(Ipv4Net::trunc).collect();
    networks.retain(|network| network.prefix_len() < network.max_prefix_len());
    networks.dedup();
    let Some(network) = networks.iter().find(|network| network.contains(&address)) else {
        let names: Vec<String> = networks.iter().map(ToString::to_string).collect();
        let found = format!(
            "the floating address {address} is not in this host's network {}, so no client would reach it",
            names.join(" or ")
        );
        return failed_check(host, found, CHOOSE_ANOTHER);
    };

    if [network.network(), network.broadcast()].contains(&address) {
        let found = format!("the floating address {address} is reserved in the network {network}");
        return failed_check(host, found, CHOOSE_ANOTHER);
    }
    // Another prefix length adds a route, which can hide other networks from the host.
    if ![network.prefix_len(), network.max_prefix_len()].contains(&floating.prefix_len()) {
        let found = format!("the floating address {floating} does not fit the network {network}");
        let help = format!("write `{address}/{}`", network.prefix_len());
        return failed_check(host, found, help);
    }
    if let Some(hardware) = &report.answered_by {
        let found = format!("the machine {hardware} answers at the floating address {address}");
        return failed_check(host, found, CHOOSE_ANOTHER);
    }
    HostCheck::pass(
        CheckKind::FloatingAddress,
        host,
        format!("{address} is free"),
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_free_address_of_the_network_passes() {
        let found = |text: &str, answered_by: Option<&str>| {
            let addresses = ["192.168.1.2/24", "10.0.0.2/24"];
            let report = NetworkReport {
                addresses: addresses.map(|own| own.parse().unwrap()).into(),
                answered_by: answered_by.map(str::to_owned),
            };
            let floating = parse_address(text).unwrap();
            floating_address_check(&"a".parse().unwrap(), floating, &report).found
        };

        for (text, part) in [
            ("10.0.0.100/24", "is free"),
            ("10.0.0.100", "is free"),
            ("10.0.0.2/24", "own address"),
            ("10.0.1.100/16", "not in this host's network"),
            ("10.0.0.255/24", "is reserved"),
            ("10.0.0.100/8", "does not fit"),
        ] {
            assert!(found(text, None).contains(part), "{text}");
        }
        assert!(found("10.0.0.1/24", Some("02:00")).contains("02:00 answers"));
    }
}
