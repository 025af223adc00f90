//! Simulates the effect of a power cut on the writes that a fake host has not synced yet.
//!
//! The fake follows the protocol of `steps.sh`: earlier groups of steps are complete, and the
//! claims of the interrupted group are in the ledger. That group's files may be more damaged than
//! the protocol allows, as on an SD card that acknowledges writes before they are durable.

use sdtd_facts::FileFact;
use sdtd_host::HostStatePaths;
use sdtd_plan_model::Step;

use super::FakeHostState;

/// The state of an interrupted group's files after a power cut.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnsyncedFiles {
    /// The writes are lost: files have their old content, and new files are missing.
    Lost,
    /// The files are truncated to zero length.
    Empty,
    /// The files have their new size, but contain only NULs.
    Zeroed,
}

/// The previous state of each file that the steps of a group have written.
#[derive(Default)]
pub(super) struct GroupUndo {
    files: Vec<(String, Option<FileFact>)>,
    /// The length of the ledger before the group; `None` before its first step.
    ledger_length: Option<usize>,
}

impl GroupUndo {
    /// Saves the state that a step is about to overwrite.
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
    /// Powers the host off in the middle of `group`, and damages the files written so far.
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

        // A card that zeroes unsynced files also zeroes the group's entries in the ledger.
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
