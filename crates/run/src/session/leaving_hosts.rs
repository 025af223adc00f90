//! Finds hosts that the inventory no longer lists by the other hosts' records, and connects to them as these say.

use std::collections::{BTreeMap, BTreeSet};
use std::future::Future;
use std::pin::Pin;
use std::sync::Arc;

use sdtd_facts::HostAccess;
use sdtd_host::{HostError, RemoteHost};
use sdtd_inventory::{Cluster, Host, HostConnection};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_plan::placement::Placement;

use super::{Facts, Session};

/// The connected hosts by name, and the errors of the hosts that could not be connected.
pub type ConnectResult = (BTreeMap<HostName, RemoteHost>, Vec<(HostName, HostError)>);

/// A shared callback that connects to hosts which are found during a run, in the same way as to the inventory's.
#[derive(Clone)]
pub struct HostConnector(Arc<dyn Fn(Vec<Host>) -> ConnectFuture + Send + Sync>);

/// The future of connecting to several hosts.
type ConnectFuture = Pin<Box<dyn Future<Output = ConnectResult> + Send>>;

impl HostConnector {
    /// Creates a connector that calls this function to connect to hosts.
    pub fn new<T>(connect: impl Fn(Vec<Host>) -> T + Send + Sync + 'static) -> Self
    where
        T: Future<Output = ConnectResult> + Send + 'static,
    {
        Self(Arc::new(move |hosts| Box::pin(connect(hosts))))
    }

    /// Connects to these hosts, and returns the connections and the errors.
    pub async fn connect(&self, hosts: Vec<Host>) -> ConnectResult {
        (self.0)(hosts).await
    }
}

impl Session {
    /// Connects to hosts that only records list; adds them to the cluster as leaving and to `facts`, or to `lost`.
    ///
    /// Hosts that are unreachable or belong to another cluster by now are left out; [`Session::lost_host_notes`]
    /// describes the unreachable ones.
    pub(super) async fn add_leaving_hosts(&mut self, facts: &mut Facts) {
        let hosts = hosts_only_in_records(&self.cluster, facts);
        let is_not_lost = |host: &Host| !self.lost.iter().any(|(name, _)| name == &host.name);
        let hosts: Vec<Host> = hosts.into_iter().filter(is_not_lost).collect();
        if hosts.is_empty() {
            return;
        }
        let (connected, failed) = self.host_connector.connect(hosts.clone()).await;
        self.lost.extend(failed);
        let Some(connected_hosts) = Arc::get_mut(&mut self.connected_hosts) else {
            // The connections are shared only after the first collection of facts, which has added these hosts.
            return;
        };
        let names: BTreeSet<HostName> = connected.keys().cloned().collect();
        connected_hosts.extend(connected);
        let all = hosts.into_iter().filter(|host| names.contains(&host.name));
        let leaving = all.map(|host| (host.name.clone(), host));
        self.cluster.hosts.extend(leaving);
        let (found, failed) = self.fetch_facts_of(|name| names.contains(name)).await;
        self.lost.extend(failed);
        for name in names {
            let recorded_host = found.get(&name).filter(|found| {
                let record = found.record.as_ref();
                record.is_some_and(|r| r.host == name && r.cluster == self.cluster.name.as_str())
            });
            match recorded_host {
                Some(found) => _ = facts.insert(name, found.clone()),
                // The host is unreachable, was reinstalled, or is another machine by now.
                None => {
                    self.cluster.hosts.shift_remove(&name);
                    let lost = self.lost.iter().any(|(lost, _)| lost == &name);
                    if let Some(next) = self.cluster.replaced.get_mut(&name) {
                        next.gone = !lost;
                    }
                }
            }
        }
    }

    /// Returns a note for each host that the inventory no longer lists, with what is left there and what to do.
    #[must_use]
    pub fn removed_host_notes(&self, placement: &Placement) -> Vec<Problem> {
        let mut notes: Vec<Problem> = placement
            .describe_removed_hosts()
            .into_iter()
            .map(|what| {
                Problem::new(ErrorCode::HostRemoved, what)
                    .with_help("`sdtd deploy` removes these instances if that is safe")
            })
            .collect();
        let has_no_removed_instances = |host: &&HostName| !placement.removed.contains_key(*host);
        notes.extend(self.cluster.leaving_hosts().map(|(host, _)| host).filter(has_no_removed_instances).map(|host| {
            Problem::new(ErrorCode::HostRemoved, format!("{host} is no longer in the inventory, and has no instances of the cluster"))
                .with_help("`sdtd deploy` removes the remaining files")
        }));
        notes.extend(self.lost_host_notes());
        notes
    }

    /// Warns of replaced hosts that are unreachable, and so may come back with their old data.
    ///
    /// Plans without changes show no warnings, so this one is separate.
    pub(super) fn warn_of_replaced_hosts(&self) {
        for (problem, (host, _)) in self.lost_host_notes().into_iter().zip(&self.lost) {
            if self.cluster.replaced.contains_key(host) {
                self.events.emit_warning(problem);
            }
        }
    }

    /// Returns a note for each unreachable host that the inventory no longer lists, with what to do about it.
    #[must_use]
    pub fn lost_host_notes(&self) -> Vec<Problem> {
        let describe_lost_host = |(host, error): &(HostName, HostError)| {
            let cause = format!("{host} (no longer in the inventory): {error}");
            if let Some(next) = self.cluster.replaced.get(host) {
                let cause = format!("{host} (replaced by {}): {error}", next.by);
                return Problem::new(ErrorCode::HostRemoved, cause).with_help(
                    "its old instances must not start: wipe its disk before you switch it on, or start it without a network; once it is reachable, `sdtd deploy` cleans it",
                );
            }
            let help = "it is not cleaned; once it is reachable, put it back into the inventory and run `sdtd destroy`";
            Problem::new(ErrorCode::HostRemoved, cause).with_help(help)
        };
        self.lost.iter().map(describe_lost_host).collect()
    }
}

/// Returns the hosts that records list and the cluster does not, as leaving hosts; renamed ones are left out.
/// Their connections come from the records.
fn hosts_only_in_records(cluster: &Cluster, facts: &Facts) -> Vec<Host> {
    let host_records = || facts.values().filter_map(|f| f.record.as_ref());
    // A renamed host is asked under its new name.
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

/// Returns the SSH settings of the inventory's first SSH host, or the defaults, with the recorded user and port.
fn connection_from_record(host_access: &HostAccess, cluster: &Cluster) -> HostConnection {
    let is_ssh = |host: &&Host| matches!(host.connection, HostConnection::Ssh { .. });
    let mut connection = cluster
        .hosts
        .values()
        .find(is_ssh)
        .map_or_else(HostConnection::default_ssh, |host| host.connection.clone());
    if let HostConnection::Ssh { user, port, .. } = &mut connection {
        (*user, *port) = (host_access.user.clone(), host_access.port);
    }
    connection
}
