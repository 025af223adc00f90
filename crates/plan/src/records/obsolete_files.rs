//! Configuration files that no instance needs any more: those of an earlier sdtd, and those that
//! only exist with an earlier setting.
//!
//! 1. The ledger lists them, and hosts are queried for them ([`unqueried_config_files`]).
//! 2. The rollback state saves them, since the earlier configuration may refer to them.
//! 3. They are removed at the end of the last stage, when no process runs with that configuration.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_catalog::Catalog;
use sdtd_facts::RecordClaim;
use sdtd_facts::{FileFact, HostFacts, PathClaim};
use sdtd_inventory::Cluster;
use sdtd_model::id::HostName;

use crate::desired::DesiredInstance;
use crate::hosts::paths::{HostPaths, is_within};
use crate::render::context::RenderContext;

/// The obsolete files of each host, by path.
pub(crate) type ObsoleteFiles<'a> = BTreeMap<&'a HostName, BTreeMap<&'a String, &'a FileFact>>;

/// Returns by host the files that sdtd wrote to the configuration folders of the inventory's
/// services, and that the facts lack.
///
/// Hosts are queried for these files, to remove them or to restore them in a rollback.
#[must_use]
pub(crate) fn unqueried_config_files(
    cluster: &Cluster,
    catalog: &Catalog,
    facts: &BTreeMap<HostName, HostFacts>,
) -> BTreeMap<HostName, BTreeSet<String>> {
    let mut unqueried = BTreeMap::new();
    for (name, host) in cluster.listed_hosts() {
        let Some(facts) = facts.get(name) else {
            continue;
        };
        let paths = HostPaths::new(cluster, host);
        let services = cluster.services.keys();
        let folders: Vec<String> = services
            .map(|service| paths.config_folder(catalog.host_folder_name(service)))
            .collect();

        // The record lists the desired files; the ledger also lists those that an interrupted run
        // left.
        let in_record = facts.record.iter().flat_map(RecordClaim::files);
        let files: BTreeSet<String> = in_record
            .chain(ledger_files(facts))
            .filter(|path| !facts.files.contains_key(*path))
            .filter(|path| folders.iter().any(|folder| is_config_file(path, folder)))
            .cloned()
            .collect();
        if !files.is_empty() {
            unqueried.insert(name.clone(), files);
        }
    }
    unqueried
}

/// Finds the files in the configuration folders of `desired` that sdtd wrote and no instance uses.
///
/// The `old_paths` of instances and the files of `leaving` instances are left out: other operations
/// remove them.
pub(crate) fn find_obsolete_files<'a>(
    context: &RenderContext<'a>,
    desired: &[DesiredInstance],
    leaving: &[DesiredInstance],
) -> ObsoleteFiles<'a> {
    let mut obsolete = ObsoleteFiles::new();
    for (name, paths, facts) in context.asked_hosts() {
        let is_here = |instance: &&DesiredInstance| &instance.member.id.host == name;
        let folders: BTreeSet<String> = (desired.iter().filter(is_here))
            .map(|instance| {
                context
                    .catalog
                    .host_folder_name(&instance.member.id.service)
            })
            .map(|folder_name| paths.config_folder(folder_name))
            .collect();

        let mut known = BTreeSet::new();
        for instance in desired.iter().chain(leaving).filter(is_here) {
            known.extend(instance.files.iter().map(|file| &file.path));
            known.extend(&instance.old_paths);
        }

        let files = ledger_files(facts)
            .filter(|path| !known.contains(path))
            .filter(|path| folders.iter().any(|folder| is_within(path, folder)))
            .filter_map(|path| facts.files.get_key_value(path));
        obsolete.insert(name, files.collect());
    }
    obsolete
}

fn ledger_files(facts: &HostFacts) -> impl Iterator<Item = &String> {
    let claims = facts.ledger.iter().flat_map(|ledger| &ledger.paths);
    claims.filter_map(|(path, claim)| (*claim == PathClaim::File).then_some(path))
}

/// Whether a path is in a configuration folder, and is not an instance's TLS key, which sdtd never
/// reads back.
fn is_config_file(path: &str, folder: &str) -> bool {
    let parent = path.rsplit_once('/').map(|(parent, _)| parent);
    let is_key = parent == Some(folder) && path.ends_with(".key.pem");
    is_within(path, folder) && !is_key
}
