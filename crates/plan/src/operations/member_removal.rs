//! Removes leaving members: others take over the leadership, then the members stop and their files are removed.

use std::collections::BTreeSet;

use sdtd_catalog::descriptor::Probe;
use sdtd_model::id::ServiceName;
use sdtd_plan_model::{Batch, Step, UnitChange, Wave, ledger_removals};

use crate::desired::DesiredInstance;
use crate::footprints::FootprintSource;
use crate::host_paths::{HostPaths, is_within};
use crate::packages;

use super::instance_changes::InstanceChange;
use super::stage_context::{RoleContext, StageContext, unit_batch};
use super::{FoundOperations, Operation, OperationKind};

/// Whether the members being removed are the last of their role to leave, after which the service unregisters them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum RemovalOrder {
    /// Others leave after them.
    OthersFollow,
    /// They are the last: the service then unregisters all that left.
    Last,
}

impl RoleContext<'_> {
    /// Adds the operation that restarts a leaving member of a static quorum if it leads and at least three remain.
    /// Another member then leads, and the others can remove the leaving one from their files.
    pub(super) fn push_leadership_move(&self, found: &mut FoundOperations) {
        if self.spec.scalable_static_quorum().is_none() || !self.has_enough_members_for_gates() {
            return;
        }
        let because = "it is being removed and must not be the leader";
        let leaving = self.leaving_members().into_iter();
        let batches = leaving.map(|one| unit_batch(one, UnitChange::Restart, because));
        let wave = Wave {
            provided: Some(Probe::QuorumLeader),
            restarted_last: None,
            ..self.wave_for_change(InstanceChange::Restart, batches.collect())
        };
        let title = format!("move the leadership of {}", self.role);
        found.push(self.operation_in_order(OperationKind::MoveLeadership, title, wave));
    }

    /// Adds the operation that stops leaving members and deletes their files and data, unless they are listed voters.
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

    /// Creates the operation that drains, stops and deletes members and their data in turn; unregisters them if last.
    pub(super) fn member_removal(
        &self,
        kind: OperationKind,
        leaving: &[&DesiredInstance],
        order: RemovalOrder,
    ) -> Operation {
        let batches = leaving.iter().map(|one| self.removal_batch(one));
        let scale = self.spec.scale.as_ref();
        let before = match self.spec.scalable_static_quorum() {
            None => scale.map(|scale| scale.before_removal.clone()),
            // The others must have a quorum without it.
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

    /// Returns the batch that drains and stops a member, and removes its files and data.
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
/// The last instance of a service on a host takes the service's folders and unused packages with it. Only what the
/// host's ledger lists is removed.
pub(super) fn removal_steps(stage: &StageContext<'_>, desired: &DesiredInstance) -> Vec<Step> {
    let id = &desired.member.id;
    let context = stage.context;
    let paths = HostPaths::new(context.cluster, &context.cluster.hosts[&id.host]);
    let staying_instances = || {
        let desired = stage.desired.iter();
        desired.filter(|other| other.member.id.host == id.host)
    };
    let is_last = !staying_instances().any(|other| other.member.id.service == id.service);
    let used_files: BTreeSet<&str> = staying_instances()
        .flat_map(|other| other.files.iter().map(|file| file.path.as_str()))
        .collect();
    let mut steps = vec![Step::Unit {
        unit: desired.member.unit.clone(),
        to: UnitChange::Disable,
        within: desired.stop_within,
    }];
    steps.extend(unshared_data_steps(stage, desired, is_last));
    let files = desired.files.iter().map(|file| file.path.clone());
    let files = files.filter(|path| !used_files.contains(path.as_str()));
    let mut places: Vec<String> = desired.data.iter().cloned().chain(files).collect();
    places.push(desired.unit.path.clone());
    places.extend(
        desired
            .certificate
            .iter()
            .map(|certificate| certificate.paths.key.clone()),
    );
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
        let is_needed = |name: &ServiceName| {
            staying_instances().any(|other| {
                let other = &other.member.id.service;
                other == name || context.cluster.services[other].needs.contains(name)
            })
        };
        let needs = context.cluster.services[service].needs.iter();
        let unused = needs.filter(|name| !is_needed(name)).chain([service]);
        places.extend(
            unused.filter_map(|name| packages::package_link(context.catalog, name, &paths)),
        );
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
    let own_paths = own_paths.into_iter();
    steps.extend(own_paths.map(|path| Step::Remove { path, data: false }));
    steps
}

/// Returns the steps for the data of a leaving instance that no other one has: their deletion if
/// the user has asked for it, else the check that there are none.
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

    let step_for = |path| match may_delete {
        true => Step::Remove { path, data: true },
        false => Step::RequireEmpty {
            path,
            service: id.service.clone(),
        },
    };
    folders.into_iter().map(step_for).collect()
}
