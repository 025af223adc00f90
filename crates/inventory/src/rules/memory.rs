//! Rules about memory: heaps must fit into the hosts whose memory the inventory gives.

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::MemorySpec;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{HostName, RoleName};

use super::placed_role::{possible_hosts, roles_with_placement};
use crate::diagnostics::finding::Finding;
use crate::model::cluster::{Cluster, Host, RolePlacement, Service};
use crate::yaml::tree::{SourceSpan, YamlNode};

/// The memory that an instance uses on a host, in MiB.
struct MemoryShare<'a> {
    service: &'a Service,
    /// The inventory key for `heap`: `heap` or `cache`.
    key: &'static str,
    heap: u64,
    overhead: u64,
    /// Where the inventory sets the heap, if it does.
    given: Option<SourceSpan>,
}

/// A role whose descriptor states how much memory it needs.
struct RoleWithMemory<'a> {
    service: &'a Service,
    name: &'a RoleName,
    placement: &'a RolePlacement,
    needs: MemorySpec,
    max_per_host: u16,
}

/// Reports heaps that alone or together exceed a host's `memory:`, and services for which too few
/// hosts have room. Hosts without `memory:` are not checked.
pub(super) fn check_memory(
    cluster: &Cluster,
    root: &YamlNode,
    catalog: &Catalog,
    findings: &mut Vec<Finding>,
) {
    let mut reported = Vec::new();
    for host in cluster.hosts.values() {
        let Some(memory) = host.memory_mb else {
            continue;
        };
        let shares = memory_shares(cluster, host, root, catalog);
        let memory_span = root.span_to_show(&["hosts", host.name.as_str(), "memory"]);

        // A service's `heap:` is reported once, however many hosts it is too large for.
        let mut one_is_too_large = false;
        for share in &shares {
            let Some(span) = share.given.filter(|_| share.heap + share.overhead > memory) else {
                continue;
            };
            one_is_too_large = true;
            if !reported.contains(&span) {
                reported.push(span);
                findings.push(heap_too_large(share, host, span, memory_span));
            }
        }

        let sum: u64 = shares.iter().map(|share| share.heap + share.overhead).sum();
        if sum > memory && !one_is_too_large {
            findings.push(heaps_too_large(&shares, host, sum, memory_span));
        }
    }

    check_chosen_hosts(cluster, root, catalog, findings);
}

/// Returns the memory of each instance that certainly runs on a host.
fn memory_shares<'a>(
    cluster: &'a Cluster,
    host: &Host,
    root: &YamlNode,
    catalog: &'a Catalog,
) -> Vec<MemoryShare<'a>> {
    let mut shares = Vec::new();
    for role in roles_with_memory(cluster, catalog) {
        let (certain_hosts, _) = possible_hosts(role.placement, &cluster.hosts);
        if certain_hosts.contains(&&host.name) {
            let instance_count = match role.placement {
                RolePlacement::Hosts(_) => usize::from(role.max_per_host),
                RolePlacement::Count(n) => usize::from(*n) / cluster.hosts.len().max(1),
            };
            let share = || memory_share(&role, &host.name, root, catalog);
            shares.extend(std::iter::repeat_with(share).take(instance_count.max(1)));
        }
    }
    shares
}

fn roles_with_memory<'a>(cluster: &'a Cluster, catalog: &'a Catalog) -> Vec<RoleWithMemory<'a>> {
    let mut all = Vec::new();
    for service in cluster.services.values() {
        for (name, role, placement) in roles_with_placement(service, catalog) {
            all.extend(role.memory.map(|needs| RoleWithMemory {
                service,
                name,
                placement,
                needs,
                max_per_host: role.max_per_host(service.per_host),
            }));
        }
    }
    all
}

/// Returns an instance's overhead and heap on a host: the inventory's heap if the role accepts one,
/// else the minimum.
fn memory_share<'a>(
    role: &RoleWithMemory<'a>,
    host: &HostName,
    root: &YamlNode,
    catalog: &Catalog,
) -> MemoryShare<'a> {
    let service = role.service;
    let needs = role.needs;
    let key = catalog.memory_key(&service.name);
    let name = service.name.as_str();
    let rule = needs.size_rule();
    let (heap, given) = match rule.and_then(|rule| service.given_heap(host, role.name, rule)) {
        Some((heap, keys)) => {
            let path = [&["services", name], &keys[..], &[key]].concat();
            (heap, Some(root.span_to_show(&path)))
        }
        // A heap that the inventory does not set can shrink to its minimum.
        None => (rule.map_or(0, |rule| rule.min), None),
    };
    MemoryShare {
        service,
        key,
        heap,
        overhead: needs.overhead,
        given,
    }
}

fn heap_too_large(
    share: &MemoryShare<'_>,
    host: &Host,
    span: SourceSpan,
    memory_span: SourceSpan,
) -> Finding {
    let memory = host.memory_mb.unwrap_or_default();
    let (name, key) = (&share.service.name, share.key);
    let cause = format!(
        "a {key} of {}M and {}M for the rest of `{name}` do not fit into the {memory}M of host `{}`",
        share.heap, share.overhead, host.name
    );
    let max_heap = memory.saturating_sub(share.overhead);
    let help = if max_heap >= 16 {
        format!("write at most {max_heap}M; half of that leaves room for other services")
    } else {
        "use a host with more memory".to_owned()
    };
    Finding::error(ErrorCode::HeapTooLarge, span, cause)
        .with_related(memory_span, "its memory")
        .with_help(help)
}

/// Creates the error for heaps that together exceed a host's memory. It points at the largest
/// explicitly set heap, or else at `memory:`.
fn heaps_too_large(
    shares: &[MemoryShare<'_>],
    host: &Host,
    sum: u64,
    memory_span: SourceSpan,
) -> Finding {
    let memory = host.memory_mb.unwrap_or_default();
    let parts = shares
        .iter()
        .filter(|share| share.heap + share.overhead > 0);
    let parts: Vec<_> = parts
        .map(|share| format!("{} {}M", share.service.name, share.heap + share.overhead))
        .collect();
    let cause = format!(
        "the services on host `{}` need at least {sum}M ({}), but it has {memory}M",
        host.name,
        parts.join(", ")
    );

    let largest = shares
        .iter()
        .filter(|share| share.given.is_some())
        .max_by_key(|share| share.heap);
    match largest.and_then(|share| Some((share.given?, share.key))) {
        Some((span, key)) => Finding::error(ErrorCode::HeapTooLarge, span, cause)
            .with_related(memory_span, "its memory")
            .with_help(format!(
                "write a smaller `{key}:`, or place fewer services on this host"
            )),
        None => Finding::error(ErrorCode::HeapTooLarge, memory_span, cause).with_help(
            "write a smaller `heap:` for the services, or place fewer of them on this host",
        ),
    }
}

/// Reports a service's `heap:` if too few hosts have memory for it, for roles whose hosts sdtd
/// chooses itself.
fn check_chosen_hosts(
    cluster: &Cluster,
    root: &YamlNode,
    catalog: &Catalog,
    findings: &mut Vec<Finding>,
) {
    for role in roles_with_memory(cluster, catalog) {
        let service = role.service;
        let RolePlacement::Count(n) = role.placement else {
            continue;
        };
        if usize::from(*n) >= cluster.hosts.len() || service.heap_mb.is_none() {
            continue;
        }

        let fits = |host: &&Host| {
            let Some(memory) = host.memory_mb else {
                return true;
            };
            let share = memory_share(&role, &host.name, root, catalog);
            share.heap + share.overhead <= memory
        };
        let room = cluster.hosts.values().filter(fits).count();
        if room < usize::from(*n) {
            let key = catalog.memory_key(&service.name);
            let span = root.span_to_show(&["services", service.name.as_str(), key]);
            let cause = format!(
                "`{}` needs {n} hosts, but only {room} have enough memory for its {key}",
                service.name
            );
            findings.push(
                Finding::error(ErrorCode::HeapTooLarge, span, cause).with_help(format!(
                    "write a smaller `{key}:`, or add hosts with more memory"
                )),
            );
        }
    }
}
