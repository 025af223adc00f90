//! Cleans up once everything runs: the records of moves, of hosts and members that left, and the
//! files and packages that nothing uses.

use std::collections::{BTreeMap, BTreeSet};

use tracing::debug;

use sdtd_model::id::HostName;
use sdtd_plan_model::{Batch, Step};

use crate::desired::compare::StepCollector;
use crate::desired::initialized_data::InitializedData;
use crate::packages;
use crate::state::files::StateFile;
use crate::state::moves::MoveList;
use crate::state::previous::PreviousHostState;

use super::data_lists::DataFolderLists;
use super::host_preparation::{RecordTexts, sdtd_file_step};
use super::jobs::is_kept_for_jobs;
use super::stage_context::StageContext;
use super::{Dependency, FoundOperations, Operation, OperationKind};

/// Adds an operation that waits for all operations scheduled before it.
pub(crate) fn push_final_operation(
    kind: OperationKind,
    title: &str,
    batches: Vec<Batch>,
    found: &mut FoundOperations,
) {
    let operation = Operation::on_hosts(kind, title, batches);
    found.push(operation.after([Dependency::Everything]));
}

/// Adds the operation that removes the hosts' lists of unfinished moves.
pub(crate) fn push_move_record_removal(stage: &StageContext<'_>, found: &mut FoundOperations) {
    let has_moves = !sdtd_plan_model::format_move_records(stage.input.moves).is_empty();

    let mut batches = Vec::new();
    for (name, paths, facts) in stage.context.asked_hosts() {
        let path = MoveList::path(&paths);
        let mut steps = StepCollector::default();

        // If this plan has moves, its preparation of the hosts writes the list.
        if facts.files.contains_key(&path) || has_moves {
            steps.steps.push(Step::remove(path));
        }
        batches.extend(found.batch_on(name, steps));
    }

    let kind = OperationKind::ClearMoveRecords;
    push_final_operation(kind, "mark the data moves as finished", batches, found);
}

/// The contents of the records and of the lists of data directories at the end of a stage.
#[derive(Clone, Copy)]
pub struct FinalRecordUpdate<'a> {
    /// The title of the operation.
    pub title: &'a str,
    /// The records that the hosts got at the beginning of the stage.
    pub first_records: &'a RecordTexts,
    /// The records that the hosts should have at the end of the stage.
    pub last_records: &'a RecordTexts,
    /// The folders that hold data, including those of leaving instances.
    pub initialized_data: &'a InitializedData,
}

/// Adds the operation that updates the records and the lists of data folders, where they differ.
pub(crate) fn push_final_records(
    stage: &StageContext<'_>,
    update: FinalRecordUpdate<'_>,
    lists: &mut DataFolderLists<'_>,
    found: &mut FoundOperations,
) {
    let FinalRecordUpdate {
        title,
        first_records,
        last_records,
        initialized_data,
    } = update;

    let mut remaining = initialized_data.clone();
    for instance in stage.leaving {
        remaining = remaining.without_instance(&instance.member.id);
    }
    let remaining = remaining.to_text();

    let mut batches = Vec::new();
    for (name, paths, facts) in stage.context.asked_hosts() {
        let mut steps = StepCollector::default();
        lists.set_list(name, facts, &remaining, &mut steps);

        let before = first_records.get(name);
        if let Some(after) = last_records.get(name)
            && before != Some(after)
        {
            let path = paths.record_file();
            let step = sdtd_file_step(&paths, path, before.cloned(), after.clone());
            steps.steps.push(step);
        }
        batches.extend(found.batch_on(name, steps));
    }
    push_final_operation(OperationKind::UpdateLastRecords, title, batches, found);
}

/// Adds the operation that deletes the configuration files which no instance uses any more.
pub(crate) fn push_unused_file_removal(stage: &StageContext<'_>, found: &mut FoundOperations) {
    let mut batches = Vec::new();
    for (name, files) in stage.obsolete_files {
        let mut steps = StepCollector::default();
        let removals = files.keys().map(|path| Step::remove((*path).clone()));
        steps.steps.extend(removals);
        batches.extend(found.batch_on(name, steps));
    }

    let kind = OperationKind::RemoveObsoleteFiles;
    push_final_operation(kind, "remove unused files", batches, found);
}

/// Adds the operation that deletes the packages which neither this cluster, nor a rollback, nor
/// another cluster needs.
pub(crate) fn push_unused_package_removal(
    stage: &StageContext<'_>,
    previous: &BTreeMap<HostName, PreviousHostState>,
    found: &mut FoundOperations,
) {
    let cluster = stage.context.cluster;
    let catalog = stage.context.catalog;

    let mut batches = Vec::new();
    for (name, paths, facts) in stage.context.asked_hosts() {
        let installed = stage.trees.iter().filter(|((host, _), _)| host == name);
        let installed: BTreeSet<&String> = installed.map(|(_, tree)| &tree.home).collect();

        let mut steps = StepCollector::default();
        for tree in packages::cluster_packages_in_store(cluster, catalog, facts) {
            let path = format!("{}/{tree}", paths.package_store());
            let state = previous.get(name);
            let is_used = installed.contains(&path)
                || state.is_some_and(|state| state.needs_package(&path))
                || is_named_in_files(stage, name, &path)
                || is_kept_for_jobs(stage.input, tree);
            if !is_used {
                debug!(host = %name, package = %tree, "nothing uses a package any more");
                steps.steps.push(Step::remove(path));
            }
        }
        batches.extend(found.batch_on(name, steps));
    }

    let kind = OperationKind::RemoveUnusedPackages;
    push_final_operation(kind, "remove unused packages", batches, found);
}

fn is_named_in_files(stage: &StageContext<'_>, host: &HostName, path: &str) -> bool {
    stage
        .desired
        .iter()
        .filter(|instance| &instance.member.id.host == host)
        .flat_map(|instance| instance.files.iter().chain([&instance.unit]))
        .any(|file| file.text.contains(path))
}
