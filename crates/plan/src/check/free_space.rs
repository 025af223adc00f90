//! Determines how much disk space the members of a role have for data. Pure.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_facts::DiskSpace;
use sdtd_model::id::InstanceId;
use sdtd_plan_model::RoleRef;

use crate::input::{PackageTrees, PlanInput};
use crate::placement::Placement;
use crate::planning_context;

/// Returns the free bytes for the data of each member of a role on a reachable host. Members on the
/// same host get equal parts.
#[must_use]
pub fn free_bytes(
    input: PlanInput<'_>,
    role: &RoleRef,
    placement: &Placement,
) -> BTreeMap<InstanceId, u64> {
    let trees = PackageTrees::new();
    let context = planning_context::render_context(input, placement, &trees);

    let mut free = BTreeMap::new();
    for id in placement.members_of(role) {
        let Some(facts) = input.facts.get(&id.host) else {
            continue;
        };
        // A template that can't be rendered is reported when the plan is made.
        let Ok(Some(desired)) = context.desired_instance(id) else {
            continue;
        };

        let disks: Vec<&DiskSpace> = desired
            .data
            .iter()
            .filter_map(|path| facts.disks.get(path))
            .collect();
        let on_same_host = placement
            .members_of(role)
            .filter(|other| other.host == id.host)
            .count();
        if !disks.is_empty() {
            free.insert(id.clone(), sum_free_bytes(&disks) / on_same_host as u64);
        }
    }
    free
}

/// Sums the free space of disks. Entries with equal size and free space are assumed to be the same
/// disk. So two identical, equally full disks count once, which errs on the safe side.
fn sum_free_bytes(disks: &[&DiskSpace]) -> u64 {
    let disks: BTreeSet<(u64, u64)> = disks.iter().map(|d| (d.total_mb, d.free_mb)).collect();
    disks.iter().map(|(_, free_mb)| free_mb << 20).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn directories_on_same_disk_count_once() {
        let disk = |total_mb, free_mb| DiskSpace {
            total_mb,
            free_mb,
            mount_point: None,
        };
        let (a, b) = (disk(100, 7), disk(200, 5));
        assert_eq!(sum_free_bytes(&[&a, &a]), 7 << 20);
        assert_eq!(sum_free_bytes(&[&a, &b]), 12 << 20);
    }
}
