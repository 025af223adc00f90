//! The state of each host before its last change, which the host keeps for a rollback.
//!
//! Only what changed is kept: the earlier files of services, and the packages at which links
//! pointed. If a run continues an interrupted change, it adds to the saved state; the next change
//! replaces it. It also names the services that the change added, which a rollback removes.
//!
//! A rollback makes what it read on a host the desired state, so it must not read what a service
//! chose:
//!
//! 1. A file in a directory of data or logs is neither saved nor adopted, and neither is a garbled
//!    file. A rollback renders these from the inventory, as a deploy does.
//! 2. A private configuration file belongs to its service, and only the sandbox keeps the service
//!    from changing it. Its text only goes back into a private file of the service, never into one
//!    of root's, and its mode is not believed.

use std::cell::LazyCell;
use std::collections::BTreeMap;

use sdtd_facts::{FileFact, HostFacts, is_garbled};
use sdtd_inventory::Cluster;
use sdtd_model::digest::sha256_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, ServiceName};

use crate::desired::config_fingerprint::config_fingerprint;
use crate::desired::damage::{is_damaged, is_deployed_as_desired};
use crate::desired::initialized_data::InitializedData;
use crate::desired::{DesiredFile, DesiredInstance, sdtd_file};
use crate::hosts::paths::{HostPaths, is_within};
use crate::input::{PackageTrees, PlanInput};
use crate::packages;
use crate::packages::extra_files::{obsolete_extra_files, restored_extra_files};
use crate::render::context::RenderContext;
use crate::state::files::StateFile;
use crate::state::previous::PreviousHostState;
use crate::transitions::finalization::pinned_keys;

use super::obsolete_files::ObsoleteFiles;

/// The permissions that a restored file may have. Only its owner can write it, and it is not setuid.
const ROOT_FILE_BITS: u32 = 0o755;
/// The same for a text that a service owned. A file that others can't read belongs to the service.
const SERVICE_FILE_BITS: u32 = 0o750;

impl PreviousHostState {
    /// If an interrupted run of the same change saved `earlier`, prefers its entries, which are the
    /// true old state. Otherwise changes nothing.
    fn merge_if_same_change(mut self, earlier: &Self) -> Self {
        if earlier.target == self.target {
            self.files.extend(earlier.files.clone());
            self.service_owned.extend(earlier.service_owned.clone());
            self.removed.extend(earlier.removed.clone());
            self.links.extend(earlier.links.clone());
        }
        self
    }

    /// Saves the text of a file unless it is garbled, and returns whether it did.
    fn save_file(&mut self, paths: &HostPaths, path: &str, file: &FileFact) -> bool {
        if is_garbled(&file.text) {
            return false;
        }
        self.files.insert(path.to_owned(), file.text.clone());
        if is_service_owned(paths, file) {
            self.service_owned.insert(path.to_owned());
        }
        true
    }

    /// Returns the saved text of a file, or else its present text; `None` if that is garbled.
    fn text_to_restore<'a>(
        &'a self,
        paths: &HostPaths,
        facts: &'a HostFacts,
        path: &str,
    ) -> Option<RestoredText<'a>> {
        let saved = self.files.get(path);
        let saved = saved.map(|text| (text, self.service_owned.contains(path)));
        let present = facts.files.get(path);
        let present = present.map(|file| (&file.text, is_service_owned(paths, file)));

        match saved.or(present)? {
            (text, _) if is_garbled(text) => None,
            (text, true) => Some(RestoredText::OfService(text)),
            (text, false) => Some(RestoredText::OfRoot(text)),
        }
    }

    /// Returns the files that the change removed from a configuration folder, and `instance` lacks.
    fn removed_files(&self, folder: &str, instance: &DesiredInstance) -> Vec<DesiredFile> {
        let is_missing = |path: &String| !instance.files.iter().any(|file| &file.path == path);
        self.removed
            .iter()
            .filter(|(path, _)| is_within(path, folder) && is_missing(path))
            .filter_map(|(path, mode)| {
                Some(DesiredFile {
                    mode: restrict_mode(mode, ROOT_FILE_BITS),
                    is_internal: false,
                    ..sdtd_file(path.clone(), self.files.get(path)?.clone())
                })
            })
            .collect()
    }
}

/// A text from a host, by the owner of the file that had it.
enum RestoredText<'a> {
    OfRoot(&'a str),
    OfService(&'a str),
}

/// Whether a file belongs to another user than root. On a local host, all files have one owner.
fn is_service_owned(paths: &HostPaths, file: &FileFact) -> bool {
    paths.root.is_empty() && file.owner != "root"
}

/// Returns an octal mode with no other permissions than `allowed`.
fn restrict_mode(mode: &str, allowed: u32) -> String {
    let bits = u32::from_str_radix(mode, 8).unwrap_or(0o600);
    format!("{:04o}", bits & allowed)
}

/// Returns the state that each host should keep: the present files and links that the plan changes,
/// or the state that it has saved if the plan changes none.
#[must_use]
pub(crate) fn states_to_keep(
    context: &RenderContext<'_>,
    desired: &[DesiredInstance],
    obsolete_files: &ObsoleteFiles<'_>,
    trees: &PackageTrees,
) -> BTreeMap<HostName, PreviousHostState> {
    let cluster = context.cluster;
    let all_facts = context.facts;
    let cluster_target = LazyCell::new(|| {
        let targets = context.asked_hosts().map(|(name, paths, _)| {
            let links = package_links(context, &paths, name, trees);
            hash_target(&restorable_texts(desired, name), &links)
        });
        sha256_hex(&targets.collect::<String>())[..16].to_owned()
    });

    let mut added = context.state.added_services.clone();
    // After a later change, even on other hosts only, adding these services is no longer the last
    // change.
    added.retain(|_, target| *target == *cluster_target);

    // A first deploy has no state before it.
    if all_facts.values().any(|facts| facts.record.is_some()) {
        let services = cluster.services.keys();
        let new = services.filter(|name| !context.state.has_service(name));
        added.extend(new.map(|name| (name.clone(), cluster_target.clone())));
    }

    let mut all = BTreeMap::new();
    for (name, paths, facts) in context.asked_hosts() {
        let files = restorable_texts(desired, name);
        let links = package_links(context, &paths, name, trees);

        let mut now = PreviousHostState {
            added: added.clone(),
            ..PreviousHostState::default()
        };
        let here: Vec<&DesiredInstance> = desired
            .iter()
            .filter(|instance| &instance.member.id.host == name)
            .collect();
        let is_current = here.iter().all(|one| is_deployed_as_desired(one, facts));
        for (path, text) in &files {
            let old = facts.files.get(*path).filter(|old| old.text != *text);
            let old = old.filter(|old| !is_damaged(&old.text, text, is_current));
            if let Some(old) = old.filter(|_| !here.iter().any(|one| one.can_write(path))) {
                now.save_file(&paths, path, old);
            }
        }
        for instance in &here {
            for (path, file) in obsolete_extra_files(context.catalog, &paths, instance, facts) {
                now.save_file(&paths, path, file);
            }
        }
        for (path, file) in obsolete_files.get(name).into_iter().flatten() {
            if now.save_file(&paths, path, file) {
                now.removed.insert((*path).clone(), file.mode.clone());
            }
        }
        for (path, to) in &links {
            // A line break in a target would add entries to the saved state.
            let old = facts.links.get(path).filter(|old| !old.contains('\n'));
            if let Some(old) = old.filter(|old| *old != to) {
                now.links.insert(path.clone(), old.clone());
            }
        }

        let mut earlier = PreviousHostState::read(&paths, facts).unwrap_or_default();
        let had_state = PreviousHostState::text_on(&paths, facts).is_some();
        earlier.added.clear();
        if now.is_empty() {
            all.extend(had_state.then(|| (name.clone(), earlier)));
        } else {
            now.target = hash_target(&files, &links);
            all.insert(name.clone(), now.merge_if_same_change(&earlier));
        }
    }
    all
}

fn hash_target(files: &BTreeMap<&str, &str>, links: &BTreeMap<String, String>) -> String {
    sha256_hex(&format!("{files:?} {links:?}"))[..16].to_owned()
}

/// Returns the cluster to which a rollback returns: without the services that the last change
/// added, and without those that were never deployed.
///
/// # Errors
/// When a remaining service depends on an omitted one, so that its files can't be rendered.
pub fn cluster_before_last_change(input: PlanInput<'_>) -> Result<Cluster, Problem> {
    let mut cluster = input.cluster.clone();

    // Services are in dependency order, so the reverse order visits dependents first.
    let mut needed_by: BTreeMap<&ServiceName, &ServiceName> = BTreeMap::new();
    for (name, service) in input.cluster.services.iter().rev() {
        let is_new =
            input.state.added_services.contains_key(name) || !input.state.has_service(name);
        match needed_by.get(name) {
            None if is_new => {
                cluster.services.shift_remove(name);
                cluster.apps.remove(name);
                continue;
            }
            Some(other) if is_new && !service.roles.is_empty() => {
                let cause = format!("a rollback would be without {name}, which {other} needs");
                let help = "write the earlier inventory again, and run `sdtd deploy`";
                return Err(Problem::new(ErrorCode::RollbackRefused, cause).with_help(help));
            }
            _ => {}
        }
        needed_by.extend(service.needs.iter().map(|need| (need, name)));
    }
    Ok(cluster)
}

/// Replaces the contents of the desired files with those from before the last change, or else with
/// their current contents, as far as the rules of this module allow.
///
/// It also brings back the files that were removed. Certificates stay as they are.
pub(crate) fn restore_previous_state(context: &RenderContext<'_>, desired: &mut [DesiredInstance]) {
    for instance in desired {
        let Some(facts) = context.facts.get(&instance.member.id.host) else {
            continue;
        };
        let host = &context.cluster.hosts[&instance.member.id.host];
        let paths = HostPaths::new(context.cluster, host);
        let previous = PreviousHostState::read(&paths, facts).unwrap_or_default();

        let restored = restored_extra_files(context.catalog, &paths, instance, &previous.files);
        instance.files.extend(restored);
        let folder_name = context
            .catalog
            .host_folder_name(&instance.member.id.service);
        let removed = previous.removed_files(&paths.config_folder(folder_name), instance);
        instance.files.extend(removed);

        let mut files = std::mem::take(&mut instance.files);
        for file in files
            .iter_mut()
            .filter(|file| !instance.can_write(&file.path))
        {
            match previous.text_to_restore(&paths, facts, &file.path) {
                Some(RestoredText::OfRoot(text)) => text.clone_into(&mut file.text),
                // Root runs some of the internal files.
                Some(RestoredText::OfService(text)) if !file.is_internal => {
                    text.clone_into(&mut file.text);
                    file.mode = restrict_mode(&file.mode, SERVICE_FILE_BITS);
                }
                _ => {}
            }
        }
        instance.files = files;

        let unit = &mut instance.unit;
        if let Some(RestoredText::OfRoot(text)) =
            previous.text_to_restore(&paths, facts, &unit.path)
        {
            text.clone_into(&mut unit.text);
        }
        instance.certificate = None;
        instance.fingerprint_file.1 = config_fingerprint(&instance.files, &instance.unit);
    }
}

/// Refuses a rollback that would leave out data folders which the last change added and which hold
/// data.
#[must_use]
pub(crate) fn lost_folder_refusals(
    context: &RenderContext<'_>,
    restored: &[DesiredInstance],
    initialized_data: &InitializedData,
) -> Vec<Problem> {
    let mut problems = Vec::new();
    for instance in restored {
        let id = &instance.member.id;
        let Some(facts) = context.facts.get(&id.host) else {
            continue;
        };

        let files = || instance.files.iter().chain([&instance.unit]);
        for guard in instance
            .guards
            .iter()
            .filter(|guard| initialized_data.has_folder(guard))
        {
            let now = files().filter_map(|file| facts.files.get(&file.path));
            let named_now = now
                .map(|file| &file.text)
                .any(|text| text.contains(&guard.folder));
            if named_now && !files().any(|file| file.text.contains(&guard.folder)) {
                let cause = format!(
                    "{id} also has data in {} since the last change, and a rollback would leave out that folder",
                    guard.folder
                );
                problems.push(
                    Problem::new(ErrorCode::RollbackRefused, cause)
                        .with_help("change the inventory instead, and keep `data:` as it is"),
                );
            }
        }
    }
    problems
}

/// Refuses a rollback if the last change gave a service another version or finalized it.
#[must_use]
pub(crate) fn irreversible_change_refusals(
    context: &RenderContext<'_>,
    restored: &[DesiredInstance],
    previous_trees: &PackageTrees,
) -> Vec<Problem> {
    let mut problems: BTreeMap<&ServiceName, Problem> = BTreeMap::new();
    for ((host, service), tree) in previous_trees {
        let (Some(wanted), Some(facts)) = (
            context.cluster.services.get(service),
            context.facts.get(host),
        ) else {
            continue;
        };

        let apt_packages = packages::apt_packages(context.catalog, wanted, facts.arch);
        let stored = tree.home.rsplit('/').next().unwrap_or_default();
        let same = packages::is_package_of_version(stored, service, &wanted.version)
            || apt_packages.is_some_and(|apt| apt.home == tree.home);
        if !same {
            let cause = format!(
                "{service} ran another version than {} before the last change",
                wanted.version
            );
            let help = format!(
                "`sdtd upgrade {service} VERSION` returns to the earlier version, if that is possible"
            );
            problems.insert(
                service,
                Problem::new(ErrorCode::RollbackRefused, cause).with_help(help),
            );
        }
    }

    // Restored files that pin a setting are from before the finalization.
    for instance in restored {
        let service = &instance.member.id.service;
        let is_pinned = |key: &String| {
            let line = format!("{key}=");
            let mut lines = instance.files.iter().flat_map(|file| file.text.lines());
            lines.any(|text| text.starts_with(&line))
        };
        let finalized = !context.unfinalized.contains_key(service);
        let keys = pinned_keys(context.catalog, &context.cluster.services[service]);
        if finalized && keys.into_iter().any(is_pinned) {
            let version = &context.cluster.services[service].version;
            let cause = format!(
                "{service} is finalized at {version} and can't return to its earlier state"
            );
            let help = "change the inventory instead, and run `sdtd deploy`";
            problems.insert(
                service,
                Problem::new(ErrorCode::RollbackRefused, cause).with_help(help),
            );
        }
    }
    problems.into_values().collect()
}

/// Returns the directory of the package to which a link pointed before the last change, else the
/// link's current target.
#[must_use]
pub(crate) fn previous_package_tree(
    paths: &HostPaths,
    facts: &HostFacts,
    link: &str,
) -> Option<String> {
    let previous = PreviousHostState::read(paths, facts).unwrap_or_default();
    let before = previous.links.get(link).cloned();
    let there = |home: &String| {
        let name = home.rsplit('/').next().unwrap_or_default();
        facts.store.contains(name) || !home.starts_with(&paths.package_store())
    };
    before
        .filter(there)
        .or_else(|| facts.links.get(link).cloned())
}

/// Returns the texts of the files and unit files of a host's instances by path, except internal
/// ones and those only for a first start.
fn restorable_texts<'a>(
    desired: &'a [DesiredInstance],
    host: &HostName,
) -> BTreeMap<&'a str, &'a str> {
    let here = desired
        .iter()
        .filter(move |instance| &instance.member.id.host == host);
    // The internal files describe a certificate, whose earlier key is gone.
    here.flat_map(|instance| instance.files.iter().chain([&instance.unit]))
        .filter(|file| !file.first_start_only && !file.is_internal)
        .map(|file| (file.path.as_str(), file.text.as_str()))
        .collect()
}

/// Returns the folder to which each package link of a host should point, by the link's path.
fn package_links(
    context: &RenderContext<'_>,
    paths: &HostPaths,
    host: &HostName,
    trees: &PackageTrees,
) -> BTreeMap<String, String> {
    let of_host = trees.iter().filter(|((name, _), _)| name == host);
    let link = |service| packages::package_link(context.catalog, service, paths);
    of_host
        .filter_map(|((_, service), tree)| Some((link(service)?, tree.home.clone())))
        .collect()
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    fn previous(target: &str, file: &str) -> PreviousHostState {
        PreviousHostState {
            target: target.to_owned(),
            files: BTreeMap::from([("/etc/a".to_owned(), file.to_owned())]),
            removed: BTreeMap::from([("/etc/a".to_owned(), "0755".to_owned())]),
            service_owned: BTreeSet::from(["/etc/a".to_owned()]),
            links: BTreeMap::from([("/opt/a".to_owned(), "/store/a-1-x".to_owned())]),
            added: BTreeMap::new(),
        }
    }

    #[test]
    fn previous_state_round_trips() {
        let state = previous("a", "a=1\n\nlink b c\n");
        assert_eq!(
            PreviousHostState::parse(&state.to_text()),
            Some(state.clone())
        );
        assert!(state.needs_package("/store/a-1-x") && !state.needs_package("/store/b"));
        let text = state.to_text().replace("/etc", "/a b/etc");
        let text = text
            .replace("/opt", "/a b/opt")
            .replace("/store", "/a b/store");
        let blanks = PreviousHostState::parse(&text).unwrap();
        assert_eq!(blanks.to_text(), text);
        assert!(
            blanks.files.contains_key("/a b/etc/a") && blanks.needs_package("/a b/store/a-1-x")
        );
    }

    #[test]
    fn resumed_change_keeps_state_saved_by_first_run() {
        let first = previous("a", "a=1\n");
        assert_eq!(previous("a", "a=2\n").merge_if_same_change(&first), first);
        let next = previous("u", "a=2\n");
        assert_eq!(next.clone().merge_if_same_change(&first), next);
    }

    #[test]
    fn a_file_keeps_its_line_endings() {
        for text in ["", "\n", "a", "a\n\nb", "a\r\nb\r\n", "no-final-newline\n"] {
            let state = previous("a", text);
            assert_eq!(
                PreviousHostState::parse(&state.to_text()),
                Some(state.clone())
            );
        }
    }
}
