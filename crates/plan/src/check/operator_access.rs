//! Checks whether the firewall admits the machine that sdtd runs on, where users open pages and
//! start their clients.

use std::net::{IpAddr, Ipv4Addr};

use sdtd_facts::Facts;
use sdtd_inventory::Firewall;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;

use super::{CheckKind, HostCheck};

/// Warns if the firewall lets `source`, from which SSH has reached `host`, connect to no service.
///
/// It is only a warning: sdtd itself needs nothing but SSH.
#[must_use]
pub fn operator_access_check(
    firewall: &Firewall,
    facts: &Facts,
    host: &HostName,
    source: Ipv4Addr,
) -> HostCheck {
    let is_host =
        source.is_loopback() || facts.values().any(|host| host.addresses.contains(&source));
    let clients = firewall.clients_of(firewall.by_service.keys());
    let is_client = clients
        .iter()
        .any(|network| network.contains(&IpAddr::V4(source)));

    let seen = format!("your SSH connection comes from {source}");
    if is_host || is_client {
        return HostCheck::pass(
            CheckKind::Firewall,
            host,
            format!("{seen}, which is allowed"),
        );
    }
    let found = format!("{seen}, and browsers and clients there will be refused");
    let help = format!("to use the services from there, add {source} to `firewall.allow`");
    HostCheck::pass(CheckKind::Firewall, host, found).warn(ErrorCode::OperatorNotAllowed, help)
}
