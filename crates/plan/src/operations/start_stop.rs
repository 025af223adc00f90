//! The operations of `sdtd start`, `stop` and `restart`.
//!
//! 1. Roles start in dependency order; each role is ready before the next starts.
//! 2. Roles stop in the reverse order, all members of a role concurrently and without gates.
//! 3. A restart first starts the stopped instances, since gates require the other members to be
//!    healthy. Then it restarts the instances that were running, behind the same gates as a deploy.
//!    Unlike a deploy, it also does so beside a member whose host is off.

use tracing::debug;

use sdtd_facts::HostFacts;
use sdtd_facts::RecordClaim;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan_model::{Batch, ClusterView, InstanceView, Plan, RoleView, UnitChange, Wave};

use crate::input::PlanInput;
use crate::view::cluster_view::cluster_view;

use super::command_plan::{
    instance_batch, operation_in_turn, plan_of_operations, role_wave, unit_step,
};
use super::drain::InstanceDrain;
use super::restart_gates::RestartGates;
use super::{FoundOperations, OperationKind};

/// The instances that a command applies to: those of the named services, roles, instances or hosts.
/// An empty selection includes all instances.
#[derive(Debug, Clone, Default)]
pub struct InstanceSelection(pub Vec<String>);

impl InstanceSelection {
    /// Whether the selection includes an instance.
    #[must_use]
    pub fn includes(&self, member: &InstanceView) -> bool {
        let id = &member.id;
        let names = [
            id.service.to_string(),
            format!("{}.{}", id.service, id.role),
            id.to_string(),
            id.host.to_string(),
        ];
        self.0.is_empty() || self.0.iter().any(|name| names.contains(name))
    }

    /// Returns the first name that selects no instance of the cluster.
    #[must_use]
    pub fn first_unknown(&self, view: &ClusterView) -> Option<&str> {
        for name in &self.0 {
            let selection = Self(vec![name.clone()]);
            if !view.members.iter().any(|member| selection.includes(member)) {
                return Some(name);
            }
        }
        None
    }
}

/// Plans to stop the selected instances that run.
#[must_use]
pub fn plan_stop(input: PlanInput<'_>, selection: &InstanceSelection) -> Plan {
    let view = cluster_view(input);
    let mut found = FoundOperations::default();
    push_stops(input, &view, selection, &mut found);
    let mut plan = plan_of_operations(input, view, found);
    // Whoever stops everything knows what clients lose.
    if !selection.0.is_empty() {
        let roles = plan.view.roles.iter();
        let losses = roles.filter_map(|role| describe_loss(input, &plan.view, role, selection));
        plan.warnings.extend(Vec::from_iter(losses));
    }
    plan
}

/// Warns if a role works now, and no longer does once the selected instances have stopped.
fn describe_loss(
    input: PlanInput<'_>,
    view: &ClusterView,
    role: &RoleView,
    selection: &InstanceSelection,
) -> Option<Problem> {
    let members = || view.members_of_role(&role.role);
    let running = || members().filter(|member| is_running(input, member));
    let total = members().count();
    let needed = if role.needs_majority {
        total / 2 + 1
    } else {
        1
    };
    let left = running()
        .filter(|member| !selection.includes(member))
        .count();
    if running().count() < needed || left >= needed {
        return None;
    }

    let name = &role.role;
    let cause = match left {
        0 => format!("no instance of {name} runs afterwards, so its clients can't use it"),
        _ => format!(
            "{name} loses its majority (quorum): {left} of {total} members run afterwards, so its clients wait"
        ),
    };
    let problem = Problem::new(ErrorCode::ServiceInterrupted, cause);
    Some(problem.with_help("`sdtd start` brings it back"))
}

/// Plans to start the selected instances that do not run.
#[must_use]
pub fn plan_start(input: PlanInput<'_>, selection: &InstanceSelection) -> Plan {
    let view = cluster_view(input);
    let mut found = FoundOperations::default();
    push_starts(input, &view, selection, &mut found);
    plan_of_operations(input, view, found)
}

/// Plans to start the selected instances that are stopped, and a rolling restart of the others.
#[must_use]
pub fn plan_restart(input: PlanInput<'_>, selection: &InstanceSelection) -> Plan {
    let view = cluster_view(input);
    let mut found = FoundOperations::default();
    push_starts(input, &view, selection, &mut found);
    push_restarts(input, &view, selection, &mut found);
    plan_of_operations(input, view, found)
}

pub(super) fn push_stops(
    input: PlanInput<'_>,
    view: &ClusterView,
    selection: &InstanceSelection,
    found: &mut FoundOperations,
) {
    for (position, role) in view.roles.iter().rev().enumerate() {
        let mut batches = Vec::new();
        for member in view.members_of_role(&role.role) {
            if !selection.includes(member) {
                continue;
            }
            if !is_running(input, member) {
                debug!(instance = %member.id, "no stop: it is not known to run");
                continue;
            }
            let stop = unit_step(member, UnitChange::Stop, role.stop_within);
            batches.push(instance_batch(member, "it is running", vec![stop]));
        }

        let wave = role_wave(format!("stop {}", role.role), &role.role, batches);
        found.push(operation_in_turn(
            OperationKind::StopInstances,
            position,
            wave,
        ));
    }
}

fn push_starts(
    input: PlanInput<'_>,
    view: &ClusterView,
    selection: &InstanceSelection,
    found: &mut FoundOperations,
) {
    for (position, role) in view.roles.iter().enumerate() {
        let batches = view
            .members_of_role(&role.role)
            .filter(|member| selection.includes(member) && !is_running(input, member))
            .filter(|member| view.is_host_reachable(member))
            .map(|member| start_batch(input, role, member))
            .collect();
        let wave = Wave {
            ready: role.ready.clone(),
            within: role.ready_within,
            ..role_wave(format!("start {}", role.role), &role.role, batches)
        };
        found.push(operation_in_turn(
            OperationKind::StartInstances,
            position,
            wave,
        ));
    }
}

fn start_batch(input: PlanInput<'_>, role: &RoleView, member: &InstanceView) -> Batch {
    let mut steps = vec![unit_step(member, UnitChange::Start, role.stop_within)];

    // An interrupted restart or maintenance may have left the instance drained.
    if let Some(drain) = InstanceDrain::for_instance(input.cluster, input.catalog, member)
        && let Some(facts) = input.facts.get(&member.id.host)
        && drain.is_drained(facts)
    {
        steps.extend(drain.refill_steps());
    }
    instance_batch(member, "it is not running", steps)
}

fn push_restarts(
    input: PlanInput<'_>,
    view: &ClusterView,
    selection: &InstanceSelection,
    found: &mut FoundOperations,
) {
    for (position, role) in view.roles.iter().enumerate() {
        let Some(spec) = input.catalog.role_spec(&role.role.service, &role.role.role) else {
            continue;
        };
        let batches = view
            .members_of_role(&role.role)
            .filter(|member| selection.includes(member) && is_running(input, member))
            .map(|member| restart_batch(input, role, member))
            .collect();

        let wave = role_wave(format!("restart {}", role.role), &role.role, batches);
        let gates = RestartGates::new(&role.role, spec, &input.options.roll_options);
        let wave = gates.rolling_restart_of_reachable(wave, view, input.options.accepts_outage);
        found.push(operation_in_turn(
            OperationKind::RestartOnRequest,
            position,
            wave,
        ));
    }
}

fn restart_batch(input: PlanInput<'_>, role: &RoleView, member: &InstanceView) -> Batch {
    let restart = unit_step(member, UnitChange::Restart, role.stop_within);
    let steps = match InstanceDrain::for_instance(input.cluster, input.catalog, member) {
        Some(drain) => drain.around_restart(restart),
        None => vec![restart],
    };
    instance_batch(member, "a restart was requested", steps)
}

/// Whether the unit of an instance runs and belongs to this cluster.
fn is_running(input: PlanInput<'_>, member: &InstanceView) -> bool {
    let Some(facts) = input.facts.get(&member.id.host) else {
        return false;
    };
    facts.is_unit_running(&member.unit) && cluster_units(facts).any(|unit| unit == &member.unit)
}

/// Returns the cluster's units on a host, except those that another cluster has taken over.
pub(super) fn cluster_units(facts: &HostFacts) -> impl Iterator<Item = &String> {
    let units = facts.record.iter().flat_map(RecordClaim::units);
    units.filter(|unit| {
        !facts
            .neighbours
            .values()
            .any(|other| other.units.contains(*unit))
    })
}
