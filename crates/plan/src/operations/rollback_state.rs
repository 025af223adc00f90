//! Keeps on each host the state to which a rollback returns.

use std::collections::BTreeMap;

use sdtd_model::id::HostName;
use sdtd_plan_model::Batch;

use crate::desired::compare::StepCollector;
use crate::state::previous::PreviousHostState;

use super::host_preparation::set_state_file;
use super::stage_context::StageContext;
use super::{Dependency, FoundOperations, Operation, OperationKind};

/// Adds the operation that writes each host's `previous` state, unless it has that already.
pub(crate) fn push_rollback_state_saving(
    stage: &StageContext<'_>,
    previous: &BTreeMap<HostName, PreviousHostState>,
    found: &mut FoundOperations,
) {
    let mut batches = Vec::new();
    for (name, paths, facts) in stage.context.asked_hosts() {
        let Some(state) = previous.get(name) else {
            continue;
        };

        let mut steps = StepCollector::default();
        set_state_file(
            &mut steps,
            &paths,
            facts,
            Some(state).filter(|state| !state.is_empty()),
        );
        batches.extend(found.batch_on(name, steps));
    }

    let kind = if previous.values().any(PreviousHostState::adds_services) {
        OperationKind::SaveAddedServices
    } else {
        OperationKind::UpdateRollbackState
    };
    push_rollback_state_update(kind, "save the state for a rollback", batches, found);
}

/// Adds the operation that deletes the saved states, for a change that can't be rolled back.
pub(crate) fn push_rollback_state_removal(stage: &StageContext<'_>, found: &mut FoundOperations) {
    let mut batches = Vec::new();
    for (name, paths, facts) in stage.context.asked_hosts() {
        let mut steps = StepCollector::default();
        set_state_file::<PreviousHostState>(&mut steps, &paths, facts, None);
        batches.extend(found.batch_on(name, steps));
    }
    push_rollback_state_update(
        OperationKind::UpdateRollbackState,
        "remove the saved state: this change can't be rolled back",
        batches,
        found,
    );
}

fn push_rollback_state_update(
    kind: OperationKind,
    title: &str,
    batches: Vec<Batch>,
    found: &mut FoundOperations,
) {
    let operation = Operation::on_hosts(kind, title, batches);
    found.push(operation.after_on_host([Dependency::HostPreparation]));
}
