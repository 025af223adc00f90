//! Finds sdtd's own files that a power cut or a failing card has damaged: empty, truncated, or
//! filled with NULs.
//!
//! 1. A damaged record is rebuilt in the facts from the agreed state, so that every command works
//!    as usual. `ownership.rs` does the same for a ledger.
//! 2. If no record is left, one is derived from the inventory. A deploy is then refused unless the
//!    hosts' files show that this inventory was deployed last.
//! 3. Other files need no rebuilding: a deploy writes whatever differs. They are only reported
//!    here.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tracing::debug;

use sdtd_catalog::Catalog;
use sdtd_facts::{Facts, FileFact, HostFacts, HostRecord};
use sdtd_inventory::{Cluster, Host};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_model::text_for_people::join_first;

use crate::desired::DesiredInstance;
use crate::desired::damage::{
    are_all_records_damaged, has_damaged_record, has_torn_lines, is_damaged, is_deployed_as_desired,
};
use crate::desired::initialized_data::InitializedData;
use crate::hosts::firewall::FirewallPaths;
use crate::hosts::names::NamesPaths;
use crate::hosts::paths::{HostPaths, is_hook_path, is_within};
use crate::input::PlanInput;
use crate::placement::{Placement, place_instances};
use crate::render::context::RenderContext;
use crate::state::ClusterState;
use crate::state::files::StateFile;
use crate::state::moves::MoveList;
use crate::state::previous::PreviousHostState;
use crate::state::restores::UnfinishedRestores;
use crate::state::secrets::StoredSecrets;

use super::footprints::FootprintSource;

/// The maximum number of files that a message lists by name; the rest are only counted.
const MAX_LISTED_FILES: usize = 4;

/// The paths of damaged files, by host.
pub type DamagedFiles = BTreeMap<HostName, BTreeSet<String>>;

/// Gives each host whose record is damaged one that is made from the state. It has no vote. Returns
/// whether there was such a host.
pub(crate) fn rebuild_damaged_records(
    cluster: &Cluster,
    catalog: &Catalog,
    state: &ClusterState,
    facts: &mut Facts,
) -> bool {
    let needs_record = |host: &HostFacts| host.record.is_none() && has_damaged_record(host);
    if !facts.values().any(needs_record) {
        return false;
    }

    let placement = place_instances(cluster, catalog, state);
    let context =
        RenderContext::without_packages(PlanInput::new(cluster, catalog, facts, state), &placement);

    let mut rebuilt = Vec::new();
    for (name, host) in &cluster.hosts {
        if !facts.get(name).is_some_and(needs_record) {
            continue;
        }
        let shared = match &state.shared {
            Some(shared) => shared.to_record(cluster, name),
            None => record_of_inventory(cluster, name, &placement),
        };
        debug!(host = %name, "rebuilding a damaged record");
        rebuilt.push((name, record_for_host(&context, host, &shared)));
    }
    for (name, record) in rebuilt {
        facts
            .entry(name.clone())
            .and_modify(|host| host.record = Some(record.into()));
    }
    true
}

/// Returns the cluster-wide part of the record that a first deploy would write.
fn record_of_inventory(cluster: &Cluster, host: &HostName, placement: &Placement) -> HostRecord {
    let services = cluster.services.iter();
    HostRecord {
        placement: Arc::new(placement.instances.iter().cloned().collect()),
        numbers: placement.numbers.clone(),
        versions: services
            .map(|(name, service)| (name.to_string(), service.version.clone()))
            .collect(),
        prefix: cluster.prefix.as_ref().map(ToString::to_string),
        topics: cluster.topics.keys().cloned().collect(),
        ..HostRecord::empty(cluster.name.as_str(), host)
    }
}

/// Replaces the host-specific part of `shared` by what the host's facts and the lists of data
/// folders show.
fn record_for_host(context: &RenderContext<'_>, host: &Host, shared: &HostRecord) -> HostRecord {
    let initialized_data = &context.state.data_folders;
    let (cluster, catalog) = (context.cluster, context.catalog);
    let facts = &context.facts[&host.name];
    let paths = HostPaths::new(cluster, host);
    let source = FootprintSource {
        cluster,
        catalog,
        host,
    };
    let mut record = HostRecord {
        release: facts.release.clone(),
        services: BTreeMap::new(),
        ..shared.clone()
    };

    for id in shared.placement.keys().filter(|id| id.host == host.name) {
        record.data.extend(initialized_data.folders_of(id));
        record.data.extend(source.local_data_folders(&id.service));
        if !shared.has_deployed(id.service.as_str()) {
            continue;
        }

        let unit = paths.unit_name(id);
        let config = paths.config_folder(catalog.host_folder_name(&id.service));
        let unit_file = paths.systemd_unit_file(&unit);
        let files = facts.files.keys();
        let own_files = files.filter(|path| is_within(path, &config) || **path == unit_file);
        record.owns.extend(own_files.cloned());
        record.units.insert(unit);
        if let Some(member) = context.view_of_id(id) {
            record.ports.extend(member.ports.values());
        }
    }

    let mut services = BTreeMap::new();
    for name in shared.versions.keys().filter_map(|name| name.parse().ok()) {
        let mut footprint = source.derived_footprint(&name, &record, initialized_data);
        if let Some(of_peer) = shared.services.get(&name) {
            footprint.is_removed = of_peer.is_removed;
            footprint.external.clone_from(&of_peer.external);
        }
        services.insert(name, footprint);
    }
    HostRecord { services, ..record }
}

/// Refuses a deploy without any intact record if it would change an installed instance: without a
/// record, sdtd can't determine which changes are safe.
pub(crate) fn lost_record_refusal(
    context: &RenderContext<'_>,
    desired: &[DesiredInstance],
) -> Option<Problem> {
    let mut records = Vec::new();
    let mut differences = Vec::new();
    for (name, paths, facts) in context.asked_hosts() {
        if !has_damaged_record(facts) {
            continue;
        }
        records.push(format!("{} on {name}", paths.record_file()));

        let installed = facts.files.keys().filter(|path| path.ends_with("/wanted"));
        for fingerprint_file in installed {
            let mut here = desired
                .iter()
                .filter(|instance| &instance.member.id.host == name);
            let Some(instance) =
                here.find(|instance| &instance.fingerprint_file.0 == fingerprint_file)
            else {
                let folder = fingerprint_file.trim_end_matches("/wanted");
                let unit = folder.rsplit('/').next().unwrap_or_default();
                differences.push(format!("{name}: {unit} would be removed"));
                continue;
            };
            for file in instance.files.iter().chain([&instance.unit]) {
                let now = facts.files.get(&file.path).map(|now| now.text.as_str());
                if now.is_some_and(|now| now != file.text && !is_damaged(now, &file.text, false)) {
                    differences.push(format!("{name}: {} would change", file.path));
                }
            }
        }
    }

    (!differences.is_empty()).then(|| {
        let records = join_first(records, MAX_LISTED_FILES, ", ");
        let cause = format!(
            "{records} is damaged, no other host has a copy, and this inventory is not the one \
             that was deployed last"
        );
        let help = "write the inventory as it was, with the versions that `sdtd status` shows, and \
                    run `sdtd deploy`: it writes the record again. Otherwise begin anew: \
                    `sdtd backup`, `sdtd destroy`, `sdtd deploy` and `sdtd restore`";
        Problem::new(ErrorCode::FileDamaged, cause)
            .with_log(differences)
            .with_help(help)
    })
}

/// Returns the damaged files of all reachable hosts. Files that the login user can't read are
/// skipped.
pub(crate) fn find_damaged_files(
    context: &RenderContext<'_>,
    desired: &[DesiredInstance],
) -> DamagedFiles {
    let placement = context.placement;
    let keeps_members = placement.joining.is_empty() && placement.leaving.is_empty();

    let mut all = DamagedFiles::new();
    for (name, paths, facts) in context.asked_hosts() {
        let mut finder = DamageFinder {
            facts,
            found: facts.damaged_files.clone(),
        };
        let here = || {
            desired
                .iter()
                .filter(|instance| &instance.member.id.host == name)
        };
        for instance in here() {
            finder.check_instance(instance, keeps_members);
        }

        let has_data = here().any(|instance| has_running_guarded_instance(instance, facts));
        finder.check_state_files(&paths, has_data);
        let firewall = FirewallPaths::new(context.cluster, &context.cluster.hosts[name]);
        let names = NamesPaths::new(context.cluster, &context.cluster.hosts[name]);
        let helpers =
            [firewall.helper, names.helper].map(|helper| [helper.unit_file, helper.script]);
        for path in helpers.into_iter().flatten().chain([
            firewall.rules,
            firewall.hosts,
            firewall.settings,
            names.settings,
        ]) {
            finder.check(&path, |text| text.is_empty() || has_torn_lines(text));
        }
        for (service, folder) in context.catalog.folders_of(context.cluster.services.keys()) {
            for (hook, wanted) in folder.text_files().filter(|(path, _)| is_hook_path(path)) {
                let path = format!("{}/{hook}", paths.hooks_folder(service));
                finder.check(&path, |text| is_damaged(text, wanted, true));
            }
        }

        if !finder.found.is_empty() {
            all.insert(name.clone(), finder.found);
        }
    }
    all
}

fn has_running_guarded_instance(desired: &DesiredInstance, facts: &HostFacts) -> bool {
    let mut markers = desired.guards.iter().map(|guard| &guard.marker);
    facts.is_unit_running(&desired.member.unit)
        && markers.any(|marker| facts.markers.contains(marker))
}

struct DamageFinder<'a> {
    facts: &'a HostFacts,
    found: BTreeSet<String>,
}

impl DamageFinder<'_> {
    fn check(&mut self, path: &str, is_text_damaged: impl Fn(&str) -> bool) {
        let user = &self.facts.user;
        let is_readable = |file: &&FileFact| {
            user == "root" || &file.owner == user || file.mode.ends_with(['4', '5', '6', '7'])
        };
        let file = self.facts.files.get(path).filter(is_readable);
        if file.is_some_and(|file| is_text_damaged(&file.text)) {
            self.found.insert(path.to_owned());
        }
    }

    fn check_instance(&mut self, desired: &DesiredInstance, keeps_members: bool) {
        let is_current = keeps_members && is_deployed_as_desired(desired, self.facts);
        for file in desired.files.iter().chain([&desired.unit]) {
            self.check(&file.path, |text| is_damaged(text, &file.text, is_current));
        }

        let is_torn = |text: &str| text.is_empty() || has_torn_lines(text);
        self.check(&desired.fingerprint_file.0, is_torn);
        if let Some(certificate) = &desired.certificate {
            self.check(&certificate.paths.description, is_torn);
        }
    }

    fn check_state_files(&mut self, paths: &HostPaths, has_data: bool) {
        self.check_state_file::<StoredSecrets>(paths);
        self.check_state_file::<UnfinishedRestores>(paths);
        self.check_state_file::<PreviousHostState>(paths);
        self.check_state_file::<MoveList>(paths);
        self.check_state_file::<InitializedData>(paths);
        self.check(&InitializedData::path(paths), |text| {
            text.is_empty() && has_data
        });
    }

    fn check_state_file<T: StateFile>(&mut self, paths: &HostPaths) {
        self.check(&T::path(paths), |text| T::parse(text).is_none());
    }
}

/// Returns a note for each host with damaged files, which says how to repair them.
pub(crate) fn describe_damaged_files(damaged: &DamagedFiles, facts: &Facts) -> Vec<Problem> {
    let mut notes = Vec::new();
    for (host, paths) in damaged {
        let verb = if paths.len() == 1 { "is" } else { "are" };
        let names = join_first(paths.iter().cloned(), MAX_LISTED_FILES, ", ");
        let cause = format!("{host}: {names} {verb} damaged: empty, cut off, or not valid");
        let help = if are_all_records_damaged(facts) {
            "no host has a copy of the record: run `sdtd deploy` with the inventory that was \
             deployed last, and it writes all files again. The data are not affected"
        } else {
            "`sdtd deploy` writes the files again, from the other hosts and the inventory"
        };
        notes.push(Problem::new(ErrorCode::FileDamaged, cause).with_help(help));
    }
    notes
}
