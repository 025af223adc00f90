//! Finds hosts that were removed from the inventory but are still in the other hosts' records, and
//! connects to them with the recorded settings.

use std::collections::BTreeMap;

use tracing::debug;

use sdtd_facts::{Facts, HostAccess, HostFacts};
use sdtd_inventory::{Cluster, Host, HostConnection};
use sdtd_model::id::HostName;
use sdtd_plan::{facts_requests, has_damaged_record};

use crate::observed::Observed;
use crate::session::Session;

use super::facts::collect_facts;

/// Adds the hosts that only records list: as leaving hosts if they still belong to the cluster, and
/// as lost hosts if they are unreachable.
pub(super) async fn add_leaving_hosts(session: &Session, observed: &mut Observed) {
    let mut hosts = hosts_only_in_records(&observed.cluster, &observed.facts);
    if hosts.is_empty() {
        return;
    }
    let limit = session.config.straggler_wait;
    observed.lost = session.fleet.connect_more(&hosts, limit).await;
    hosts.retain(|host| !observed.is_lost(&host.name));

    // A host's facts request is derived from the cluster, so add the host to the cluster first.
    let names: Vec<HostName> = hosts.iter().map(|host| host.name.clone()).collect();
    for host in hosts {
        observed.cluster.hosts.insert(host.name.clone(), host);
    }
    let mut requests = facts_requests(&observed.cluster, &session.config.catalog);
    requests.retain(|name, _| names.contains(name));
    let (mut answers, failed) = collect_facts(session, requests).await;
    observed.lost.extend(failed);

    for name in names {
        let answer = answers.remove(&name);
        if let Some(facts) = answer.filter(|facts| is_member(&observed.cluster, &name, facts)) {
            observed.facts.insert(name, facts);
            continue;
        }

        // The host is unreachable, was reinstalled, or is another machine by now.
        let is_lost = observed.is_lost(&name);
        debug!(host = %name, is_lost, "leaving out a host that only the records list");
        observed.cluster.hosts.shift_remove(&name);
        if let Some(replacement) = observed.cluster.replaced.get_mut(&name) {
            replacement.gone = !is_lost;
        }
    }
}

/// Whether a machine's own record says that it is this host of this cluster. A damaged record also
/// counts, because it lies in this cluster's state directory.
fn is_member(cluster: &Cluster, name: &HostName, facts: &HostFacts) -> bool {
    let record = facts.record.as_ref();
    record.is_some_and(|record| record.host == *name && record.cluster == cluster.name.as_str())
        || has_damaged_record(facts)
}

fn hosts_only_in_records(cluster: &Cluster, facts: &Facts) -> Vec<Host> {
    let host_records = || facts.values().filter_map(|f| f.record.as_ref());
    // A renamed host is queried under its new name.
    let is_recorded_name = |name: &HostName| host_records().any(|record| &record.host == name);
    let mut hosts = BTreeMap::new();
    for (name, access) in host_records().flat_map(|record| record.hosts.iter()) {
        if !cluster.hosts.contains_key(name) && !is_recorded_name(name) {
            hosts.insert(name.clone(), host_from_record(name, access, cluster));
        }
    }
    hosts.into_values().collect()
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
