//! Checks that a host has free ports and enough memory for the instances that are placed on it.

use sdtd_facts::{HostFacts, ListeningPort, UnitState};
use sdtd_inventory::{Host, HostConnection};
use sdtd_model::error_code::ErrorCode;
use sdtd_plan_model::MemoryBudget;

use crate::desired::DesiredInstance;
use crate::placement::heaps::usable_memory_mb;
use crate::render::context::RenderContext;
use crate::state::ClusterState;

use super::memory_budget::memory_budget;
use super::{CheckKind, HostCheck};

/// Checks the ports of a host's stopped instances. A host without instances gets no check.
pub(super) fn port_checks(
    context: &RenderContext<'_>,
    host: &Host,
    facts: &HostFacts,
    desired: &[DesiredInstance],
) -> Vec<HostCheck> {
    let mut taken = Vec::new();
    for instance in desired
        .iter()
        .filter(|instance| instance.member.id.host == host.name)
    {
        if !may_hold_ports(facts, &instance.member.unit) {
            taken.extend(taken_port_checks(context, host, facts, instance));
        }
    }

    let has_instances = context.placement.instances_on(&host.name).next().is_some();
    if taken.is_empty() && has_instances {
        return vec![HostCheck::pass(CheckKind::Ports, &host.name, "free")];
    }
    taken
}

/// Whether a unit may hold its ports: it runs or is still stopping, as right after an interrupted
/// restart.
fn may_hold_ports(facts: &HostFacts, unit: &str) -> bool {
    let unit = facts.units.get(unit);
    unit.is_some_and(|unit| unit.active || unit.state == UnitState::Deactivating)
}

/// Returns a failed check for each port of an instance on which another program listens.
fn taken_port_checks(
    context: &RenderContext<'_>,
    host: &Host,
    facts: &HostFacts,
    desired: &DesiredInstance,
) -> Vec<HostCheck> {
    let endpoints = context.cluster.balanced_endpoints(context.catalog);
    let mut checks = Vec::new();
    for (name, port) in &desired.member.ports {
        let Some(listener) = facts
            .listening
            .iter()
            .find(|listener| takes_port(listener, host, *port))
        else {
            continue;
        };
        let who = match (&listener.process, listener.pid) {
            (Some(name), Some(pid)) => format!("`{name}` (process {pid})"),
            _ => "another program".to_owned(),
        };
        let found = format!(
            "port {port} ({name} of {}) is taken by {who} on {}",
            desired.member.id, listener.address
        );

        // The inventory sets the port of an endpoint under the endpoint's own service.
        let (service, name) = match endpoints.iter().find(|endpoint| endpoint.title() == *name) {
            Some(endpoint) => (&endpoint.service.name, endpoint.name),
            None => (&desired.member.id.service, name.as_str()),
        };
        let help = format!(
            "stop that program, or give {service} another port: \
             `services: {{ {service}: {{ ports: {{ {name}: … }} }} }}`"
        );
        checks.push(
            HostCheck::pass(CheckKind::Ports, &host.name, found).fail(ErrorCode::PortTaken, help),
        );
    }
    checks
}

/// Whether a listener conflicts with a port. Services bind all addresses on a real host, but only
/// the host's own address on a local host.
fn takes_port(listener: &ListeningPort, host: &Host, port: u16) -> bool {
    let address = listener.address.trim_start_matches("::ffff:");
    let is_on_all = matches!(address, "0.0.0.0" | "::" | "*");
    let is_local = matches!(host.connection, HostConnection::Local { .. });
    listener.port == port && (is_on_all || !is_local || address == host.address)
}

/// Checks that a host has the memory that the inventory declares, and that the instances placed on
/// it fit, heaps included.
pub(super) fn memory_check(
    context: &RenderContext<'_>,
    host: &Host,
    facts: &HostFacts,
    desired: &[DesiredInstance],
) -> HostCheck {
    if let Some(refusal) = overstated_memory_check(host, facts) {
        return refusal;
    }

    let here = desired.iter().map(|instance| &instance.member.id);
    let budget = memory_budget(context, &host.name, here.filter(|id| id.host == host.name));

    let mut parts = Vec::new();
    for part in &budget.parts {
        let id = &part.instance;
        let key = context.catalog.memory_key(&id.service);
        parts.push(format!(
            "{}.{}: {key} {}M + {}M",
            id.service, id.role, part.heap_mb, part.overhead_mb
        ));
    }
    let list = if parts.is_empty() {
        String::new()
    } else {
        format!(" ({})", parts.join(", "))
    };

    let sum = budget.planned_mb;
    let room = budget.usable_mb;
    let total = budget.total_mb;
    let has_shrunk = budget.parts.iter().any(|part| part.usual_heap_mb.is_some());
    let least = if has_shrunk && sum > room {
        "at least "
    } else {
        ""
    };
    let found =
        format!("its instances need {least}{sum}M, and {room}M of its {total}M may be used{list}");

    let check = HostCheck::pass(CheckKind::Memory, &host.name, found);
    let help =
        "write a smaller `heap:` or `cache:`, place a service on fewer hosts, or use a larger host";
    if sum <= room {
        check
    } else if is_deployed_within_declared_memory(context.state, host, facts, &budget) {
        check.warn(ErrorCode::MemoryTooSmall, help)
    } else {
        check.fail(ErrorCode::MemoryTooSmall, help)
    }
}

/// Refuses a `memory:` that the host does not have; `None` if it has that much.
///
/// Each local host is compared with the whole machine. Their sum is not: `memory:` is only a limit,
/// of which most of them use a small part.
fn overstated_memory_check(host: &Host, facts: &HostFacts) -> Option<HostCheck> {
    let (declared, reported) = (host.memory_mb?, facts.memory_mb);
    if reported + max_reserved_mb(declared) >= declared {
        return None;
    }

    let (owner, help) = match host.connection {
        HostConnection::Local { .. } => (
            "this machine",
            format!("write this host's share of the {reported}M as its `memory:`"),
        ),
        HostConnection::Ssh { .. } => (
            "the host",
            format!("write `memory: {reported}M` for this host, or leave `memory:` out"),
        ),
    };
    let found = format!("its `memory:` is {declared}M, but {owner} has only {reported}M");
    let check = HostCheck::pass(CheckKind::Memory, &host.name, found);
    Some(check.fail(ErrorCode::MemoryTooSmall, help))
}

/// Returns how many MiB the firmware, the GPU and the kernel may keep of a machine's nominal size.
fn max_reserved_mb(nominal_mb: u64) -> u64 {
    128 + nominal_mb / 10
}

/// Whether a host runs these instances already, and they only take from its system's share what the
/// firmware keeps. A refusal would block each repair of a cluster that works.
fn is_deployed_within_declared_memory(
    state: &ClusterState,
    host: &Host,
    facts: &HostFacts,
    budget: &MemoryBudget,
) -> bool {
    let (Some(declared), Some(record)) = (host.memory_mb, state.records.get(&host.name)) else {
        return false;
    };
    let mut instances = budget.parts.iter().map(|part| &part.instance);
    instances.all(|id| record.placement.contains_key(id))
        && budget.planned_mb <= usable_memory_mb(declared).min(facts.memory_mb)
}
