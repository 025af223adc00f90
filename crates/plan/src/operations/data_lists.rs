//! Keeps the hosts' lists of the folders that hold data.
//!
//! All hosts keep the same list, since a replaced host has lost its own. Several operations change
//! the list, each starting from the result of the previous operation.

use std::collections::BTreeMap;

use sdtd_facts::HostFacts;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_plan_model::{Step, Wave};

use crate::desired::compare::StepCollector;
use crate::desired::initialized_data::InitializedData;
use crate::hosts::paths::HostPaths;
use crate::render::context::RenderContext;
use crate::state::files::StateFile;

use super::host_preparation::sdtd_file_step;
use super::stage_context::RoleContext;
use super::{Dependency, FoundOperations, OperationKind};

/// Each host's list of data folders that hold data, as the operations planned so far leave it.
pub struct DataFolderLists<'a> {
    context: &'a RenderContext<'a>,
    changed: BTreeMap<HostName, String>,
}

impl<'a> DataFolderLists<'a> {
    /// Starts to track each host's list of data folders, from the text that it has now.
    pub fn new(context: &'a RenderContext<'a>) -> Self {
        Self {
            context,
            changed: BTreeMap::new(),
        }
    }

    /// Returns the text of a host's list after the steps planned so far; `None` if it has none yet.
    fn list_text(&self, host: &HostName, facts: &HostFacts) -> Option<String> {
        let cluster = self.context.cluster;
        let path = InitializedData::path(&HostPaths::new(cluster, &cluster.hosts[host]));
        let present = facts.files.get(&path).map(|file| &file.text);
        self.changed.get(host).or(present).cloned()
    }

    /// Adds the step that replaces a host's list of data folders, unless it is the same already.
    pub fn set_list(
        &mut self,
        host: &HostName,
        facts: &HostFacts,
        text: &str,
        steps: &mut StepCollector,
    ) {
        let before = self.list_text(host, facts);
        if before.as_deref() != Some(text) {
            let step = self.replace_text(host, before, text.to_owned());
            steps.steps.push(step);
        }
    }

    /// Drops an instance from its host's list, just before the last step, which starts the
    /// instance. Otherwise the unit would refuse to start without its data.
    pub(super) fn remove_before_start(
        &mut self,
        id: &InstanceId,
        facts: &HostFacts,
        steps: &mut StepCollector,
    ) {
        let before = self.list_text(&id.host, facts);
        let list = InitializedData::salvage(before.as_deref().unwrap_or_default());
        let after = list.without_instance(id).to_text();
        let start = steps.steps.len().saturating_sub(1);
        let step = self.replace_text(&id.host, before, after);
        steps.steps.insert(start, step);
    }

    /// Remembers the new text of a host's list, and returns the step that writes it.
    fn replace_text(&mut self, host: &HostName, before: Option<String>, after: String) -> Step {
        self.changed.insert(host.clone(), after.clone());
        let cluster = self.context.cluster;
        let paths = HostPaths::new(cluster, &cluster.hosts[host]);
        sdtd_file_step(&paths, InitializedData::path(&paths), before, after)
    }
}

/// Adds the operation that records on all hosts which folders hold data, once a role runs.
pub(crate) fn push_data_folder_records(
    role: &RoleContext<'_>,
    initialized_data: &InitializedData,
    lists: &mut DataFolderLists<'_>,
    found: &mut FoundOperations,
) {
    let text = initialized_data.to_text();
    let mut batches = Vec::new();
    for (name, _, facts) in role.stage.context.asked_hosts() {
        let mut steps = StepCollector::default();
        lists.set_list(name, facts, &text, &mut steps);
        batches.extend(found.batch_on(name, steps));
    }

    let wave = Wave {
        batches,
        ..Wave::default()
    };
    let title = match role.spec.data {
        Some(_) => format!("record the data folders of {}", role.role),
        None => "record the data folders".to_owned(),
    };
    // These operations run in sequence, since they write the same file.
    let after = [
        Dependency::Service(role.role.service.clone()),
        Dependency::AllDataRecords,
    ];
    let operation = role.operation(OperationKind::RecordDataFolders, title, wave);
    found.push(
        operation
            .after(after)
            .after_on_host([Dependency::HostPreparation]),
    );
}
