//! Checks that a host has free ports and enough memory for the instances that are placed on it.

use sdtd_facts::{HostFacts, ListeningPort};
use sdtd_inventory::{Host, HostConnection};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;
use sdtd_plan_model::MemoryDemand;

use crate::desired::DesiredInstance;
use crate::memory_budget::memory_budget;
use crate::render_context::RenderContext;

use super::HostCheck;

/// Returns a failed check for each taken port of a host's stopped instances, else one pass; none without instances.
pub(super) fn port_checks(
    context: &RenderContext<'_>,
    host: &Host,
    facts: &HostFacts,
    desired: &[DesiredInstance],
) -> Vec<HostCheck> {
    let here = desired.iter().filter(|d| d.member.id.host == host.name);
    let taken = here
        .filter(|one| !may_hold_ports(facts, &one.member.unit))
        .flat_map(|one| taken_port_checks(context, host, facts, one));
    let taken: Vec<HostCheck> = taken.collect();
    if taken.is_empty() && !context.placement.instances_on(&host.name).any(|_| true) {
        return Vec::new();
    }
    if taken.is_empty() {
        return vec![HostCheck::pass("ports", &host.name, "free")];
    }
    taken
}

/// Whether a unit may hold its ports: it runs or is still stopping, as right after an interrupted restart.
fn may_hold_ports(facts: &HostFacts, unit: &str) -> bool {
    let unit = facts.units.get(unit);
    unit.is_some_and(|unit| unit.active || unit.state == "deactivating")
}

/// Returns a failed check for each port of an instance on which another program listens.
fn taken_port_checks(
    context: &RenderContext<'_>,
    host: &Host,
    facts: &HostFacts,
    desired: &DesiredInstance,
) -> Vec<HostCheck> {
    let endpoints = context.cluster.balanced_endpoints(context.catalog);
    let local = matches!(host.connection, HostConnection::Local { .. });
    let is_clashing = |listener: &&ListeningPort, port: u16| {
        let address = listener.address.trim_start_matches("::ffff:");
        let all = matches!(address, "0.0.0.0" | "::" | "*");
        listener.port == port && (all || !local || address == host.address)
    };
    let check_port = |(name, port): (&String, &u16)| {
        let listener = facts.listening.iter().find(|l| is_clashing(l, *port))?;
        let who = match (&listener.process, listener.pid) {
            (Some(name), Some(pid)) => format!("`{name}` (process {pid})"),
            _ => "another program".to_owned(),
        };
        let found = format!(
            "port {port} ({name} of {}) is taken by {who} on {}",
            desired.member.id, listener.address
        );
        // The inventory sets the port of an endpoint under the endpoint's own service.
        let mut endpoints = endpoints.iter();
        let endpoint = endpoints.find(|endpoint| endpoint.title() == *name);
        let (service, name) = match endpoint {
            Some(endpoint) => (&endpoint.service.name, endpoint.name),
            None => (&desired.member.id.service, name.as_str()),
        };
        Some(HostCheck::pass("ports", &host.name, found).fail(ErrorCode::PortTaken, format!(
            "stop that program, or give {service} another port: `services: {{ {service}: {{ ports: {{ {name}: … }} }} }}`"
        )))
    };
    desired.member.ports.iter().filter_map(check_port).collect()
}

/// Checks that the instances placed on a host fit into its memory, heaps included.
pub(super) fn memory_check(
    context: &RenderContext<'_>,
    host: &HostName,
    desired: &[DesiredInstance],
) -> HostCheck {
    let here = desired.iter().map(|one| &one.member.id);
    let budget = memory_budget(context, host, here.filter(|id| &id.host == host));
    let part = |part: &MemoryDemand| {
        let (id, heap, more) = (&part.instance, part.heap_mb, part.overhead_mb);
        let key = context.catalog.memory_key(&id.service);
        format!("{}.{}: {key} {heap}M + {more}M", id.service, id.role)
    };
    let parts: Vec<String> = budget.parts.iter().map(part).collect();
    let list = match parts.is_empty() {
        true => String::new(),
        false => format!(" ({})", parts.join(", ")),
    };
    let (sum, room, total) = (budget.planned_mb, budget.usable_mb, budget.total_mb);
    let has_shrunk = budget.parts.iter().any(|part| part.usual_heap_mb.is_some());
    let least = match has_shrunk && sum > room {
        true => "at least ",
        false => "",
    };
    let found =
        format!("its instances need {least}{sum}M, and {room}M of its {total}M may be used{list}");
    let check = HostCheck::pass("memory", host, found);
    if sum > room {
        return check.fail(
            ErrorCode::MemoryTooSmall,
            "write a smaller `heap:` or `cache:`, place a service on fewer hosts, or use a larger host",
        );
    }
    check
}
