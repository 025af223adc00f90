//! Which data folders are known to have held data, and which of them are empty now.
//!
//! An instance whose disk is not mounted, or whose host was replaced, must not start as if it were
//! new. An empty broker that was the only one in sync would lead again without its messages, and an
//! empty voter would help to elect a leader that lacks committed data.
//!
//! So all hosts keep a list of the data folders that hold data. The plan refuses to start an
//! instance on a folder that is empty although the list names it, and so does the instance's unit,
//! by the list of its own host.

use std::collections::BTreeSet;

use sdtd_facts::{HostFacts, is_garbled};
use sdtd_model::id::{InstanceId, ServiceName};

use super::DesiredInstance;
use super::empty_data_guard::EmptyDataGuard;

/// The data folders that are known to have held data, as lines `INSTANCE FOLDER`.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct InitializedData(pub(crate) BTreeSet<String>);

/// Returns the lines of a list, without truncated, garbled or invalid lines.
fn intact_lines(text: &str) -> impl Iterator<Item = &str> {
    let lines = text.split_inclusive('\n');
    let whole = lines.filter_map(|line| line.strip_suffix('\n'));
    whole.filter(|line| {
        instance_of_line(line).is_some() && !is_garbled(line) && !line.contains(char::is_control)
    })
}

pub(crate) fn instance_of_line(line: &str) -> Option<InstanceId> {
    line.split_once(' ')?.0.parse().ok()
}

impl InitializedData {
    /// Returns the intact lines of one host's list.
    #[must_use]
    pub fn salvage(text: &str) -> Self {
        Self(intact_lines(text).map(str::to_owned).collect())
    }

    /// Whether an instance is known to have had data, so that it was ready at least once.
    #[must_use]
    pub fn has_instance(&self, id: &InstanceId) -> bool {
        let prefix = format!("{id} ");
        self.0.iter().any(|line| line.starts_with(&prefix))
    }

    /// Returns the folders of an instance that are known to have had data.
    #[must_use]
    pub fn folders_of(&self, id: &InstanceId) -> Vec<String> {
        let prefix = format!("{id} ");
        let folders = self.0.iter().filter_map(|line| line.strip_prefix(&prefix));
        folders.map(str::to_owned).collect()
    }

    /// Whether any instance of the same role is known to have had data.
    #[must_use]
    pub fn has_role(&self, id: &InstanceId) -> bool {
        let has_same_role =
            |other: InstanceId| other.service == id.service && other.role == id.role;
        let mut owners = self.0.iter().filter_map(|line| line.split(' ').next());
        owners.any(|owner| owner.parse().is_ok_and(has_same_role))
    }

    /// Returns an instance's folders that held data, and that are empty or no longer configured.
    ///
    /// The directories of a running instance are not inspected.
    #[must_use]
    pub fn lost_folders(&self, desired: &DesiredInstance, facts: &HostFacts) -> Vec<String> {
        let unit = facts.units.get(&desired.member.unit);
        let runs = unit.is_some_and(|unit| unit.active && !unit.is_crash_looping());

        let mut lost = Vec::new();
        let mut new_with_data = 0;
        for guard in &desired.guards {
            let has_data = facts.markers.contains(&guard.marker);
            if !self.has_folder(guard) {
                new_with_data += usize::from(has_data);
            } else if !runs && !has_data {
                lost.push(guard.folder.clone());
            }
        }

        // If the data were moved, there is a new folder with data for each dropped one.
        let dropped = self.dropped_folders(desired);
        if dropped.len() > new_with_data {
            lost.extend(dropped);
        }
        lost
    }

    /// Returns an instance's folders that held data, and that are no longer configured.
    pub(crate) fn dropped_folders(&self, desired: &DesiredInstance) -> Vec<String> {
        let mut folders = self.folders_of(&desired.member.id);
        folders.retain(|folder| desired.guards.iter().all(|guard| guard.folder != *folder));
        folders
    }

    /// Returns the instances that had data, once for each of their folders.
    pub(crate) fn instances(&self) -> impl Iterator<Item = InstanceId> {
        self.0.iter().filter_map(|line| instance_of_line(line))
    }

    /// Whether the folder of a guard is known to have had data.
    #[must_use]
    pub fn has_folder(&self, guard: &EmptyDataGuard) -> bool {
        self.0.contains(&guard.list_line)
    }

    /// Whether this folder of an instance is known to have had data.
    #[must_use]
    pub fn has_folder_of(&self, id: &InstanceId, folder: &str) -> bool {
        self.0.contains(&format!("{id} {folder}"))
    }

    /// Returns the list after these instances have started: it names their present data folders.
    #[must_use]
    pub fn after_start<'a>(&self, desired: impl Iterator<Item = &'a DesiredInstance>) -> Self {
        let desired: Vec<&DesiredInstance> = desired.collect();
        let started: BTreeSet<String> = desired
            .iter()
            .map(|instance| instance.member.id.to_string())
            .collect();

        let mut lines = self.0.clone();
        lines.retain(|line| {
            line.split_once(' ')
                .is_none_or(|(id, _)| !started.contains(id))
        });
        for guard in desired.iter().flat_map(|instance| &instance.guards) {
            lines.insert(guard.list_line.clone());
        }
        Self(lines)
    }

    /// Returns the list without the folders of an instance.
    #[must_use]
    pub fn without_instance(&self, id: &InstanceId) -> Self {
        let prefix = format!("{id} ");
        let lines = self.0.iter().filter(|line| !line.starts_with(&prefix));
        Self(lines.cloned().collect())
    }

    /// Returns the list without the folders of a service.
    #[must_use]
    pub fn without_service(&self, service: &ServiceName) -> Self {
        let prefix = format!("{service}.");
        let lines = self.0.iter().filter(|line| !line.starts_with(&prefix));
        Self(lines.cloned().collect())
    }
}
