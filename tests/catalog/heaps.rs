//! Heap sizes that the inventory does not set: instances share their host's memory, and a heap
//! changes only if it must.

use std::collections::BTreeMap;

use sdtd_plan::PlanError;
use sdtd_plan_model::Plan;

use crate::support::plans::{bare_plan, catalog, cluster};

const FULL_STACK: &str = "  zookeeper: { servers: 3 }
  kafka: { brokers: 3 }
  hdfs: { namenodes: 2, journalnodes: 3, datanodes: 4 }
  hbase: { masters: 2, regionservers: 3 }
  zeppelin: { servers: 2 }
  haproxy: { on: all }
";

fn plan_on_five_hosts(memory: &str, services: &str) -> Result<Plan, PlanError> {
    let hosts = (1..=5).map(|n| format!("  pi{n}: {{ address: 10.0.0.{n}, memory: {memory} }}\n"));
    let hosts: String = hosts.collect();
    let catalog = catalog();
    let text = format!("cluster: c\nhosts:\n{hosts}services:\n{services}");
    bare_plan(&cluster(&text, &catalog), &catalog, &BTreeMap::new())
}

/// Returns the heap of each instance, in MiB.
fn heaps(plan: &Plan) -> BTreeMap<String, u64> {
    let parts = plan.memory.iter().flat_map(|budget| &budget.parts);
    parts
        .map(|part| (part.instance.to_string(), part.heap_mb))
        .collect()
}

#[test]
fn heaps_shrink_so_that_the_full_stack_fits() {
    let plan = plan_on_five_hosts("4G", FULL_STACK).unwrap();
    let mut has_smaller_heaps = false;
    for budget in &plan.memory {
        assert!(budget.planned_mb <= budget.usable_mb, "{budget:?}");
        let is_smaller = budget.parts.iter().any(|part| part.usual_heap_mb.is_some());
        has_smaller_heaps |= is_smaller;
        // Heaps shrink only on hosts where the default sizes do not fit.
        let usual = |part: &sdtd_plan_model::MemoryDemand| {
            part.usual_heap_mb.unwrap_or(part.heap_mb) + part.overhead_mb
        };
        let wanted: u64 = budget.parts.iter().map(usual).sum();
        assert_eq!(is_smaller, wanted > budget.usable_mb, "{budget:?}");
    }
    assert!(
        has_smaller_heaps,
        "no heap was reduced, so nothing was tested"
    );
    assert!(sdtd_plan::memory_text(&plan).contains("heaps reduced to fit: "));
}

#[test]
fn a_cluster_that_does_not_fit_with_minimum_heaps_is_refused() {
    let error = plan_on_five_hosts("1G", FULL_STACK).unwrap_err();
    let text = error.to_string();
    assert!(text.contains("need at least "), "{text}");
}

#[test]
fn adding_a_service_that_fits_changes_no_heap() {
    let kafka =
        "  zookeeper: { servers: [pi1, pi2, pi3] }\n  kafka: { brokers: [pi1, pi2, pi3] }\n";
    let before = heaps(&plan_on_five_hosts("4G", kafka).unwrap());
    let more = format!("{kafka}  zeppelin: {{ servers: [pi1] }}\n");
    let mut after = heaps(&plan_on_five_hosts("4G", &more).unwrap());
    after.retain(|instance, _| !instance.starts_with("zeppelin"));
    assert_eq!(before, after);
}

#[test]
fn the_order_of_services_changes_no_heap() {
    let services = [
        "  zookeeper: { servers: [pi1, pi2, pi3] }\n",
        "  hdfs: { namenodes: [pi1], datanodes: [pi1, pi2, pi3] }\n",
        "  hbase: { masters: [pi1], regionservers: [pi1, pi2, pi3] }\n",
        "  kafka: { brokers: [pi1, pi2, pi3] }\n",
        "  zeppelin: { servers: [pi1] }\n",
    ];
    let forwards = plan_on_five_hosts("3G", &services.concat()).unwrap();
    let backwards: String = services.into_iter().rev().collect();
    let backwards = plan_on_five_hosts("3G", &backwards).unwrap();
    assert_eq!(heaps(&forwards), heaps(&backwards));
}
