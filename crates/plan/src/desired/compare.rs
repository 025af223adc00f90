//! Compares individual resources on a host with their desired state. Each difference becomes a
//! step.

use sdtd_facts::HostFacts;
use sdtd_plan_model::{FolderClaim, Step, UnitChange, read_marked_block};

use super::{DesiredFile, DesiredFolder};

/// Collects the steps of a batch, and counts the resources that need no change.
#[derive(Debug, Default)]
pub struct StepCollector {
    /// The batch's steps collected so far, in execution order.
    pub steps: Vec<Step>,
    /// The number of resources that need no change.
    pub unchanged: usize,
}

impl StepCollector {
    /// Adds a step if `changed` is true, else counts the resource as unchanged; returns `changed`.
    fn push_if(&mut self, changed: bool, step: impl FnOnce() -> Step) -> bool {
        if changed {
            self.steps.push(step());
        } else {
            self.unchanged += 1;
        }
        changed
    }

    /// Adds the step that creates a system user, unless it exists. Does nothing without a name.
    pub fn add_user(&mut self, facts: &HostFacts, name: Option<&String>) {
        if let Some(name) = name {
            self.push_if(!facts.users.contains(name), || Step::User {
                name: name.clone(),
            });
        }
    }

    /// Adds a step if a folder is missing, or has the wrong mode or owner.
    ///
    /// A folder that exists but that sdtd did not create is borrowed: it gets its mode and owner
    /// back when the cluster is removed.
    pub fn add_folder(
        &mut self,
        facts: &HostFacts,
        folder: &DesiredFolder,
        owner: Option<&String>,
    ) {
        let DesiredFolder { path, mode, claim } = folder;
        let now = facts.dirs.get(path);

        // A folder inherits the set-group-ID bit of its parent, and `chmod` keeps it: only the
        // permissions count.
        let same = now.is_some_and(|dir| {
            dir.mode.ends_with(&mode[1..]) && owner.is_none_or(|owner| &dir.owner == owner)
        });
        let is_foreign = *claim != FolderClaim::Internal && now.is_some() && !facts.owns_path(path);

        self.push_if(!same || is_foreign, || Step::Dir {
            path: path.clone(),
            owner: owner.cloned(),
            mode: mode.clone(),
            claim: if is_foreign {
                FolderClaim::Borrowed
            } else {
                *claim
            },
        });
    }

    /// Adds a step if a file is missing or its text, mode or owner differs; returns whether it did.
    pub fn add_file(
        &mut self,
        facts: &HostFacts,
        file: &DesiredFile,
        owner: Option<&String>,
    ) -> bool {
        let now = facts.files.get(&file.path);
        let same = now.is_some_and(|now| {
            now.text == file.text
                && now.mode == file.mode
                && owner.is_none_or(|owner| &now.owner == owner)
        });
        self.push_if(!same, || Step::File {
            path: file.path.clone(),
            before: now.map(|now| now.text.clone()),
            after: file.text.clone(),
            owner: owner.cloned(),
            mode: file.mode.clone(),
            is_internal: file.is_internal,
        })
    }

    /// Adds a step if a marked block in a foreign file differs. `None` removes the block.
    pub fn add_block(&mut self, facts: &HostFacts, path: &str, name: &str, after: Option<String>) {
        let text = facts
            .files
            .get(path)
            .map(|file| file.text.as_str())
            .unwrap_or_default();
        // The checks have refused a damaged block already, and the step refuses it, too.
        let before = read_marked_block(text, name).unwrap_or_default();
        self.push_if(before != after, || Step::Block {
            path: path.to_owned(),
            name: name.to_owned(),
            before,
            after,
        });
    }

    /// Adds the step that creates a link, if it is missing or has another target.
    pub fn add_link(&mut self, facts: &HostFacts, path: &str, to: &str) {
        let now = facts.links.get(path);
        self.push_if(now.is_none_or(|now| now != to), || Step::Link {
            path: path.to_owned(),
            before: now.cloned(),
            to: to.to_owned(),
        });
    }

    /// Adds a step that changes a unit, whatever its state. Stopping may take `within` seconds.
    pub fn add_unit_change(&mut self, unit: &str, to: UnitChange, within: u64) {
        self.steps.push(Step::Unit {
            unit: unit.to_owned(),
            to,
            within,
        });
    }
}
