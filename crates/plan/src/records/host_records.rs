//! The records that hosts get (`record.json`), and the changes of recorded values that are refused.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sdtd_catalog::{RenderError, hook_environment};
use sdtd_facts::{
    FixedKey, FixedValues, HostAccess, HostRecord, RECORD_FORMAT, invalid_record_field,
};
use sdtd_inventory::{Host, HostConnection};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId};

use crate::desired::DesiredInstance;
use crate::hosts::paths::{HostPaths, is_within};
use crate::input::PlanInput;
use crate::placement::Placement;
use crate::render::context::RenderContext;
use crate::transitions::addresses::ChangedAddress;
use crate::transitions::finalization::versions_not_finalized;
use crate::transitions::generated_values::fixed_values;
use crate::transitions::host_replacement;
use crate::transitions::relocation::{addresses_to_keep, hosts_missing_relocation, is_relocated};
use crate::transitions::security_steps::security_record_during;

use super::footprints::FootprintSource;
use super::removed_services::{carry_over, find_removed_services};
use super::unlisted_topics::topics_to_record;

/// Refuses changes of values that are fixed since the first deploy.
///
/// A setting may change while it is migrated, and a voter's address where a driver can update it.
pub(crate) fn fixed_value_refusals(input: PlanInput<'_>, placement: &Placement) -> Vec<Problem> {
    let Some(record) = input.shared() else {
        return Vec::new();
    };

    let mut refused = BTreeMap::new();
    let prefix = input.cluster.prefix.as_ref().map(ToString::to_string);
    if record.prefix != prefix {
        let cause = format!(
            "`prefix` can't change from {} to {} after the first deployment",
            describe_prefix(record.prefix.as_deref()),
            describe_prefix(prefix.as_deref())
        );
        let problem = Problem::new(ErrorCode::FixedSettingChanged, cause)
            .with_help("change it back in the inventory");
        refused.insert("prefix".to_owned(), problem);
    }

    let mut fixed = current_fixed_values(input, placement);
    if let Some(transition) = input.transition {
        fixed.remove(&transition.key);
    }

    fixed.retain(|key, new| match key {
        FixedKey::FirstFolder(id) => {
            !may_become_first_folder(input, id, new, record.fixed.get(key))
        }
        _ => true,
    });

    for (key, new) in &fixed {
        let Some(old) = record.fixed.get(key).filter(|old| *old != new) else {
            continue;
        };
        let problem = match ChangedAddress::from_fixed_value(input, key, old, new) {
            Some(change) => change.address_change_refusal(input),
            None => Some(fixed_value_refusal(key, old, new)),
        };
        refused.extend(problem.map(|problem| (key.to_string(), problem)));
    }
    refused.into_values().collect()
}

/// Whether an instance never had data, or `new` is a new folder that takes the place of `old`, so
/// that the data move there.
fn may_become_first_folder(
    input: PlanInput<'_>,
    id: &InstanceId,
    new: &str,
    old: Option<&String>,
) -> bool {
    let with_data = input.state.data_folders.folders_of(id);
    let paths = HostPaths::new(input.cluster, &input.cluster.hosts[&id.host]);
    let mut named = input.cluster.services[&id.service].data_on(&id.host).iter();
    let is_old_named = named.any(|path| Some(&paths.on_host(path.trim_end_matches('/'))) == old);
    with_data.is_empty() || !is_old_named && !with_data.iter().any(|folder| is_within(folder, new))
}

fn fixed_value_refusal(key: &FixedKey, old: &str, new: &str) -> Problem {
    let cause = format!("`{key}` can't change from `{old}` to `{new}` after the first deployment");
    let help = match key {
        FixedKey::FirstFolder(_) => {
            format!("put the folder that holds {old} first under `data:` again")
        }
        FixedKey::Setting(service, setting) => {
            let old = if old.is_empty() { "\"\"" } else { old };
            format!("write `{setting}: {old}` under `{service}:` again")
        }
        _ => format!("undo that change in the inventory, so that it is `{old}` again"),
    };
    Problem::new(ErrorCode::FixedSettingChanged, cause)
        .about(key.service())
        .with_help(help)
}

fn describe_prefix(prefix: Option<&str>) -> String {
    match prefix {
        Some(prefix) => format!("`{prefix}`"),
        None => "none".to_owned(),
    }
}

/// Returns the members whose address changed although other members store it in their data.
pub fn changed_addresses(input: PlanInput<'_>, placement: &Placement) -> Vec<ChangedAddress> {
    let fixed = current_fixed_values(input, placement);
    let mut changed = BTreeMap::new();
    if let Some(record) = input.shared() {
        for (key, new) in &fixed {
            let old = record.fixed.get(key).filter(|old| *old != new);
            let change = old.and_then(|old| ChangedAddress::from_fixed_value(input, key, old, new));
            changed.extend(change.map(|change| (change.member.to_string(), change)));
        }
    }
    changed.into_values().collect()
}

/// Returns the values that can't change after the first deploy: settings, the addresses that
/// members store, and first data folders.
fn current_fixed_values(input: PlanInput<'_>, placement: &Placement) -> FixedValues {
    let mut all = fixed_values(input.cluster, input.catalog);
    let no_facts = BTreeMap::new();
    let context = RenderContext::without_packages(
        PlanInput {
            facts: &no_facts,
            ..input
        },
        placement,
    );

    for (id, _) in &placement.instances {
        let role = input.catalog.role_spec(&id.service, &id.role);
        let Some((role, service)) = role.zip(input.cluster.services.get(&id.service)) else {
            continue;
        };

        let settings = &service.settings;
        let mut steps = role.init.iter();
        let formats_folders = steps.any(|step| step.each_folder && step.when.holds_with(settings));
        let has_fixed_values = formats_folders || !role.stored_addresses.is_empty();
        if !has_fixed_values || !input.cluster.is_listed(&id.host) {
            continue;
        }
        let Some(member) = context.view_of_id(id) else {
            continue;
        };

        for name in &role.stored_addresses {
            let Some(port) = member.ports.get(name) else {
                continue;
            };
            let at = format!("{}:{port}", member.address);
            all.insert(FixedKey::Address(id.clone(), name.clone()), at);
        }

        // The first data directory is fixed, since files that were written there are expected
        // there.
        if formats_folders {
            let first = member
                .env
                .get(hook_environment::DATA)
                .and_then(|all| all.split(':').next());
            let key = FixedKey::FirstFolder(id.clone());
            all.extend(first.map(|first| (key, first.to_owned())));
        }
    }
    all
}

/// Whether the hosts' `record.json` is built for the start of a stage or for its end.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum StageBoundary {
    /// The record is built for the start of the stage, before any instance changes.
    Start,
    /// After all changes of the stage.
    End,
}

/// The placement, instances and hosts that new host records list.
pub(crate) struct RecordContents<'a> {
    /// The hosts and numbers of all instances.
    pub(crate) placement: &'a Placement,
    /// The instances whose files, data folders, units and ports their hosts record.
    pub(crate) desired: &'a [&'a DesiredInstance],
    /// The hosts whose addresses all records keep.
    pub(crate) hosts: &'a [(&'a HostName, &'a Host)],
}

/// Builds the record that each listed host gets at the start or at the end of a stage.
///
/// The new record keeps the current record's entries for services that have left the inventory.
///
/// # Errors
/// When a path of a service's `external_state` can't be rendered, or a descriptor gives a value
/// with which the record would count as damaged.
pub(crate) fn new_records(
    input: PlanInput<'_>,
    contents: &RecordContents<'_>,
    boundary: StageBoundary,
) -> Result<BTreeMap<HostName, HostRecord>, RenderError> {
    let placement = contents.placement;
    let is_stage_end = boundary == StageBoundary::End;

    let mut fixed = current_fixed_values(input, placement);
    if let Some(transition) = input.transition {
        // Keep the previous phase's fixed values until this one ends: they are needed to remove
        // obsolete roles.
        let cluster = &transition.cluster_before;
        for (key, value) in current_fixed_values(PlanInput { cluster, ..input }, placement) {
            fixed.entry(key).or_insert(value);
        }
        fixed.extend(transition.key.earlier().zip(Some(transition.from.clone())));
    }

    let finalized: BTreeMap<String, String> = versions_not_finalized(input)
        .into_iter()
        .map(|(name, version)| (name.to_string(), version))
        .collect();
    let mut security = security_record_during(&input.cluster.security);
    security.previous.take_if(|_| is_stage_end);

    let mut hosts: BTreeMap<HostName, HostAccess> = contents
        .hosts
        .iter()
        .map(|(name, host)| ((*name).clone(), host_access(host)))
        .collect();
    let is_relocating = !is_stage_end && is_relocated(input);
    for (name, old) in addresses_to_keep(input, is_stage_end) {
        hosts
            .entry(name.clone())
            .and_modify(|host| old.clone_into(&mut host.address));
    }
    let missed_relocation = hosts_missing_relocation(input);
    let replaced = host_replacement::replacements_to_record(input, &mut hosts, is_stage_end);

    // Share these maps between the records: they are the same on every host, and grow with the
    // cluster.
    let hosts = Arc::new(hosts);
    let fixed = Arc::new(fixed);
    let placed = placement.instances.iter().chain(&placement.leaving);
    let placed = Arc::new(placed.cloned().collect());

    let services = input.cluster.services.iter();
    let versions: BTreeMap<String, String> = services
        .map(|(name, service)| (name.to_string(), service.version.clone()))
        .collect();
    let removed = find_removed_services(input);
    let topics = topics_to_record(input);

    let mut by_host: BTreeMap<&HostName, Vec<&DesiredInstance>> = BTreeMap::new();
    for instance in contents.desired {
        by_host
            .entry(&instance.member.id.host)
            .or_default()
            .push(instance);
    }

    let mut records = BTreeMap::new();
    for (host, host_spec) in input.cluster.listed_hosts() {
        let here = by_host.remove(host).unwrap_or_default();
        let mut owns = BTreeSet::new();
        for instance in &here {
            let files = instance.files.iter().filter(|file| !file.first_start_only);
            owns.extend(files.map(|file| file.path.clone()));
            owns.insert(instance.unit.path.clone());
        }

        let source = FootprintSource {
            cluster: input.cluster,
            catalog: input.catalog,
            host: host_spec,
        };
        let services = source.desired_footprints(&here)?;

        let mut record = HostRecord {
            format: RECORD_FORMAT,
            cluster: input.cluster.name.to_string(),
            host: host.clone(),
            placement: Arc::clone(&placed),
            numbers: placement.numbers.clone(),
            versions: versions.clone(),
            release: (input.facts.get(host))
                .map(|facts| facts.release.clone())
                .unwrap_or_default(),
            finalized: finalized.clone(),
            fixed: Arc::clone(&fixed),
            security: security.clone(),
            owns,
            data: services
                .values()
                .flat_map(|service| service.data.clone())
                .collect(),
            units: here
                .iter()
                .map(|instance| instance.member.unit.clone())
                .collect(),
            ports: here
                .iter()
                .flat_map(|instance| instance.member.ports.values().copied())
                .collect(),
            prefix: input.cluster.prefix.as_ref().map(ToString::to_string),
            hosts: Arc::clone(&hosts),
            is_relocating,
            missed_relocation: missed_relocation.clone(),
            replaced: replaced.clone(),
            renamed: input.cluster.renamed.clone(),
            topics: topics.clone(),
            services,
        };

        for service in &removed {
            carry_over(input, service, &mut record);
        }
        let paths = HostPaths::new(input.cluster, host_spec);
        if let Some(field) = invalid_record_field(&record, &paths.state_folder()) {
            return Err(unrecordable_value_error(&paths, field));
        }
        records.insert(host.clone(), record);
    }
    Ok(records)
}

fn unrecordable_value_error(paths: &HostPaths, field: &str) -> RenderError {
    RenderError {
        template: paths.record_file(),
        line: 1,
        cause: format!(
            "a value for `{field}` can't be recorded: versions and users must be single words, and \
             paths absolute and without `..`"
        ),
        source_line: None,
        descriptor_key: None,
    }
}

fn host_access(host: &Host) -> HostAccess {
    let (user, port, root) = match &host.connection {
        HostConnection::Ssh { user, port, .. } => (user.clone(), *port, None),
        HostConnection::Local { root } => {
            let root = root.as_ref().map(|root| root.display().to_string());
            (None, None, Some(root.unwrap_or_default()))
        }
    };
    HostAccess {
        address: host.address.clone(),
        outside: host.outside.clone(),
        user,
        port,
        root,
        rack: host.rack.clone(),
        memory_mb: host.memory_mb,
    }
}
