//! Creates the plan of a deploy: all changes that make the hosts match the inventory.
//!
//! A plan has these parts, each of which waits for all before it:
//!
//! 1. Jobs that must not run during the change are stopped, and connectors are removed.
//! 2. Services that have left the inventory are stopped, and their units and files are removed. Then
//!    the services stop that can't run during the change (`operations/full_stop.rs`).
//! 3. The phases: one for each value of a migration or each security step, and usually a single
//!    one. A phase consists of stages, which `stage_planner.rs` plans.
//! 4. What is left of removed services is deleted.
//! 5. Connectors are created and changed, and jobs start.
//!
//! Each part is planned from the facts predicted for the end of the parts before it. A refusal
//! anywhere refuses the whole plan, so nothing changes unless every step to the end is known.

use std::collections::{BTreeMap, BTreeSet};

use tracing::debug;

use sdtd_catalog::Catalog;
use sdtd_facts::{Facts, HostFacts};
use sdtd_inventory::{Cluster, Firewall, HostConnection};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{CpuArchitecture, InstanceId, ServiceName};
use sdtd_plan_model::{ClusterView, Plan, ResourceChange, Step, Wave};

use crate::check;
use crate::check::change_warnings::{change_warnings, parse_problems};
use crate::check::exposure::exposure_warning;
use crate::check::memory_budget::memory_budgets;
use crate::check::placement_conflicts::placement_conflicts;
use crate::check::security_notes::pending_security_notes;
use crate::check::single_instances::{single_instance_notes, uncoordinated_change_refusals};
use crate::check::{CheckVerdict, HostCheck};
use crate::desired::damage::are_all_records_damaged;
use crate::desired::{DesiredFile, DesiredInstance};
use crate::host_releases::release_change_warnings;
use crate::hosts::firewall::deployed_firewall;
use crate::hosts::paths::RECORD_SUFFIX;
use crate::input::plan_basis::plan_basis;
use crate::input::roll_options;
use crate::input::{NO_DRIFT, NO_MOVES, PackageTrees, PlanError, PlanInput, refuse_if_any};
use crate::operations::connectors::{connector_change_waves, connector_removal_waves};
use crate::operations::full_stop::{select_with_dependents, stop_waves};
use crate::operations::jobs::{job_start_waves, job_stop_waves};
use crate::operations::lost_quorums::clients_of_lost_quorums;
use crate::operations::schedule::append_waves;
use crate::operations::service_removal;
use crate::operations::start_stop::InstanceSelection;
use crate::placement::Placement;
use crate::placement::heaps::HeapSizes;
use crate::placement::heaps::reported_memory_of_board;
use crate::placement::scaling_stages::{ScalingStage, scaling_stages};
use crate::planning_context::{
    desired_instances, planned_placement, render_context, with_final_phase, with_render_context,
};
use crate::records::damaged_files;
use crate::records::host_records::fixed_value_refusals;
use crate::records::missing_data;
use crate::records::predicted_facts::{PredictedHosts, facts_after_waves};
use crate::records::removed_services;
use crate::records::unlisted_topics::unlisted_topic_warnings;
use crate::stage_planner::{
    StageSources, plan_stage, scaling_pause_warning, unreachable_host_refusals,
};
use crate::state::{agree, renames};
use crate::transitions::default_standbys::missing_standby_refusals;
use crate::transitions::finalization::{finalization_spec, versions_not_finalized};
use crate::transitions::host_replacement;
use crate::transitions::migrations;
use crate::transitions::migrations::MigrationPhase;
use crate::transitions::relocation::{is_relocated, relocation_warning};
use crate::transitions::secret_settings::secret_refusals;
use crate::transitions::security_steps::{security_change_refusal, with_security_steps};
use crate::transitions::version_advice::support_warnings;
use crate::transitions::versions;
use crate::view::cluster_view::view_of_placement;

/// Creates the plan that changes the hosts to what the inventory wants.
///
/// # Errors
/// [`PlanError::Refused`] if a change is not safe, [`PlanError::Blocked`] if a preflight check
/// fails, and [`PlanError::Render`] if a template can't be rendered.
pub fn plan(input: PlanInput<'_>) -> Result<Plan, PlanError> {
    let mut result = plan_changes(input);

    // The inventory doesn't show that a re-added service has kept data that constrain it, so add
    // that explanation to its refusals.
    if let Err(PlanError::Refused(problems)) = &mut result {
        for name in removed_services::returning_services(input) {
            if problems
                .iter()
                .any(|problem| problem.services.contains(name))
            {
                problems.push(removed_services::kept_data_conflict(name));
            }
        }
    }
    result
}

fn plan_changes(input: PlanInput<'_>) -> Result<Plan, PlanError> {
    let mut refused = migrations::migration_refusals(input);
    refused.extend(removal_refusals(input));
    refused.extend(missing_standby_refusals(input));
    if are_all_records_damaged(input.facts) {
        refused.extend(with_final_phase(input, |input, context| {
            let desired = desired_instances(input, context)?;
            Ok::<_, PlanError>(damaged_files::lost_record_refusal(context, &desired))
        })?);
    }
    refuse_if_any(refused)?;

    let phases = with_security_steps(input, migrations::migration_phases(input))
        .map_err(|problem| PlanError::Refused(vec![problem]))?;
    let removed = service_removal::services_to_remove(input)?;
    for host in input.unreachable_hosts() {
        debug!(%host, "the plan leaves out a host that is unreachable");
    }

    let mut plan = empty_plan(&phases, input)?;
    append_waves(&mut plan.waves, connector_removal_waves(input));
    append_waves(&mut plan.waves, job_stop_waves(input)?);

    let mut hosts = PredictedHosts::at_start(input);
    if !removed.is_empty() {
        let (waves, facts_after) = service_removal::first_waves(input, &removed);
        append_in_sequence(&mut plan, waves);
        hosts = PredictedHosts::with_facts(input, facts_after);
    }
    plan.warnings
        .extend(is_relocated(input).then(|| relocation_warning(input)));
    if let Some(selection) = instances_to_stop_first(input, &plan.view, &phases) {
        let (waves, facts_after) = stop_waves(hosts.input(input), &plan.view, &selection);
        append_waves(&mut plan.waves, waves);
        hosts = PredictedHosts::with_facts(input, facts_after);
    }

    let mut warnings = Vec::new();
    for (n, phase) in phases.iter().enumerate() {
        let is_last = n + 1 == phases.len();
        let position = if is_last && removed.is_empty() {
            PhasePosition::Last
        } else {
            PhasePosition::Earlier
        };

        let input_now = input_of_phase(hosts.input(input), phase, is_last);
        let planned = add_phase(input_now, position, &mut plan)?;
        warnings = planned.warnings;
        hosts = planned.hosts_after.unwrap_or(hosts);
    }

    if !removed.is_empty() {
        let waves = service_removal::last_waves(hosts.input(input), &plan.view, &removed)?;
        append_in_sequence(&mut plan, waves);
        for service in removed.iter().filter(|service| service.keeps_data()) {
            plan.left.push(service.kept_data_note(input.facts));
        }
    }
    append_in_sequence(&mut plan, service_removal::rollback_end_wave(input));
    // Append connectors and jobs as one part, so that a failing connector does not keep jobs from
    // starting.
    let connectors = connector_change_waves(input, &plan.view);
    append_waves(
        &mut plan.waves,
        [connectors, job_start_waves(input)].concat(),
    );

    warnings.retain(|check| is_worth_a_warning(check, input, &plan));
    plan.warnings
        .extend(check::problems_with_verdict(&warnings, CheckVerdict::Warn));
    if let Some(last) = phases.last()
        && changes_exposure(input, &last.cluster)
    {
        plan.warnings.extend(exposure_warning(PlanInput {
            cluster: &last.cluster,
            ..input
        })?);
    }

    // Only the waves tell which roles restart, and so whether the user's widths are safe.
    refuse_if_any(roll_options::roll_option_refusals(
        &plan,
        input.catalog,
        &input.options.roll_options,
    ))?;
    debug!(
        waves = plan.waves.len(),
        steps = plan.step_count(),
        unchanged = plan.unchanged,
        "the plan is complete"
    );
    Ok(plan)
}

/// Selects the instances that can't run during the plan (`operations/full_stop.rs`).
fn instances_to_stop_first(
    input: PlanInput<'_>,
    view: &ClusterView,
    phases: &[MigrationPhase<'_>],
) -> Option<InstanceSelection> {
    if is_relocated(input) {
        return Some(InstanceSelection::default());
    }
    let transitions = phases.iter().filter_map(|phase| phase.transition.as_ref());
    let migrating = transitions.filter(|transition| transition.stop.is_some());
    let mut services = clients_of_lost_quorums(input);
    services.extend(migrating.map(|transition| transition.service.clone()));
    select_with_dependents(input.cluster, view, services)
}

/// Whether a plan adds a service, or changes security or the firewall. Only such plans list the
/// exposures: on every plan, the list would hide new warnings.
fn changes_exposure(input: PlanInput<'_>, at_end: &Cluster) -> bool {
    let deployed = deployed_firewall(input.cluster, input.facts);
    at_end.security.previous.is_some()
        || at_end.services.keys().any(|name| {
            let clients = |firewall: &Option<Firewall>| {
                firewall.as_ref().map(|rules| rules.clients_of([name]))
            };
            !input.state.has_service(name) || clients(&deployed) != clients(&at_end.firewall)
        })
}

fn input_of_phase<'a>(
    input: PlanInput<'a>,
    phase: &'a MigrationPhase<'_>,
    is_last: bool,
) -> PlanInput<'a> {
    let mut input = PlanInput {
        cluster: &phase.cluster,
        transition: phase.transition.as_ref(),
        ..input
    };

    // Drivers make their changes once, when the services are as the inventory wants them.
    if !is_last {
        input.resources = &[];
        input.moves = &NO_MOVES;
    }

    // A migration phase or a security step restarts the instances that it changes.
    let security = &phase.cluster.security;
    if let Some(transition) = &phase.transition {
        debug!(setting = %transition.key, from = %transition.from, "planning a phase of a migration");
        input.live = &NO_DRIFT;
    } else if let Some(previous) = &security.previous {
        debug!(from = %previous.phase, to = %security.state.phase, "planning a security step");
        input.live = &NO_DRIFT;
    }
    input
}

/// Refuses unsafe removals of services, deletions of their data, and returns to kept data.
///
/// It needs neither packages nor running services, and renders nothing: the templates of a service
/// would fail without one that it needs.
#[must_use]
pub fn removal_refusals(input: PlanInput<'_>) -> Vec<Problem> {
    let removed = removed_services::find_removed_services(input);
    let mut refused = removed_services::removal_refusals(input, &removed);
    refused.extend(service_removal::missing_member_refusals(input));
    if removed.is_empty() {
        return refused;
    }

    // Validation of the inventory has covered the dependencies of its own settings. Here, those of
    // the migration phases are checked.
    let phases = migrations::migration_phases(input);
    let mut clusters = phases.iter().flat_map(|phase| {
        let before = phase
            .transition
            .iter()
            .map(|transition| &transition.cluster_before);
        before.chain([phase.cluster.as_ref()])
    });
    refused.extend(
        clusters.find_map(|cluster| removed_services::needed_service_refusal(cluster, &removed)),
    );
    refused
}

/// Appends waves that run strictly in sequence, after all existing waves.
fn append_in_sequence(plan: &mut Plan, waves: impl IntoIterator<Item = Wave>) {
    for wave in waves {
        append_waves(&mut plan.waves, vec![wave]);
    }
}

/// Whether a plan shows the warning of a check.
///
/// A host's warnings are shown when the host gets its first files or a new instance. After that
/// they would repeat with every command and hide new warnings; `sdtd check` still shows them.
fn is_worth_a_warning(check: &HostCheck, input: PlanInput<'_>, plan: &Plan) -> bool {
    // These warnings concern what the plan itself exposes, overcommits, or leaves undone.
    let is_about_the_plan = matches!(
        check.code,
        Some(ErrorCode::OutsideAccess | ErrorCode::MarkedBlockDamaged | ErrorCode::MemoryTooSmall)
    );
    let facts = input.facts.get(&check.host);
    is_about_the_plan
        || facts.is_none_or(|facts| facts.record.is_none())
        || plan.new_instances.iter().any(|id| id.host == check.host)
}

/// Creates the plan from the inventory and the hosts' facts alone, without package files or driver
/// responses.
///
/// # Errors
/// Those of [`plan`].
pub fn plan_of_facts(
    cluster: &Cluster,
    catalog: &Catalog,
    facts: &Facts,
) -> Result<Plan, PlanError> {
    plan(PlanInput::new(
        cluster,
        catalog,
        facts,
        &agree(cluster, catalog, facts),
    ))
}

/// Returns made-up facts for plans without hosts: each host is empty, and has the inventory's
/// memory or else 4 GiB.
#[must_use]
pub fn assumed_facts(cluster: &Cluster) -> Facts {
    let arch = CpuArchitecture::current().unwrap_or(CpuArchitecture::Aarch64);
    let mut all = Facts::new();
    for (name, host) in &cluster.hosts {
        let mut facts = HostFacts::bare(name.as_str(), arch, host.memory_mb.unwrap_or(4096));
        facts
            .resolves
            .insert(name.to_string(), host.address.clone());
        all.insert(name.clone(), facts);
    }
    all
}

/// Like [`assumed_facts`], but each host over SSH reports what a real board of its size does.
#[must_use]
pub fn assumed_board_facts(cluster: &Cluster) -> Facts {
    let mut all = assumed_facts(cluster);
    for (name, facts) in &mut all {
        if matches!(cluster.hosts[name].connection, HostConnection::Ssh { .. }) {
            facts.memory_mb = reported_memory_of_board(facts.memory_mb);
        }
    }
    all
}

/// Creates a plan without waves, but with the view, warnings, notes and memory budgets for its end.
fn empty_plan(phases: &[MigrationPhase<'_>], input: PlanInput<'_>) -> Result<Plan, PlanError> {
    let cluster = phases
        .last()
        .map_or(input.cluster, |phase| phase.cluster.as_ref());
    let at_end = PlanInput { cluster, ..input };
    let placement = planned_placement(at_end);

    let mut warnings = versions::version_warnings(at_end);
    warnings.extend(support_warnings(at_end));
    warnings.extend(placement_conflicts(at_end, &placement, |spec| &spec.warns));
    warnings.extend(migrations::migration_warnings(input));
    warnings.extend(renames::describe_renamed_hosts(
        input.cluster,
        &input.state.records,
    ));
    warnings.extend(input.state.minority_warning());
    warnings.extend(unlisted_topic_warnings(input));
    warnings.extend(release_change_warnings(input));

    let mut left = versions::finalization_pending_notes(at_end);
    left.extend(migrations::migration_pending_notes(input));
    left.extend(pending_security_notes(&cluster.security));

    let view = view_of_placement(at_end, &placement);
    let trees = PackageTrees::new();
    let context = render_context(at_end, &placement, &trees);
    let new_instances = unrecorded_instances(input, &placement);
    warnings.extend(single_instance_notes(&context, &new_instances)?);
    Ok(Plan {
        warnings,
        left,
        memory: memory_budgets(&context),
        new_instances,
        package_titles: package_titles(input),
        ..Plan::new(plan_basis(input), view, Vec::new())
    })
}

/// Returns the titles of the packages without instances, unless a title only repeats the name.
fn package_titles(input: PlanInput<'_>) -> BTreeMap<String, String> {
    let folders = input.catalog.folders_of(input.cluster.services.keys());
    let titles = folders.into_iter().filter_map(|(name, folder)| {
        let title = &folder.descriptor.title;
        let word = name.as_str().trim_end_matches(char::is_numeric);
        let is_new = folder.descriptor.roles.is_empty() && !title.to_lowercase().contains(word);
        is_new.then(|| (name.to_string(), title.clone()))
    });
    titles.collect()
}

fn unrecorded_instances(input: PlanInput<'_>, placement: &Placement) -> BTreeSet<InstanceId> {
    let mut instances: BTreeSet<InstanceId> = placement
        .instances
        .iter()
        .map(|(id, _)| id.clone())
        .collect();
    if let Some(record) = input.shared() {
        instances
            .retain(|id| !record.placement.contains_key(id) || !record.has_deployed(&id.service));
    }
    instances
}

/// Whether anything is planned after a phase. Only then are the facts after it predicted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PhasePosition {
    /// Another phase follows, or the end of a removal.
    Earlier,
    Last,
}

struct PlannedPhase {
    /// The preflight checks of the phase's last stage that warn.
    warnings: Vec<HostCheck>,
    /// The hosts after the phase; `None` if nothing is planned after its only stage.
    hosts_after: Option<PredictedHosts<'static>>,
}

/// Adds the waves of all stages of a phase to a plan.
fn add_phase(
    input: PlanInput<'_>,
    position: PhasePosition,
    plan: &mut Plan,
) -> Result<PlannedPhase, PlanError> {
    let placement = planned_placement(input);
    log_placement(&placement, plan);
    refuse_if_any(placement_refusals(input, &placement))?;

    // The first stage reports these refusals, together with its own.
    let mut refused = versions::version_refusals(input, &placement);
    refused.extend(fixed_value_refusals(input, &placement));
    refused.extend(secret_refusals(input));
    if refused.is_empty() {
        refused.extend(premature_finalization_refusals(input)?);
    }

    // All stages use the final heap sizes, so that no instance restarts for an intermediate size.
    let heaps = HeapSizes::new(input.into(), &placement);
    let input = PlanInput {
        heaps: Some(&heaps),
        ..input
    };

    let stages = scaling_stages(&placement, input.cluster, input.catalog);
    let mut hosts_after: Option<PredictedHosts<'_>> = None;
    let mut warnings = Vec::new();
    for (n, stage) in stages.iter().enumerate() {
        log_stage(stage, n + 1, stages.len());
        let input = hosts_after
            .as_ref()
            .map_or(input, |hosts| hosts.input(input));
        let planned = with_render_context(input, &stage.placement, |input, context, trees| {
            let sources = StageSources { context, trees };
            plan_stage(input, sources, stage, refused.clone())
        })?;
        refuse_if_any(list_conflicts(input, &planned.desired))?;
        for warning in change_warnings(input, &planned.desired)? {
            if !plan.warnings.contains(&warning) {
                plan.warnings.push(warning);
            }
        }

        // Each stage recounts the unchanged resources; the last stage's count covers all of them.
        plan.unchanged = planned.unchanged;
        warnings = planned.warnings;
        plan.warnings
            .extend(scaling_pause_warning(stage, &planned.waves));

        if n + 1 < stages.len() || position == PhasePosition::Earlier {
            let facts = facts_after_waves(input.facts, &planned.waves, &planned.desired);
            hosts_after = Some(PredictedHosts::with_facts(input, facts));
        }
        append_waves(&mut plan.waves, planned.waves);
    }

    Ok(PlannedPhase {
        warnings,
        hosts_after,
    })
}

/// Lists the conflicts of the first instance that has any: the others mostly have the same. A
/// rollback puts back files that have worked.
fn list_conflicts(input: PlanInput<'_>, desired: &[DesiredInstance]) -> Vec<Problem> {
    let judged = desired.iter().filter(|_| !input.options.is_rollback);
    let mut found = judged.map(|instance| {
        let service = &instance.member.id.service;
        parse_problems(ErrorCode::SettingsConflict, service, &instance.conflicts)
    });
    found
        .find(|problems| !problems.is_empty())
        .unwrap_or_default()
}

/// Refuses a placement that is not safe, or that changes together with something else.
fn placement_refusals(input: PlanInput<'_>, placement: &Placement) -> Vec<Problem> {
    let mut refused = placement.refused.clone();
    refused.extend(unreachable_host_refusals(input, placement));
    refused.extend(uncoordinated_change_refusals(input, placement));
    refused.extend(host_replacement::replacement_refusals(input, placement));
    refused.extend(renames::mistaken_name_refusals(
        input.cluster,
        &input.state.records,
    ));
    refused.extend(placement_conflicts(input, placement, |spec| &spec.refuses));

    if let Some(role) = placement.resized.first()
        && input.cluster.security.previous.is_some()
        && input.options.instances_to_reinitialize.is_empty()
    {
        let refusal = security_change_refusal(
            &format!("the members of {role} change too"),
            "write `security:` as it was, finish the other change with `sdtd deploy`, and change security afterwards",
        );
        refused.push(refusal.about(&role.service));
    }
    if let Some(transition) = input.transition {
        refused.extend(migrations::resize_refusal_during_migration(
            transition, placement,
        ));
    }
    refused
}

/// Logs the placement. This is not done where the placement is computed, since every view of the
/// cluster recomputes it.
fn log_placement(placement: &Placement, plan: &Plan) {
    for (id, number) in &placement.instances {
        let joins = placement.joining.contains(id);
        if joins || plan.new_instances.contains(id) {
            debug!(instance = %id, number = *number, joins, "placed an instance that has not run yet");
        }
    }
    for (id, number) in &placement.leaving {
        debug!(instance = %id, number = *number, "the inventory has no place for a recorded instance");
    }
    for budget in &plan.memory {
        for part in &budget.parts {
            if let Some(usual_mb) = part.usual_heap_mb {
                debug!(
                    instance = %part.instance,
                    heap_mb = part.heap_mb,
                    usual_mb,
                    usable_mb = budget.usable_mb,
                    "reduced a heap so that all instances fit on the host"
                );
            }
        }
    }
}

fn log_stage(stage: &ScalingStage, number: usize, count: usize) {
    match &stage.only {
        Some(role) => debug!(
            stage = number,
            of = count,
            %role,
            joining = stage.placement.joining.len(),
            leaving = stage.placement.leaving.len(),
            "planning a stage that changes the members of one role"
        ),
        None => debug!(stage = number, of = count, "planning the last stage"),
    }
}

/// Returns the results of the preflight checks of all reachable hosts.
///
/// # Errors
/// When a template can't be rendered.
pub fn host_checks(input: PlanInput<'_>) -> Result<Vec<HostCheck>, PlanError> {
    with_final_phase(input, |input, context| {
        let mut checks = check::all_checks(context, &desired_instances(input, context)?);
        checks.extend(check::job_capacity_checks(context)?);
        Ok(checks)
    })
}

/// Renders the files that each instance on a reachable host should have, its unit file included.
///
/// # Errors
/// When a template can't be rendered.
pub fn rendered_files(
    input: PlanInput<'_>,
) -> Result<Vec<(InstanceId, Vec<DesiredFile>)>, PlanError> {
    let all = with_final_phase(input, desired_instances)?;
    let files = all.into_iter().map(|instance| {
        let files = instance.files.into_iter().chain([instance.unit]);
        (instance.member.id, files.collect())
    });
    Ok(files.collect())
}

/// Returns the instances on reachable hosts whose data folders held data and are now empty or no
/// longer configured.
///
/// # Errors
/// When a template can't be rendered.
pub(crate) fn instances_with_lost_data(
    input: PlanInput<'_>,
) -> Result<BTreeSet<InstanceId>, PlanError> {
    let placement = planned_placement(input);
    with_render_context(input, &placement, |input, context, _| {
        let initialized_data = &input.state.data_folders;
        let desired = desired_instances(input, context)?;
        let lost = missing_data::instances_with_lost_data(context, &desired, initialized_data);
        Ok(lost.into_keys().cloned().collect())
    })
}

/// Warns of running instances that could not start again, since a data folder lacks its marker.
#[must_use]
pub fn missing_marker_warnings(input: PlanInput<'_>) -> Vec<Problem> {
    let instances = with_final_phase(input, desired_instances)
        .inspect_err(|error| debug!(%error, "the markers of data folders are not checked"))
        .unwrap_or_default();

    let mut warnings = Vec::new();
    for instance in instances {
        let id = &instance.member.id;
        let facts = &input.facts[&id.host];
        if !facts.is_unit_running(&instance.member.unit) {
            continue;
        }

        for guard in &instance.guards {
            if !facts.markers.contains(&guard.marker) {
                let cause = format!(
                    "{id} runs, but can't start again as long as {} is missing",
                    guard.marker
                );
                let help = "`data.marker` in service.yaml must name a file that exists once the instance is ready";
                warnings.push(Problem::new(ErrorCode::DataMissing, cause).with_help(help));
            }
        }
    }
    warnings
}

/// Refuses to finalize upgrades while a deploy would still change anything: members that run the
/// previous version would no longer be compatible with the others.
///
/// # Errors
/// Those of [`plan`], since it makes the plan without the finalization to find out.
pub(crate) fn premature_finalization_refusals(
    input: PlanInput<'_>,
) -> Result<Vec<Problem>, PlanError> {
    let options = input.options.without_upgrade_finalization();
    let deploy = PlanInput {
        options: &options,
        ..input
    };
    let pending: Vec<ServiceName> = versions_not_finalized(deploy)
        .into_keys()
        .filter(|name| input.options.upgrades_to_finalize.contains(name))
        .collect();
    if pending.is_empty() {
        return Ok(Vec::new());
    }

    // Raising feature levels is part of the finalization, so it is no pending change.
    let mut resources = input.resources.to_vec();
    resources.retain(|change| !raises_features(input, change));
    let deploy = PlanInput {
        resources: &resources,
        ..deploy
    };
    debug!("planning without the finalization first, to see whether all is deployed");
    // An interrupted finalization may have reached a minority, whose records a deploy would reset.
    if plan(deploy)?.waves.iter().all(writes_only_records) {
        return Ok(Vec::new());
    }

    let mut problems = Vec::new();
    for name in pending {
        let cause =
            format!("{name} can't be finalized yet: changes in the inventory are not deployed");
        let help = "run `sdtd deploy` first: all members must run the new version and be healthy";
        problems.push(Problem::new(ErrorCode::FinalizeRefused, cause).with_help(help));
    }
    Ok(problems)
}

fn writes_only_records(wave: &Wave) -> bool {
    let is_record =
        |step: &Step| matches!(step, Step::File { path, .. } if path.ends_with(RECORD_SUFFIX));
    let mut steps = wave.batches.iter().flat_map(|batch| &batch.steps);
    wave.resources.is_empty() && steps.clone().next().is_some() && steps.all(is_record)
}

fn raises_features(input: PlanInput<'_>, change: &ResourceChange) -> bool {
    let service = &input.cluster.services[&change.service];
    finalization_spec(input.catalog, service)
        .and_then(|spec| spec.raises.as_ref())
        .is_some_and(|raises| *raises == change.action)
}
