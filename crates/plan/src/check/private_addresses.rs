//! Checks addresses that members store in their data: a router may reassign private addresses
//! later.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use sdtd_inventory::HostConnection;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;
use sdtd_plan_model::RoleRef;

use crate::render::context::RenderContext;

use super::{CheckKind, HostCheck};

/// Warns before the first deploy if members will store each other's private IP addresses.
pub(super) fn private_address_checks(context: &RenderContext<'_>) -> Vec<HostCheck> {
    if context.facts.values().any(|facts| facts.record.is_some()) {
        return Vec::new();
    }

    let is_private = |text: &str| text.parse::<Ipv4Addr>().is_ok_and(|ip| ip.is_private());
    let mut fixed_roles: BTreeMap<HostName, RoleRef> = BTreeMap::new();
    for member in context.planned_instances() {
        let role = RoleRef::of_instance(&member.id);
        let spec = context.catalog.role_spec(&role.service, &role.role);
        let is_kept = spec.is_some_and(|spec| !spec.stored_addresses.is_empty());
        let has_others = context.placement.members_of(&role).nth(1).is_some();
        let host = context.cluster.hosts.get(&member.id.host);
        let is_ssh = host.is_some_and(|h| matches!(h.connection, HostConnection::Ssh { .. }));
        if is_kept && has_others && is_ssh && is_private(&member.address) {
            fixed_roles.insert(member.id.host.clone(), role);
        }
    }

    let help = "use names that all hosts know (`address: pi1.local`), or make the addresses fixed \
                leases in the router";
    let mut checks = Vec::new();
    for (host, role) in fixed_roles {
        let found = format!(
            "the members of {role} store its IP address in their data: if a router gives the hosts new addresses, the cluster is down until you correct the inventory and deploy"
        );
        let check = HostCheck::pass(CheckKind::PrivateAddresses, &host, found);
        checks.push(check.warn(ErrorCode::PrivateAddressKept, help));
    }
    checks
}
