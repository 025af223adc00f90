//! Sizes the heaps that the inventory does not set: how instances share the memory of their host.
//!
//! 1. An instance gets its role's share of the host's memory, whatever else runs there.
//! 2. If the instances of a host need more memory than services may use, the heaps that sdtd chose
//!    shrink towards their roles' minimums, each by the same fraction of the difference. Heaps that
//!    the inventory sets are unchanged.
//!    Services may use a part of `memory:` or of what the host reports, whichever is less.
//! 3. If the instances still don't fit, the memory check refuses the plan ([`crate::check`]).
//!
//! So a heap changes, and an instance restarts, only where its host has no room for it. The cache
//! of a service without Java is sized by the same rules, and counts as its heap here.

use std::collections::BTreeMap;

use sdtd_catalog::Catalog;
use sdtd_facts::HostFacts;
use sdtd_inventory::Cluster;
use sdtd_model::id::{CpuArchitecture, HostName, InstanceId};

use super::Placement;

/// The percentage of a host's memory that is left to its system.
const SYSTEM_PERCENT: u64 = 15;

/// The largest heap, in MiB, that is chosen for 32-bit programs: memory-mapped indexes share their
/// 3 GiB address space. A role whose minimum is larger gets its minimum.
const MAX_HEAP_32_BIT_MB: u64 = 1024;

/// Reduced heaps are rounded down to a multiple of this many MiB, so that they don't change when a
/// kernel reports slightly less memory.
const HEAP_GRANULARITY_MB: u64 = 16;

/// Returns how much of a host's memory services may use, in MiB.
#[must_use]
pub(crate) fn usable_memory_mb(memory_mb: u64) -> u64 {
    memory_mb - memory_mb * SYSTEM_PERCENT / 100
}

/// Returns what a board reports if it is sold with `nominal_mb`, in MiB: its firmware and kernel
/// keep the rest. The figures are those of Raspberry Pis. Any other size is taken as measured.
#[must_use]
pub(crate) fn reported_memory_of_board(nominal_mb: u64) -> u64 {
    match nominal_mb {
        1024 => 906,
        2048 => 1845,
        4096 => 3790,
        8192 => 7810,
        other => other,
    }
}

/// An instance's heap size, and the size that it would have with enough memory, in MiB.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct HeapSize {
    /// The heap that the instance gets.
    pub mb: u64,
    /// The heap that the instance would get if its host had enough room.
    pub usual_mb: u64,
}

/// The heap sizes of instances, by instance.
#[derive(Debug, Clone, Default)]
pub struct HeapSizes(BTreeMap<InstanceId, HeapSize>);

/// The inventory, the catalog and the facts from which heap sizes are computed.
#[derive(Clone, Copy)]
pub struct HeapInput<'a> {
    /// The cluster that the inventory describes.
    pub cluster: &'a Cluster,
    /// The service descriptors, with the memory rules of roles.
    pub catalog: &'a Catalog,
    /// The facts of the hosts.
    pub facts: &'a BTreeMap<HostName, HostFacts>,
}

/// The memory that an instance needs, in MiB.
#[derive(Debug, Clone, Copy)]
struct HeapDemand {
    usual: u64,
    /// The minimum heap. It equals `usual` if the inventory sets the heap.
    minimum: u64,
    overhead: u64,
}

impl HeapSizes {
    /// Computes the heaps of all placed and leaving instances.
    #[must_use]
    pub fn new(input: HeapInput<'_>, placement: &Placement) -> Self {
        let mut heaps = BTreeMap::new();
        for host in input.cluster.hosts.keys() {
            // Leaving instances get the heaps that they have now, without the joining ones.
            let leaving: Vec<&InstanceId> = placement
                .leaving
                .iter()
                .map(|(id, _)| id)
                .filter(|id| &id.host == host)
                .collect();
            if !leaving.is_empty() {
                let staying = placement
                    .instances_on(host)
                    .filter(|id| !placement.joining.contains(*id));
                heaps.extend(input.share_memory(host, staying.chain(leaving)));
            }
            heaps.extend(input.share_memory(host, placement.instances_on(host)));
        }
        Self(heaps)
    }

    /// Returns the heap size of an instance; `None` if it has no heap or is not placed.
    #[must_use]
    pub fn get(&self, id: &InstanceId) -> Option<HeapSize> {
        self.0.get(id).copied()
    }
}

impl HeapInput<'_> {
    /// Returns the memory of a host in MiB: the inventory's value, else the value in the host's
    /// facts, else 1024.
    #[must_use]
    pub fn host_memory_mb(&self, host: &HostName) -> u64 {
        let given = self.cluster.hosts.get(host).and_then(|h| h.memory_mb);
        given
            .or_else(|| self.facts.get(host).map(|f| f.memory_mb))
            .unwrap_or(1024)
    }

    /// Returns the memory in MiB into which a host's instances must fit: no more than it reports.
    ///
    /// Shares are taken of [`Self::host_memory_mb`] instead, so that a heap for which there is room
    /// does not depend on what the firmware keeps.
    #[must_use]
    pub fn available_memory_mb(&self, host: &HostName) -> u64 {
        let reported = self.facts.get(host).map(|facts| facts.memory_mb);
        self.host_memory_mb(host).min(reported.unwrap_or(u64::MAX))
    }

    /// Returns an instance's heap on a host with enough memory; `None` if its role has no heap.
    #[must_use]
    pub fn usual_heap(&self, id: &InstanceId) -> Option<HeapSize> {
        let need = self.heap_demand(id).filter(|need| need.usual > 0)?;
        Some(HeapSize {
            mb: need.usual,
            usual_mb: need.usual,
        })
    }

    fn share_memory<'i>(
        &self,
        host: &HostName,
        ids: impl Iterator<Item = &'i InstanceId>,
    ) -> BTreeMap<InstanceId, HeapSize> {
        let needs: Vec<_> = ids
            .filter_map(|id| Some((id, self.heap_demand(id)?)))
            .collect();
        let overhead: u64 = needs.iter().map(|(_, need)| need.overhead).sum();
        let usual: u64 = needs.iter().map(|(_, need)| need.usual).sum();
        let minimum: u64 = needs.iter().map(|(_, need)| need.minimum).sum();
        let room = usable_memory_mb(self.available_memory_mb(host)).saturating_sub(overhead);

        let mut heaps = BTreeMap::new();
        for (id, need) in needs.iter().filter(|(_, need)| need.usual > 0) {
            let heap = HeapSize {
                mb: shrunk_heap(need, usual, minimum, room),
                usual_mb: need.usual,
            };
            heaps.insert((*id).clone(), heap);
        }
        heaps
    }

    /// Returns `None` if the instance's role declares no memory.
    fn heap_demand(&self, id: &InstanceId) -> Option<HeapDemand> {
        let service = self.cluster.services.get(&id.service)?;
        let memory = self.catalog.role_spec(&id.service, &id.role)?.memory?;
        let overhead = memory.overhead;
        let Some(rule) = memory.size_rule() else {
            return Some(HeapDemand {
                usual: 0,
                minimum: 0,
                overhead,
            });
        };

        if let Some((given, _)) = service.given_heap(&id.host, &id.role, rule) {
            return Some(HeapDemand {
                usual: given,
                minimum: given,
                overhead,
            });
        }

        let facts = self.facts.get(&id.host);
        let max = if facts.is_some_and(|facts| facts.arch == CpuArchitecture::Armhf) {
            MAX_HEAP_32_BIT_MB.clamp(rule.min, rule.max)
        } else {
            rule.max
        };
        // No role's heap is larger than the `heap:` of its service, unless it needs that.
        let host_heap = service.hosts.get(&id.host).and_then(|own| own.heap_mb);
        let max = host_heap
            .or(service.heap_mb)
            .map_or(max, |limit| limit.clamp(rule.min, max));
        let usual = (self.host_memory_mb(&id.host) * rule.percent / 100).clamp(rule.min, max);
        Some(HeapDemand {
            usual,
            minimum: rule.min,
            overhead,
        })
    }
}

/// Returns an instance's heap in MiB, by rule 2 at the top of this file. The sums cover all heaps
/// on the instance's host.
fn shrunk_heap(need: &HeapDemand, usual_sum: u64, minimum_sum: u64, room_mb: u64) -> u64 {
    if usual_sum <= room_mb || need.usual == need.minimum {
        return need.usual;
    }
    let part = (need.usual - need.minimum) * room_mb.saturating_sub(minimum_sum)
        / (usual_sum - minimum_sum).max(1);
    let heap = need.minimum + part;
    (heap - heap % HEAP_GRANULARITY_MB).max(need.minimum)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tests::setup::load_with_service;

    fn heaps(needs: &[(u64, u64)], room: u64) -> Vec<u64> {
        let needs = needs.iter().map(|(usual, minimum)| HeapDemand {
            usual: *usual,
            minimum: *minimum,
            overhead: 0,
        });
        let needs: Vec<HeapDemand> = needs.collect();
        let (usual, minimum) = (
            needs.iter().map(|need| need.usual).sum(),
            needs.iter().map(|need| need.minimum).sum(),
        );
        let heap = |need: &HeapDemand| shrunk_heap(need, usual, minimum, room);
        needs.iter().map(heap).collect()
    }

    #[test]
    fn heaps_shrink_to_fit_but_not_below_minimum() {
        let wanted = [(1024, 256), (512, 128), (64, 64)];
        assert_eq!(heaps(&wanted, 1600), [1024, 512, 64]);
        assert_eq!(heaps(&wanted, 5000), [1024, 512, 64]);
        // Each heap is halfway between its minimum and its usual size.
        assert_eq!(heaps(&wanted, 448 + 576), [640, 320, 64]);
        assert_eq!(heaps(&wanted, 448), [256, 128, 64]);
        assert_eq!(heaps(&wanted, 100), [256, 128, 64]);
        for room in 448..1700 {
            assert!(heaps(&wanted, room).iter().sum::<u64>() <= room, "{room}");
        }
    }

    #[test]
    fn a_32_bit_host_limits_a_heap_but_not_below_its_minimum() {
        for (min, max, expected) in [(256, 512, 512), (256, 4096, 1024), (1536, 4096, 1536)] {
            let descriptor = "{ title: Log, versions: { '1': {} }, \
                roles: { broker: { count: everywhere, run: { command: [/bin/log] }, \
                memory: { heap: { percent: 50, LIMITS }, overhead: 8 } } } }";
            let descriptor = descriptor.replace("LIMITS", &format!("min: {min}, max: {max}"));
            let text = "{ cluster: c, hosts: { a: a.local }, services: { log: {} } }";
            let (cluster, catalog) = load_with_service(text, "log", &descriptor);

            let id: InstanceId = "log.broker@a".parse().unwrap();
            let host_facts = HostFacts::bare("a", CpuArchitecture::Armhf, 4096);
            let facts = BTreeMap::from([(id.host.clone(), host_facts)]);
            let input = HeapInput {
                cluster: &cluster,
                catalog: &catalog,
                facts: &facts,
            };
            assert_eq!(input.usual_heap(&id).unwrap().mb, expected);
        }
    }
}
