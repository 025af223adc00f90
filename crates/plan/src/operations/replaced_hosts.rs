//! Keeps replaced hosts from running what their replacement runs: their units may be started at boot.

use sdtd_plan_model::UnitChange;

use crate::compare::StepCollector;

use super::stage_context::StageContext;
use super::{Dependency, FoundOperations, Operation, OperationKind};

/// Seconds in which the replaced instances have to stop.
const WITHIN: u64 = 30;

/// Adds the operation that stops and disables the units on replaced hosts which are reachable again.
pub fn push_replaced_host_shutdown(stage: &StageContext<'_>, found: &mut FoundOperations) {
    let cluster = stage.context.cluster;
    let replaced = cluster.leaving_hosts();
    let replaced = replaced.filter(|(name, _)| cluster.replaced.contains_key(*name));
    let mut batches = Vec::new();
    for (name, _) in replaced {
        let mut steps = StepCollector::default();
        let facts = stage.context.facts.get(name);
        if let Some((facts, record)) = facts.and_then(|facts| Some((facts, facts.record.as_ref()?)))
        {
            let is_on = |unit: &&String| {
                let unit = facts.units.get(*unit);
                unit.is_some_and(|unit| unit.active || unit.enabled)
            };
            for unit in record.units.iter().filter(is_on) {
                steps.add_unit_change(unit, UnitChange::Disable, WITHIN);
            }
        }
        if let Some(mut batch) = found.batch_on(name, steps) {
            batch.because = vec!["another host has taken over its instances".to_owned()];
            batches.push(batch);
        }
    }
    let kind = OperationKind::SwitchOffReplacedHosts;
    let title = "disable replaced instances";
    found.push(
        Operation::on_hosts(kind, title, batches).after_on_host([Dependency::HostPreparation]),
    );
}
