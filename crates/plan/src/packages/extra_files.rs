//! The files that the inventory adds to a service (`files:`): where they are on a host, and how
//! they get there.
//!
//! 1. A text that plans show lies in the folder `files` of the service's configuration.
//! 2. The others, such as the jar of a Java agent or a key store, are sent together like a package.
//!    So are the files of `folder` settings.
//! 3. That package is named after what is in it. A change of one of its files gives all of them
//!    another path, which restarts whoever reads one.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use sdtd_catalog::descriptor::FileChangeAction;
use sdtd_catalog::{Catalog, DynamicKeys};
use sdtd_facts::HostFacts;
use sdtd_inventory::{Cluster, ExtraFile, FileSource, Service};
use sdtd_model::digest::sha256_hex;
use sdtd_model::id::{CpuArchitecture, HostName, ServiceName};
use sdtd_model::text_for_people::join_first;
use sdtd_packages as artifact;
use sdtd_plan_model::FolderClaim;

use crate::desired::{DesiredFile, DesiredFolder, DesiredInstance};
use crate::hosts::paths::HostPaths;
use crate::placement::Placement;

use super::{HostPackage, MissingPackage, PackageHost, PackageKey, PackageOffer, PackageOffers};

/// The files that the inventory adds to a service, with their places on one host.
pub(crate) struct ExtraFiles {
    files: BTreeMap<String, ExtraFile>,
    /// The folder of the text files, whose content plans show.
    folder: String,
    /// The folder of the files whose content plans do not show.
    tree: Option<String>,
}

impl ExtraFiles {
    /// Collects the files that the inventory adds to a service on a host.
    /// `config` is the folder of the service's configuration.
    pub(crate) fn new(service: &Service, host: &HostName, paths: &HostPaths, config: &str) -> Self {
        let tree = OpaqueFiles::new(service, host).map(|opaque| opaque.unpacked_path(paths));
        Self {
            files: extra_files_on_host(service, host),
            folder: format!("{config}/files"),
            tree,
        }
    }

    /// Returns the path of an added file on the host; `None` if there is no file of this name.
    fn path_of(&self, name: &str) -> Option<String> {
        let folder = match self.files.get(name)? {
            ExtraFile::Text(_) => &self.folder,
            ExtraFile::Opaque { .. } => self.tree.as_ref()?,
        };
        Some(format!("{folder}/{name}"))
    }

    /// Returns the folder of the files that are binary, large or secret; empty if there are none.
    pub(crate) fn opaque_folder(&self) -> String {
        self.tree.clone().unwrap_or_default()
    }

    /// Replaces each `{NAME}` in a text by the path of the added file of that name.
    pub(crate) fn insert_paths(&self, text: &str) -> String {
        let mut text = text.to_owned();
        for name in self.files.keys() {
            let place = format!("{{{name}}}");
            if text.contains(&place) {
                text = text.replace(&place, &self.path_of(name).unwrap_or_default());
            }
        }
        text
    }

    /// Returns the added text files, as files that an instance should have.
    pub(crate) fn desired_files(&self) -> impl Iterator<Item = DesiredFile> {
        self.files.iter().filter_map(|(name, file)| {
            let ExtraFile::Text(text) = file else {
                return None;
            };
            Some(added_text_file(
                format!("{}/{name}", self.folder),
                text.clone(),
            ))
        })
    }

    /// Returns all files in the host's folder of text files, also those that are no longer wanted.
    pub(crate) fn existing_files<'a>(
        &self,
        facts: Option<&'a HostFacts>,
    ) -> impl Iterator<Item = &'a String> {
        let folder = format!("{}/", self.folder);
        let files = facts.into_iter().flat_map(|facts| facts.files.keys());
        files.filter(move |path| path.starts_with(&folder))
    }

    /// Returns the folder for the added text files; `None` if there are none.
    pub(crate) fn desired_folder(&self) -> Option<DesiredFolder> {
        let needed = self.desired_files().next().is_some();
        needed.then(|| DesiredFolder {
            path: self.folder.clone(),
            mode: "0750".to_owned(),
            claim: FolderClaim::Folder,
        })
    }
}

/// Describes an added text file: the service's user owns it, and a change restarts the instance.
fn added_text_file(path: String, text: String) -> DesiredFile {
    DesiredFile {
        template: None,
        path,
        text,
        mode: "0640".to_owned(),
        on_change: FileChangeAction::Restart,
        is_internal: false,
        first_start_only: false,
        member_list: None,
        dynamic_keys: DynamicKeys::default(),
    }
}

/// Returns the folder of the text files that the inventory adds to a service, with a final slash.
fn extra_files_folder(catalog: &Catalog, service: &ServiceName, paths: &HostPaths) -> String {
    format!(
        "{}/files/",
        paths.config_folder(catalog.host_folder_name(service))
    )
}

/// Returns by host the added text files that the inventory no longer has, and so the facts lack.
///
/// Hosts are asked for them, to remove them or to restore them in a rollback.
#[must_use]
pub fn removed_extra_files(
    cluster: &Cluster,
    catalog: &Catalog,
    facts: &BTreeMap<HostName, HostFacts>,
) -> BTreeMap<HostName, BTreeSet<String>> {
    let mut removed = BTreeMap::new();
    for (name, host) in cluster.listed_hosts() {
        let Some(facts) = facts.get(name) else {
            continue;
        };
        let paths = HostPaths::new(cluster, host);
        let folders = cluster
            .services
            .keys()
            .map(|service| extra_files_folder(catalog, service, &paths));
        let folders: Vec<String> = folders.collect();

        // The record lists the desired files; the ledger also lists those that an interrupted run
        // left.
        let recorded = facts.record.iter().flat_map(|record| &record.owns);
        let recorded_paths = facts.ledger.iter().flat_map(|ledger| ledger.paths.keys());
        let recorded = recorded.chain(recorded_paths);

        let paths: BTreeSet<String> = recorded
            .filter(|path| folders.iter().any(|folder| path.starts_with(folder)))
            .filter(|path| !facts.files.contains_key(*path))
            .cloned()
            .collect();
        if !paths.is_empty() {
            removed.insert(name.clone(), paths);
        }
    }
    removed
}

/// Returns the added text files that a rollback brings back. `before` has the texts by path.
pub(crate) fn restored_extra_files(
    catalog: &Catalog,
    paths: &HostPaths,
    desired: &DesiredInstance,
    before: &BTreeMap<String, String>,
) -> Vec<DesiredFile> {
    let folder = extra_files_folder(catalog, &desired.member.id.service, paths);
    let is_missing = |path: &String| !desired.files.iter().any(|file| &file.path == path);
    let files = before
        .iter()
        .filter(|(path, _)| path.starts_with(&folder) && is_missing(path));
    files
        .map(|(path, text)| added_text_file(path.clone(), text.clone()))
        .collect()
}

/// Returns the paths and texts of the added files that a host has, and that are no longer wanted.
pub(crate) fn obsolete_extra_files<'a>(
    catalog: &Catalog,
    paths: &HostPaths,
    desired: &'a DesiredInstance,
    facts: &'a HostFacts,
) -> impl Iterator<Item = (&'a String, &'a String)> {
    let folder = extra_files_folder(catalog, &desired.member.id.service, paths);
    let old_files = desired
        .old_paths
        .iter()
        .filter(move |path| path.starts_with(&folder));
    let old_files = old_files.filter(|path| !desired.files.iter().any(|file| &file.path == *path));
    old_files.filter_map(|path| Some((path, &facts.files.get(path)?.text)))
}

/// A host's own entries take precedence over those of the service.
fn extra_files_on_host(service: &Service, host: &HostName) -> BTreeMap<String, ExtraFile> {
    let mut files = service.process.files.clone();
    let host_files = service.hosts.get(host).map(|host| &host.process.files);
    files.extend(host_files.cloned().unwrap_or_default());
    files
}

/// Returns the folders of this machine in which a service's added files include Python wheels.
pub(super) fn wheel_folders(service: &Service) -> BTreeSet<PathBuf> {
    let mut folders = BTreeSet::new();
    for file in service.process.files.values() {
        if let ExtraFile::Opaque {
            from: FileSource::Path(path),
            ..
        } = file
            && path.extension().is_some_and(|ending| ending == "whl")
        {
            folders.extend(path.parent().map(Path::to_owned));
        }
    }
    folders
}

/// A service's added files that are binary, large or secret, as one package.
pub(crate) struct OpaqueFiles {
    /// The name of their package: that of the service, and a hash of the files.
    name: ServiceName,
    files: BTreeMap<String, FileSource>,
}

impl OpaqueFiles {
    /// Returns `None` if the service has no such files on this host.
    pub(crate) fn new(service: &Service, host: &HostName) -> Option<Self> {
        let mut sums = String::new();
        let mut files = BTreeMap::new();
        for (name, file) in extra_files_on_host(service, host) {
            if let ExtraFile::Opaque { from, sha256 } = file {
                sums += &format!("{sha256} {name}\n");
                files.insert(name, from);
            }
        }
        if files.is_empty() {
            return None;
        }
        let name = format!("{}-files-{}", service.name, &sha256_hex(&sums)[..12]);
        let name = name.parse().ok()?;
        Some(Self { name, files })
    }

    /// Lists the names of the first five files for people.
    pub(crate) fn describe_names(&self) -> String {
        join_first(self.files.keys().cloned(), 5, ", ")
    }

    /// Returns the name under which a host's packages list these files.
    pub(crate) fn package_name(&self) -> &ServiceName {
        &self.name
    }

    /// Returns the folder in a host's package store into which the files are unpacked.
    fn unpacked_path(&self, paths: &HostPaths) -> String {
        format!("{}/{}", paths.package_store(), self.name)
    }

    /// Returns the package of these files on a host: its folder, and what is still missing.
    pub(crate) fn package_for_host(
        &self,
        paths: &HostPaths,
        facts: &HostFacts,
        packages: &PackageOffers,
    ) -> HostPackage {
        let is_there = facts.store.contains(self.name.as_str())
            && !facts.damaged.contains_key(self.name.as_str());
        let missing = match packages.get(&(self.name.clone(), facts.arch.into())) {
            _ if is_there => None,
            Some(PackageOffer::File(file)) => Some(MissingPackage::File(file.clone())),
            _ => Some(MissingPackage::Unfetched),
        };
        HostPackage {
            home: self.unpacked_path(paths),
            missing,
        }
    }

    /// Returns the request with which this machine packs the files.
    fn package_request(&self, arch: CpuArchitecture) -> artifact::PackageRequest {
        let mut texts = BTreeMap::new();
        let mut binary_files = BTreeMap::new();
        let mut links = BTreeMap::new();
        let mut locks = BTreeMap::new();
        texts.insert(artifact::NAME_FILE.to_owned(), self.name.to_string());
        for (name, from) in &self.files {
            match from {
                FileSource::Inventory(text) => _ = texts.insert(name.clone(), text.clone()),
                FileSource::Path(path) => _ = binary_files.insert(name.clone(), path.clone()),
                FileSource::Link(target) => _ = links.insert(name.clone(), target.clone()),
                FileSource::LockedJars(lock) => _ = locks.insert(name.clone(), lock.clone()),
            }
        }

        artifact::PackageRequest {
            name: self.name.to_string(),
            version: "1".to_owned(),
            arch,
            sources: vec![artifact::PackageSource::Files {
                texts,
                others: binary_files,
                links,
                locks,
            }],
            given: None,
            file_names: Vec::new(),
            in_use: Vec::new(),
        }
    }
}

/// Returns the name and the package of a service's [`OpaqueFiles`] on a host; `None` if it has
/// none, or no instance there.
pub(crate) fn opaque_files_package(
    service: &Service,
    placement: &Placement,
    host: PackageHost<'_>,
    packages: &PackageOffers,
) -> Option<(ServiceName, HostPackage)> {
    let mut instances = placement.instances_on(host.name);
    if !instances.any(|id| id.service == service.name) {
        return None;
    }
    let files = OpaqueFiles::new(service, host.name)?;
    let tree = files.package_for_host(host.paths, host.facts, packages);
    Some((files.name, tree))
}

/// Returns the requests to pack the binary, large or secret added files that hosts lack.
#[must_use]
pub fn opaque_files_requests(
    cluster: &Cluster,
    placement: &Placement,
    facts: &BTreeMap<HostName, HostFacts>,
) -> BTreeMap<PackageKey, artifact::PackageRequest> {
    let mut requests = BTreeMap::new();
    for (host, facts) in facts.iter().filter(|(host, _)| cluster.is_listed(host)) {
        for service in placement
            .instances_on(host)
            .filter_map(|id| cluster.services.get(&id.service))
        {
            let opaque = OpaqueFiles::new(service, host);
            if let Some(opaque) =
                opaque.filter(|opaque| !facts.store.contains(opaque.name.as_str()))
            {
                let key = (opaque.name.clone(), facts.arch.into());
                requests.insert(key, opaque.package_request(facts.arch));
            }
        }
    }
    requests
}
