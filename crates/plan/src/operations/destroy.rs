//! The operations of `sdtd destroy`, and the steps that remove the cluster from one host.
//!
//! 1. Services that have left the inventory stop first, then all others, as `sdtd stop` does it.
//! 2. Hosts that the inventory no longer lists are cleaned first. They are known only from the
//!    records of the listed hosts, so an interrupted run could not find them again otherwise.
//! 3. Only what a host's ledger lists is removed, and nothing that another cluster claims too.

use std::collections::BTreeSet;

use tracing::debug;

use sdtd_facts::RecordClaim;
use sdtd_facts::{HostFacts, Ledger};
use sdtd_inventory::Host;
use sdtd_plan_model::{Batch, Plan, Step, UnitChange, ledger_removals, read_marked_block};

use crate::hosts::helper_unit::{HelperKind, HelperUnit};
use crate::hosts::paths::{HostPaths, is_within};
use crate::input::PlanInput;
use crate::packages;
use crate::records::removed_services::find_removed_services;
use crate::state::files::StateFile;
use crate::state::previous::PreviousHostState;
use crate::view::cluster_view::cluster_view;

use super::clean_up::push_final_operation;
use super::command_plan::{operation_in_turn, plan_of_operations};
use super::helper_unit::helper_removal;
use super::service_removal::{self, UNIT_STATE_FILES};
use super::start_stop::{InstanceSelection, cluster_units, push_stops};
use super::{FoundOperations, OperationKind};

/// The stop timeout, in seconds, of an instance whose data are deleted right afterwards.
const MAX_STOP_TIMEOUT: u64 = 30;

/// Whether the data of a destroyed cluster are deleted or kept.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum DataRemoval {
    /// The data are deleted.
    Delete,
    /// The data are kept, with the record that says what they belong to.
    Keep,
}

/// Plans to stop the cluster and to remove all that sdtd created on its hosts, also on those that
/// the inventory no longer lists.
#[must_use]
pub fn plan_destroy(input: PlanInput<'_>, removal: DataRemoval) -> Plan {
    let view = cluster_view(input);
    let mut found = FoundOperations::default();

    let stops = service_removal::stop_waves(input, &find_removed_services(input));
    for (position, wave) in stops.into_iter().enumerate() {
        found.push(operation_in_turn(
            OperationKind::StopRemovedServices,
            position,
            wave,
        ));
    }

    let mut with_leaving = view.clone();
    with_leaving.members.extend(view.leaving.iter().cloned());
    if removal == DataRemoval::Delete {
        // An instance may hang waiting for peers that have stopped already. Its data are deleted
        // anyway, so the stop timeout is shortened.
        for role in &mut with_leaving.roles {
            role.stop_within = role.stop_within.min(MAX_STOP_TIMEOUT);
        }
    }
    push_stops(
        input,
        &with_leaving,
        &InstanceSelection::default(),
        &mut found,
    );

    let mut on_leaving_hosts = Vec::new();
    let mut on_listed_hosts = Vec::new();
    for host in input.cluster.hosts.values() {
        let batch = removal_batch(input, host, removal);
        if host.leaving {
            on_leaving_hosts.extend(batch);
        } else {
            on_listed_hosts.extend(batch);
        }
    }
    push_leaving_host_cleanup(on_leaving_hosts, &mut found);
    push_final_operation(
        OperationKind::RemoveCluster,
        "remove",
        on_listed_hosts,
        &mut found,
    );

    plan_of_operations(input, view, found)
}

/// Adds the operation that cleans the hosts which the inventory no longer lists.
pub(crate) fn push_leaving_host_cleanup(batches: Vec<Batch>, found: &mut FoundOperations) {
    let title = "remove from hosts that are not in the inventory";
    push_final_operation(OperationKind::CleanLeavingHosts, title, batches, found);
}

/// Returns the batch that removes the cluster from a host; `None` if the host is unreachable, or
/// there is nothing to remove.
pub(crate) fn removal_batch(
    input: PlanInput<'_>,
    host: &Host,
    removal: DataRemoval,
) -> Option<Batch> {
    let Some(facts) = input.facts.get(&host.name) else {
        debug!(host = %host.name, "the host is not cleaned: it is unreachable");
        return None;
    };
    let Some(ledger) = &facts.ledger else {
        debug!(host = %host.name, "the host is not cleaned: it has no ledger");
        return None;
    };

    let steps = removal_steps(input, host, facts, ledger, removal == DataRemoval::Keep);
    let because = if host.leaving {
        "the host is no longer in the inventory"
    } else {
        "the cluster is being destroyed"
    };
    (!steps.is_empty()).then(|| Batch {
        host: host.name.clone(),
        instance: None,
        because: vec![because.to_owned()],
        steps,
    })
}

fn removal_steps(
    input: PlanInput<'_>,
    host: &Host,
    facts: &HostFacts,
    ledger: &Ledger,
    keep_data: bool,
) -> Vec<Step> {
    let paths = &HostPaths::new(input.cluster, host);
    let data: BTreeSet<&String> = facts.record.iter().flat_map(RecordClaim::data).collect();

    let mut steps = Vec::new();
    for unit in cluster_units(facts) {
        steps.push(Step::Unit {
            unit: unit.clone(),
            to: UnitChange::Disable,
            within: 30,
        });
    }
    for kind in HelperKind::ALL {
        steps.extend(helper_removal(
            HelperUnit::new(kind, input.cluster, host),
            facts,
        ));
    }
    steps.extend(profile_block_removal(paths, facts, ledger));

    // Data directories get their own removal steps, so that the plan names them even if a parent
    // directory is removed as a whole.
    for folder in &data {
        if !keep_data && ledger.owns_path(folder) && !is_shared(facts, folder) {
            steps.push(Step::Remove {
                path: (*folder).clone(),
                data: true,
            });
        }
    }

    let listed = ledger_removals(ledger, |path| {
        let overlaps_data = data
            .iter()
            .any(|folder| is_within(path, folder) || is_within(folder, path));
        let is_kept = keep_data && overlaps_data;
        !is_kept && !is_shared(facts, path) && !paths.is_sdtd_path(path)
    });
    let mut above_sdtd_folders = Vec::new();
    for step in listed {
        match &step {
            Step::Remove { path, .. } if data.contains(path) || steps.contains(&step) => {}
            Step::RemoveEmpty { path } if holds_sdtd_folder(paths, path) => {
                above_sdtd_folders.push(step);
            }
            _ => steps.push(step),
        }
    }

    for tree in packages::cluster_packages_in_store(input.cluster, input.catalog, facts) {
        steps.push(Step::remove(format!("{}/{tree}", paths.package_store())));
    }
    if !keep_data && facts.neighbours.is_empty() {
        let users = ledger.users.iter().cloned();
        steps.extend(users.map(|name| Step::RemoveUser { name }));
    }

    steps.extend(cluster_state_removals(paths, facts, keep_data));
    if !steps.is_empty() {
        steps.extend(sdtd_folder_removals(paths, facts));
    }
    // The parents of sdtd's own directories can only be removed after those directories.
    if !keep_data {
        steps.extend(above_sdtd_folders);
    }
    steps
}

/// Whether another cluster claims a path too. Such a path is left to the other cluster.
fn is_shared(facts: &HostFacts, path: &str) -> bool {
    let mut neighbours = facts.neighbours.values();
    neighbours.any(|other| other.ledger.owns_path(path))
}

fn holds_sdtd_folder(paths: &HostPaths, folder: &str) -> bool {
    is_within(&paths.state_folder(), folder) || is_within(&paths.package_store(), folder)
}

fn profile_block_removal(paths: &HostPaths, facts: &HostFacts, ledger: &Ledger) -> Option<Step> {
    let path = paths.profile_file();
    let name = paths.block_name();
    let block = read_marked_block(&facts.files.get(&path)?.text, &name)
        .inspect_err(|error| debug!(%path, %error, "a damaged block stays"))
        .ok()??;
    ledger.blocks.contains(&path).then_some(Step::Block {
        path,
        name,
        before: Some(block),
        after: None,
    })
}

/// Returns the steps for the folders that all clusters on a host share.
fn sdtd_folder_removals(paths: &HostPaths, facts: &HostFacts) -> Vec<Step> {
    let mut steps = Vec::new();
    if facts.neighbours.is_empty() && facts.dirs.contains_key(&paths.incoming_folder()) {
        steps.push(Step::remove(paths.incoming_folder()));
    }

    for path in [paths.package_store(), paths.state_folder()] {
        if facts.dirs.contains_key(&path) {
            let parent = path.rsplit_once('/').map(|(parent, _)| parent.to_owned());
            steps.push(Step::RemoveEmpty { path });
            steps.extend(parent.map(|path| Step::RemoveEmpty { path }));
        }
    }
    steps
}

fn cluster_state_removals(paths: &HostPaths, facts: &HostFacts, keep_data: bool) -> Vec<Step> {
    if !facts.dirs.contains_key(&paths.state_folder()) {
        return Vec::new();
    }
    if !keep_data {
        return vec![Step::remove(paths.state_folder())];
    }

    // The record stays: it says which numbers and versions the kept data belong to.
    let mut steps = Vec::new();
    if facts.files.contains_key(&PreviousHostState::path(paths)) {
        steps.push(Step::remove(PreviousHostState::path(paths)));
    }

    for unit in facts.record.iter().flat_map(RecordClaim::units) {
        let folder = paths.unit_state_folder(unit);
        if !facts.dirs.contains_key(&folder) {
            continue;
        }

        // Markers are kept too: repeating the initialization steps would corrupt the kept data.
        let inside = format!("{folder}/");
        if facts.markers.iter().any(|path| path.starts_with(&inside)) {
            steps.extend(UNIT_STATE_FILES.map(|name| Step::remove(format!("{inside}{name}"))));
        } else {
            steps.push(Step::remove(folder));
        }
    }
    steps
}
