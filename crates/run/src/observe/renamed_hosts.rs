//! Recognizes hosts that have a new name in the inventory.
//!
//! A host whose record has another name may also be a new machine with a copy of that host's disk.
//! Then the original still responds at its old address, and nothing is renamed.

use std::collections::BTreeMap;

use tracing::debug;

use sdtd_facts::HostFacts;
use sdtd_inventory::Host;
use sdtd_model::id::HostName;
use sdtd_plan::{apply_new_names, facts_requests, find_renamed_hosts};

use crate::observed::Observed;
use crate::session::Session;

use super::leaving_hosts::host_from_record;

/// Gives renamed hosts their new names in the cluster and in the facts.
pub(super) async fn follow_renamed_hosts(session: &Session, observed: &mut Observed) {
    let mut new_names = find_renamed_hosts(&observed.cluster, &observed.facts);

    for (old, there) in ask_old_addresses(session, observed, &new_names).await {
        let here = new_names.get(&old).and_then(|new| observed.facts.get(new));
        let has_old_name = there.record.as_ref().is_some_and(|r| r.host == old);
        if has_old_name && here.is_some_and(|here| !is_same_machine(&there, here)) {
            debug!(host = %old, "not renamed: the original answers at its old address");
            new_names.remove(&old);
        }
    }

    apply_new_names(&mut observed.cluster, &mut observed.facts, new_names);
}

/// For each renamed host whose address has changed, returns the facts found at its old address.
async fn ask_old_addresses(
    session: &Session,
    observed: &Observed,
    new_names: &BTreeMap<HostName, HostName>,
) -> Vec<(HostName, HostFacts)> {
    let mut moved: Vec<Host> = Vec::new();
    for (old, new) in new_names {
        if let Some(record) = observed.facts.get(new).and_then(|f| f.record.as_ref())
            && let Some(access) = record.hosts.get(old)
            && access.root.is_none()
            && access.address != observed.cluster.hosts[new].address
        {
            moved.push(host_from_record(old, access, &observed.cluster));
        }
    }
    if moved.is_empty() {
        return Vec::new();
    }

    let mut cluster = observed.cluster.clone();
    for host in &moved {
        cluster.hosts.insert(host.name.clone(), host.clone());
    }
    let requests = facts_requests(&cluster, &session.config.catalog);

    // These connections stay out of the fleet: no plan may use them.
    let (connected, _) = session.fleet.connector().connect(moved).await;
    let mut answers = Vec::new();
    for (host, remote) in connected {
        if let Some(request) = requests.get(&host) {
            match remote.collect_facts(request).await {
                Ok(facts) => answers.push((host, facts)),
                Err(error) => debug!(%host, %error, "no answer at a host's old address"),
            }
        }
        remote.close().await;
    }
    answers
}

/// A copy of a disk has the same machine ID, but its units have other process IDs.
fn is_same_machine(a: &HostFacts, b: &HostFacts) -> bool {
    let pids_of_a = a.units.values().map(|unit| unit.pid);
    a.machine_id == b.machine_id && pids_of_a.eq(b.units.values().map(|unit| unit.pid))
}
