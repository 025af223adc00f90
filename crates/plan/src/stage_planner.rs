//! Plans one stage: renders what should exist at its end, refuses what is not safe, and collects the operations.

use std::collections::BTreeMap;

use sdtd_catalog::TemplateRenderer;
use sdtd_facts::HostFacts;
use sdtd_inventory::{Cluster, HostReplacement};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_plan_model::{Batch, RoleRef, Step, UnitChange, Wave};

use crate::check;
use crate::check::{CheckVerdict, HostCheck};
use crate::desired::DesiredInstance;
use crate::empty_data_guard::EmptyDataGuard;
use crate::footprints::FootprintSource;
use crate::host_replacement;
use crate::initialized_data::InitializedData;
use crate::missing_data;
use crate::operations::clean_up::{
    FinalRecordUpdate, push_final_records, push_move_record_removal, push_unused_package_removal,
};
use crate::operations::data_lists::{DataFolderLists, push_data_folder_records};
use crate::operations::destroy::{DataRemoval, push_leaving_host_cleanup, removal_batch};
use crate::operations::host_preparation::{push_host_preparation, record_texts};
use crate::operations::obsolete_roles::push_obsolete_role_removal;
use crate::operations::package_installation::push_package_installation;
use crate::operations::replaced_hosts::push_replaced_host_shutdown;
use crate::operations::role_changes::push_role_changes;
use crate::operations::rollback_state::{push_rollback_state_removal, push_rollback_state_saving};
use crate::operations::schedule::schedule;
use crate::operations::security_changes::{mark_security_step, push_security_phase_completion};
use crate::operations::stage_context::StageContext;
use crate::operations::voters::push_leaving_voter_removal;
use crate::operations::{Dependency, FoundOperations, Operation, OperationKind};
use crate::placement::Placement;
use crate::plan_input::{PackageTrees, PlanError, PlanInput};
use crate::planning_context::desired_instances;
use crate::previous_state;
use crate::records::{RecordContents, StageBoundary, new_records};
use crate::removed_services::find_removed_services;
use crate::render_cache::RenderCache;
use crate::render_context::RenderContext;
use crate::scaling_stages::ScalingStage;
use crate::unlisted_topics::topic_keys_to_record;

/// Warns of an outage if a stage restarts members to scale a role from or to at most two members; else `None`.
/// Of two members neither can do without the other, and of three the new one does not count until all know it.
pub(super) fn scaling_pause_warning(stage: &ScalingStage, waves: &[Wave]) -> Option<Problem> {
    let restart = |step: &Step| {
        matches!(
            step,
            Step::Unit {
                to: UnitChange::Restart,
                ..
            }
        )
    };
    let mut steps = waves
        .iter()
        .flat_map(|wave| &wave.batches)
        .flat_map(|batch| &batch.steps);
    if !steps.any(restart) {
        return None;
    }
    let (role, now) = (stage.only.as_ref()?, stage.members_after()?.len());
    let leaves = !stage.placement.leaving.is_empty();
    let (few, before) = if leaves {
        (now, now + 1)
    } else {
        (now - 1, now - 1)
    };
    (few <= 2).then(|| {
        Problem::new(ErrorCode::ServiceInterrupted, format!(
            "{role} is unavailable for some seconds while it changes from {before} to {now} members"
        ))
        .with_help("clients wait and then continue; choose a quiet moment if that matters")
    })
}

/// Refuses to add or remove members with data while a host is unreachable, since all others must know of it.
pub(super) fn unreachable_host_refusals(
    input: PlanInput<'_>,
    placement: &Placement,
) -> Vec<Problem> {
    // An instance without data starts independently, and is stopped once its host is reachable.
    let holds = |role: &&RoleRef| {
        let role_spec = input.catalog.role_spec(&role.service, &role.role);
        role_spec.is_some_and(|role| role.data.is_some())
    };
    let Some(role) = placement.resized.iter().find(holds) else {
        return Vec::new();
    };
    let hosts = input.cluster.hosts.keys();
    let away = hosts.filter(|host| !input.facts.contains_key(*host));
    let problem = |host: &HostName| {
        Problem::new(
            ErrorCode::AllHostsNeeded,
            format!("{host} is unreachable, and the members of {role} can't change without it"),
        )
        .with_help("bring the host back first, or undo the change in the inventory")
    };
    away.map(problem).collect()
}

/// The waves of a stage, its warnings, the number of unchanged things, and the instances that should exist at its end.
pub(super) struct PlannedStage {
    pub(super) waves: Vec<Wave>,
    pub(super) unchanged: usize,
    pub(super) warnings: Vec<HostCheck>,
    pub(super) desired: Vec<DesiredInstance>,
}

/// The render context and the hosts' packages from which the instances of a stage are planned.
#[derive(Clone, Copy)]
pub(super) struct StageSources<'a> {
    /// The context in which templates are rendered.
    pub(super) context: &'a RenderContext<'a>,
    /// The package from which each host runs each service.
    pub(super) trees: &'a PackageTrees,
}

/// Plans the waves of one stage; fails if `refused` has earlier problems, a change is unsafe, or a host check fails.
pub(super) fn plan_stage(
    input: PlanInput<'_>,
    sources: StageSources<'_>,
    stage: &ScalingStage,
    mut refused: Vec<Problem>,
) -> Result<PlannedStage, PlanError> {
    let StageSources { context, trees } = sources;
    let mut desired = desired_instances(input, context)?;
    let before = context_before_transition(input, context);
    let leaving = match refused.is_empty() {
        true => leaving_desired_instances(context, before.as_ref())?,
        false => Vec::new(),
    };
    if input.options.is_rollback {
        previous_state::restore_previous_state(context, &mut desired);
    }
    let initialized_data = InitializedData::from_hosts(input.cluster, input.facts);
    if input.options.is_rollback && input.options.instances_to_roll_back.is_empty() {
        refused.extend(previous_state::irreversible_change_refusals(
            context, &desired, trees,
        ));
        refused.extend(previous_state::lost_folder_refusals(
            context,
            &desired,
            &initialized_data,
        ));
    }
    refused.extend(missing_data::empty_start_refusals(
        context,
        &desired,
        &initialized_data,
        &input.options.instances_to_reinitialize,
    ));
    for one in &mut desired {
        // A reinitialized instance gets no first-start files: it must get the state from its peers.
        let begun = initialized_data.has_role(&one.member.id)
            && !joins_single_member(context, one, &initialized_data);
        one.files.retain(|file| !(begun && file.first_start_only));
        repeat_init_for_new_folders(one, &initialized_data, input.facts);
    }
    if !refused.is_empty() {
        return Err(PlanError::Refused(refused));
    }
    let mut checks = check::all_checks(context, &desired);
    // Jobs start after the last stage, and a rollback leaves them alone.
    if stage.is_final() && !input.options.is_rollback {
        checks.extend(check::job_capacity_checks(context)?);
    }
    let foreign = check::foreign_thing_problems(&checks);
    if !foreign.is_empty() {
        return Err(PlanError::Refused(foreign));
    }
    let blocked = check::problems_with_verdict(&checks, CheckVerdict::Fail);
    if !blocked.is_empty() {
        return Err(PlanError::Blocked(blocked));
    }
    let mut warnings = checks;
    warnings.retain(|check| check.verdict == CheckVerdict::Warn);
    let roles = ordered_roles(input);
    let stage = StageContext {
        input,
        context,
        stage,
        roles: &roles,
        desired: &desired,
        leaving: &leaving,
        trees,
    };
    let (waves, unchanged) = stage_waves(&stage, initialized_data)?;
    Ok(PlannedStage {
        waves,
        unchanged,
        warnings,
        desired,
    })
}

/// Collects the operations of a stage and orders them into waves. Also returns how many things need no change.
fn stage_waves(
    stage: &StageContext<'_>,
    mut initialized_data: InitializedData,
) -> Result<(Vec<Wave>, usize), PlanError> {
    let (input, context) = (stage.input, stage.context);
    let mut found = FoundOperations::default();
    let everybody: Vec<&DesiredInstance> = stage.desired.iter().chain(stage.leaving).collect();
    // A host that was cleaned has no record any more: nobody needs to know how it was reached.
    let is_recorded = |name: &HostName| input.facts.get(name).is_some_and(|f| f.record.is_some());
    let hosts = input.cluster.hosts.iter();
    let known = hosts.filter(|(name, host)| !host.leaving || is_recorded(name));
    let known: Vec<_> = known.collect();
    let contents = RecordContents {
        placement: context.placement,
        desired: &everybody,
        hosts: &known,
    };
    let records = record_texts(&new_records(input, &contents, StageBoundary::Start)?);
    push_host_preparation(stage, &records, &mut found)?;
    push_replaced_host_shutdown(stage, &mut found);
    let mut previous = BTreeMap::new();
    if input.options.is_rollback
        && !previous_state::added_services(input.cluster, input.facts).is_empty()
    {
        // The saved state stays until the added services are gone (`service_removal.rs`).
    } else if allows_rollback(stage) {
        previous = previous_state::states_to_keep(context, stage.desired, stage.trees);
        push_rollback_state_saving(stage, &previous, &mut found);
    } else {
        push_rollback_state_removal(stage, &mut found);
    }
    push_package_installation(stage, &mut found)?;
    push_obsolete_role_removal(stage, &mut found);
    let mut lists = DataFolderLists::new(context);
    for role in stage
        .roles
        .iter()
        .filter_map(|role| stage.role_context(role))
    {
        if stage.stage.concerns_role(role.role) {
            push_role_changes(&role, &mut lists, &mut found);
            let started = stage.desired.iter();
            let started = started.filter(|one| role_that_creates_data(context, one) == *role.role);
            initialized_data = initialized_data.after_start(started);
        }
        push_data_folder_records(&role, &initialized_data, &mut lists, &mut found);
        if stage.stage.is_final() {
            push_leaving_voter_removal(&role, &mut found);
        }
    }
    if stage.stage.is_final() {
        push_security_phase_completion(stage, &mut found);
        found.push(resource_change_operation(input));
        push_move_record_removal(stage, &mut found);
        push_leaving_host_cleanup(leaving_host_cleanup(input), &mut found);
        push_unused_package_removal(stage, &previous, &mut found);
    }
    if let Some(title) = final_records_title(stage) {
        let placement = context.placement.without_leaving();
        let staying: Vec<&DesiredInstance> = stage.desired.iter().collect();
        let known: Vec<_> = match stage.stage.is_final() {
            true => input.cluster.listed_hosts().collect(),
            false => known,
        };
        let contents = RecordContents {
            placement: &placement,
            desired: &staying,
            hosts: &known,
        };
        let last_records = new_records(input.after_transition(), &contents, StageBoundary::End)?;
        let last_records = record_texts(&last_records);
        let update = FinalRecordUpdate {
            title,
            first_records: &records,
            last_records: &last_records,
            initialized_data: &initialized_data,
        };
        push_final_records(stage, update, &mut lists, &mut found);
    }
    for app in input.cluster.apps.keys() {
        found.move_behind_resources(app);
    }
    mark_security_step(stage, &mut found);
    let selected = &input.options.instances_to_roll_back;
    if !selected.is_empty() {
        // The hosts' saved states stay as they are, so that the other services can still be rolled back.
        found.retain_changes_of(selected);
    }
    let waves = schedule(found.operations, context.facts);
    Ok((waves, found.unchanged))
}

/// Returns the operation in which drivers change topics and cluster-wide settings, once all services run.
fn resource_change_operation(input: PlanInput<'_>) -> Operation {
    let wave = Wave {
        title: if input.cluster.security.logins.is_empty() {
            "topics"
        } else {
            "topics and users"
        }
        .to_owned(),
        resources: input.resources.to_vec(),
        within: 60,
        ..Wave::default()
    };
    Operation::new(OperationKind::ChangeResources, wave).after([Dependency::AllServices])
}

/// Whether a rollback stays possible after a stage: members, migrated settings and the security state don't change,
/// and no service is removed.
fn allows_rollback(stage: &StageContext<'_>) -> bool {
    let (input, placement) = (stage.input, stage.context.placement);
    stage.stage.is_final()
        && stage.stage.announced_to.is_empty()
        && input.transition.is_none()
        && input.cluster.security.previous.is_none()
        && placement.joining.is_empty()
        && host_replacement::hosts_being_replaced(input.cluster, input.facts).is_empty()
        && placement.leaving.is_empty()
        && (find_removed_services(input).iter()).all(|one| one.is_package() || !one.is_installed())
}

/// Returns the title of the stage's last record update; `None` unless members, hosts or keys of topics go, or a transition ends.
/// A transition is a security step or a phase of a migration.
fn final_records_title(stage: &StageContext<'_>) -> Option<&'static str> {
    let is_final = stage.stage.is_final();
    if !stage.leaving.is_empty() || is_final && are_hosts_dropped_from_records(stage.input.cluster)
    {
        return Some("remove old members from the records");
    }
    if is_final && stage.input.cluster.security.previous.is_some() {
        return Some("record the new state");
    }
    if is_final && stage.input.transition.is_some() {
        return Some("record the state of the migration");
    }
    let resets_keys =
        topic_keys_to_record(stage.input, false) != topic_keys_to_record(stage.input, true);
    (is_final && resets_keys).then_some("record the settings of topics")
}

/// Returns the role whose start creates an instance's data: its own, unless the descriptor names another one.
fn role_that_creates_data(context: &RenderContext<'_>, desired: &DesiredInstance) -> RoleRef {
    let own_role = RoleRef::of_instance(&desired.member.id);
    let role_spec = context.catalog.role_spec(&own_role.service, &own_role.role);
    let created_by = role_spec.and_then(|spec| spec.data.as_ref()?.created_by.clone());
    match created_by {
        Some(role) => RoleRef { role, ..own_role },
        None => own_role,
    }
}

/// Whether any host must be removed from the records: it leaves the cluster, or was replaced and is clean.
fn are_hosts_dropped_from_records(cluster: &Cluster) -> bool {
    let gone = |host: &HostReplacement| host.gone;
    cluster.leaving_hosts().next().is_some() || cluster.replaced.values().any(gone)
}

/// Returns the batches that remove the cluster, with its data, from hosts that the inventory no longer lists.
fn leaving_host_cleanup(input: PlanInput<'_>) -> Vec<Batch> {
    let mut batches = Vec::new();
    for (name, host) in input.cluster.leaving_hosts() {
        let Some(mut batch) = removal_batch(input, host, DataRemoval::Delete) else {
            continue;
        };

        // A replaced host that has come back still has what apps kept only there.
        let source = FootprintSource {
            cluster: input.cluster,
            catalog: input.catalog,
            host,
        };
        let services = input.cluster.services.keys();
        for service in services.filter(|one| !input.options.data_to_delete.contains(*one)) {
            for path in source.local_data_folders(service) {
                if input
                    .facts
                    .get(name)
                    .is_some_and(|facts| facts.owns_path(&path))
                {
                    let service = service.clone();
                    batch.steps.insert(0, Step::RequireEmpty { path, service });
                }
            }
        }
        batches.push(batch);
    }
    batches
}

/// Whether an instance never had data and its role has exactly two members, as when it joins a single one.
fn joins_single_member(
    context: &RenderContext<'_>,
    desired: &DesiredInstance,
    initialized_data: &InitializedData,
) -> bool {
    let role = RoleRef::of_instance(&desired.member.id);
    let members = context.placement.members_of(&role).count();
    members == 2
        && !desired
            .guards
            .iter()
            .any(|guard| initialized_data.has_folder(guard))
}

/// Returns a render context in which the setting being migrated has its previous value; `None` without a migration.
fn context_before_transition<'a>(
    input: PlanInput<'a>,
    context: &RenderContext<'a>,
) -> Option<RenderContext<'a>> {
    let cluster = &input.transition?.cluster_before;
    Some(RenderContext {
        cluster,
        catalog: context.catalog,
        facts: context.facts,
        placement: context.placement,
        homes: context.homes.clone(),
        unfinalized: context.unfinalized.clone(),
        heaps: context.heaps.clone(),
        renderer: TemplateRenderer::new(),
        shared: RenderCache::default(),
    })
}

/// Renders the files, folders and units of the leaving instances, so that they can be removed.
/// Those of roles that no longer exist are rendered with the previous value of the migrated setting.
fn leaving_desired_instances(
    context: &RenderContext<'_>,
    before: Option<&RenderContext<'_>>,
) -> Result<Vec<DesiredInstance>, PlanError> {
    let mut leaving = Vec::new();
    for (id, _) in &context.placement.leaving {
        let gone = before.filter(|_| !context.has_role(&RoleRef::of_instance(id)));
        leaving.extend(gone.unwrap_or(context).desired_instance(id)?);
    }
    Ok(leaving)
}

/// Returns the roles that exist with their services' settings, service by service in dependency order.
pub(super) fn ordered_roles(input: PlanInput<'_>) -> Vec<RoleRef> {
    let mut roles = Vec::new();
    for (service, wanted) in &input.cluster.services {
        let folder = input.catalog.service_folder(service);
        let commands = folder
            .into_iter()
            .flat_map(|f| f.descriptor.roles_with(&wanted.settings));
        roles.extend(commands.map(|(role, _)| RoleRef {
            service: service.clone(),
            role: role.clone(),
        }));
    }
    roles
}

/// Marks an instance's per-folder initialization steps to run again if it has a new, empty data folder.
pub(super) fn repeat_init_for_new_folders(
    desired: &mut DesiredInstance,
    initialized_data: &InitializedData,
    facts: &BTreeMap<HostName, HostFacts>,
) {
    let Some(facts) = facts.get(&desired.member.id.host) else {
        return;
    };
    let is_new = |guard: &EmptyDataGuard| {
        !facts.markers.contains(&guard.marker) && !initialized_data.has_folder(guard)
    };
    let added = desired.guards.iter().any(is_new);
    let steps = desired.init_steps.iter_mut();
    for step in steps.filter(|step| step.each_folder) {
        step.again = added;
    }
}
