//! The operations of `sdtd maintain`: a host's instances stop before the user's command, and start
//! after it.
//!
//! 1. The gates of all roles on the host are checked first, so that nothing stops on a host that
//!    can't go down as a whole.
//! 2. The instances drain and stop one after another, dependents first, each behind its gate again.
//! 3. After the command they start in order. The host is done when all gates hold again.

use sdtd_model::id::HostName;
use sdtd_plan_model::{Batch, ClusterView, InstanceView, Plan, RoleView, UnitChange, Wave};

use crate::input::PlanInput;
use crate::input::plan_basis::plan_basis;
use crate::view::cluster_view::cluster_view;

use super::command_plan::{
    instance_batch, operation_in_turn, plan_of_operations, role_wave, unit_step,
};
use super::drain::InstanceDrain;
use super::restart_gates::RestartGates;
use super::schedule::append_waves;
use super::{FoundOperations, OperationKind};

const MAINTENANCE_REASON: &str = "its host is in maintenance";

/// Plans to drain and stop all instances on a host.
#[must_use]
pub fn plan_stop_host(input: PlanInput<'_>, host: &HostName) -> Plan {
    let view = cluster_view(input);
    let mut found = FoundOperations::default();
    for (position, role) in view.roles.iter().enumerate() {
        let Some(spec) = input.catalog.role_spec(&role.role.service, &role.role.role) else {
            continue;
        };
        let gates = RestartGates::for_maintenance(&role.role, spec);

        let title = format!("check that {} is healthy before {host}", role.role);
        let check = gates.behind_gate(wave_without_steps(title, &view, role, host));
        found.push(operation_in_turn(
            OperationKind::CheckGates,
            position,
            check,
        ));

        let title = format!("stop {} on {host}", role.role);
        let batches = members_on(&view, role, host).map(|member| stop_batch(input, role, member));
        let stop = gates.behind_gate(role_wave(title, &role.role, batches.collect()));
        let from_the_end = view.roles.len() - position;
        found.push(operation_in_turn(
            OperationKind::StopInstances,
            from_the_end,
            stop,
        ));
    }
    plan_of_operations(input, view, found)
}

/// Plans to stop several hosts, one after another. The plan only serves to predict the outage.
#[must_use]
pub fn plan_stops(input: PlanInput<'_>, hosts: &[HostName]) -> Plan {
    let mut waves = Vec::new();
    for host in hosts {
        append_waves(&mut waves, plan_stop_host(input, host).waves);
    }
    Plan::new(plan_basis(input), cluster_view(input), waves)
}

/// Plans to start all instances on a host, and to wait until their roles are healthy.
///
/// The drivers' post-restart actions follow, such as the election of preferred leaders.
#[must_use]
pub fn plan_start_host(input: PlanInput<'_>, host: &HostName) -> Plan {
    let view = cluster_view(input);
    let mut found = FoundOperations::default();
    for (position, role) in view.roles.iter().enumerate() {
        let Some(spec) = input.catalog.role_spec(&role.role.service, &role.role.role) else {
            continue;
        };
        let gates = RestartGates::for_maintenance(&role.role, spec);

        let title = format!("start {} on {host}", role.role);
        let batches = members_on(&view, role, host).map(|member| start_batch(input, role, member));
        let start = gates.until_ready(role_wave(title, &role.role, batches.collect()));
        found.push(operation_in_turn(
            OperationKind::StartInstances,
            position,
            start,
        ));

        let title = format!("wait until {} is healthy with {host}", role.role);
        let wait = gates.behind_gate(wave_without_steps(title, &view, role, host));
        let wait = gates.with_action_after_restart(wait);
        found.push(operation_in_turn(
            OperationKind::WaitUntilHealthy,
            position,
            wait,
        ));
    }
    plan_of_operations(input, view, found)
}

fn members_on<'a>(
    view: &'a ClusterView,
    role: &'a RoleView,
    host: &'a HostName,
) -> impl Iterator<Item = &'a InstanceView> {
    view.members_of_role(&role.role)
        .filter(move |member| &member.id.host == host)
}

/// Gates are probed before each batch. So a wave that only checks them still needs a batch for each
/// instance.
fn wave_without_steps(title: String, view: &ClusterView, role: &RoleView, host: &HostName) -> Wave {
    let batches = members_on(view, role, host)
        .map(|member| instance_batch(member, MAINTENANCE_REASON, Vec::new()))
        .collect();
    role_wave(title, &role.role, batches)
}

fn stop_batch(input: PlanInput<'_>, role: &RoleView, member: &InstanceView) -> Batch {
    let mut steps = Vec::new();
    if let Some(drain) = InstanceDrain::for_instance(input.cluster, input.catalog, member) {
        steps.extend(drain.drain_for_restart());
    }
    steps.push(unit_step(member, UnitChange::Stop, role.stop_within));
    instance_batch(member, MAINTENANCE_REASON, steps)
}

fn start_batch(input: PlanInput<'_>, role: &RoleView, member: &InstanceView) -> Batch {
    let mut steps = vec![unit_step(member, UnitChange::Start, role.stop_within)];

    // This plan is made before the host stops, so the facts can't show the draining yet.
    if let Some(drain) = InstanceDrain::for_instance(input.cluster, input.catalog, member) {
        steps.extend(drain.refill_steps());
    }
    instance_batch(member, "its host is back", steps)
}
