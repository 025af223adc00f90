//! Removes leaving members.
//!
//! 1. If a leaving member leads a static quorum, it restarts first, so that leadership moves.
//! 2. Once their data have moved, the members drain and stop, one after another.
//! 3. Their files and data are deleted, as far as the host's ledger lists them. Data that no other
//!    member has are only deleted if the user asked for it.

use std::collections::BTreeSet;

use sdtd_catalog::descriptor::Probe;
use sdtd_plan_model::{Batch, Step, UnitChange, Wave, ledger_removals};

use crate::desired::DesiredInstance;
use crate::hosts::paths::{HostPaths, is_within};
use crate::packages;
use crate::records::footprints::FootprintSource;

use super::instance_changes::InstanceChange;
use super::stage_context::{RoleContext, StageContext, unit_batch};
use super::{FoundOperations, Operation, OperationKind};

/// Whether the members being removed are the last of their role to leave.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RemovalOrder {
    /// More members leave afterwards.
    OthersFollow,
    /// These are the last members to leave: the service then unregisters all members that left.
    Last,
}

impl RoleContext<'_> {
    /// Adds the operation that restarts a leaving member of a static quorum, if it is the leader.
    /// The remaining members can then remove it from their files.
    pub(super) fn push_leadership_move(&self, found: &mut FoundOperations) {
        if self.spec.scalable_static_quorum().is_none() || !self.has_enough_members_for_gates() {
            return;
        }

        let because = "it is being removed and must not be the leader";
        let leaving = self.leaving_members().into_iter();
        let batches = leaving.map(|instance| unit_batch(instance, UnitChange::Restart, because));
        let wave = Wave {
            provided: Some(Probe::QuorumLeader),
            restarted_last: None,
            ..self.wave_for_change(InstanceChange::Restart, batches.collect())
        };
        let title = format!("move the leadership of {}", self.role);
        found.push(self.operation_in_order(OperationKind::MoveLeadership, title, wave));
    }

    /// Adds the operation that removes leaving members. Voters are left to `voters.rs`.
    pub(super) fn push_member_removal(&self, found: &mut FoundOperations) {
        if self.spec.scalable_dynamic_quorum().is_none() {
            let leaving = self.leaving_members();
            found.push(self.member_removal(
                OperationKind::RemoveMembers,
                &leaving,
                RemovalOrder::Last,
            ));
        }
    }

    /// Creates the operation that drains, stops and deletes members, one after another.
    pub(super) fn member_removal(
        &self,
        kind: OperationKind,
        leaving: &[&DesiredInstance],
        order: RemovalOrder,
    ) -> Operation {
        let batches = leaving.iter().map(|instance| self.removal_batch(instance));
        let scale = self.spec.scale.as_ref();
        let before = match self.spec.scalable_static_quorum() {
            None => scale.map(|scale| scale.before_removal.clone()),
            // The remaining members must have a quorum without the leaving member.
            Some(_) if self.member_count() == 1 => Some(vec![Probe::Quorum]),
            Some(_) => Some(vec![Probe::QuorumOfOthers]),
        };

        let moves = self.stage.input.moves.get(self.role);
        let moves = moves.filter(|_| order == RemovalOrder::Last && !leaving.is_empty());

        let wave = Wave {
            batches: batches.collect(),
            members: self.members_during(InstanceChange::Restart),
            resources: moves
                .map(|moves| moves.after_removal.clone())
                .unwrap_or_default(),
            width: Some(1),
            before: before.unwrap_or_default(),
            within: self.spec.restart.within,
            ..Wave::default()
        };
        self.operation_in_order(kind, format!("remove members of {}", self.role), wave)
    }

    fn removal_batch(&self, desired: &DesiredInstance) -> Batch {
        let mut batch = unit_batch(
            desired,
            UnitChange::Stop,
            "the inventory no longer places it on this host",
        );
        if !desired.data.is_empty() {
            batch.because.push(format!(
                "so its data in {} are deleted",
                desired.data.join(", ")
            ));
        }

        let drain = self.drain_of(desired);
        let drain = drain.and_then(|drain| drain.drain_for_removal());
        batch.steps.splice(0..0, drain);
        batch.steps.extend(removal_steps(self.stage, desired));
        batch
    }
}

/// Returns the steps that disable an instance's unit and remove its files and data.
///
/// With the last instance of a service on a host, the service's directories and unused packages are
/// removed too.
pub(super) fn removal_steps(stage: &StageContext<'_>, desired: &DesiredInstance) -> Vec<Step> {
    let id = &desired.member.id;
    let context = stage.context;
    let paths = HostPaths::new(context.cluster, &context.cluster.hosts[&id.host]);
    let staying: Vec<&DesiredInstance> = stage
        .desired
        .iter()
        .filter(|other| other.member.id.host == id.host)
        .collect();
    let is_last = staying
        .iter()
        .all(|other| other.member.id.service != id.service);

    let mut steps = vec![Step::Unit {
        unit: desired.member.unit.clone(),
        to: UnitChange::Disable,
        within: desired.stop_within,
    }];
    steps.extend(unshared_data_steps(stage, desired, is_last));

    // `places` are removed only as far as the ledger lists them. `own_paths` are sdtd's, and not in
    // the ledger.
    let mut places = desired.data.clone();
    for file in &desired.files {
        let mut used = staying.iter().flat_map(|other| &other.files);
        if !used.any(|other| other.path == file.path) {
            places.push(file.path.clone());
        }
    }
    places.push(desired.unit.path.clone());
    if let Some(certificate) = &desired.certificate {
        places.push(certificate.paths.key.clone());
    }
    let mut own_paths = vec![paths.unit_state_folder(&desired.member.unit)];

    if is_last {
        let service = &id.service;
        let folder = context.catalog.host_folder_name(service);
        places.extend([
            paths.config_folder(folder),
            paths.log_folder(folder),
            paths.data_folder(folder),
        ]);
        own_paths.push(paths.hooks_folder(service));

        // Packages such as Java stay as long as anything there needs them.
        for name in context.cluster.services[service].needs.iter() {
            let is_needed = staying.iter().any(|other| {
                let other = &other.member.id.service;
                other == name || context.cluster.services[other].needs.contains(name)
            });
            if !is_needed {
                places.extend(packages::package_link(context.catalog, name, &paths));
            }
        }
        places.extend(packages::package_link(context.catalog, service, &paths));
    }

    let facts = context.facts.get(&id.host);
    if let Some(ledger) = facts.and_then(|facts| facts.ledger.as_ref()) {
        let is_inside = |path: &str| places.iter().any(|place| is_within(path, place));
        let removed = ledger_removals(ledger, is_inside).into_iter();
        steps.extend(removed.map(|step| match step {
            Step::Remove { path, .. } => {
                // The ledger may only have a folder above the data.
                let data = desired.data.iter().any(|folder| is_within(folder, &path));
                Step::Remove { path, data }
            }
            other => other,
        }));
    }
    steps.extend(own_paths.into_iter().map(Step::remove));
    steps
}

/// Returns the steps for data that only the leaving instance has: their deletion if the user has
/// asked for it, else a check that there are none.
fn unshared_data_steps(
    stage: &StageContext<'_>,
    desired: &DesiredInstance,
    is_last: bool,
) -> Vec<Step> {
    let id = &desired.member.id;
    let context = stage.context;
    let may_delete = stage.input.options.data_to_delete.contains(&id.service);
    let source = FootprintSource {
        cluster: context.cluster,
        catalog: context.catalog,
        host: &context.cluster.hosts[&id.host],
    };

    let mut folders = BTreeSet::new();
    if is_last {
        folders = source.local_data_folders(&id.service);
    }
    // The role's own data folders are among the usual removals.
    let role = context.catalog.role_spec(&id.service, &id.role);
    if !may_delete && role.is_some_and(|role| role.data.as_ref().is_some_and(|data| data.unshared))
    {
        folders.extend(desired.data.iter().cloned());
    }
    folders.retain(|folder| {
        context
            .facts
            .get(&id.host)
            .is_some_and(|facts| facts.owns_path(folder))
    });

    let step_for = |path| {
        if may_delete {
            Step::Remove { path, data: true }
        } else {
            Step::RequireEmpty {
                path,
                service: id.service.clone(),
            }
        }
    };
    folders.into_iter().map(step_for).collect()
}
