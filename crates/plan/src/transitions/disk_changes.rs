//! Data that move to another disk, since `data:` names a new folder in place of one with data.
//!
//! 1. The members move one at a time, behind their gates: stop, copy, write the files, start.
//! 2. The old folders are deleted once all members of the role are ready.
//! 3. The hosts' lists name the old folders until then, and the markers in both folders tell how far
//!    each member is (`host/move_data.sh`). So the next run continues an interrupted one.

use sdtd_facts::HostFacts;
use sdtd_inventory::HostConnection;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::InstanceId;
use sdtd_model::units::format_rough_bytes;
use sdtd_plan_model::{MOVED_SUFFIX, Step};

use crate::desired::DesiredInstance;
use crate::desired::initialized_data::InitializedData;
use crate::hosts::paths::{HostPaths, is_within};
use crate::input::PlanInput;

/// The room in bytes that must be left on a disk after the data have moved there.
const SPARE_BYTES: u64 = 200 << 20;

/// A folder of an instance that the inventory has replaced by another.
#[derive(Debug, Clone)]
pub(crate) struct FolderChange {
    pub(crate) id: InstanceId,
    pub(crate) from: String,
    pub(crate) to: String,
    /// The path in a folder that exists as long as it holds the data.
    marker: String,
    pub(crate) state: FolderChangeState,
}

/// Which of the two folders has the data.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum FolderChangeState {
    /// Only the old one.
    Due,
    /// The new one, and the old one is left to delete.
    Copied,
    /// Both, since the user has copied them.
    CopiedByHand,
}

impl FolderChange {
    /// Returns `None` unless exactly one folder is replaced, and its data are there.
    pub(crate) fn find(
        desired: &DesiredInstance,
        known: &InitializedData,
        facts: &HostFacts,
    ) -> Option<Self> {
        let [from] = known.dropped_folders(desired).try_into().ok()?;
        let added = || desired.guards.iter().filter(|new| !known.has_folder(new));
        let filled = added().find(|new| facts.markers.contains(&new.marker));
        let new = filled.or_else(|| added().next())?;

        let marker = new.marker_name().to_owned();
        let has = |suffix| facts.markers.contains(&format!("{from}/{marker}{suffix}"));
        let state = match (has(""), has(MOVED_SUFFIX), filled.is_some()) {
            (false, false, _) => return None,
            (_, _, false) => FolderChangeState::Due,
            (true, _, true) => FolderChangeState::CopiedByHand,
            (false, true, true) => FolderChangeState::Copied,
        };
        Some(Self {
            id: desired.member.id.clone(),
            from,
            to: new.folder.clone(),
            marker,
            state,
        })
    }

    /// Returns the step that copies the data.
    pub(crate) fn copy_step(&self, desired: &DesiredInstance, facts: &HostFacts) -> Step {
        Step::MoveData {
            from: self.from.clone(),
            to: self.to.clone(),
            marker: self.marker.clone(),
            user: desired.member.user.clone(),
            bytes: facts.sizes.get(&self.from).copied(),
        }
    }

    fn refusal(&self, code: ErrorCode, why: &str, help: &str) -> Problem {
        let Self { id, from, to, .. } = self;
        let cause = format!("the data of {id} can't move from {from} to {to}: {why}");
        Problem::new(code, cause).about(&id.service).with_help(help)
    }
}

/// Returns the changed folders of all instances that keep their data.
pub(crate) fn folder_changes(
    input: PlanInput<'_>,
    desired: &[DesiredInstance],
) -> Vec<FolderChange> {
    let starts_empty = &input.options.instances_to_reinitialize;
    desired
        .iter()
        .filter(|instance| !starts_empty.contains(&instance.member.id))
        .filter_map(|instance| {
            let facts = input.facts.get(&instance.member.id.host)?;
            FolderChange::find(instance, &input.state.data_folders, facts)
        })
        .collect()
}

pub(crate) fn unfinished_copy(folder: &str) -> String {
    format!("{folder}.sdtd-new")
}

/// Refuses the moves that could lose data or fail halfway. `has_other_change`: whether the plan
/// also changes members, addresses or phases.
pub(crate) fn folder_change_refusals(
    input: PlanInput<'_>,
    changes: &[FolderChange],
    has_other_change: bool,
) -> Vec<Problem> {
    let refusals = changes.iter().filter_map(|change| match change.state {
        FolderChangeState::Due | FolderChangeState::Copied if has_other_change => {
            let help =
                "make one change at a time: first `sdtd deploy` with nothing changed but `data:`";
            Some(change.refusal(
                ErrorCode::OneChangeAtATime,
                "the run makes other changes too",
                help,
            ))
        }
        FolderChangeState::Due => {
            target_refusal(input, change).or_else(|| room_refusal(input, change, changes))
        }
        FolderChangeState::CopiedByHand => outdated_copy_refusal(input, change),
        FolderChangeState::Copied => None,
    });
    refusals.collect()
}

fn outdated_copy_refusal(input: PlanInput<'_>, change: &FolderChange) -> Option<Problem> {
    let host = &change.id.host;
    let unit = HostPaths::new(input.cluster, &input.cluster.hosts[host]).unit_name(&change.id);
    input.facts[host].is_unit_running(&unit).then(|| {
        let why =
            "the new folder has a copy already, which lacks what the instance has written since";
        let help = format!(
            "delete {} on {host}: sdtd copies the data by itself",
            change.to
        );
        change.refusal(ErrorCode::DataMissing, why, &help)
    })
}

/// A mount point without its disk is a folder of the system's disk. Data that were copied there
/// would be hidden as soon as the disk is mounted.
fn target_refusal(input: PlanInput<'_>, change: &FolderChange) -> Option<Problem> {
    let FolderChange { id, from, to, .. } = change;
    let host = &input.cluster.hosts[&id.host];
    let facts = &input.facts[&id.host];
    let default = HostPaths::new(input.cluster, host)
        .data_folder(input.catalog.host_folder_name(&id.service));
    let needs_disk =
        matches!(host.connection, HostConnection::Ssh { .. }) && !is_within(to, &default);
    let has_disk = facts
        .disks
        .get(to)
        .is_some_and(|disk| disk.mount_point.is_some());

    let (why, help) = if is_within(to, from) || is_within(from, to) {
        (
            "one folder is in the other",
            "name another folder under `data:`".to_owned(),
        )
    } else if facts.has_path(to) && !facts.empty.contains(to) {
        (
            "the new folder is not empty",
            format!("empty it on {}, or name another under `data:`", id.host),
        )
    } else if needs_disk && !has_disk {
        let help = format!(
            "mount the disk on {}, with a line in its /etc/fstab. Without `data:`, the data move to the system's disk",
            id.host
        );
        ("no disk is mounted there", help)
    } else {
        return None;
    };
    Some(change.refusal(ErrorCode::DataMissing, why, &help))
}

/// Counts all data that move to the same disk.
fn room_refusal(
    input: PlanInput<'_>,
    change: &FolderChange,
    all: &[FolderChange],
) -> Option<Problem> {
    let host = &change.id.host;
    let facts = &input.facts[host];
    let disk = facts.disks.get(&change.to)?;
    let size = |path: &str| facts.sizes.get(path).copied().unwrap_or_default();

    let (mut needed, mut free) = (SPARE_BYTES, disk.free_mb << 20);
    for other in all
        .iter()
        .filter(|other| other.state == FolderChangeState::Due && other.id.host == *host)
    {
        if facts
            .disks
            .get(&other.to)
            .is_some_and(|other| other.mount_point == disk.mount_point)
        {
            needed = needed.saturating_add(size(&other.from));
            free = free.saturating_add(size(&unfinished_copy(&other.to)));
        }
    }
    (needed > free).then(|| {
        let [needed, free] = [needed, free].map(format_rough_bytes);
        let why = format!("that disk needs {needed} of room, and has {free}");
        change.refusal(
            ErrorCode::DiskTooFull,
            &why,
            &format!("make room on {host}, or take a larger disk"),
        )
    })
}
