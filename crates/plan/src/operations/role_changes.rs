//! Collects the operations that the members of a role need in a stage.
//!
//! Each instance is compared with its host, and gets one [`InstanceChange`]. The instances with the
//! same change share an operation: stopped ones start together, and changed ones get a rolling
//! restart behind the role's gates.

use std::collections::BTreeSet;

use tracing::debug;

use sdtd_catalog::Probe;
use sdtd_plan_model::{Batch, ResourceChange};

use super::data_lists::DataFolderLists;
use super::instance_changes::InstanceChange;
use super::instance_comparison::InstanceComparison;
use super::stage_context::RoleContext;
use super::{Dependency, EarlyConfiguration, FoundOperations, Operation, OperationKind};

/// Adds a role's starts, joins, reloads, restarts, changes of votes, data moves and removals.
pub(crate) fn push_role_changes(
    role: &RoleContext<'_>,
    lists: &mut DataFolderLists<'_>,
    found: &mut FoundOperations,
) {
    let mut changes = RoleChanges::compare(role, lists, found);
    let probes_before_restarts = changes.probes_before_restarts(role);

    for change in InstanceChange::ALL {
        let driver_changes = extract_by_change(&mut changes.driver_changes, change);
        let batches = extract_by_change(&mut changes.batches, change);

        match change {
            InstanceChange::Reinitialize => {
                role.push_refill_limits(found);
                role.push_lost_vote_removal(found);
            }
            InstanceChange::Restart => role.push_preparation_for_restart(&driver_changes, found),
            _ => {}
        }

        let mut wave = role.wave_for_change(change, batches);
        if let (InstanceChange::Start, Some(probes)) = (change, &probes_before_restarts) {
            wave.ready.clone_from(probes);
        }
        match change {
            InstanceChange::Adopt => role.push_running_changes(driver_changes, found),
            _ => wave.resources = [driver_changes, wave.resources].concat(),
        }

        let title = format!("{} {}", change.title(), role.role);
        let operation = role.operation_in_order(change.operation_kind(), title, wave);
        found.push(Operation {
            early_configuration: early_configuration(role, change),
            ..after_data_records(role, operation)
        });
    }

    role.push_old_folder_removal(found);
    role.push_missing_votes(found);
    role.push_leadership_move(found);
    role.push_data_moves(found);
    role.push_joint_initialization(found);
    role.push_member_removal(found);
}

/// The steps and driver changes for a role's instances, each tagged with its kind of change.
struct RoleChanges {
    /// The steps of each instance.
    batches: Vec<(InstanceChange, Batch)>,
    /// The changes that drivers make for the instances.
    driver_changes: Vec<(InstanceChange, ResourceChange)>,
}

impl RoleChanges {
    /// Compares all instances of a role. Also counts the unchanged resources in `found`, and drops
    /// reinitialized instances from `lists`.
    fn compare(
        role: &RoleContext<'_>,
        lists: &mut DataFolderLists<'_>,
        found: &mut FoundOperations,
    ) -> Self {
        let mut changes = Self {
            batches: Vec::new(),
            driver_changes: Vec::new(),
        };
        for (desired, facts) in role.reachable_instances() {
            let id = &desired.member.id;
            if !role.is_changed_in_stage(id) {
                debug!(instance = %id, "an instance waits for a later stage: voters join first");
                continue;
            }

            let InstanceComparison {
                change,
                mut steps,
                because,
            } = role.compare_instance(desired, facts);
            if change == InstanceChange::Reinitialize {
                lists.remove_before_start(id, facts, &mut steps);
            }
            if steps.steps.is_empty() && change == InstanceChange::Tidy {
                debug!(instance = %id, "an instance runs as it should, and is left alone");
            } else {
                let steps = steps.steps.len();
                debug!(instance = %id, ?change, steps, ?because, "an instance needs a change");
            }

            if let Some(driver_change) = role.dynamic_config_change(desired, facts, change) {
                changes.driver_changes.push((change, driver_change));
            }
            if let Some(batch) = found.batch_on(&id.host, steps) {
                let mut batch = Batch {
                    instance: Some(id.clone()),
                    because,
                    ..batch
                };
                if role.stage.is_relocated {
                    role.add_readdressing(&desired.member, &mut batch);
                }
                role.add_migration_hook(&desired.member, &mut batch);
                changes.batches.push((change, batch));
            }
        }

        changes.mark_joining(role);
        role.mark_joining_voters(&mut changes.batches);
        changes
    }

    /// Turns the starts of new members of a static quorum into joins, if others restart in this
    /// stage.
    fn mark_joining(&mut self, role: &RoleContext<'_>) {
        if self.probes_before_restarts(role).is_none() {
            return;
        }
        let joining = &role.stage.stage.placement.joining;
        for (change, batch) in &mut self.batches {
            let is_new = batch.instance.iter().any(|id| joining.contains(id));
            if is_new && *change == InstanceChange::Start {
                *change = InstanceChange::Join;
                batch.because = vec!["it is a new member".to_owned()];
            }
        }
    }

    /// Returns the readiness probes for starting members of a static quorum, if other members
    /// restart after them. The starting members can't wait for the whole quorum, which may need
    /// those restarts.
    fn probes_before_restarts(&self, role: &RoleContext<'_>) -> Option<Vec<Probe>> {
        let mut changes = self.batches.iter().map(|(change, _)| *change);
        let restarts = changes.any(|change| change == InstanceChange::Restart);
        role.join_probes().filter(|_| restarts)
    }
}

/// Removes the items with this kind of change from a list, and returns them.
fn extract_by_change<T>(all: &mut Vec<(InstanceChange, T)>, change: InstanceChange) -> Vec<T> {
    let of_change = all.extract_if(.., |(other, _)| *other == change);
    of_change.map(|(_, item)| item).collect()
}

/// Makes an operation wait on each host until the data folders of its own service, and of those
/// that it needs, are recorded.
fn after_data_records(role: &RoleContext<'_>, mut operation: Operation) -> Operation {
    let records = role.own_and_needed_services().map(Dependency::DataRecords);
    operation.after_on_host.extend(records);
    if operation.kind == OperationKind::ReinitializeMembers {
        // Reinitialization edits the host's list of data directories, so it must wait until all
        // earlier services have written that list.
        operation.after_on_host.push(Dependency::AllDataRecords);
    }
    operation
}

fn early_configuration(role: &RoleContext<'_>, change: InstanceChange) -> EarlyConfiguration {
    if change != InstanceChange::Start {
        return EarlyConfiguration::Never;
    }

    let mut hosts = BTreeSet::new();
    let mut instances = role
        .stage
        .desired
        .iter()
        .map(|instance| &instance.member.id);
    let shares_host =
        instances.any(|id| id.service == role.role.service && !hosts.insert(&id.host));
    if shares_host {
        EarlyConfiguration::Always
    } else {
        EarlyConfiguration::WhileWaiting
    }
}
