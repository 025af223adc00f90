//! Finds instances whose data are missing, and refuses to start them empty.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::InstanceId;

use crate::desired::DesiredInstance;
use crate::initialized_data::InitializedData;
use crate::render_context::RenderContext;
use crate::role_moves;

/// Refuses instances that lost their data and are not to be reinitialized, and needless requests to reinitialize.
#[must_use]
pub fn empty_start_refusals(
    context: &RenderContext<'_>,
    desired: &[DesiredInstance],
    initialized_data: &InitializedData,
    instances_to_reinitialize: &BTreeSet<InstanceId>,
) -> Vec<Problem> {
    let lost = instances_with_lost_data(context, desired, initialized_data);
    let mut problems: Vec<Problem> = lost
        .iter()
        .filter(|(id, _)| !instances_to_reinitialize.contains(id))
        .map(|(id, folders)| {
            let folders = folders.join(", ");
            let role_spec = context.catalog.role_spec(&id.service, &id.role);
            let condition = match role_spec.and_then(|role| role.data.as_ref()) {
                Some(data) if data.may_reinitialize.is_empty() => "; sdtd can't tell whether that is safe, and instances that copy from it may lose their data too",
                _ => ", as long as the other members have all of them",
            };
            Problem::new(ErrorCode::DataMissing, format!(
                "{id} had data in {folders}, and they are missing now, or the inventory names other folders; it is not started without them"
            ))
            .with_help(format!(
                "mount the disk, or correct `data:` in the inventory; if the data are lost for good, `sdtd deploy --reinitialize {id}` starts it empty{condition}"
            ))
        })
        .collect();
    let begun = role_moves::instances_to_reinitialize(context.cluster, context.facts);
    let vain = instances_to_reinitialize.iter();
    let vain = vain.filter(|id| !lost.contains_key(id) && !begun.contains(id));
    problems.extend(vain.map(|id| {
        Problem::new(
            ErrorCode::InvalidArgument,
            format!("--reinitialize {id}: this instance has not lost its data"),
        )
        .with_help("leave out `--reinitialize`; `sdtd status` shows all instances")
    }));
    problems
}

/// Returns the instances on reachable hosts that had data in folders which are now empty or dropped, with the folders.
pub(super) fn instances_with_lost_data<'a>(
    context: &RenderContext<'_>,
    desired: &'a [DesiredInstance],
    initialized_data: &InitializedData,
) -> BTreeMap<&'a InstanceId, Vec<String>> {
    let mut lost = BTreeMap::new();
    for one in desired {
        let Some(facts) = context.facts.get(&one.member.id.host) else {
            continue;
        };

        let folders = initialized_data.lost_folders(one, facts);
        if !folders.is_empty() {
            lost.insert(&one.member.id, folders);
        }
    }
    lost
}
