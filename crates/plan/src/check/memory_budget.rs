//! How a plan uses the memory of each host, across all services.

use sdtd_model::id::{HostName, InstanceId};
use sdtd_plan_model::{MemoryBudget, MemoryDemand};

use crate::input::{PackageTrees, PlanInput};
use crate::placement::heaps::usable_memory_mb;
use crate::planning_context::{planned_placement, render_context};
use crate::render::context::RenderContext;

/// Returns how much of a host's memory these instances need.
pub fn memory_budget<'a>(
    context: &RenderContext<'_>,
    host: &HostName,
    ids: impl Iterator<Item = &'a InstanceId>,
) -> MemoryBudget {
    let mut parts = Vec::new();
    for id in ids {
        let role = context.catalog.role_spec(&id.service, &id.role);
        let Some(memory) = role.and_then(|role| role.memory) else {
            continue;
        };
        let heap = context.heap_size(id);
        parts.push(MemoryDemand {
            instance: id.clone(),
            heap_mb: heap.map_or(0, |heap| heap.mb),
            usual_heap_mb: heap
                .filter(|heap| heap.usual_mb > heap.mb)
                .map(|heap| heap.usual_mb),
            overhead_mb: memory.overhead,
        });
    }

    let total_mb = context.available_memory_mb(host);
    MemoryBudget {
        host: host.clone(),
        total_mb,
        usable_mb: usable_memory_mb(total_mb),
        planned_mb: parts.iter().map(|p| p.heap_mb + p.overhead_mb).sum(),
        parts,
    }
}

/// Returns the memory budget of each host that the inventory lists, with the planned instances.
#[must_use]
pub(crate) fn memory_budgets(context: &RenderContext<'_>) -> Vec<MemoryBudget> {
    let hosts = context.cluster.listed_hosts().map(|(host, _)| host);
    let budget_of_host = |host| memory_budget(context, host, context.placement.instances_on(host));
    hosts.map(budget_of_host).collect()
}

/// Returns the memory budget of each listed host as a deploy would plan it, without making a plan.
#[must_use]
pub fn planned_memory_budgets(input: PlanInput<'_>) -> Vec<MemoryBudget> {
    let placement = planned_placement(input);
    memory_budgets(&render_context(input, &placement, &PackageTrees::new()))
}
