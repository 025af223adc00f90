//! Cleans up once everything runs: records of moves, of hosts and of members that left, and packages that nothing uses.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_model::id::HostName;
use sdtd_plan_model::{Batch, Step};

use crate::compare::StepCollector;
use crate::initialized_data::InitializedData;
use crate::packages;
use crate::previous_state::PreviousHostState;

use super::data_lists::DataFolderLists;
use super::host_preparation::{RecordTexts, sdtd_file_step};
use super::stage_context::StageContext;
use super::{Dependency, FoundOperations, Operation, OperationKind};

/// Adds an operation with these batches, if there are any, that waits for all operations scheduled before it.
pub fn push_final_operation(
    kind: OperationKind,
    title: &str,
    batches: Vec<Batch>,
    found: &mut FoundOperations,
) {
    let operation = Operation::on_hosts(kind, title, batches);
    found.push(operation.after([Dependency::Everything]));
}

/// Adds the operation that removes the hosts' lists of unfinished moves, once all moves are complete.
pub fn push_move_record_removal(stage: &StageContext<'_>, found: &mut FoundOperations) {
    let has_moves =
        !sdtd_plan_model::move_records::format_move_records(stage.input.moves).is_empty();
    let mut batches = Vec::new();
    for (name, paths, facts) in stage.context.asked_hosts() {
        let path = paths.moves_file();
        let mut steps = StepCollector::default();
        if facts.files.contains_key(&path) || has_moves {
            steps.steps.push(Step::Remove { path, data: false });
        }
        batches.extend(found.batch_on(name, steps));
    }
    let kind = OperationKind::ClearMoveRecords;
    push_final_operation(kind, "mark the data moves as finished", batches, found);
}

/// The hosts' records at the start and at the end of a stage, and the data folders, for the stage's last record update.
#[derive(Clone, Copy)]
pub struct FinalRecordUpdate<'a> {
    /// The title of the operation.
    pub title: &'a str,
    /// The records that the hosts got at the beginning of the stage.
    pub first_records: &'a RecordTexts,
    /// The records that they should have at its end.
    pub last_records: &'a RecordTexts,
    /// The folders that hold data, including those of leaving instances.
    pub initialized_data: &'a InitializedData,
}

/// Adds the operation that updates the records and the lists of data folders at the end of a stage, if they differ.
/// The lists lose the folders of the instances that left.
pub fn push_final_records(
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
    let left = stage.leaving.iter().map(|one| &one.member.id);
    let remaining = left
        .fold(initialized_data.clone(), |data, id| {
            data.without_instance(id)
        })
        .to_text();
    let mut batches = Vec::new();
    for (name, paths, facts) in stage.context.asked_hosts() {
        let mut steps = StepCollector::default();
        lists.set_list(name, facts, &remaining, &mut steps);
        let (before, after) = (first_records.get(name), last_records.get(name));
        if let Some(after) = after.filter(|after| before != Some(after)) {
            let path = paths.record_file();
            let step = sdtd_file_step(&paths, path, before.cloned(), after.clone());
            steps.steps.push(step);
        }
        batches.extend(found.batch_on(name, steps));
    }
    push_final_operation(OperationKind::UpdateLastRecords, title, batches, found);
}

/// Adds the operation that deletes packages which neither this cluster, nor a rollback, nor another cluster needs.
pub fn push_unused_package_removal(
    stage: &StageContext<'_>,
    previous: &BTreeMap<HostName, PreviousHostState>,
    found: &mut FoundOperations,
) {
    let (cluster, catalog) = (stage.context.cluster, stage.context.catalog);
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
                || is_named_in_files(stage, name, &path);
            if !is_used {
                steps.steps.push(Step::Remove { path, data: false });
            }
        }
        batches.extend(found.batch_on(name, steps));
    }
    let kind = OperationKind::RemoveUnusedPackages;
    push_final_operation(kind, "remove unused packages", batches, found);
}

/// Whether a path occurs in the text of a file that an instance on the host should have.
fn is_named_in_files(stage: &StageContext<'_>, host: &HostName, path: &str) -> bool {
    let desired = stage.desired.iter();
    let here = desired.filter(|one| &one.member.id.host == host);
    let mut files = here.flat_map(|one| one.files.iter().chain([&one.unit]));
    files.any(|file| file.text.contains(path))
}
