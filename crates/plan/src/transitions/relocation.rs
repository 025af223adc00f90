//! Relocation: a cluster that has moved to another network.
//!
//! Members that have all lost their addresses can't be changed one by one: no gate would ever open.
//! So the plan of a relocated cluster differs from others:
//!
//! 1. It first stops all instances, and then starts them with the new addresses.
//! 2. A role's `readdress_hook` corrects the addresses in its data before that start.
//! 3. The records keep the old addresses and a mark until the end. So the next run does it all
//!    again if this one is interrupted, even if the hosts are back at their old addresses by then.
//! 4. The records name the hosts that were off meanwhile. It is all done again when one returns.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_plan_model::{Plan, RoleRef};

use crate::input::PlanInput;
use crate::placement::Placement;
use crate::state::addresses::earlier_addresses;

use super::host_replacement::hosts_being_replaced;

/// Whether so many hosts have lost their addresses that the cluster must be stopped as a whole:
/// half of all hosts, half of a quorum, or a member whose address no driver can update.
#[must_use]
pub fn is_relocated(input: PlanInput<'_>) -> bool {
    if input.options.is_rollback {
        return false;
    }
    let Some(record) = input.shared() else {
        return false;
    };
    // A host that returns with a new disk has no old addresses.
    let has_returned = |host| {
        input
            .facts
            .get(host)
            .is_some_and(|own| own.record.is_some())
    };
    if record.is_relocating || record.missed_relocation.iter().any(has_returned) {
        return true;
    }

    let moved = &input.state.lost_addresses;
    if moved.is_empty() {
        return false;
    }
    if moved.len() * 2 >= input.cluster.listed_hosts().count() {
        return true;
    }

    let mut hosts_by_role: BTreeMap<RoleRef, Vec<&HostName>> = BTreeMap::new();
    let instances = record.placement.keys();
    for id in instances.filter(|id| input.cluster.services.contains_key(&id.service)) {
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

/// Returns the hosts that are off, and have missed this relocation or an earlier one.
pub(crate) fn hosts_missing_relocation(input: PlanInput<'_>) -> BTreeSet<HostName> {
    let record = input.shared();
    let has_missed = |host: &&HostName| {
        record.is_some_and(|record| record.missed_relocation.contains(*host)) || is_relocated(input)
    };
    input
        .unreachable_hosts()
        .filter(has_missed)
        .cloned()
        .collect()
}

/// Returns the old addresses that new records keep: during a relocation those that are lost, and
/// otherwise those of hosts that are off, whose change of address is yet to come.
pub(crate) fn addresses_to_keep(
    input: PlanInput<'_>,
    is_stage_end: bool,
) -> BTreeMap<&HostName, &String> {
    if !is_relocated(input) {
        return earlier_addresses(input.cluster, input.shared())
            .filter(|(host, _)| !input.facts.contains_key(&host.name))
            .map(|(host, old)| (&host.name, old))
            .collect();
    }
    if is_stage_end {
        return BTreeMap::new();
    }
    input.state.lost_addresses.iter().collect()
}

/// Returns the DNS names that have left the inventory. The hosts must be queried whether they still
/// resolve these names.
#[must_use]
pub(crate) fn earlier_names(input: PlanInput<'_>) -> BTreeSet<String> {
    earlier_addresses(input.cluster, input.shared())
        .filter(|(_, old)| old.parse::<IpAddr>().is_err())
        .map(|(_, old)| old.clone())
        .collect()
}

/// Returns a note that a deploy must give the services new addresses; `None` if they are up to
/// date.
#[must_use]
pub(crate) fn pending_addresses_note(input: PlanInput<'_>) -> Option<Problem> {
    let cause = "hosts have new addresses, which the services do not know yet";
    let note = Problem::new(ErrorCode::ServiceUnreachable, cause)
        .with_help("run `sdtd deploy`; all data are kept");
    (is_relocated(input) || !input.state.lost_addresses.is_empty()).then_some(note)
}

/// Returns the warning that explains why a plan stops the whole cluster.
#[must_use]
pub(crate) fn relocation_warning(input: PlanInput<'_>) -> Problem {
    let mut lines = Vec::new();
    for (name, old) in &input.state.lost_addresses {
        let new = &input.cluster.hosts[name].address;
        lines.push(format!("{name}: {old} -> {new}"));
    }
    let cause = "hosts have new addresses, so all instances are stopped and started again";
    Problem::new(ErrorCode::ServiceInterrupted, cause)
        .with_log(lines)
        .with_help("all data are kept; afterwards, give your clients the new addresses")
}

/// Whether a plan stops the whole cluster because it is relocated. Only a deploy does that, and
/// warns of the interruption.
#[must_use]
pub fn is_relocation_plan(input: PlanInput<'_>, plan: &Plan) -> bool {
    let is_interruption = |warning: &Problem| warning.code == ErrorCode::ServiceInterrupted;
    is_relocated(input) && plan.warnings.iter().any(is_interruption)
}

/// Refuses to change the members of a relocated cluster, since that needs responsive services.
#[must_use]
pub fn relocation_refusal(input: PlanInput<'_>, placement: &Placement) -> Option<Problem> {
    let changes_members = !placement.resized.is_empty()
        || !input.options.instances_to_reinitialize.is_empty()
        || !hosts_being_replaced(input.cluster, input.state).is_empty();
    if !changes_members || !is_relocated(input) {
        return None;
    }

    let cause = "hosts have new addresses, and members can't be added, removed or replaced in the \
                 same run";
    let help = "first run `sdtd deploy` with nothing changed but the addresses; a host that has \
                lost its disk must be off meanwhile";
    Some(Problem::new(ErrorCode::OneChangeAtATime, cause).with_help(help))
}
