//! Disables the units on replaced hosts, which would otherwise start at boot and duplicate the
//! instances on their replacements.

use sdtd_facts::RecordClaim;
use sdtd_plan_model::UnitChange;

use crate::desired::compare::StepCollector;

use super::stage_context::StageContext;
use super::{Dependency, FoundOperations, Operation, OperationKind};

/// The stop timeout of replaced instances, in seconds.
const STOP_TIMEOUT: u64 = 30;

/// Adds the operation that disables the units on replaced hosts which are reachable again.
pub(crate) fn push_replaced_host_shutdown(stage: &StageContext<'_>, found: &mut FoundOperations) {
    let cluster = stage.context.cluster;
    let mut batches = Vec::new();
    for (name, _) in cluster.leaving_hosts() {
        let facts = stage.context.facts.get(name);
        let Some(facts) = facts.filter(|_| cluster.replaced.contains_key(name)) else {
            continue;
        };

        let mut steps = StepCollector::default();
        for unit in facts.record.iter().flat_map(RecordClaim::units) {
            let state = facts.units.get(unit);
            if state.is_some_and(|state| state.active || state.enabled) {
                steps.add_unit_change(unit, UnitChange::Disable, STOP_TIMEOUT);
            }
        }
        if let Some(mut batch) = found.batch_on(name, steps) {
            batch.because = vec!["another host has taken over its instances".to_owned()];
            batches.push(batch);
        }
    }

    let kind = OperationKind::SwitchOffReplacedHosts;
    let operation = Operation::on_hosts(kind, "disable replaced instances", batches);
    found.push(operation.after_on_host([Dependency::HostPreparation]));
}
