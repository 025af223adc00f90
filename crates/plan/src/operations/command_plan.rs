//! Code shared by the plans of `start`, `stop`, `restart`, `maintain`, `destroy` and
//! `check --apply`.
//!
//! These commands are imperative: they do not converge on the inventory. So they compare no files,
//! and have no stages. Their operations go through the same scheduler as those of a deploy, but run
//! strictly in sequence.

use sdtd_plan_model::{Batch, ClusterView, InstanceView, Plan, RoleRef, Step, UnitChange, Wave};

use crate::input::PlanInput;
use crate::input::plan_basis::plan_basis;

use super::schedule::schedule;
use super::{Dependency, FoundOperations, Operation, OperationKind};

/// Schedules the operations of a command, and returns them as a plan.
pub(super) fn plan_of_operations(
    input: PlanInput<'_>,
    view: ClusterView,
    found: FoundOperations,
) -> Plan {
    let waves = schedule(found.operations, input.facts);
    Plan::new(plan_basis(input), view, waves)
}

/// Creates an operation that waits for the previous operation. `position` orders the operations
/// within a section.
pub(super) fn operation_in_turn(kind: OperationKind, position: usize, wave: Wave) -> Operation {
    Operation {
        position: [position, 0],
        ..Operation::new(kind, wave).after([Dependency::Previous])
    }
}

/// Creates a wave for instances of one role, without gates.
pub(super) fn role_wave(title: String, role: &RoleRef, batches: Vec<Batch>) -> Wave {
    Wave {
        title,
        role: Some(role.clone()),
        batches,
        ..Wave::default()
    }
}

pub(super) fn instance_batch(member: &InstanceView, because: &str, steps: Vec<Step>) -> Batch {
    Batch {
        host: member.id.host.clone(),
        instance: Some(member.id.clone()),
        because: vec![because.to_owned()],
        steps,
    }
}

/// Returns the step that changes an instance's unit. Stopping may take `within` seconds.
pub(super) fn unit_step(member: &InstanceView, to: UnitChange, within: u64) -> Step {
    Step::Unit {
        unit: member.unit.clone(),
        to,
        within,
    }
}
