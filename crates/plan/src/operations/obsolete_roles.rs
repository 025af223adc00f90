//! Removes the roles that no longer exist with a setting's new value, and undoes what a migration
//! did outside of files.

use std::collections::BTreeSet;

use sdtd_catalog::descriptor::MigrationUndoHook;
use sdtd_plan_model::{Batch, RoleRef, Step, UnitChange, Wave};

use crate::desired::init_marker_path;
use crate::hosts::paths::HostPaths;

use super::member_removal::removal_steps;
use super::stage_context::{StageContext, unit_batch};
use super::{Dependency, FoundOperations, Operation, OperationKind};

/// Adds the operations that stop and delete all members of obsolete roles, and then run the undo
/// hook.
pub(crate) fn push_obsolete_role_removal(stage: &StageContext<'_>, found: &mut FoundOperations) {
    let leaving = stage.leaving.iter();
    let roles = leaving.map(|instance| RoleRef::of_instance(&instance.member.id));
    let obsolete: BTreeSet<RoleRef> = roles.filter(|role| !stage.context.has_role(role)).collect();

    for (position, role) in obsolete.iter().enumerate() {
        let members = stage.leaving.iter();
        let members = members.filter(|instance| role.includes(&instance.member.id));
        let batches = members.map(|instance| {
            let mut batch = unit_batch(instance, UnitChange::Stop, "the role no longer exists");
            batch.steps.extend(removal_steps(stage, instance));
            batch
        });
        let wave = Wave {
            title: format!("remove {role}"),
            role: Some(role.clone()),
            batches: batches.collect(),
            ..Wave::default()
        };
        found.push(Operation {
            position: [position, 0],
            ..Operation::new(OperationKind::RemoveObsoleteRole, wave)
                .after([Dependency::HostPreparation])
        });

        if let Some(transition) = stage.input.transition
            && let Some(undo) = &transition.undo
        {
            found.push(Operation {
                position: [position, 0],
                ..undo_operation(stage, role, undo)
            });
        }
    }
}

/// Creates the operation that runs a migration's undo hook on the service's first instance.
fn undo_operation(stage: &StageContext<'_>, role: &RoleRef, undo: &MigrationUndoHook) -> Operation {
    let mut desired = stage.desired.iter();
    let first = desired.find(|instance| instance.member.id.service == role.service);
    let batch = first.map(|first| {
        let member = &first.member;
        let cluster = stage.context.cluster;
        let paths = HostPaths::new(cluster, &cluster.hosts[&member.id.host]);
        let marker = init_marker_path(&paths.unit_state_folder(&member.unit), "undo");

        // Remove the marker, so that the hook runs even if it ran before.
        let forget = Step::remove(marker.clone());
        let run = Step::Once {
            name: undo.text.clone(),
            hook: format!("{}/{}", member.hooks, undo.hook),
            marker,
            user: member.user.clone(),
            env: member.env.clone(),
            within: undo.within,
        };
        Batch {
            host: member.id.host.clone(),
            instance: Some(member.id.clone()),
            because: vec![format!("{role} has stopped")],
            steps: vec![forget, run],
        }
    });

    let wave = Wave {
        title: undo.text.clone(),
        role: Some(role.clone()),
        batches: batch.into_iter().collect(),
        ..Wave::default()
    };
    Operation::new(OperationKind::UndoMigration, wave)
        .after([Dependency::Service(role.service.clone())])
}
