//! Heaps that the inventory does not set: they share what their host has, and change only where they must.

use std::collections::BTreeMap;

use sdtd_plan::PlanError;
use sdtd_plan_model::Plan;

use crate::setup::{bare_plan, catalog, cluster};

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

/// The heap of each instance.
fn heaps(plan: &Plan) -> BTreeMap<String, u64> {
    let parts = plan.memory.iter().flat_map(|budget| &budget.parts);
    parts
        .map(|part| (part.instance.to_string(), part.heap_mb))
        .collect()
}

#[test]
fn the_full_stack_fits_on_hosts_that_could_not_take_every_usual_heap() {
    let plan = plan_on_five_hosts("4G", FULL_STACK).expect("it fits");
    let mut has_smaller_heaps = false;
    for budget in &plan.memory {
        assert!(budget.planned_mb <= budget.usable_mb, "{budget:?}");
        let is_smaller = budget.parts.iter().any(|part| part.usual_heap_mb.is_some());
        has_smaller_heaps |= is_smaller;
        // No host gives more away than it has to.
        let usual = |part: &sdtd_plan_model::MemoryDemand| {
            part.usual_heap_mb.unwrap_or(part.heap_mb) + part.overhead_mb
        };
        let wanted: u64 = budget.parts.iter().map(usual).sum();
        assert_eq!(is_smaller, wanted > budget.usable_mb, "{budget:?}");
    }
    assert!(has_smaller_heaps, "the test has lost its point");
    assert!(sdtd_plan::plan_text::memory_text(&plan).contains("heaps reduced to fit: "));
}

#[test]
fn what_can_not_work_with_the_least_heaps_is_refused() {
    let error = plan_on_five_hosts("1G", FULL_STACK).expect_err("it does not fit");
    let text = error.to_string();
    assert!(text.contains("need at least "), "{text}");
}

#[test]
fn heaps_stay_as_they_are_where_a_service_is_added_that_fits() {
    let kafka =
        "  zookeeper: { servers: [pi1, pi2, pi3] }\n  kafka: { brokers: [pi1, pi2, pi3] }\n";
    let before = heaps(&plan_on_five_hosts("4G", kafka).expect("it fits"));
    let more = format!("{kafka}  zeppelin: {{ servers: [pi1] }}\n");
    let mut after = heaps(&plan_on_five_hosts("4G", &more).expect("it fits"));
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
    let forwards = plan_on_five_hosts("3G", &services.concat()).expect("it fits");
    let backwards: String = services.into_iter().rev().collect();
    let backwards = plan_on_five_hosts("3G", &backwards).expect("it fits");
    assert_eq!(heaps(&forwards), heaps(&backwards));
}
