//! Applies steps to a fake host.

use sdtd_facts::{DirFact, DiskSpace, FileFact, PathClaim, UnitState, is_garbled};
use sdtd_host::{HostStatePaths, StepResult};
use sdtd_plan_model::{MOVED_SUFFIX, Step, UnitChange, replace_marked_block};

use super::FakeHostState;

/// Folders and files that every system has, so that sdtd never creates them.
const SYSTEM_PATHS: [&str; 10] = [
    "/etc",
    "/etc/hosts",
    "/etc/profile",
    "/etc/systemd",
    "/etc/systemd/system",
    "/etc/sysctl.d",
    "/opt",
    "/var",
    "/var/lib",
    "/var/log",
];

impl FakeHostState {
    /// Applies one step to the fake host and returns the step's result.
    pub(super) fn apply_step(&mut self, state_paths: &HostStatePaths, step: &Step) -> StepResult {
        let owner_or_root =
            |owner: &Option<String>| owner.clone().unwrap_or_else(|| "root".to_owned());
        match step {
            Step::User { name } => return changed_if(self.add_user(state_paths, name)),
            Step::Dir {
                path,
                owner,
                mode,
                claim,
            } => {
                let claim = claim.ledger_entry(self.dirs.get(path));
                self.create_parents(state_paths, path);
                self.claim_path(state_paths, path, claim);
                let (mode, owner) = (mode.clone(), owner_or_root(owner));
                self.dirs.insert(path.clone(), DirFact { mode, owner });
            }
            Step::File {
                path,
                before,
                after,
                owner,
                mode,
                ..
            } => {
                let now = self.files.get(path).map(|f| &f.text);
                let accepts_any = before.as_deref().is_some_and(is_garbled);
                if !accepts_any && now != before.as_ref() && now != Some(after) {
                    return StepResult::Stale(vec![format!("{path} was changed")]);
                }
                let (text, mode, owner) = (after.clone(), mode.clone(), owner_or_root(owner));
                self.write_file(state_paths, path, FileFact { text, mode, owner });
            }
            Step::Block {
                path, name, after, ..
            } => {
                let is_new =
                    !self.files.contains_key(path) && !SYSTEM_PATHS.contains(&path.as_str());
                self.claim_path(state_paths, path, is_new.then_some(PathClaim::File));
                let sign = if after.is_some() { '+' } else { '-' };
                self.write_ledger(state_paths, &format!("{sign} block \"{path}\"\n"));
                return self.replace_marked_block(path, name, after.as_deref());
            }
            Step::Certificate {
                path, owner, pem, ..
            } => {
                self.write_file(
                    state_paths,
                    path,
                    FileFact {
                        text: pem.clone(),
                        mode: "0600".to_owned(),
                        owner: owner_or_root(owner),
                    },
                );
            }
            Step::Sysctl { before, after, .. } => return self.set_sysctl(before, after),
            Step::Package {
                sha256,
                store,
                size,
                ..
            } => {
                let name = store.rsplit('/').next().unwrap_or_default().to_owned();
                if self.store.contains(&name) {
                    return StepResult::Ok;
                }
                if self.incoming.remove(sha256) != Some(*size) {
                    return StepResult::Resend(vec![
                        "the package was damaged on the way".to_owned(),
                    ]);
                }
                self.store.insert(name);
            }
            Step::Distribution { package, .. } => {
                return changed_if(self.distribution.insert(package.clone()));
            }
            Step::Link { path, before, to } => {
                let now = self.links.get(path);
                if now != Some(to) && (now != before.as_ref() || self.files.contains_key(path)) {
                    return StepResult::Stale(vec![format!("{path} was changed")]);
                }
                self.create_parents(state_paths, path);
                let is_new = !self.links.contains_key(path);
                self.claim_path(state_paths, path, is_new.then_some(PathClaim::File));
                self.links.insert(path.clone(), to.clone());
            }
            Step::Once { marker, .. } => {
                self.files.remove(&format!("{marker}.begun"));
                let file = empty_file(owner_or_root(&None));
                return changed_if(self.files.insert(marker.clone(), file).is_none());
            }
            Step::Unit { .. } if self.has_broken_systemd => {
                return StepResult::Failed(vec!["Failed to connect to bus".to_owned()]);
            }
            Step::SetAside { path } => return changed_if(self.set_aside(state_paths, path)),
            Step::MoveData {
                from, to, marker, ..
            } => return self.move_data(from, to, marker),
            Step::Unit { unit, to, .. } => self.change_unit(state_paths, unit, *to),
            Step::RequireEmpty { path, .. } if self.is_empty(path) => return StepResult::Ok,
            Step::RequireEmpty { path, .. } => {
                return StepResult::Stale(vec![format!("{path} has data now")]);
            }
            Step::Remove { .. }
            | Step::RemoveEmpty { .. }
            | Step::GiveBack { .. }
            | Step::RemoveUser { .. } => return changed_if(self.apply_removal(state_paths, step)),
        }
        StepResult::Changed
    }

    /// Adds a user, and records a new one in the ledger; returns whether the user was missing.
    fn add_user(&mut self, state_paths: &HostStatePaths, name: &str) -> bool {
        if !self.users.contains(name) {
            self.write_ledger(state_paths, &format!("+ user \"{name}\"\n"));
        }
        self.users.insert(name.to_owned())
    }

    /// Applies a step that removes something or restores a folder's owner; returns whether it
    /// changed anything.
    fn apply_removal(&mut self, state_paths: &HostStatePaths, step: &Step) -> bool {
        match step {
            Step::RemoveEmpty { path } => {
                self.is_empty(path) && self.remove_path(state_paths, path)
            }
            Step::GiveBack { path, mode, owner } if self.dirs.contains_key(path) => {
                self.remove_path(state_paths, path);
                let (mode, owner) = (mode.clone(), owner.clone());
                self.dirs.insert(path.clone(), DirFact { mode, owner });
                true
            }
            Step::RemoveUser { name } => {
                self.write_ledger(state_paths, &format!("- user \"{name}\"\n"));
                self.users.remove(name)
            }
            Step::Remove { path, .. } => self.remove_path(state_paths, path),
            _ => false,
        }
    }

    /// Moves the files of a folder to the first free `PATH.damaged`; returns whether it had any.
    fn set_aside(&mut self, state_paths: &HostStatePaths, path: &str) -> bool {
        let Some(folder) = self
            .dirs
            .get(path)
            .cloned()
            .filter(|_| !self.is_empty(path))
        else {
            return false;
        };
        let mut aside = format!("{path}.damaged");
        for count in 2.. {
            if !self.dirs.contains_key(&aside) {
                break;
            }
            aside = format!("{path}.damaged-{count}");
        }
        self.claim_path(state_paths, &aside, Some(PathClaim::Tree));

        let below = format!("{path}/");
        let moved: Vec<_> = self
            .files
            .extract_if(.., |file, _| file.starts_with(&below))
            .collect();
        for (file, fact) in moved {
            self.files.insert(file.replacen(path, &aside, 1), fact);
        }
        self.dirs.retain(|other, _| !other.starts_with(&below));
        self.dirs.insert(aside, folder);
        true
    }

    /// Copies the files of a folder into an empty one, and renames the old marker.
    fn move_data(&mut self, from: &str, to: &str, marker: &str) -> StepResult {
        let old_marker = format!("{from}/{marker}");
        if self.files.contains_key(&format!("{to}/{marker}"))
            && !self.files.contains_key(&old_marker)
        {
            return StepResult::Ok;
        }
        if !self.is_empty(to) {
            return StepResult::Stale(vec![format!("{to} has data now")]);
        }

        for (path, file) in self.files.clone() {
            if let Some(name) = path.strip_prefix(&format!("{from}/")) {
                self.files.insert(format!("{to}/{name}"), file);
            }
        }
        let moved = self.files.remove(&old_marker);
        self.files
            .extend(moved.map(|file| (old_marker + MOVED_SUFFIX, file)));
        StepResult::Changed
    }

    /// Returns the disk that a path is on, if the host has any for data.
    pub(super) fn disk_of(&self, path: &str) -> Option<DiskSpace> {
        let mut disks = self.data_disks.iter();
        let found = disks.find(|(mount, _)| format!("{path}/").starts_with(&format!("{mount}/")));
        let free_mb = found.map_or(50_000, |(_, free_mb)| *free_mb);
        (!self.data_disks.is_empty()).then(|| DiskSpace {
            total_mb: 100_000,
            free_mb,
            mount_point: found.map(|(mount, _)| mount.clone()),
        })
    }

    /// Marks a one-time step as begun but not done, as a failure leaves it. Ignores other steps.
    pub(super) fn mark_begun(&mut self, step: &Step) {
        if let Step::Once { marker, .. } = step
            && !self.files.contains_key(marker)
        {
            let file = empty_file("root".to_owned());
            self.files.insert(format!("{marker}.begun"), file);
        }
    }

    /// Changes the fake `vm.swappiness` from `before` to `after`; `Ok` if it is `after` already,
    /// `Stale` if it is neither.
    fn set_sysctl(&mut self, before: &str, after: &str) -> StepResult {
        let now = self.swappiness.map(|n| n.to_string()).unwrap_or_default();
        if now == after {
            return StepResult::Ok;
        }
        if now != before {
            return StepResult::Stale(vec![format!("it is {now}")]);
        }
        self.swappiness = after.parse().ok();
        StepResult::Changed
    }

    /// Writes a file, creates the folders above it, and records new ones in the ledger.
    fn write_file(&mut self, state_paths: &HostStatePaths, path: &str, file: FileFact) {
        self.create_parents(state_paths, path);
        let is_new = !self.files.contains_key(path);
        self.claim_path(state_paths, path, is_new.then_some(PathClaim::File));
        self.files.insert(path.to_owned(), file);
    }

    /// Creates the folders above a path, as `mkdir -p` does, and records them in the ledger.
    fn create_parents(&mut self, state_paths: &HostStatePaths, path: &str) {
        for (at, _) in path.match_indices('/').filter(|(at, _)| *at > 0) {
            let folder = &path[..at];
            if self.dirs.contains_key(folder) {
                continue;
            }
            let is_new = !SYSTEM_PATHS.contains(&folder);
            self.claim_path(state_paths, folder, is_new.then_some(PathClaim::Folder));
            let (mode, owner) = ("0755".to_owned(), "root".to_owned());
            self.dirs.insert(folder.to_owned(), DirFact { mode, owner });
        }
    }

    /// Records `claim` for a path in the ledger, unless it is `None` or in sdtd's state folder.
    fn claim_path(&mut self, state_paths: &HostStatePaths, path: &str, claim: Option<PathClaim>) {
        let is_state =
            path == state_paths.state || path.starts_with(&format!("{}/", state_paths.state));
        if let Some(claim) = claim.filter(|_| !is_state) {
            self.write_ledger(state_paths, &claim.ledger_line(path));
        }
    }

    /// Appends a line to the ledger. A removal is recorded only if there is a ledger.
    fn write_ledger(&mut self, state_paths: &HostStatePaths, line: &str) {
        let path = format!("{}/ledger", state_paths.state);
        if line.starts_with('+') || self.files.contains_key(&path) {
            let file = self
                .files
                .entry(path)
                .or_insert_with(|| empty_file("root".to_owned()));
            file.text.push_str(line);
        }
    }

    /// Writes the marked block `name` into a fake file, or removes it for `None`; `Stale` if its
    /// markers are broken. Creates the file if it is missing.
    fn replace_marked_block(&mut self, path: &str, name: &str, after: Option<&str>) -> StepResult {
        let empty_file = || FileFact {
            text: String::new(),
            mode: "0644".to_owned(),
            owner: "root".to_owned(),
        };
        let file = self.files.entry(path.to_owned()).or_insert_with(empty_file);
        match replace_marked_block(&file.text, name, after) {
            Ok(text) => {
                file.text = text;
                StepResult::Changed
            }
            Err(lone) => StepResult::Stale(vec![format!("{path}: {lone}")]),
        }
    }

    /// Starts, stops, reloads, enables or disables a unit of the fake host.
    fn change_unit(&mut self, state_paths: &HostStatePaths, unit: &str, to: UnitChange) {
        let wanted = format!("{}/units/{unit}/wanted", state_paths.state);
        let wanted = self.files.get(&wanted).map(|f| f.text.trim().to_owned());
        let fact = self.units.entry(unit.to_owned()).or_default();
        match to {
            UnitChange::Start if fact.active => fact.enabled = true,
            UnitChange::Start | UnitChange::Restart => {
                fact.active = true;
                fact.enabled = true;
                fact.running = wanted;
                fact.pid = Some(fact.pid.unwrap_or(100) + 1);
            }
            UnitChange::Stop => fact.active = false,
            UnitChange::Reload | UnitChange::Adopt => fact.running = wanted,
            UnitChange::Enable => fact.enabled = true,
            UnitChange::Disable => {
                fact.active = false;
                fact.enabled = false;
            }
        }
        fact.state = if fact.active {
            UnitState::Active
        } else {
            UnitState::Inactive
        };
    }

    /// Whether a path has no content: an empty folder or file, or nothing.
    pub(super) fn is_empty(&self, path: &str) -> bool {
        let below = format!("{path}/");
        let is_inside = |p: &String| p.starts_with(&below);
        self.files.get(path).is_none_or(|file| file.text.is_empty())
            && !self.files.keys().any(is_inside)
            && !self.dirs.keys().any(is_inside)
            && !self.links.keys().any(is_inside)
            && (self.store.is_empty() || !"/opt/sdtd/store/".starts_with(&below))
    }

    /// Returns the size of the files below a fake folder, in bytes.
    pub(super) fn bytes_below(&self, folder: &str) -> u64 {
        let below = format!("{folder}/");
        let inside = self.files.iter().filter(|(p, _)| p.starts_with(&below));
        inside.map(|(_, file)| file.text.len() as u64).sum()
    }

    /// Removes a path recursively, including units and packages, and updates the ledger. Returns
    /// whether the path existed.
    fn remove_path(&mut self, state_paths: &HostStatePaths, path: &str) -> bool {
        let below = format!("{path}/");
        let is_inside = |p: &str| p == path || p.starts_with(&below);
        let count_entries = |s: &Self| s.files.len() + s.dirs.len() + s.links.len() + s.store.len();
        let before = count_entries(self);
        self.write_ledger(state_paths, &format!("- path \"{path}\"\n"));
        // Keep a unit if another cluster has a unit of the same name.
        let has_other_owner = |unit: &str| {
            let end = format!("/units/{unit}");
            self.dirs
                .keys()
                .any(|dir| dir.ends_with(&end) && !dir.starts_with(&state_paths.state))
        };
        let is_unit_removed = |unit: &str| {
            is_inside(&format!("{}/units/{unit}", state_paths.state)) && !has_other_owner(unit)
        };
        self.units.retain(|unit, _| !is_unit_removed(unit));
        let is_store = |p: &String| p.ends_with("/opt/sdtd/store") && is_inside(p);
        if self.dirs.keys().any(is_store) {
            self.store.clear();
        }
        self.files.retain(|p, _| !is_inside(p));
        self.dirs.retain(|p, _| !is_inside(p));
        self.links.retain(|p, _| !is_inside(p));
        self.store
            .retain(|name| !path.ends_with(&format!("/opt/sdtd/store/{name}")));
        before != count_entries(self)
    }
}

/// Returns [`StepResult::Changed`] for true, else [`StepResult::Ok`].
fn changed_if(has_changed: bool) -> StepResult {
    if has_changed {
        StepResult::Changed
    } else {
        StepResult::Ok
    }
}

/// Returns an empty fake file with this owner and mode `0644`.
fn empty_file(owner: String) -> FileFact {
    FileFact {
        text: String::new(),
        mode: "0644".to_owned(),
        owner,
    }
}
