//! Recognizes hosts that have a new name in the inventory.
//!
//! A host whose record has another name may also be a new machine with a copy of that host's disk.
//! Then the original still responds at its old address, and nothing is renamed.

use std::collections::BTreeMap;

use tracing::debug;

use sdtd_facts::{Facts, FactsRequest, HostFacts};
use sdtd_inventory::{Cluster, Host};
use sdtd_model::id::HostName;

use crate::input::PlanInput;
use crate::operations::facts_requests::facts_requests;

use super::leaving_hosts::host_from_record;

/// Returns each renamed host whose address has changed, with its old name and address, and the
/// request to send there.
pub(super) fn old_address_requests(input: PlanInput<'_>) -> Vec<(Host, FactsRequest)> {
    let mut moved: Vec<Host> = Vec::new();
    for (old, new) in &input.state.renamed {
        if let Some(access) = input.shared().and_then(|shared| shared.hosts.get(old))
            && access.root.is_none()
            && access.address != input.cluster.hosts[new].address
        {
            moved.push(host_from_record(old, access, input.cluster));
        }
    }
    if moved.is_empty() {
        return Vec::new();
    }

    let mut cluster = input.cluster.clone();
    for host in &moved {
        cluster.hosts.insert(host.name.clone(), host.clone());
    }
    let mut requests = facts_requests(&cluster, input.catalog);
    let with_request = |host: Host| requests.remove(&host.name).map(|request| (host, request));
    moved.into_iter().filter_map(with_request).collect()
}

/// Removes from `new_names` the hosts whose original still responds at its old address.
pub(super) fn drop_copies(
    cluster: &Cluster,
    new_names: &mut BTreeMap<HostName, HostName>,
    facts: &Facts,
    at_old_addresses: &Facts,
) {
    for (old, there) in at_old_addresses {
        let here = new_names.get(old).and_then(|new| facts.get(new));
        let has_old_name = there
            .record
            .as_ref()
            .is_some_and(|own| own.is_of(cluster.name.as_str(), old));
        if has_old_name && here.is_some_and(|here| !is_same_machine(there, here)) {
            debug!(host = %old, "not renamed: the original answers at its old address");
            new_names.remove(old);
        }
    }
}

/// A copy of a disk has the same machine ID, but its units have other process IDs.
fn is_same_machine(a: &HostFacts, b: &HostFacts) -> bool {
    let pids_of_a = a.units.values().map(|unit| unit.pid);
    a.machine_id == b.machine_id && pids_of_a.eq(b.units.values().map(|unit| unit.pid))
}
