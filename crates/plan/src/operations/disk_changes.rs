//! The steps for data that move to another disk (`transitions/disk_changes.rs`).

use sdtd_catalog::hook_environment;
use sdtd_facts::HostFacts;
use sdtd_plan_model::{Batch, Step, UnitChange, Wave};

use crate::desired::DesiredInstance;
use crate::hosts::paths::is_within;
use crate::transitions::disk_changes::{FolderChange, FolderChangeState};

use super::command_plan::unit_step;
use super::instance_comparison::InstanceComparison;
use super::stage_context::RoleContext;
use super::{FoundOperations, OperationKind};

impl RoleContext<'_> {
    /// Makes an instance stop and copy its data before any of its files names the new folder.
    pub(super) fn add_data_copy(
        &self,
        desired: &DesiredInstance,
        facts: &HostFacts,
        found: &mut InstanceComparison,
    ) {
        let is_due = |change: &&FolderChange| {
            change.id == desired.member.id && change.state == FolderChangeState::Due
        };
        let Some(change) = self.stage.folder_changes.iter().find(is_due) else {
            return;
        };

        // The instance hands over its work while it still runs, on the old folder.
        let steps = &mut found.steps.steps;
        let drain = self
            .drain_of(desired)
            .and_then(|drain| drain.drain_for_restart());
        let mut first = Vec::from_iter(steps.extract_if(.., |step| Some(&*step) == drain.as_ref()));
        if let Some(Step::Once { env, .. }) = first.first_mut() {
            let folders = desired.data.iter();
            let folders = folders.map(|path| {
                if *path == change.to {
                    &change.from
                } else {
                    path
                }
            });
            env.insert(
                hook_environment::DATA.to_owned(),
                Vec::from_iter(folders.cloned()).join(":"),
            );
        }
        first.push(unit_step(
            &desired.member,
            UnitChange::Stop,
            desired.stop_within,
        ));
        first.push(change.copy_step(desired, facts));

        let folders = steps
            .iter()
            .take_while(|step| matches!(step, Step::Dir { .. }))
            .count();
        steps.splice(folders..folders, first);
        found.because = vec!["its data move to another disk".to_owned()];
    }

    /// Adds the operation that deletes the old folders, once the members serve from the new ones.
    pub(super) fn push_old_folder_removal(&self, found: &mut FoundOperations) {
        let changes = self.stage.folder_changes.iter();
        let batches = changes
            .filter(|change| self.role.includes(&change.id) && self.may_delete_old_folder(change))
            .map(|change| Batch {
                host: change.id.host.clone(),
                instance: Some(change.id.clone()),
                because: vec![format!("it serves from {}", change.to)],
                steps: vec![Step::remove(change.from.clone())],
            });
        // After an interruption, nothing else has shown that the instance is ready.
        let wave = Wave {
            batches: batches.collect(),
            width: Some(1),
            before: self.spec.ready.clone(),
            within: self.spec.restart.within,
            ..Wave::default()
        };
        let title = format!("delete the old folders of {}", self.role);
        found.push(self.operation_in_order(OperationKind::RemoveOldFolders, title, wave));
    }

    fn may_delete_old_folder(&self, change: &FolderChange) -> bool {
        let host = &change.id.host;
        let neighbours = self
            .stage
            .desired
            .iter()
            .filter(|other| other.member.id.host == *host);
        let mut in_use = neighbours.flat_map(|instance| &instance.dirs);
        change.state != FolderChangeState::CopiedByHand
            && self.stage.context.facts[host].owns_path(&change.from)
            && !in_use.any(|folder| is_within(&folder.path, &change.from))
    }
}
