//! What a power cut leaves of the steps that a fake host has not synced yet.
//!
//! The fake follows the protocol of `steps.sh`: earlier groups of steps are complete, and the claims
//! of the interrupted group are in the ledger. Its files may then come back in a worse state than
//! that protocol allows, as on a card that confirms writes before it has made them.

use sdtd_facts::FileFact;
use sdtd_host::step_script::HostStatePaths;
use sdtd_plan_model::Step;

use super::FakeHostState;

/// How the files that an interrupted group of steps has written come back.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnsyncedFiles {
    /// As they were before: new ones are missing.
    Lost,
    /// Without content.
    Empty,
    /// With their size, but full of NULs.
    Zeroed,
}

/// The files that the steps of a group have written, each as it was before.
#[derive(Default)]
pub(super) struct GroupUndo {
    files: Vec<(String, Option<FileFact>)>,
    /// The length of the ledger before the group; `None` before its first step.
    ledger_length: Option<usize>,
}

impl GroupUndo {
    /// Notes what a step is about to overwrite.
    pub(super) fn remember(&mut self, host: &FakeHostState, paths: &HostStatePaths, step: &Step) {
        let ledger = host.files.get(&format!("{}/ledger", paths.state));
        self.ledger_length
            .get_or_insert(ledger.map_or(0, |file| file.text.len()));
        if let Step::File { path, .. } | Step::Certificate { path, .. } = step {
            let before = host.files.get(path).cloned();
            self.files.push((path.clone(), before));
        }
    }
}

impl FakeHostState {
    /// Switches the host off within `group`, and damages what that has written so far.
    pub(super) fn cut_power(
        &mut self,
        paths: &HostStatePaths,
        group: &[Step],
        undo: GroupUndo,
        damage: UnsyncedFiles,
    ) {
        for (path, before) in undo.files {
            match (damage, before, self.files.get_mut(&path)) {
                (UnsyncedFiles::Lost, Some(before), Some(file)) => *file = before,
                (UnsyncedFiles::Lost, None, _) => _ = self.files.remove(&path),
                (UnsyncedFiles::Empty, _, Some(file)) => file.text.clear(),
                (UnsyncedFiles::Zeroed, _, Some(file)) => file.text = "\0".repeat(file.text.len()),
                (_, _, None) => {}
            }
        }

        // On such a card, the claims of the group are not safe either.
        let writes_files = group.iter().any(|step| matches!(step, Step::File { .. }));
        let ledger = self.files.get_mut(&format!("{}/ledger", paths.state));
        if let (UnsyncedFiles::Zeroed, true, Some(ledger)) = (damage, writes_files, ledger) {
            let intact = undo.ledger_length.unwrap_or(0).min(ledger.text.len());
            let zeros = "\0".repeat(ledger.text.len() - intact);
            ledger.text.replace_range(intact.., &zeros);
        }

        self.dead = true;
        for unit in self.units.values_mut() {
            unit.active = false;
        }
    }
}
