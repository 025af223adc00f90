//! Finds instances whose data are missing, and refuses to start them empty.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId};

use crate::desired::DesiredInstance;
use crate::desired::initialized_data::InitializedData;
use crate::hosts::paths::HostPaths;
use crate::render::context::RenderContext;
use crate::state::files::StateFile;
use crate::state::moves;
use crate::transitions::disk_changes::FolderChange;

/// Refuses to start instances that lost their data, unless they are to be reinitialized. Also
/// refuses to reinitialize an instance that holds the only copy of its data.
#[must_use]
pub(crate) fn empty_start_refusals(
    context: &RenderContext<'_>,
    desired: &[DesiredInstance],
    initialized_data: &InitializedData,
    instances_to_reinitialize: &BTreeSet<InstanceId>,
) -> Vec<Problem> {
    let lost = instances_with_lost_data(context, desired, initialized_data);
    let mut problems = Vec::new();
    let mut on_wiped_hosts: BTreeMap<&HostName, Vec<&InstanceId>> = BTreeMap::new();
    for (id, folders) in &lost {
        if instances_to_reinitialize.contains(*id) {
            continue;
        }
        if context.facts[&id.host].record.is_none() {
            on_wiped_hosts.entry(&id.host).or_default().push(id);
        } else {
            let instance = desired.iter().find(|instance| instance.member.id == **id);
            let unnamed =
                instance.and_then(|instance| unnamed_data_problem(context, instance, folders));
            problems.push(unnamed.unwrap_or_else(|| lost_data_problem(context, id, folders)));
        }
    }
    for (host, instances) in on_wiped_hosts {
        problems.push(wiped_host_problem(host, &instances, lost.keys().copied()));
    }

    // An interrupted reinitialization may have left files in the folders.
    let begun =
        moves::instances_to_reinitialize(context.cluster, context.facts, &context.state.moves);
    for id in instances_to_reinitialize {
        let is_placed = desired.iter().any(|instance| &instance.member.id == id);
        let role = context.catalog.role_spec(&id.service, &id.role);
        let data = role.and_then(|role| role.data.as_ref());
        let has_copies = data.is_some_and(|data| !data.may_reinitialize.is_empty());
        if lost.contains_key(id) || begun.contains(id) || (is_placed && has_copies) {
            continue;
        }

        let why = if is_placed {
            "this instance has not lost its data, and no other instance has a copy of them"
        } else {
            "no reachable host has this instance"
        };
        let cause = format!("--reinitialize {id}: {why}");
        let help = "leave out `--reinitialize`; `sdtd status` shows all instances";
        problems.push(Problem::new(ErrorCode::InvalidArgument, cause).with_help(help));
    }
    problems
}

/// Whether an instance that is to be reinitialized still has its old data, which must be moved
/// aside first.
#[must_use]
pub(crate) fn has_data_to_set_aside(
    context: &RenderContext<'_>,
    desired: &DesiredInstance,
) -> bool {
    let id = &desired.member.id;
    let facts = &context.facts[&id.host];
    let on_all_hosts = &context.state.data_folders;
    if !on_all_hosts.lost_folders(desired, facts).is_empty() {
        return false;
    }

    // A host's own list drops the instance just before it starts empty. After that, its folders
    // have the beginning of the new copy.
    let paths = HostPaths::new(context.cluster, &context.cluster.hosts[&id.host]);
    let own_list = facts.files.get(&InitializedData::path(&paths));
    let is_listed =
        own_list.is_some_and(|file| InitializedData::salvage(&file.text).has_instance(id));
    is_listed
        || !moves::instances_to_reinitialize(context.cluster, context.facts, &context.state.moves)
            .contains(id)
}

fn wiped_host_problem<'a>(
    host: &HostName,
    instances: &[&InstanceId],
    all_lost: impl Iterator<Item = &'a InstanceId> + Clone,
) -> Problem {
    let names: Vec<String> = instances.iter().map(ToString::to_string).collect();
    let cause = format!(
        "{host} has nothing of this cluster any more, although it had the data of {}",
        names.join(", ")
    );

    // `replace` restores one host, and would be refused for the others.
    let command = if all_lost.clone().all(|id| &id.host == host) {
        format!("sdtd replace {host}")
    } else {
        let options: Vec<String> = all_lost.map(|id| format!("--reinitialize {id}")).collect();
        format!("sdtd deploy {}", options.join(" "))
    };
    let help = format!(
        "if it has a new disk, `{command}` copies its data from the other hosts; otherwise check \
         that its address leads to the right machine"
    );
    Problem {
        services: instances.iter().map(|id| id.service.clone()).collect(),
        ..Problem::new(ErrorCode::DataMissing, cause).with_help(help)
    }
}

/// Returns `None` unless these folders still have their data.
fn unnamed_data_problem(
    context: &RenderContext<'_>,
    desired: &DesiredInstance,
    folders: &[String],
) -> Option<Problem> {
    let id = &desired.member.id;
    let marker = desired.guards.first()?.marker_name();
    let has_data = |folder| {
        context.facts[&id.host]
            .markers
            .contains(&format!("{folder}/{marker}"))
    };
    folders.iter().all(has_data).then(|| {
        let cause = format!("{id} has data in {}, which `data:` no longer names", folders.join(", "));
        let help = "name that again. A deploy moves the data of one folder at a time, to a new folder in its place";
        Problem::new(ErrorCode::DataMissing, cause).about(&id.service).with_help(help)
    })
}

fn lost_data_problem(context: &RenderContext<'_>, id: &InstanceId, folders: &[String]) -> Problem {
    let role_spec = context.catalog.role_spec(&id.service, &id.role);
    let condition = match role_spec.and_then(|role| role.data.as_ref()) {
        Some(data) if data.may_reinitialize.is_empty() => {
            "; sdtd can't tell whether that is safe, and instances that copy from it may lose \
             their data too"
        }
        _ => ", as long as the other members have all of them",
    };

    let cause = format!(
        "{id} had data in {}, and they are missing now; it is not started without them",
        folders.join(", ")
    );
    let help = format!(
        "mount the disk, or correct `data:` in the inventory; if the data are lost for good, \
         `sdtd deploy --reinitialize {id}` starts it empty{condition}"
    );
    Problem::new(ErrorCode::DataMissing, cause)
        .about(&id.service)
        .with_help(help)
}

/// Returns the instances on reachable hosts that have lost data, with the folders.
pub(crate) fn instances_with_lost_data<'a>(
    context: &RenderContext<'_>,
    desired: &'a [DesiredInstance],
    initialized_data: &InitializedData,
) -> BTreeMap<&'a InstanceId, Vec<String>> {
    let mut lost = BTreeMap::new();
    for instance in desired {
        let Some(facts) = context.facts.get(&instance.member.id.host) else {
            continue;
        };

        let mut folders = initialized_data.lost_folders(instance, facts);
        if let Some(change) = FolderChange::find(instance, initialized_data, facts) {
            folders.retain(|folder| *folder != change.from);
        }
        if !folders.is_empty() {
            lost.insert(&instance.member.id, folders);
        }
    }
    lost
}
