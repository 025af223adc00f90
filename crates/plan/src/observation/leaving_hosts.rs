//! Finds hosts that were removed from the inventory but are still in the other hosts' records, with
//! the recorded settings to connect to them.

use sdtd_facts::{HostAccess, HostFacts};
use sdtd_inventory::{Cluster, Host, HostConnection};
use sdtd_model::id::HostName;

use crate::desired::damage::has_damaged_record;
use crate::state::ClusterState;

/// Whether a machine's own record says that it is this host of this cluster. A damaged record also
/// counts, because it lies in this cluster's state directory.
pub(super) fn is_member(cluster: &Cluster, name: &HostName, facts: &HostFacts) -> bool {
    let record = facts.record.as_ref();
    record.is_some_and(|record| record.is_of(cluster.name.as_str(), name))
        || has_damaged_record(facts)
}

pub(super) fn hosts_only_in_records(cluster: &Cluster, state: &ClusterState) -> Vec<Host> {
    // A renamed host is queried under its new name.
    let is_recorded_name =
        |name: &HostName| state.records.values().any(|record| &record.host == name);
    let mut hosts = Vec::new();
    for (name, access) in state.shared.iter().flat_map(|shared| shared.hosts.iter()) {
        if !cluster.hosts.contains_key(name) && !is_recorded_name(name) {
            hosts.push(host_from_record(name, access, cluster));
        }
    }
    hosts
}

/// Creates a leaving host from its entry in another host's record.
pub(super) fn host_from_record(
    name: &HostName,
    host_access: &HostAccess,
    cluster: &Cluster,
) -> Host {
    let connection = match &host_access.root {
        Some(root) => HostConnection::Local {
            root: Some(root.into()),
        },
        None => connection_from_record(host_access, cluster),
    };
    Host {
        name: name.clone(),
        address: host_access.address.clone(),
        outside: host_access.outside.clone(),
        connection,
        rack: host_access.rack.clone(),
        memory_mb: host_access.memory_mb,
        leaving: true,
    }
}

/// A record has only the user and the port. The other settings are those of the inventory's first
/// SSH host, or the defaults.
fn connection_from_record(host_access: &HostAccess, cluster: &Cluster) -> HostConnection {
    let is_ssh = |host: &&Host| matches!(host.connection, HostConnection::Ssh { .. });
    let mut connection = cluster
        .hosts
        .values()
        .find(is_ssh)
        .map_or_else(HostConnection::default_ssh, |host| host.connection.clone());
    if let HostConnection::Ssh { user, port, .. } = &mut connection {
        user.clone_from(&host_access.user);
        *port = host_access.port;
    }
    connection
}
