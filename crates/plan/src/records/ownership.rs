//! Makes sure that sdtd only changes what it created on a host: everything that the host's ledger
//! lists.
//!
//! 1. Steps add each resource to the ledger before they create it (`host/steps.sh`).
//! 2. A plan is refused if a foreign object is at a path that it needs (`check/foreign_things.rs`).
//! 3. Removal deletes the entries of the ledger, one by one.
//!
//! A damaged or deleted ledger is completed here from the host's record, and the next deploy writes
//! it. Anything that the record does not prove to be sdtd's is left alone.

use std::collections::{BTreeMap, BTreeSet};

use tracing::debug;

use sdtd_catalog::Catalog;
use sdtd_facts::{HostFacts, HostRecord, Ledger, PathClaim};
use sdtd_inventory::{Cluster, Host};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_plan_model::read_marked_block;

use crate::desired::damage::has_sdtd_header;
use crate::desired::needrestart;
use crate::hosts::helper_unit::{HelperKind, HelperUnit};
use crate::hosts::paths::{HostPaths, is_within};
use crate::packages;
use crate::state::ClusterState;

/// Derives a ledger from the record for each host whose ledger is missing or damaged.
pub(crate) fn derive_missing_ledgers(
    cluster: &Cluster,
    catalog: &Catalog,
    state: &ClusterState,
    facts: &mut BTreeMap<HostName, HostFacts>,
) {
    for (name, facts) in facts {
        let Some(host) = cluster.hosts.get(name) else {
            continue;
        };
        let paths = HostPaths::new(cluster, host);
        let is_torn = facts.damaged_files.contains(&paths.ledger_file());
        let Some(record) = state.records.get(name) else {
            // The record is written before anything else, so the resources of the lost entries were
            // not created yet.
            facts.is_ledger_derived = is_torn;
            continue;
        };

        if is_torn || has_unclaimed_file(facts, record) {
            debug!(host = %name, "completing a damaged ledger from the record");
            facts.ledger = Some(complete_ledger(cluster, catalog, host, facts, record));
            facts.damaged_files.insert(paths.ledger_file());
            facts.is_ledger_derived = true;
        } else {
            // A run may have been interrupted between writing the record and the first ledger
            // entry.
            facts.ledger.get_or_insert_default();
        }
    }
}

/// Whether a recorded file has sdtd's header, but no ledger lists it. That reveals a ledger which
/// was deleted, or truncated between two lines.
fn has_unclaimed_file(facts: &HostFacts, record: &HostRecord) -> bool {
    record.owns.iter().any(|path| {
        let file = facts.files.get(path);
        let mut neighbours = facts.neighbours.values();
        file.is_some_and(|file| has_sdtd_header(&file.text))
            && !path.contains("/var/lib/sdtd/")
            && !facts.owns_path(path)
            && !neighbours.any(|other| other.ledger.owns_path(path))
    })
}

/// Returns the surviving entries of a damaged ledger, plus all that the record and the facts prove.
fn complete_ledger(
    cluster: &Cluster,
    catalog: &Catalog,
    host: &Host,
    facts: &HostFacts,
    record: &HostRecord,
) -> Ledger {
    let paths = HostPaths::new(cluster, host);
    let mut ledger = ledger_from_record(cluster, catalog, &paths, facts, record);

    let keys = facts
        .markers
        .iter()
        .filter(|path| path.ends_with(".key.pem"));
    let helper_units = HelperKind::ALL.map(|kind| HelperUnit::new(kind, cluster, host).unit_file);
    let helper_units = helper_units.into_iter().filter(|path| facts.has_path(path));
    for path in keys.cloned().chain(helper_units) {
        ledger.paths.insert(path, PathClaim::File);
    }
    ledger.users.clone_from(&facts.service_accounts);
    ledger.paths.retain(|path, claim| {
        let is_absent_file =
            *claim == PathClaim::File && !facts.has_path(path) && !facts.markers.contains(path);
        !is_absent_file && !is_within(path, &paths.state_folder())
    });

    // Surviving entries override derived ones, since they show which directories were only
    // borrowed.
    let survivors = facts.ledger.clone().unwrap_or_default();
    ledger.paths.extend(survivors.paths);
    ledger.users.extend(survivors.users);
    ledger.blocks.extend(survivors.blocks);
    ledger
}

/// Lists the files and data folders of a record, and the standard folders of its instances.
fn ledger_from_record(
    cluster: &Cluster,
    catalog: &Catalog,
    paths: &HostPaths,
    facts: &HostFacts,
    record: &HostRecord,
) -> Ledger {
    let mut ledger = Ledger::default();
    let mut add_claim = |path: &str, claim: PathClaim| {
        // On a local host, sdtd has created all parent directories below the root too.
        let above = path.match_indices('/').map(|(at, _)| &path[..at]);
        for folder in above.filter(|folder| folder.len() >= paths.root.len().max(1)) {
            if !paths.root.is_empty() {
                ledger
                    .paths
                    .entry(folder.to_owned())
                    .or_insert(PathClaim::Folder);
            }
        }
        ledger.paths.insert(path.to_owned(), claim);
    };

    let here = record.placement.keys().filter(|id| id.host == record.host);
    let here: BTreeSet<&ServiceName> = here.map(|id| &id.service).collect();
    for service in &here {
        let folders = catalog.host_folder_name(service);
        let config = paths.config_folder(folders);
        for path in record.owns.iter().filter(|path| path.starts_with(&config)) {
            let above = path.match_indices('/').map(|(at, _)| &path[..at]);
            above
                .filter(|folder| folder.len() > config.len())
                .for_each(|folder| add_claim(folder, PathClaim::Folder));
        }

        let places = [
            (config, PathClaim::Folder),
            (paths.log_folder(folders), PathClaim::Tree),
            (paths.data_folder(folders), PathClaim::Tree),
        ];
        for (path, kind) in places {
            if facts.dirs.contains_key(&path) {
                add_claim(&path, kind);
            }
        }
    }

    let services = cluster.services.keys();
    for service in services.filter(|name| record.has_deployed(name.as_str())) {
        let link = packages::package_link(catalog, service, paths);
        if let Some(link) = link.filter(|link| !here.is_empty() && facts.links.contains_key(link)) {
            add_claim(&link, PathClaim::File);
        }
    }
    for path in &record.owns {
        add_claim(path, PathClaim::File);
    }
    for path in &record.data {
        add_claim(path, PathClaim::Tree);
    }
    if let Some(path) = needrestart::written_drop_in(paths, facts) {
        add_claim(&path, PathClaim::File);
    }

    let profile = paths.profile_file();
    if let Some(file) = facts.files.get(&profile) {
        let has_block = !matches!(read_marked_block(&file.text, &paths.block_name()), Ok(None));
        // On a local host the file is sdtd's own, and is left empty once its block is taken out.
        if !paths.root.is_empty() && (has_block || file.text.is_empty()) {
            add_claim(&profile, PathClaim::File);
        }
        if has_block {
            ledger.blocks.insert(profile);
        }
    }
    ledger
}

/// Refuses hosts that belong to another cluster with the same prefix.
#[must_use]
pub fn taken_host_refusals(
    cluster: &Cluster,
    facts: &BTreeMap<HostName, HostFacts>,
) -> Vec<Problem> {
    let mut taken: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for (name, _) in cluster.listed_hosts() {
        if let Some(other) = facts
            .get(name)
            .and_then(|facts| owning_cluster(cluster, facts))
        {
            taken.entry(other).or_default().push(name.as_str());
        }
    }

    let mut problems = Vec::new();
    for (other, hosts) in taken {
        let verb = if hosts.len() == 1 {
            "belongs"
        } else {
            "belong"
        };
        let cause = format!("{} {verb} to cluster {other}", hosts.join(", "));
        problems
            .push(Problem::new(ErrorCode::HostTaken, cause).with_help(help_for_taken_host(other)));
    }
    problems
}

/// Returns another cluster with the same prefix on a host, if any; `None` if `cluster` has a record
/// or ledger there.
#[must_use]
pub fn owning_cluster<'a>(cluster: &Cluster, facts: &'a HostFacts) -> Option<&'a str> {
    if facts.record.is_some() || facts.ledger.is_some() {
        return None;
    }
    let prefix = cluster.prefix.as_ref().map(|prefix| prefix.as_str());
    let mut other_clusters = facts.neighbours.iter();
    let (name, _) = other_clusters.find(|(_, other)| other.prefix.as_deref() == prefix)?;
    Some(name)
}

/// Describes what the user can do about a host that belongs to another cluster.
#[must_use]
pub(crate) fn help_for_taken_host(other: &str) -> String {
    format!(
        "if you mean that cluster, name its inventory with `-i FILE`, or write `cluster: {other}` again: a cluster can't be renamed. Otherwise use other hosts, or destroy {other} first (`sdtd destroy` with its inventory); to run both on the same hosts, write `prefix: NAME` at the top of this inventory, and give its services their own `ports:`"
    )
}
