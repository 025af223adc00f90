//! Plans that do not follow the inventory: to stop, start or restart instances, and to remove the cluster.

use std::collections::BTreeSet;

use sdtd_facts::HostFacts;
use sdtd_inventory::Host;
use sdtd_plan_model::marked_block::read_marked_block;
use sdtd_plan_model::{
    Batch, ClusterView, FORMAT, InstanceView, Plan, ResourceChange, RoleView, Step, UnitChange,
    Wave, ledger_removals,
};

use crate::cluster_view::cluster_view;
use crate::host_paths::{HostPaths, is_within};
use crate::operations::InstanceDrain;
use crate::packages;
use crate::plan_basis;
use crate::plan_input::PlanInput;
use crate::planning_context::catalog_role_spec;
use crate::removed_services::find_removed_services;
use crate::service_removal::{self, UNIT_STATE_FILES};

/// Seconds in which an instance has to stop if its data are deleted right after.
const END_WITHIN: u64 = 30;

/// The instances that a command concerns: all, or those of the named services, roles, instances or hosts.
#[derive(Debug, Clone, Default)]
pub struct InstanceSelection(pub Vec<String>);

impl InstanceSelection {
    /// Whether the selection includes an instance; an empty selection includes all.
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
        let selects_nothing = |name: &&String| {
            let selection = Self(vec![(*name).clone()]);
            !view.members.iter().any(|member| selection.includes(member))
        };
        self.0.iter().find(selects_nothing).map(String::as_str)
    }
}

/// Plans to stop the selected running instances: roles in reverse order, all members of a role at once.
#[must_use]
pub fn plan_stop(input: PlanInput<'_>, selection: &InstanceSelection) -> Plan {
    let view = cluster_view(input);
    let waves = stop_waves(input, &view, selection);
    plan_in_sequence(input, view, waves)
}

/// Returns the waves that stop the selected running instances, role by role in reverse order.
fn stop_waves(
    input: PlanInput<'_>,
    view: &ClusterView,
    selection: &InstanceSelection,
) -> Vec<Wave> {
    let mut waves = Vec::new();
    for role in view.roles.iter().rev() {
        let stop_if_running = |member: &InstanceView| {
            is_running(input, member).then_some((UnitChange::Stop, "it is running".to_owned()))
        };
        push_wave(
            &mut waves,
            "stop",
            role,
            unit_batches(input, view, role, selection, stop_if_running),
        );
    }
    waves
}

/// Plans to start the selected instances that do not run: roles in order, each ready before the next.
#[must_use]
pub fn plan_start(input: PlanInput<'_>, selection: &InstanceSelection) -> Plan {
    let view = cluster_view(input);
    let mut waves = Vec::new();
    for role in &view.roles {
        let start_if_stopped = |member: &InstanceView| {
            (!is_running(input, member))
                .then_some((UnitChange::Start, "it is not running".to_owned()))
        };
        push_wave(
            &mut waves,
            "start",
            role,
            unit_batches(input, &view, role, selection, start_if_stopped),
        );
        if let Some(wave) = waves
            .last_mut()
            .filter(|w: &&mut Wave| w.role.as_ref() == Some(&role.role))
        {
            wave.ready.clone_from(&role.ready);
            wave.within = role.ready_within;
        }
    }
    plan_in_sequence(input, view, waves)
}

/// Plans to start the selected instances that are stopped, then a gated rolling restart of those that were running.
/// What drivers do after restarts follows, such as the election of preferred leaders.
#[must_use]
pub fn plan_restart(input: PlanInput<'_>, selection: &InstanceSelection) -> Plan {
    let mut plan = plan_start(input, selection);
    let view = plan.view.clone();
    let mut waves = std::mem::take(&mut plan.waves);
    for role in &view.roles {
        let restart_if_running = |member: &InstanceView| {
            is_running(input, member)
                .then_some((UnitChange::Restart, "a restart was requested".to_owned()))
        };
        let before = waves.len();
        push_wave(
            &mut waves,
            "restart",
            role,
            unit_batches(input, &view, role, selection, restart_if_running),
        );
        if let (Some(wave), Some(role_spec)) = (
            waves.get_mut(before),
            catalog_role_spec(input.catalog, &role.role),
        ) {
            let roll_options = &input.options.roll_options;
            let (restart, lifecycle) = (&role_spec.restart, &role_spec.lifecycle);
            wave.width = Some(roll_options.width_for(&role.role));
            wave.before = roll_options.probes_before_restart(role_spec).to_vec();
            wave.before_next = lifecycle.before_next().cloned();
            wave.unhealthy_first.clone_from(&restart.unhealthy_first);
            wave.ready.clone_from(&role_spec.ready);
            wave.restarted_last = lifecycle.restarted_last();
            let after_restart = lifecycle.after_restart();
            let after_restart =
                after_restart.map(|action| ResourceChange::after_restart(&role.role, action));
            wave.resources.extend(after_restart);
            wave.within = restart.within;
        }
    }
    plan_in_sequence(input, view, waves)
}

/// Whether the data of a destroyed cluster are deleted or kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataRemoval {
    /// They are deleted.
    Delete,
    /// They stay, with the record of what they belong to.
    Keep,
}

/// Plans to stop the cluster and to remove all that sdtd created on its hosts; `removal` says whether data stay.
/// It includes hosts that the inventory no longer lists.
#[must_use]
pub fn plan_destroy(input: PlanInput<'_>, removal: DataRemoval) -> Plan {
    let view = cluster_view(input);
    let mut all = view.clone();
    all.members.extend(view.leaving.iter().cloned());
    if removal == DataRemoval::Delete {
        // The data are deleted anyway, so don't wait long for an instance that waits for peers which have stopped.
        for role in &mut all.roles {
            role.stop_within = role.stop_within.min(END_WITHIN);
        }
    }
    let mut waves = service_removal::stop_waves(input, &find_removed_services(input));
    waves.extend(stop_waves(input, &all, &InstanceSelection::default()));
    let mut plan = plan_in_sequence(input, view, waves);
    // Only the records of the inventory's hosts tell of the others: those are cleaned first, so that a run that
    // was cut off can be done again.
    let (leaving, staying): (Vec<_>, Vec<_>) =
        input.cluster.hosts.values().partition(|h| h.leaving);
    for (title, hosts) in [
        ("remove from hosts that are not in the inventory", leaving),
        ("remove", staying),
    ] {
        let batch_of_host = |host: &Host| removal_batch(input, host, removal);
        let mut wave = empty_wave(title);
        wave.batches = hosts.into_iter().filter_map(batch_of_host).collect();
        if !wave.batches.is_empty() {
            wave.after = (0..plan.waves.len()).collect();
            plan.waves.push(wave);
        }
    }
    plan
}

/// Returns the batch that removes the cluster from a host, with or without its data; `None` if there are no steps.
pub(super) fn removal_batch(
    input: PlanInput<'_>,
    host: &Host,
    removal: DataRemoval,
) -> Option<Batch> {
    let because = match host.leaving {
        true => "the host is no longer in the inventory",
        false => "the cluster is being destroyed",
    };
    let steps = removal_steps(input, host, removal == DataRemoval::Keep);
    (!steps.is_empty()).then(|| Batch {
        host: host.name.clone(),
        instance: None,
        because: vec![because.to_owned()],
        steps,
    })
}

/// Returns the steps that remove the cluster's units, files and packages from a host, and its data unless `keep_data`.
/// With `keep_data` the record stays, too. Empty if the host is unreachable or has no ledger.
fn removal_steps(input: PlanInput<'_>, host: &Host, keep_data: bool) -> Vec<Step> {
    let Some(facts) = input.facts.get(&host.name) else {
        return Vec::new();
    };
    let Some(ledger) = &facts.ledger else {
        return Vec::new();
    };
    let paths = &HostPaths::new(input.cluster, host);
    let data: BTreeSet<&String> = facts
        .record
        .iter()
        .flat_map(|record| &record.data)
        .collect();
    let disable_step = |unit: &String| Step::Unit {
        unit: unit.clone(),
        to: UnitChange::Disable,
        within: 30,
    };
    let mut steps: Vec<Step> = cluster_units(facts).map(disable_step).collect();
    // An earlier version let two clusters claim the same things: they stay with the other one.
    let is_shared = |path: &str| {
        facts
            .neighbours
            .values()
            .any(|other| other.ledger.owns_path(path))
    };
    let is_kept = |path: &str| {
        let overlaps_path = |data: &&String| is_within(path, data) || is_within(data, path);
        keep_data && data.iter().any(overlaps_path)
    };
    let removed = ledger_removals(ledger, |path| {
        !is_shared(path) && !is_kept(path) && !paths.is_sdtd_path(path)
    });
    // Folders above sdtd's own can only go once that is gone.
    let holds_own = |path: &str| {
        let own_folders = [paths.state_folder(), paths.package_store()];
        own_folders.iter().any(|own| is_within(own, path))
    };
    let (above, removed): (Vec<_>, Vec<_>) = removed
        .into_iter()
        .partition(|step| matches!(step, Step::RemoveEmpty { path } if holds_own(path)));
    let profile = facts.files.get(&paths.profile_file());
    let block = profile.and_then(|file| read_marked_block(&file.text, &paths.block_name()).ok()?);
    if block.is_some() && ledger.blocks.contains(&paths.profile_file()) {
        steps.push(Step::Block {
            path: paths.profile_file(),
            name: paths.block_name(),
            before: block,
            after: None,
        });
    }
    // Data are named before they go, also where they lie in a folder that goes as a whole.
    let lost = data
        .iter()
        .filter(|path| ledger.owns_path(path) && !is_shared(path) && !keep_data);
    steps.extend(lost.map(|path| Step::Remove {
        path: (*path).clone(),
        data: true,
    }));
    let is_named = |step: &Step| matches!(step, Step::Remove { path, .. } if data.contains(path));
    steps.extend(removed.into_iter().filter(|step| !is_named(step)));
    let trees = packages::cluster_packages_in_store(input.cluster, input.catalog, facts);
    steps.extend(trees.map(|tree| Step::Remove {
        path: format!("{}/{tree}", paths.package_store()),
        data: false,
    }));
    if !keep_data && facts.neighbours.is_empty() {
        let users = ledger.users.iter().cloned();
        steps.extend(users.map(|name| Step::RemoveUser { name }));
    }
    steps.extend(cluster_state_removals(paths, facts, keep_data));
    if !steps.is_empty() {
        steps.extend(self::sdtd_folder_removals(paths, facts));
    }
    if !keep_data {
        steps.extend(above);
    }
    steps
}

/// Returns the cluster's units on a host, except those that another cluster has taken over.
fn cluster_units(facts: &HostFacts) -> impl Iterator<Item = &String> {
    let units = facts.record.iter().flat_map(|record| &record.units);
    units.filter(|unit| {
        !facts
            .neighbours
            .values()
            .any(|other| other.units.contains(*unit))
    })
}

/// Returns the steps that delete sdtd's shared folders if empty, and the upload folder if no other cluster is there.
fn sdtd_folder_removals(paths: &HostPaths, facts: &HostFacts) -> Vec<Step> {
    let mut steps = Vec::new();
    if facts.neighbours.is_empty() && facts.dirs.contains_key(&paths.incoming_folder()) {
        steps.push(Step::Remove {
            path: paths.incoming_folder(),
            data: false,
        });
    }
    for path in [paths.package_store(), paths.state_folder()] {
        if facts.dirs.contains_key(&path) {
            let above = path.rsplit_once('/').map(|(above, _)| above.to_owned());
            let both = [Some(path), above].into_iter().flatten();
            steps.extend(both.map(|path| Step::RemoveEmpty { path }));
        }
    }
    steps
}

/// Returns the steps that delete the cluster's state folder on a host; with `keep_data` only unit and rollback state.
/// The record and the markers of initialization steps then stay, since the data need them.
fn cluster_state_removals(paths: &HostPaths, facts: &HostFacts, keep_data: bool) -> Vec<Step> {
    if !facts.dirs.contains_key(&paths.state_folder()) {
        return Vec::new();
    }
    let units = facts
        .record
        .iter()
        .flat_map(|r| &r.units)
        .map(|unit| paths.unit_state_folder(unit));
    let units = units.filter(|dir| facts.dirs.contains_key(dir));
    let gone = if keep_data {
        units.collect()
    } else {
        vec![paths.state_folder()]
    };
    let mut steps = Vec::new();
    if keep_data && facts.files.contains_key(&paths.previous_state_file()) {
        steps.push(Step::Remove {
            path: paths.previous_state_file(),
            data: false,
        });
    }
    for dir in gone {
        // With kept data the record stays: it says which numbers and versions the data belong to; so
        // does what was done only once, which would spoil them if it were done again.
        let once = keep_data
            && facts
                .markers
                .iter()
                .any(|m| m.starts_with(&format!("{dir}/")));
        let inside = UNIT_STATE_FILES.map(|name| format!("{dir}/{name}"));
        let paths = if once { inside.to_vec() } else { vec![dir] };
        steps.extend(
            paths
                .into_iter()
                .map(|path| Step::Remove { path, data: false }),
        );
    }
    steps
}

/// Whether the unit of an instance runs and belongs to this cluster.
fn is_running(input: PlanInput<'_>, member: &InstanceView) -> bool {
    let facts = input.facts.get(&member.id.host);
    facts.is_some_and(|facts| {
        facts.is_unit_running(&member.unit) && cluster_units(facts).any(|unit| unit == &member.unit)
    })
}

/// Returns a batch for each selected instance of a role for which `change` returns a change of its unit and the reason.
fn unit_batches(
    input: PlanInput<'_>,
    view: &ClusterView,
    role: &RoleView,
    selection: &InstanceSelection,
    change: impl Fn(&InstanceView) -> Option<(UnitChange, String)>,
) -> Vec<Batch> {
    let batch_of_instance = |member: &InstanceView| {
        let (to, because) = change(member)?;
        Some(Batch {
            host: member.id.host.clone(),
            instance: Some(member.id.clone()),
            because: vec![because],
            steps: unit_steps(input, member, to, role.stop_within),
        })
    };
    view.members_of_role(&role.role)
        .filter(|m| selection.includes(m))
        .filter_map(batch_of_instance)
        .collect()
}

/// Returns the steps that change an instance's unit; if its role drains, a restart drains before and refills after.
/// A start refills it, too, if it is still drained.
pub(super) fn unit_steps(
    input: PlanInput<'_>,
    member: &InstanceView,
    to: UnitChange,
    within: u64,
) -> Vec<Step> {
    let unit = member.unit.clone();
    let mut steps = vec![Step::Unit { unit, to, within }];
    let facts = input.facts.get(&member.id.host);
    let Some((one, facts)) =
        InstanceDrain::for_instance(input.cluster, input.catalog, member).zip(facts)
    else {
        return steps;
    };
    match to {
        UnitChange::Restart => {
            steps.splice(0..0, one.drain_for_restart());
            steps.extend(one.refill_steps());
        }
        UnitChange::Start if one.is_drained(facts) => steps.extend(one.refill_steps()),
        _ => {}
    }
    steps
}

/// Creates a wave with a title and no batches.
fn empty_wave(title: &str) -> Wave {
    Wave {
        title: title.to_owned(),
        ..Wave::default()
    }
}

/// Appends a wave titled `<what> <role>` with these batches; does nothing if there are none.
fn push_wave(waves: &mut Vec<Wave>, what: &str, role: &RoleView, batches: Vec<Batch>) {
    if !batches.is_empty() {
        let title = format!("{what} {}", role.role);
        waves.push(Wave {
            title,
            role: Some(role.role.clone()),
            batches,
            ..Wave::default()
        });
    }
}

/// Creates a plan from waves, and replaces each wave's dependencies so that it follows only the one before it.
pub(super) fn plan_in_sequence(
    input: PlanInput<'_>,
    view: ClusterView,
    mut waves: Vec<Wave>,
) -> Plan {
    for (n, wave) in waves.iter_mut().enumerate() {
        wave.after = n.checked_sub(1).into_iter().collect();
    }
    Plan {
        format: FORMAT,
        basis: plan_basis::plan_basis(input),
        view,
        waves,
        unchanged: 0,
        warnings: Vec::new(),
        memory: Vec::new(),
        new_instances: BTreeSet::new(),
        left: Vec::new(),
        deleted_bytes: std::collections::BTreeMap::new(),
    }
}
