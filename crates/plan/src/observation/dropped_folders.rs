//! The questions about data folders that `data:` named before (`transitions/disk_changes.rs`).

use std::collections::BTreeMap;

use sdtd_facts::FactsRequest;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_plan_model::MOVED_SUFFIX;

use crate::input::PlanInput;
use crate::planning_context::{desired_instances, with_final_phase};
use crate::transitions::disk_changes::unfinished_copy;

/// Returns what the hosts must report about folders that the inventory no longer names. `asked` is
/// what they have reported, which has all folders that it names.
pub(super) fn dropped_folder_requests(
    input: PlanInput<'_>,
    asked: &BTreeMap<HostName, FactsRequest>,
) -> BTreeMap<HostName, FactsRequest> {
    let known = &input.state.data_folders;
    let has_unasked_folder = |id: &InstanceId| {
        let is_asked = |path| {
            asked
                .get(&id.host)
                .is_none_or(|all| all.paths.contains(path))
        };
        !known.folders_of(id).iter().all(is_asked)
    };
    let mut requests: BTreeMap<HostName, FactsRequest> = BTreeMap::new();
    if !known
        .instances()
        .any(|id| input.cluster.services.contains_key(&id.service) && has_unasked_folder(&id))
    {
        return requests;
    }

    // The plan reports a template that can't be rendered.
    for instance in with_final_phase(input, desired_instances).unwrap_or_default() {
        for from in known.dropped_folders(&instance) {
            let request = requests.entry(instance.member.id.host.clone()).or_default();
            for new in &instance.guards {
                let marker = format!("{from}/{}", new.marker_name());
                request
                    .markers
                    .extend([format!("{marker}{MOVED_SUFFIX}"), marker]);
                request.disks.insert(new.folder.clone());
                request.sizes.insert(unfinished_copy(&new.folder));
            }
            request.paths.insert(from.clone());
            request.sizes.insert(from);
        }
    }
    requests
}
