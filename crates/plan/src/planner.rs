//! Creates plans from the inventory, the facts, the catalog and the packages.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};

use sdtd_catalog::Catalog;
use sdtd_facts::{Facts, HostFacts};
use sdtd_inventory::Cluster;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{CpuArchitecture, InstanceId, ServiceName};
use sdtd_plan_model::dynamic_config::DriftByInstance;
use sdtd_plan_model::move_records::MovesByRole;
use sdtd_plan_model::{FORMAT, Plan, ResourceChange, Wave};

use crate::check;
use crate::check::{CheckVerdict, HostCheck};
use crate::cluster_view::view_of_placement;
use crate::current_instances::valid_records;
use crate::desired::DesiredFile;
use crate::finalization::{finalization_spec, versions_not_finalized};
use crate::heaps::HeapSizes;
use crate::host_releases::release_change_warnings;
use crate::host_replacement;
use crate::initialized_data::InitializedData;
use crate::job_planner::{job_start_waves, job_stop_waves};
use crate::memory_budget::memory_budgets;
use crate::migrations;
use crate::migrations::MigrationPhase;
use crate::missing_data;
use crate::operations::schedule::append_waves;
use crate::placement::Placement;
use crate::placement_conflicts::placement_conflicts;
use crate::plan_basis::plan_basis;
use crate::plan_input::{PackageTrees, PlanError, PlanInput};
use crate::planner;
use crate::planning_context::{
    desired_instances, planned_placement, render_context, with_final_phase, with_render_context,
};
use crate::predicted_facts::facts_after_waves;
use crate::records::fixed_value_refusals;
use crate::removed_services;
use crate::renamed_hosts;
use crate::roll_options;
use crate::scaling_stages::scaling_stages;
use crate::secret_settings::fixed_secret_refusals;
use crate::security_notes::{open_port_warning, pending_security_notes};
use crate::security_steps::{security_change_refusal, with_security_steps};
use crate::service_removal;
use crate::stage_planner::{
    StageSources, plan_stage, scaling_pause_warning, unreachable_host_refusals,
};
use crate::unlisted_topics::unlisted_topic_warnings;
use crate::version_advice::support_warnings;
use crate::versions;

/// Creates the plan that changes the hosts to what the inventory wants; refuses unsafe changes and failed checks.
///
/// # Errors
/// When a template can't be rendered, a change is not safe, or something on a host stands in the way.
pub fn plan(input: PlanInput<'_>) -> Result<Plan, PlanError> {
    let mut result = plan_changes(input);
    // The inventory doesn't show that a new service has kept data, and so is bound to them.
    if let Err(PlanError::Refused(problems)) = &mut result {
        for name in removed_services::returning_services(input) {
            let is_about_it = |problem: &Problem| {
                problem.code != Some(ErrorCode::InvalidArgument)
                    && problem.cause.contains(name.as_str())
            };
            if problems.iter().any(is_about_it) {
                problems.push(removed_services::kept_data_conflict(name));
            }
        }
    }
    result
}

fn plan_changes(input: PlanInput<'_>) -> Result<Plan, PlanError> {
    let mut refused = migrations::migration_refusals(input);
    refused.extend(removal_refusals(input));
    if !refused.is_empty() {
        return Err(PlanError::Refused(refused));
    }
    let phases = with_security_steps(input, migrations::migration_phases(input))
        .map_err(|problem| PlanError::Refused(vec![problem]))?;
    let removed = service_removal::services_to_remove(input)?;
    let mut plan = empty_plan(&phases, input);
    append_waves(&mut plan.waves, job_stop_waves(input)?);
    let mut facts = Cow::Borrowed(input.facts);
    if !removed.is_empty() {
        let (waves, then) = service_removal::first_waves(input, &removed);
        append_in_sequence(&mut plan, waves);
        facts = Cow::Owned(then);
    }

    let mut warnings = Vec::new();
    let (none, nobody) = (MovesByRole::new(), DriftByInstance::new());
    for (n, phase) in phases.iter().enumerate() {
        let last = n + 1 == phases.len();
        let input = PlanInput {
            cluster: &phase.cluster,
            transition: phase.transition.as_ref(),
            facts: &facts,
            resources: if last { input.resources } else { &[] },
            moves: if last { input.moves } else { &none },
            // A migration phase or a security step restarts the instances that it changes.
            live: match (&phase.transition, &phase.cluster.security.previous) {
                (None, None) => input.live,
                _ => &nobody,
            },
            ..input
        };
        let position = if last && removed.is_empty() {
            PhasePosition::Last
        } else {
            PhasePosition::Earlier
        };
        let (found, then) = add_phase(input, position, &mut plan)?;
        warnings = found;
        if let Some(then) = then {
            facts = Cow::Owned(then);
        }
    }

    if !removed.is_empty() {
        let then = PlanInput {
            facts: &facts,
            ..input
        };
        let waves = service_removal::last_waves(then, &plan.view, &removed)?;
        append_in_sequence(&mut plan, waves);
        let kept = removed.iter().filter(|service| service.keeps_data());
        (plan.left).extend(kept.map(|service| service.kept_data_note(input.facts)));
    }
    append_in_sequence(&mut plan, service_removal::rollback_end_wave(input));
    append_waves(&mut plan.waves, job_start_waves(input));

    warnings.retain(|check| is_worth_a_warning(check, input, &plan));
    plan.warnings
        .extend(check::problems_with_verdict(&warnings, CheckVerdict::Warn));
    if let Some(last) = phases.last() {
        plan.warnings.extend(open_port_warning(PlanInput {
            cluster: &last.cluster,
            ..input
        })?);
    }
    let refused = roll_options::refusals(&plan, input.catalog, &input.options.roll_options);
    if !refused.is_empty() {
        return Err(PlanError::Refused(refused));
    }
    Ok(plan)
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

    // The inventory's check has seen to the needs of the inventory's own settings.
    let phases = migrations::migration_phases(input);
    let mut clusters = phases.iter().flat_map(|phase| {
        let before = phase.transition.iter().map(|one| &one.cluster_before);
        before.chain([phase.cluster.as_ref()])
    });
    refused
        .extend(clusters.find_map(|one| removed_services::needed_service_refusal(one, &removed)));
    refused
}

/// Appends waves of which each follows all before it.
fn append_in_sequence(plan: &mut Plan, waves: impl IntoIterator<Item = Wave>) {
    for wave in waves {
        append_waves(&mut plan.waves, vec![wave]);
    }
}

/// Whether a plan shows the warning of a check.
///
/// The state of a host is shown when the host gets its first files or a new instance. After that it
/// would come with every command and hide what is new; `sdtd check` still shows it.
fn is_worth_a_warning(check: &HostCheck, input: PlanInput<'_>, plan: &Plan) -> bool {
    // These say what the plan itself exposes, or leaves undone.
    let is_about_the_plan = matches!(
        check.code,
        Some(ErrorCode::SecretExposed | ErrorCode::OutsideAccess | ErrorCode::MarkedBlockDamaged)
    );
    let facts = input.facts.get(&check.host);
    is_about_the_plan
        || facts.is_none_or(|facts| facts.record.is_none())
        || plan.new_instances.iter().any(|id| id.host == check.host)
}

/// Creates the deploy plan from the inventory and the hosts' facts alone, without package files or answers of drivers.
///
/// # Errors
/// As [`plan`].
pub fn plan_of_facts(
    cluster: &Cluster,
    catalog: &Catalog,
    facts: &Facts,
) -> Result<Plan, PlanError> {
    plan(PlanInput::of_facts(cluster, catalog, facts))
}

/// Returns made-up facts for plans without hosts: each host is empty, and has the inventory's memory or else 4 GiB.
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

/// Creates a plan without waves, but with the warnings, notes and memory budgets for its end.
fn empty_plan(phases: &[MigrationPhase<'_>], input: PlanInput<'_>) -> Plan {
    let last = phases
        .last()
        .map_or(input.cluster, |phase| phase.cluster.as_ref());
    let then = PlanInput {
        cluster: last,
        ..input
    };
    let placement = planned_placement(last, input.catalog, input.facts);
    let mut warnings = versions::version_warnings(then);
    warnings.extend(support_warnings(then));
    warnings.extend(placement_conflicts(then, &placement, |spec| &spec.warns));
    warnings.extend(migrations::migration_warnings(input));
    warnings.extend(renamed_hosts::describe_renamed_hosts(
        input.cluster,
        input.facts,
    ));
    warnings.extend(unlisted_topic_warnings(input));
    warnings.extend(release_change_warnings(input));
    let mut left = versions::finalization_pending_notes(then);
    left.extend(migrations::migration_pending_notes(input));
    left.extend(pending_security_notes(&last.security));
    Plan {
        format: FORMAT,
        basis: plan_basis(input),
        view: view_of_placement(then, &placement),
        waves: Vec::new(),
        unchanged: 0,
        warnings,
        left,
        memory: memory_budgets(&render_context(then, &placement, &PackageTrees::new())),
        new_instances: unrecorded_instances(input, &placement),
        deleted_bytes: BTreeMap::new(),
    }
}

fn unrecorded_instances(input: PlanInput<'_>, placement: &Placement) -> BTreeSet<InstanceId> {
    let mut instances: BTreeSet<InstanceId> = placement
        .instances
        .iter()
        .map(|(id, _)| id.clone())
        .collect();
    for record in valid_records(input.cluster, input.facts) {
        instances.retain(|id| {
            !record.placement.contains_key(id) || !record.has_deployed(id.service.as_str())
        });
    }
    instances
}

/// Whether a phase is the last of its plan, or an earlier one after which the hosts' facts must be predicted.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum PhasePosition {
    /// Another phase, or the end of a removal, follows, which needs the predicted facts.
    Earlier,
    /// It is the last one.
    Last,
}

/// Adds a migration phase's waves to a plan, or refuses an unsafe change; returns its warnings and predicted facts.
/// The last phase has no predicted facts.
fn add_phase(
    input: PlanInput<'_>,
    position: PhasePosition,
    plan: &mut Plan,
) -> Result<(Vec<HostCheck>, Option<Facts>), PlanError> {
    let placement = planned_placement(input.cluster, input.catalog, input.facts);
    let mut refused: Vec<Problem> = placement.refused.clone();
    refused.extend(unreachable_host_refusals(input, &placement));
    refused.extend(host_replacement::replacement_refusals(input, &placement));
    refused.extend(renamed_hosts::mistaken_name_refusals(
        input.cluster,
        input.facts,
    ));
    refused.extend(placement_conflicts(input, &placement, |spec| &spec.refuses));
    if let (Some(role), Some(_)) = (placement.resized.first(), &input.cluster.security.previous)
        && input.options.instances_to_reinitialize.is_empty()
    {
        refused.push(security_change_refusal(
            &format!("the members of {role} change too"),
            "make the changes one after the other",
        ));
    }
    let transition = input.transition;
    refused.extend(transition.and_then(|transition| {
        migrations::resize_refusal_during_migration(transition, &placement)
    }));
    if !refused.is_empty() {
        return Err(PlanError::Refused(refused));
    }
    let mut refused = versions::version_refusals(input, &placement);
    refused.extend(fixed_value_refusals(input, &placement));
    refused.extend(fixed_secret_refusals(input));
    if refused.is_empty() {
        refused.extend(premature_finalization_refusals(input)?);
    }
    let heaps = HeapSizes::new(input.into(), &placement);
    let input = PlanInput {
        heaps: Some(&heaps),
        ..input
    };
    let stages = scaling_stages(&placement, input.cluster, input.catalog);
    let mut facts = Cow::Borrowed(input.facts);
    let mut warnings = Vec::new();
    for (n, stage) in stages.iter().enumerate() {
        let input = PlanInput {
            facts: &facts,
            ..input
        };
        let done = with_render_context(input, &stage.placement, |input, context, trees| {
            let sources = StageSources { context, trees };
            plan_stage(input, sources, stage, refused.clone())
        })?;
        // Each stage counts the unchanged things again; the last stage covers all of them.
        plan.unchanged = done.unchanged;
        warnings = done.warnings;
        plan.warnings
            .extend(scaling_pause_warning(stage, &done.waves));
        if n + 1 < stages.len() || position == PhasePosition::Earlier {
            facts = Cow::Owned(facts_after_waves(&facts, &done.waves, &done.desired));
        }
        append_waves(&mut plan.waves, done.waves);
    }
    Ok((
        warnings,
        (position == PhasePosition::Earlier).then(|| facts.into_owned()),
    ))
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
    let files = all.into_iter().map(|one| {
        let files = one.files.into_iter().chain([one.unit]);
        (one.member.id, files.collect())
    });
    Ok(files.collect())
}

/// Returns the instances on reachable hosts whose data folders held data and are now empty or no longer configured.
///
/// # Errors
/// When a template can't be rendered.
pub fn instances_with_lost_data(input: PlanInput<'_>) -> Result<BTreeSet<InstanceId>, PlanError> {
    let placement = planned_placement(input.cluster, input.catalog, input.facts);
    with_render_context(input, &placement, |input, context, _| {
        let initialized_data = InitializedData::from_hosts(input.cluster, input.facts);
        let desired = desired_instances(input, context)?;
        let lost = missing_data::instances_with_lost_data(context, &desired, &initialized_data);
        Ok(lost.into_keys().cloned().collect())
    })
}

/// Warns of running instances whose data folder lacks its marker file, so that they could not start again.
#[must_use]
pub fn missing_marker_warnings(input: PlanInput<'_>) -> Vec<Problem> {
    let mut warnings = Vec::new();
    for instance in with_final_phase(input, desired_instances).unwrap_or_default() {
        let (id, facts) = (&instance.member.id, &input.facts[&instance.member.id.host]);
        for guard in &instance.guards {
            if facts.is_unit_running(&instance.member.unit)
                && !facts.markers.contains(&guard.marker)
            {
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

/// Refuses to finalize upgrades while a deploy would still change anything; it makes a plan to find out.
/// Members that run the version before would no longer understand the others.
///
/// # Errors
/// When the plan without the finalization can't be made.
pub fn premature_finalization_refusals(input: PlanInput<'_>) -> Result<Vec<Problem>, PlanError> {
    let options = input.options.without_upgrade_finalization();
    let first = PlanInput {
        options: &options,
        ..input
    };
    let pending = versions_not_finalized(first);
    let pending: Vec<&ServiceName> = pending
        .keys()
        .filter(|name| input.options.upgrades_to_finalize.contains(*name))
        .collect();
    // Raising feature levels is part of the finalization, so it is no pending change.
    let raises_features = |change: &ResourceChange| {
        let service = &input.cluster.services[&change.service];
        let definitions =
            finalization_spec(input.catalog, service).and_then(|spec| spec.raises.as_ref());
        definitions.is_some_and(|raises| raises.action == change.action)
    };
    let resources: Vec<ResourceChange> = input.resources.to_vec();
    let resources: Vec<_> = resources
        .into_iter()
        .filter(|one| !raises_features(one))
        .collect();
    let first = PlanInput {
        resources: &resources,
        ..first
    };
    if pending.is_empty() || planner::plan(first)?.is_empty() {
        return Ok(Vec::new());
    }
    let undeployed_problem = |name: &&ServiceName| {
        Problem::new(
            ErrorCode::FinalizeRefused,
            format!("{name} can't be finalized yet: changes in the inventory are not deployed"),
        )
        .with_help("run `sdtd deploy` first: all members must run the new version and be healthy")
    };
    Ok(pending.iter().map(undeployed_problem).collect())
}
