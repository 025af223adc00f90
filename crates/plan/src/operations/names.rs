//! Gives each host the unit that keeps the addresses of the cluster's names (`hosts/names.rs`).
//!
//! 1. Before any instance of a stage changes, each host keeps the names of all hosts.
//! 2. A name that has left the inventory stays until after the last stage, since running instances
//!    still use it.
//! 3. A cluster whose hosts all have IP addresses gets no such unit, and a rollback leaves it alone.

use std::collections::BTreeSet;

use serde_json::json;

use sdtd_facts::{Facts, HostFacts};
use sdtd_inventory::{Host, HostConnection};
use sdtd_model::format::shell::quote;
use sdtd_plan_model::{Batch, Step, Wave};

use crate::desired::compare::StepCollector;
use crate::desired::{DesiredFile, sdtd_file};
use crate::hosts::helper_unit::{HelperKind, HelperUnit};
use crate::hosts::names::{KnownAddresses, NamesPaths, floating_address, names_of};
use crate::hosts::paths::HostPaths;
use crate::input::PlanError;
use crate::records::predicted_facts::facts_after_waves;

use super::clean_up::push_final_operation;
use super::command_plan::instance_batch;
use super::helper_unit::{helper_file, helper_removal, load_helper, write_helper_files};
use super::host_preparation::sdtd_file_step;
use super::stage_context::StageContext;
use super::{Dependency, FoundOperations, Operation, OperationKind};

/// Adds the operations that install, update or remove the keeper of names on each host.
///
/// # Errors
/// [`PlanError::Render`] if the template of its unit can't be rendered.
pub(crate) fn push_name_keeping(
    stage: &StageContext<'_>,
    found: &mut FoundOperations,
) -> Result<(), PlanError> {
    if stage.input.options.is_rollback {
        return Ok(());
    }
    let (cluster, facts) = (stage.context.cluster, stage.context.facts);
    let listed = names_of(cluster.listed_hosts().map(|(_, host)| host));
    let in_use = &listed | &stage.input.state.kept_names;

    let mut is_installed = false;
    for (host, facts) in stage.context.listed_hosts_with_facts() {
        let paths = NamesPaths::new(cluster, host);
        is_installed |= facts.dirs.contains_key(&paths.helper.folder);
    }
    let batches = if listed.is_empty() {
        Vec::new()
    } else {
        name_batches(stage, facts, &in_use, found)?
    };
    let title = "keep the addresses of the hosts' names";
    let first = Operation::on_hosts(OperationKind::KeepNames, title, batches);

    let has_unused = in_use != listed || (listed.is_empty() && is_installed);
    if has_unused && stage.stage.is_final() {
        let facts = facts_after_waves(facts, std::slice::from_ref(&first.wave), &[]);
        let mut batches = name_batches(stage, &facts, &listed, found)?;
        batches.retain(|batch| cluster.is_listed(&batch.host));
        let title = "forget the names that have left the inventory";
        push_final_operation(OperationKind::ForgetNames, title, batches, found);
    }
    found.push(first.after_on_host([Dependency::HostPreparation]));
    if is_installed && stage.stage.is_final() {
        push_waits_for_moved_hosts(stage, found);
    }
    Ok(())
}

/// Adds operations that wait for the instances whose hosts the others get to know anew. Java caches
/// an address for 30 s, and peers then retry with backoff, so the verification would come too early.
fn push_waits_for_moved_hosts(stage: &StageContext<'_>, found: &mut FoundOperations) {
    let context = stage.context;
    let known = &context.state.addresses;
    let mut outdated = BTreeSet::new();
    for (host, facts) in context.listed_hosts_with_facts() {
        outdated.extend(NamesPaths::new(context.cluster, host).outdated_names(known, facts));
    }

    for role in stage.role_contexts() {
        let instances = role
            .reachable_instances()
            .map(|(instance, _)| &instance.member);
        let moved = instances.filter(|member| outdated.contains(&member.address));
        let because = "the other hosts get its address";
        let wave = Wave {
            batches: moved
                .map(|member| instance_batch(member, because, Vec::new()))
                .collect(),
            ready: role.spec.ready.clone(),
            within: role.spec.restart.within,
            ..Wave::default()
        };
        let title = format!("wait until {} is reached at its new address", role.role);
        let wait = role.operation(OperationKind::WaitUntilHealthy, title, wave);
        found.push(wait.after([Dependency::Everything]));
    }
}

fn name_batches(
    stage: &StageContext<'_>,
    facts: &Facts,
    names: &BTreeSet<String>,
    found: &mut FoundOperations,
) -> Result<Vec<Batch>, PlanError> {
    let cluster = stage.context.cluster;
    let known = &stage.context.state.addresses;
    let mut batches = Vec::new();
    for host in cluster.hosts.values() {
        let (Some(facts), HostConnection::Ssh { .. }) = (facts.get(&host.name), &host.connection)
        else {
            continue;
        };
        let paths = NamesPaths::new(cluster, host);
        // A leaving host that has the unit must still find the hosts that take over its data.
        if host.leaving && !facts.dirs.contains_key(&paths.helper.folder) {
            continue;
        }

        let mut steps = StepCollector::default();
        if names.is_empty() {
            steps.steps = helper_removal(paths.helper, facts);
        } else {
            let files = render_files(stage, host, names)?;
            write_helper_files(&paths.helper, facts, &files, &mut steps);
            steps.steps.extend(address_steps(stage, host, facts, known));
            load_helper(paths.helper, facts, &mut steps);
        }
        batches.extend(found.batch_on(&host.name, steps));
    }
    Ok(batches)
}

/// Returns the steps that give a host the addresses that it lacks.
fn address_steps(
    stage: &StageContext<'_>,
    host: &Host,
    facts: &HostFacts,
    known: &KnownAddresses,
) -> Vec<Step> {
    let cluster = stage.context.cluster;
    let paths = NamesPaths::new(cluster, host);
    let lines = paths.needed_addresses(known, facts);
    if lines.is_empty() {
        return Vec::new();
    }

    // The script may delete the file, so an earlier stage's text can't be expected there.
    let has_file = facts.files.contains_key(&paths.given);
    let removal = has_file.then(|| Step::remove(paths.given.clone()));
    let host_paths = HostPaths::new(cluster, host);
    let file = sdtd_file_step(&host_paths, paths.given, None, lines.join("\n") + "\n");
    removal.into_iter().chain([file]).collect()
}

fn render_files(
    stage: &StageContext<'_>,
    host: &Host,
    names: &BTreeSet<String>,
) -> Result<Vec<DesiredFile>, PlanError> {
    let context = stage.context;
    let (cluster, catalog) = (context.cluster, context.catalog);
    let paths = NamesPaths::new(cluster, host);

    let mut units = Vec::new();
    // These units resolve names only when they read their configuration.
    let mut readers = Vec::new();
    for member in stage.desired.iter().map(|instance| &instance.member) {
        if member.id.host == host.name {
            units.push(member.unit.clone());
            let role = catalog.role_spec(&member.id.service, &member.id.role);
            if role.is_some_and(|role| role.load_balancer) {
                readers.push(member.unit.clone());
            }
        }
    }
    if cluster.firewall.is_some() {
        readers.push(HelperUnit::new(HelperKind::Firewall, cluster, host).unit);
    }

    let variables = [
        ("cluster", cluster.name.as_str()),
        ("names", &Vec::from_iter(names.iter().cloned()).join(" ")),
        ("own_name", &host.address),
        (
            "floating_address",
            floating_address(cluster, catalog).unwrap_or_default(),
        ),
        ("units", &units.join(" ")),
        ("readers", &readers.join(" ")),
    ];
    let settings = variables.map(|(name, value)| format!("{name}={}\n", quote(value)));

    let helper = paths.helper;
    let values = json!({ "cluster": cluster.name, "folder": helper.folder, "units": units });
    let unit = context.render_shared_template("names.service.j2", values)?;
    let script = catalog.shared_template("names.sh").unwrap_or_default();
    Ok(vec![
        sdtd_file(paths.settings, settings.concat()),
        helper_file(helper.script, "0755", script.to_owned()),
        helper_file(helper.unit_file, "0644", unit),
    ])
}
