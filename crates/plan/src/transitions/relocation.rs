//! A cluster that was carried to another network.
//!
//! Members that have all lost their addresses can't be changed one by one: no gate would ever open.
//! So the plan of a relocated cluster differs from others:
//!
//! 1. It first stops all instances, and then starts them with the new addresses.
//! 2. A role's `readdress_hook` corrects the addresses in its data before that start.
//! 3. The records keep the old addresses until the end, so that the next run does it all again if
//!    this one is interrupted.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;

use sdtd_inventory::HostConnection;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_plan_model::RoleRef;

use crate::input::PlanInput;
use crate::placement::Placement;

use super::host_replacement::hosts_being_replaced;

/// Whether so many hosts have lost their addresses that the cluster must be stopped as a whole:
/// half of all hosts, half of a quorum, or a member whose address no driver can update.
#[must_use]
pub fn is_relocated(input: PlanInput<'_>) -> bool {
    let moved = lost_addresses(input);
    if moved.is_empty() || input.options.is_rollback {
        return false;
    }
    if moved.len() * 2 >= input.cluster.listed_hosts().count() {
        return true;
    }

    let mut hosts_by_role: BTreeMap<RoleRef, Vec<&HostName>> = BTreeMap::new();
    for id in input.records().take(1).flat_map(|one| one.placement.keys()) {
        let hosts = hosts_by_role.entry(RoleRef::of_instance(id)).or_default();
        hosts.push(&id.host);
    }
    hosts_by_role.iter().any(|(role, hosts)| {
        let Some(spec) = input.catalog.role_spec(&role.service, &role.role) else {
            return false;
        };
        let count = hosts.iter().filter(|h| moved.contains_key(**h)).count();
        if spec.lifecycle.dynamic_quorum.is_some() || spec.lifecycle.static_quorum.is_some() {
            count * 2 >= hosts.len()
        } else {
            count > 0 && !spec.stored_addresses.is_empty()
        }
    })
}

/// Returns the hosts that no longer have an IP address that a record names, with that address.
///
/// A host that just has another name in the inventory is not among them: its old address works.
pub(crate) fn lost_addresses(input: PlanInput<'_>) -> BTreeMap<&HostName, &str> {
    let mut lost = BTreeMap::new();
    for (name, access) in input.records().flat_map(|record| record.hosts.iter()) {
        let Some(host) = input.cluster.hosts.get(name) else {
            continue;
        };
        if host.address == access.address || !matches!(host.connection, HostConnection::Ssh { .. })
        {
            continue;
        }

        // Behind NAT a host never has its address itself, but a new name may still stand for it.
        let mut resolved = input
            .facts
            .values()
            .filter_map(|one| one.resolves.get(&host.address));
        if resolved.any(|address| *address == access.address) {
            continue;
        }

        let own = input.facts.get(name).map(|facts| &facts.addresses);
        if let (Some(own), Ok(old)) = (own, access.address.parse::<Ipv4Addr>())
            && !own.is_empty()
            && !own.contains(&old)
        {
            lost.insert(name, access.address.as_str());
        }
    }
    lost
}

/// Says why a plan stops the whole cluster.
#[must_use]
pub fn relocation_warning(input: PlanInput<'_>) -> Problem {
    let mut lines = Vec::new();
    for (name, old) in lost_addresses(input) {
        let new = &input.cluster.hosts[name].address;
        lines.push(format!("{name}: {old} -> {new}"));
    }
    let cause = "hosts have new addresses, so all instances are stopped and started again";
    Problem::new(ErrorCode::ServiceInterrupted, cause)
        .with_log(lines)
        .with_help("all data are kept; afterwards, give your clients the new addresses")
}

/// Refuses to change the members of a relocated cluster: that needs services that answer.
#[must_use]
pub fn relocation_refusal(input: PlanInput<'_>, placement: &Placement) -> Option<Problem> {
    let changes_members = !placement.resized.is_empty()
        || !input.options.instances_to_reinitialize.is_empty()
        || !hosts_being_replaced(input.cluster, input.facts).is_empty();
    if !changes_members || !is_relocated(input) {
        return None;
    }

    let cause = "hosts have new addresses, and members can't be added, removed or replaced in the \
                 same run";
    let help = "first run `sdtd deploy` with nothing changed but the addresses; a host that has \
                lost its disk must be off meanwhile";
    Some(Problem::new(ErrorCode::OneChangeAtATime, cause).with_help(help))
}
