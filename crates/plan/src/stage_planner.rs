//! Plans one stage of a deploy.
//!
//! 1. Render the desired state of each instance at the end of the stage.
//! 2. Refuse changes that would lose data, and run the preflight checks.
//! 3. Collect the operations that the difference from the facts needs, and schedule them.

use std::collections::BTreeMap;

use tracing::debug;

use sdtd_catalog::TemplateRenderer;
use sdtd_facts::HostFacts;
use sdtd_inventory::{Cluster, Host};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_plan_model::{Batch, RoleRef, Step, UnitChange, Wave};

use crate::check;
use crate::check::{CheckVerdict, HostCheck};
use crate::desired::DesiredInstance;
use crate::desired::initialized_data::InitializedData;
use crate::input::{PackageTrees, PlanError, PlanInput, refuse_if_any};
use crate::operations::clean_up::{
    FinalRecordUpdate, push_final_records, push_move_record_removal, push_unused_file_removal,
    push_unused_package_removal,
};
use crate::operations::data_lists::{DataFolderLists, push_data_folder_records};
use crate::operations::destroy::{DataRemoval, push_leaving_host_cleanup, removal_batch};
use crate::operations::firewall::push_firewall_changes;
use crate::operations::host_preparation::{
    RecordTexts, push_host_preparation, push_ledger_repair, record_texts,
};
use crate::operations::lost_quorums::begins_anew;
use crate::operations::names::push_name_keeping;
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
use crate::placement::scaling_stages::ScalingStage;
use crate::planning_context::desired_instances;
use crate::records::footprints::FootprintSource;
use crate::records::host_records::{RecordContents, StageBoundary, new_records};
use crate::records::missing_data;
use crate::records::obsolete_files::{ObsoleteFiles, find_obsolete_files};
use crate::records::previous_state;
use crate::records::removed_services::find_removed_services;
use crate::render::cache::RenderCache;
use crate::render::context::RenderContext;
use crate::state::previous::PreviousHostState;
use crate::transitions::disk_changes::{FolderChange, folder_change_refusals, folder_changes};
use crate::transitions::host_replacement;
use crate::transitions::relocation::is_relocated;

/// Warns of an outage if a stage restarts members to scale a role from or to at most two members.
///
/// A quorum of two needs both members, and a third member does not count until all members know it.
pub(super) fn scaling_pause_warning(stage: &ScalingStage, waves: &[Wave]) -> Option<Problem> {
    let restarts = waves
        .iter()
        .flat_map(|wave| &wave.batches)
        .flat_map(|batch| &batch.steps)
        .any(|step| matches!(step, Step::Unit { to, .. } if *to == UnitChange::Restart));
    let placement = &stage.placement;
    if !restarts || placement.joining.is_empty() && placement.leaving.is_empty() {
        return None;
    }

    let role = stage.only.as_ref()?;
    let after = stage.members_after()?.len();
    let before = if stage.placement.leaving.is_empty() {
        after - 1
    } else {
        after + 1
    };
    if before.min(after) > 2 {
        return None;
    }

    let cause = format!(
        "{role} is unavailable for some seconds while it changes from {before} to {after} members"
    );
    let help = "clients wait and then continue; choose a quiet moment if that matters";
    Some(Problem::new(ErrorCode::ServiceInterrupted, cause).with_help(help))
}

/// Refuses to add or remove members with data while a host is unreachable: all hosts must learn of
/// the change.
pub(super) fn unreachable_host_refusals(
    input: PlanInput<'_>,
    placement: &Placement,
) -> Vec<Problem> {
    // An instance without data starts independently, and is stopped once its host is reachable.
    let with_data = placement.resized.iter().find(|role| {
        let spec = input.catalog.role_spec(&role.service, &role.role);
        spec.is_some_and(|spec| spec.data.is_some())
    });
    let Some(role) = with_data else {
        return Vec::new();
    };

    // Hosts that leave the inventory count too.
    let mut problems = Vec::new();
    for host in input.cluster.hosts.keys() {
        if !input.facts.contains_key(host) {
            let cause =
                format!("{host} is unreachable, and the members of {role} can't change without it");
            let help = format!(
                "bring {host} back first. If it is dead, undo the change in the inventory, run `sdtd replace {host}`, and make the change afterwards"
            );
            problems.push(
                Problem::new(ErrorCode::AllHostsNeeded, cause)
                    .about(&role.service)
                    .with_help(help),
            );
        }
    }
    problems
}

pub(super) struct PlannedStage {
    pub(super) waves: Vec<Wave>,
    /// The number of resources that need no change.
    pub(super) unchanged: usize,
    pub(super) warnings: Vec<HostCheck>,
    /// The instances that exist at the end of the stage.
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

/// Plans the waves of one stage. Its refusals are reported together with those in `refused`.
pub(super) fn plan_stage(
    input: PlanInput<'_>,
    sources: StageSources<'_>,
    stage: &ScalingStage,
    mut refused: Vec<Problem>,
) -> Result<PlannedStage, PlanError> {
    let StageSources { context, trees } = sources;
    let mut desired = desired_instances(input, context)?;
    let before = context_before_transition(input, context);
    let leaving = if refused.is_empty() {
        leaving_desired_instances(context, before.as_ref())?
    } else {
        Vec::new()
    };
    if input.options.is_rollback {
        previous_state::restore_previous_state(context, &mut desired);
    }

    // A rollback's files are not rendered from the inventory, so they may refer to any other file.
    let obsolete_files = if stage.is_final() && !input.options.is_rollback {
        find_obsolete_files(context, &desired, &leaving)
    } else {
        ObsoleteFiles::new()
    };

    let initialized_data = &input.state.data_folders;
    if input.options.is_rollback && input.options.instances_to_roll_back.is_empty() {
        refused.extend(previous_state::irreversible_change_refusals(
            context, &desired, trees,
        ));
        refused.extend(previous_state::lost_folder_refusals(
            context,
            &desired,
            initialized_data,
        ));
    }
    refused.extend(missing_data::empty_start_refusals(
        context,
        &desired,
        initialized_data,
        &input.options.instances_to_reinitialize,
    ));

    let folder_changes = folder_changes(input, &desired);
    let has_other_change = has_other_change(input, stage);
    refused.extend(folder_change_refusals(
        input,
        &folder_changes,
        has_other_change,
    ));

    for instance in &mut desired {
        if !begins_anew(input, &RoleRef::of_instance(&instance.member.id)) {
            drop_used_first_start_files(context, instance, initialized_data);
        }
        mark_init_steps_to_repeat(instance, initialized_data, input.facts, &folder_changes);
    }
    refuse_if_any(refused)?;

    let warnings = run_preflight_checks(input, context, stage, &desired)?;

    let roles = ordered_roles(input);
    let stage = StageContext {
        input,
        context,
        stage,
        roles: &roles,
        desired: &desired,
        leaving: &leaving,
        obsolete_files: &obsolete_files,
        folder_changes: &folder_changes,
        trees,
        is_relocated: is_relocated(input),
    };
    let (waves, unchanged) = stage_waves(&stage, initialized_data.clone())?;
    Ok(PlannedStage {
        waves,
        unchanged,
        warnings,
        desired,
    })
}

/// Whether a stage is part of a change during which no data move to another disk.
fn has_other_change(input: PlanInput<'_>, stage: &ScalingStage) -> bool {
    let is_rollback = input.options.is_rollback && input.options.instances_to_roll_back.is_empty();
    is_rollback
        || !stage.is_final()
        || !stage.placement.leaving.is_empty()
        || input.transition.is_some()
        || input.cluster.security.previous.is_some()
        || is_relocated(input)
}

/// Runs the preflight checks. Fails if any check fails; else returns the checks that warn.
fn run_preflight_checks(
    input: PlanInput<'_>,
    context: &RenderContext<'_>,
    stage: &ScalingStage,
    desired: &[DesiredInstance],
) -> Result<Vec<HostCheck>, PlanError> {
    let mut checks = check::all_checks(context, desired);
    // Jobs start after the last stage, and a rollback leaves them alone.
    if stage.is_final() && !input.options.is_rollback {
        checks.extend(check::job_capacity_checks(context)?);
    }

    refuse_if_any(check::foreign_thing_problems(&checks))?;
    let blocked = check::problems_with_verdict(&checks, CheckVerdict::Fail);
    if !blocked.is_empty() {
        return Err(PlanError::Blocked(blocked));
    }

    checks.retain(|check| check.verdict == CheckVerdict::Warn);
    Ok(checks)
}

/// Collects and schedules the operations of a stage. Also returns how many resources need no
/// change.
fn stage_waves(
    stage: &StageContext<'_>,
    mut initialized_data: InitializedData,
) -> Result<(Vec<Wave>, usize), PlanError> {
    let input = stage.input;
    let context = stage.context;
    let is_final = stage.stage.is_final();
    let mut found = FoundOperations::default();

    let first_records = records_at_start(stage)?;
    push_ledger_repair(stage, &mut found);
    push_host_preparation(stage, &first_records, &mut found)?;
    push_replaced_host_shutdown(stage, &mut found);
    let previous = push_rollback_state(stage, &mut found);
    push_name_keeping(stage, &mut found)?;
    push_firewall_changes(stage, &mut found)?;
    push_package_installation(stage, &mut found)?;
    push_obsolete_role_removal(stage, &mut found);

    let mut lists = DataFolderLists::new(context);
    for role in stage.role_contexts() {
        if stage.stage.concerns_role(role.role) {
            push_role_changes(&role, &mut lists, &mut found);
            let started = stage
                .desired
                .iter()
                .filter(|instance| role_that_creates_data(context, instance) == *role.role);
            initialized_data = initialized_data.after_start(started);
        }
        push_data_folder_records(&role, &initialized_data, &mut lists, &mut found);
        if is_final {
            push_leaving_voter_removal(&role, &mut found);
        }
    }

    // Cluster-wide work waits for the last stage, when the members are final.
    if is_final {
        push_security_phase_completion(stage, &mut found);
        found.push(resource_change_operation(input));
        push_move_record_removal(stage, &mut found);
        push_leaving_host_cleanup(leaving_host_cleanup(input), &mut found);
        push_unused_file_removal(stage, &mut found);
        push_unused_package_removal(stage, &previous, &mut found);
    }

    if let Some(title) = final_records_title(stage) {
        let update = FinalRecordUpdate {
            title,
            first_records: &first_records,
            last_records: &records_at_end(stage)?,
            initialized_data: &initialized_data,
        };
        push_final_records(stage, update, &mut lists, &mut found);
    }

    // The following calls modify the operations collected above, so they must come last.
    for client in clients_of_resources(input) {
        found.move_behind_resources(client);
    }
    mark_security_step(stage, &mut found);
    let selected = &input.options.instances_to_roll_back;
    if !selected.is_empty() {
        // The hosts' saved states stay, so that the other services can still be rolled back.
        found.retain_changes_of(selected);
    }

    let waves = schedule(found.operations, context.facts);
    Ok((waves, found.unchanged))
}

/// Returns the services that start after topics and users exist: apps, services that declare their
/// own topics or login, and all services that depend on one of these.
fn clients_of_resources(input: PlanInput<'_>) -> Vec<&ServiceName> {
    let mut clients = Vec::new();
    for (name, service) in &input.cluster.services {
        let declares_some = input.catalog.service_folder(name).is_some_and(|folder| {
            folder.descriptor.login.is_some() || !folder.descriptor.own_topics.is_empty()
        });
        if declares_some
            || input.cluster.apps.contains_key(name)
            || service.needs.iter().any(|need| clients.contains(&need))
        {
            clients.push(name);
        }
    }
    clients
}

/// The records at the start still name the leaving instances, so that the next run finds them if
/// this one is interrupted.
fn records_at_start(stage: &StageContext<'_>) -> Result<RecordTexts, PlanError> {
    let instances: Vec<&DesiredInstance> = stage.desired.iter().chain(stage.leaving).collect();
    let contents = RecordContents {
        placement: stage.context.placement,
        desired: &instances,
        hosts: &hosts_not_cleaned(stage.input),
    };
    let records = new_records(stage.input, &contents, StageBoundary::Start)?;
    Ok(record_texts(&records))
}

fn records_at_end(stage: &StageContext<'_>) -> Result<RecordTexts, PlanError> {
    let input = stage.input;
    let instances: Vec<&DesiredInstance> = stage.desired.iter().collect();
    // Leaving hosts are cleaned in the last stage.
    let hosts = if stage.stage.is_final() {
        input.cluster.listed_hosts().collect()
    } else {
        hosts_not_cleaned(input)
    };

    // A host that is off is outvoted when it returns, so the others remember what has to leave it.
    let is_off = |id: &InstanceId| input.unreachable_hosts().any(|host| *host == id.host);
    let contents = RecordContents {
        placement: &stage.context.placement.keeping_leaving(is_off),
        desired: &instances,
        hosts: &hosts,
    };
    let records = new_records(input.after_transition(), &contents, StageBoundary::End)?;
    Ok(record_texts(&records))
}

/// Returns the hosts whose addresses the records keep: all but the leaving hosts that were cleaned,
/// and so have no record any more.
fn hosts_not_cleaned<'a>(input: PlanInput<'a>) -> Vec<(&'a HostName, &'a Host)> {
    let mut hosts = Vec::new();
    for (name, host) in &input.cluster.hosts {
        let has_record = input
            .facts
            .get(name)
            .is_some_and(|facts| facts.record.is_some());
        if !host.leaving || has_record {
            hosts.push((name, host));
        }
    }
    hosts
}

/// Adds the operation that saves or removes the hosts' rollback states; returns the saved states.
fn push_rollback_state(
    stage: &StageContext<'_>,
    found: &mut FoundOperations,
) -> BTreeMap<HostName, PreviousHostState> {
    let input = stage.input;
    if input.options.is_rollback && !input.state.added_services.is_empty() {
        // The saved state stays until the added services are gone (`service_removal.rs`).
        return BTreeMap::new();
    }
    if let Some(reason) = obstacle_to_rollback(stage) {
        debug!(reason, "this stage can't be rolled back");
        push_rollback_state_removal(stage, found);
        return BTreeMap::new();
    }

    let previous = previous_state::states_to_keep(
        stage.context,
        stage.desired,
        stage.obsolete_files,
        stage.trees,
    );
    push_rollback_state_saving(stage, &previous, found);
    previous
}

/// Returns the operation in which drivers change topics, users and cluster-wide settings.
fn resource_change_operation(input: PlanInput<'_>) -> Operation {
    let title = if input.cluster.security.logins.is_empty() {
        "topics"
    } else {
        "topics and users"
    };
    let wave = Wave {
        title: title.to_owned(),
        resources: input.resources.to_vec(),
        within: 60,
        ..Wave::default()
    };
    Operation::new(OperationKind::ChangeResources, wave).after([Dependency::AllServices])
}

/// Returns why no rollback is possible after a stage. A rollback only restores files and links.
fn obstacle_to_rollback(stage: &StageContext<'_>) -> Option<&'static str> {
    let input = stage.input;
    let placement = stage.context.placement;
    if !stage.stage.is_final()
        || !stage.stage.announced_to.is_empty()
        || !placement.joining.is_empty()
        || !placement.leaving.is_empty()
    {
        return Some("members join or leave");
    }
    if stage.is_relocated {
        return Some("the hosts no longer have their old addresses");
    }
    if !stage.folder_changes.is_empty() {
        return Some("data move to another disk");
    }
    if input.transition.is_some() {
        return Some("a setting is migrated");
    }
    if input.cluster.security.previous.is_some() {
        return Some("security changes");
    }
    if !host_replacement::hosts_being_replaced(input.cluster, input.state).is_empty() {
        return Some("a host is replaced");
    }

    find_removed_services(input)
        .iter()
        .any(|service| service.is_widely_installed && !service.is_package())
        .then_some("a service is removed")
}

/// Returns the title of the record update at the end of a stage; `None` if it needs none.
fn final_records_title(stage: &StageContext<'_>) -> Option<&'static str> {
    let is_final = stage.stage.is_final();
    if !stage.leaving.is_empty() || is_final && are_hosts_dropped_from_records(stage.input.cluster)
    {
        return Some("remove old members from the records");
    }
    if is_final && stage.is_relocated {
        return Some("record the new addresses");
    }
    if is_final && stage.input.cluster.security.previous.is_some() {
        return Some("record the new state");
    }
    (is_final && stage.input.transition.is_some()).then_some("record the state of the migration")
}

/// Returns the role whose start creates an instance's data: its own, unless the descriptor names
/// another one.
fn role_that_creates_data(context: &RenderContext<'_>, desired: &DesiredInstance) -> RoleRef {
    let own_role = RoleRef::of_instance(&desired.member.id);
    let role_spec = context.catalog.role_spec(&own_role.service, &own_role.role);
    let created_by = role_spec.and_then(|spec| spec.data.as_ref()?.created_by.clone());
    match created_by {
        Some(role) => RoleRef { role, ..own_role },
        None => own_role,
    }
}

fn are_hosts_dropped_from_records(cluster: &Cluster) -> bool {
    cluster.leaving_hosts().next().is_some() || cluster.replaced.values().any(|host| host.gone)
}

fn leaving_host_cleanup(input: PlanInput<'_>) -> Vec<Batch> {
    let mut batches = Vec::new();
    for (name, host) in input.cluster.leaving_hosts() {
        let Some(mut batch) = removal_batch(input, host, DataRemoval::Delete) else {
            continue;
        };

        // A replaced host that has come back may still hold the only copy of an app's data.
        let source = FootprintSource {
            cluster: input.cluster,
            catalog: input.catalog,
            host,
        };
        let services = input.cluster.services.keys();
        for service in services.filter(|service| !input.options.data_to_delete.contains(*service)) {
            for path in source.local_data_folders(service) {
                let facts = input.facts.get(name);
                if facts.is_some_and(|facts| facts.owns_path(&path)) {
                    let service = service.clone();
                    batch.steps.insert(0, Step::RequireEmpty { path, service });
                }
            }
        }
        batches.push(batch);
    }
    batches
}

fn drop_used_first_start_files(
    context: &RenderContext<'_>,
    desired: &mut DesiredInstance,
    initialized_data: &InitializedData,
) {
    // A reinitialized instance gets no first-start files: it must get the state from its peers.
    let role_has_data = initialized_data.has_role(&desired.member.id)
        && !joins_single_member(context, desired, initialized_data);

    // After an interrupted first deploy, an instance can be running although no list names its data
    // yet. It may have changed its first-start files since.
    let facts = context.facts.get(&desired.member.id.host);
    let unit = facts.and_then(|facts| facts.units.get(&desired.member.unit));
    let runs = unit.is_some_and(|unit| unit.active && !unit.is_crash_looping());

    desired.files.retain(|file| {
        let exists = facts.is_some_and(|facts| facts.files.contains_key(&file.path));
        !(file.first_start_only && (role_has_data || runs && exists))
    });
}

/// Whether an instance never had data, and its role has exactly one other member.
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

/// Returns a render context in which the setting being migrated has its previous value; `None`
/// without a migration.
fn context_before_transition<'a>(
    input: PlanInput<'a>,
    context: &RenderContext<'a>,
) -> Option<RenderContext<'a>> {
    let cluster = &input.transition?.cluster_before;
    Some(RenderContext {
        cluster,
        catalog: context.catalog,
        facts: context.facts,
        state: context.state,
        now: context.now,
        placement: context.placement,
        homes: context.homes.clone(),
        unfinalized: context.unfinalized.clone(),
        heaps: context.heaps.clone(),
        renderer: TemplateRenderer::new(),
        shared: RenderCache::default(),
    })
}

/// Renders the leaving instances, to learn what has to be removed with them.
fn leaving_desired_instances(
    context: &RenderContext<'_>,
    before: Option<&RenderContext<'_>>,
) -> Result<Vec<DesiredInstance>, PlanError> {
    let mut leaving = Vec::new();
    for (id, _) in &context.placement.leaving {
        // A role that no longer exists can only be rendered with the setting's previous value.
        let gone = before.filter(|_| !context.has_role(&RoleRef::of_instance(id)));
        leaving.extend(gone.unwrap_or(context).desired_instance(id)?);
    }
    Ok(leaving)
}

/// Returns the roles that exist with their services' settings, each after those that it needs.
fn ordered_roles(input: PlanInput<'_>) -> Vec<RoleRef> {
    let mut roles = Vec::new();
    for (name, service) in &input.cluster.services {
        let Some(folder) = input.catalog.service_folder(name) else {
            continue;
        };
        for (role, _) in folder.descriptor.roles_with(&service.settings) {
            roles.push(RoleRef {
                service: name.clone(),
                role: role.clone(),
            });
        }
    }
    roles
}

/// Marks the initialization steps that must run again: for a new data folder, or a changed file.
fn mark_init_steps_to_repeat(
    desired: &mut DesiredInstance,
    initialized_data: &InitializedData,
    facts: &BTreeMap<HostName, HostFacts>,
    folder_changes: &[FolderChange],
) {
    let Some(facts) = facts.get(&desired.member.id.host) else {
        return;
    };
    let gets_copy = |folder: &String| {
        let mut changes = folder_changes.iter();
        changes.any(|change| change.id == desired.member.id && change.to == *folder)
    };
    let has_new_folder = desired
        .guards
        .iter()
        .filter(|guard| !gets_copy(&guard.folder))
        .any(|guard| !facts.markers.contains(&guard.marker) && !initialized_data.has_folder(guard));

    for step in &mut desired.init_steps {
        let has_changed_file = desired.files.iter().any(|file| {
            step.again_after.is_some()
                && file.template == step.again_after
                && facts.files.get(&file.path).map(|now| &now.text) != Some(&file.text)
        });
        step.again = has_changed_file || (step.each_folder && has_new_folder);
    }
}
