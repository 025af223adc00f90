//! Plans for `sdtd maintain`: it stops a host's instances before the user's command, and starts them afterwards.

use sdtd_model::id::HostName;
use sdtd_plan_model::{
    Batch, ClusterView, InstanceView, Plan, ResourceChange, RoleRef, RoleView, Step, UnitChange,
    Wave,
};

use crate::cluster_view::cluster_view;
use crate::operations::InstanceDrain;
use crate::plan_input::PlanInput;
use crate::planning_context::catalog_role_spec;
use crate::start_stop::plan_in_sequence;

/// Plans to drain and stop all instances on a host, after checking the gates of all their roles.
/// They stop one after another, dependents first, each behind its gates again.
#[must_use]
pub fn plan_stop_host(input: PlanInput<'_>, host: &HostName) -> Plan {
    let view = cluster_view(input);
    let look = view
        .roles
        .iter()
        .filter_map(|role| gated_wave(input, &view, role, host, None));
    let look: Vec<Wave> = look.collect();
    let stop = view.roles.iter().rev();
    let stop = stop.filter_map(|role| gated_wave(input, &view, role, host, Some(UnitChange::Stop)));
    let waves = look.into_iter().chain(stop).collect();
    plan_in_sequence(input, view, waves)
}

/// Plans to stop all instances on several hosts, one host after another. The plan only serves to predict the outage.
#[must_use]
pub fn plan_stops(input: PlanInput<'_>, hosts: &[HostName]) -> Plan {
    let waves = hosts
        .iter()
        .flat_map(|host| plan_stop_host(input, host).waves);
    plan_in_sequence(input, cluster_view(input), waves.collect())
}

/// Plans to start all instances on a host, wait until their roles are healthy, and then elect preferred leaders.
/// The election follows only for roles that have a driver action after restarts.
#[must_use]
pub fn plan_start_host(input: PlanInput<'_>, host: &HostName) -> Plan {
    let view = cluster_view(input);
    let started = view
        .roles
        .iter()
        .filter_map(|role| start_wave(input, &view, role, host));
    let mut waves: Vec<Wave> = started.collect();
    for role in &view.roles {
        let Some(mut wave) = gated_wave(input, &view, role, host, None) else {
            continue;
        };
        wave.title = format!("wait until {} is healthy with {host}", role.role);
        let role_spec = catalog_role_spec(input.catalog, &role.role);
        let after_restart = role_spec.and_then(|spec| spec.lifecycle.after_restart());
        let after_restart =
            after_restart.map(|action| ResourceChange::after_restart(&role.role, action));
        wave.resources.extend(after_restart);
        waves.push(wave);
    }
    plan_in_sequence(input, view, waves)
}

/// Creates a wave that checks a role's gates on a host and, with `to`, drains and stops its instances one at a time.
/// `None` if the host has no instance of the role.
fn gated_wave(
    input: PlanInput<'_>,
    view: &ClusterView,
    role: &RoleView,
    host: &HostName,
    to: Option<UnitChange>,
) -> Option<Wave> {
    let role_spec = catalog_role_spec(input.catalog, &role.role)?;
    let title = match to {
        None => format!("check that {} is healthy before {host}", role.role),
        Some(_) => format!("stop {} on {host}", role.role),
    };
    let stop_steps = |member: &InstanceView| {
        let to = to?;
        let drained = InstanceDrain::for_instance(input.cluster, input.catalog, member)
            .and_then(|drain| drain.drain_for_restart());
        Some(drained.into_iter().chain([unit_step(role, member, to)]))
    };
    let steps_of_instance =
        |member: &InstanceView| stop_steps(member).into_iter().flatten().collect();
    let why = "its host is in maintenance";
    host_wave(view, role, host, why, steps_of_instance).map(|wave| Wave {
        title,
        width: Some(1),
        before: role_spec.restart.before.clone(),
        within: role_spec.restart.within,
        ..wave
    })
}

/// Creates the wave that starts a role's instances on a host, undoes their draining, and waits until they are ready.
fn start_wave(
    input: PlanInput<'_>,
    view: &ClusterView,
    role: &RoleView,
    host: &HostName,
) -> Option<Wave> {
    let role_spec = catalog_role_spec(input.catalog, &role.role)?;
    let title = format!("start {} on {host}", role.role);
    let steps_of_instance = |member: &InstanceView| {
        let draining =
            InstanceDrain::for_instance(input.cluster, input.catalog, member).into_iter();
        let filled = draining.flat_map(|one| one.refill_steps());
        let start = unit_step(role, member, UnitChange::Start);
        [start].into_iter().chain(filled).collect()
    };
    host_wave(view, role, host, "its host is back", steps_of_instance).map(|wave| Wave {
        title,
        ready: role_spec.ready.clone(),
        within: role_spec.restart.within,
        ..wave
    })
}

/// Returns the step that changes an instance's unit.
fn unit_step(role: &RoleView, member: &InstanceView, to: UnitChange) -> Step {
    Step::Unit {
        unit: member.unit.clone(),
        to,
        within: role.stop_within,
    }
}

/// Creates an untitled wave with a batch for each instance of a role on a host; `None` if there are none.
fn host_wave(
    view: &ClusterView,
    role: &RoleView,
    host: &HostName,
    why: &str,
    steps: impl Fn(&InstanceView) -> Vec<Step>,
) -> Option<Wave> {
    let here = view
        .members_of_role(&role.role)
        .filter(|m| &m.id.host == host);
    let batches = here.map(|member| Batch {
        host: host.clone(),
        instance: Some(member.id.clone()),
        because: vec![why.to_owned()],
        steps: steps(member),
    });
    let batches: Vec<Batch> = batches.collect();
    (!batches.is_empty()).then(|| Wave {
        role: Some(RoleRef::clone(&role.role)),
        batches,
        ..Wave::default()
    })
}
