//! The connections of a run.
//!
//! 1. A run first connects to the hosts of its inventory ([`connect_hosts`]), and obtains root
//!    privileges on them (`sudo`).
//! 2. Their records may name more hosts, which have left the inventory. The [`Fleet`] connects to
//!    those when it is first asked for them.
//! 3. Each host is tried once in a run, since waiting for one that is off takes many seconds.

mod connect;
pub(crate) mod sudo;

use std::collections::BTreeMap;
use std::path::Path;
use std::pin::Pin;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use futures_util::future::join_all;

use sdtd_host::{ConnectedHosts, HostError, HostStatePaths};
use sdtd_inventory::{Cluster, Host, HostConnection};
use sdtd_model::id::HostName;
use sdtd_plan::HostPaths;

pub use connect::{
    ConnectOptions, ConnectResult, HostErrors, accept_host_keys, connect_hosts, ssh_options,
};
pub use sudo::{
    AskPassword, SudoKeyring, SudoUsers, Variables, become_root_if_free, is_password_variable,
};

/// Connects to more hosts during a run, in the same way as to those of the inventory.
#[derive(Clone)]
pub struct HostConnector(Arc<dyn Fn(Vec<Host>) -> ConnectFuture + Send + Sync>);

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

/// The connections of a run. Clones share them.
#[derive(Clone)]
pub struct Fleet {
    connections: Arc<Mutex<Connections>>,
    missing: HostErrors,
    connector: HostConnector,
}

struct Connections {
    hosts: ConnectedHosts,
    /// The hosts outside the inventory to which connecting has failed.
    failed: BTreeMap<HostName, HostError>,
}

impl Fleet {
    /// Creates a fleet from the result of connecting to the inventory's hosts.
    #[must_use]
    pub fn new((connected, missing): ConnectResult, connector: HostConnector) -> Self {
        let connections = Connections {
            hosts: connected.into_iter().collect(),
            failed: BTreeMap::new(),
        };
        Self {
            connections: Arc::new(Mutex::new(connections)),
            missing,
            connector,
        }
    }

    /// Returns the hosts that are connected by now.
    #[must_use]
    pub fn hosts(&self) -> ConnectedHosts {
        self.connections().hosts.clone()
    }

    /// Returns the hosts of the inventory that could not be connected to.
    #[must_use]
    pub fn missing(&self) -> &[(HostName, HostError)] {
        &self.missing
    }

    /// Returns the connector, for connections that the caller keeps and closes itself.
    #[must_use]
    pub fn connector(&self) -> &HostConnector {
        &self.connector
    }

    /// Connects to those of `hosts` that were not tried yet. Returns the errors of all of `hosts`
    /// that are not connected. `limit` is the timeout for each host.
    pub(crate) async fn connect_more(&self, hosts: &[Host], limit: Option<Duration>) -> HostErrors {
        let mut untried = hosts.to_vec();
        untried.retain(|host| {
            let known = self.connections();
            !known.hosts.contains_key(&host.name) && !known.failed.contains_key(&host.name)
        });

        let attempts = match limit {
            _ if untried.is_empty() => Vec::new(),
            None => vec![self.connector.connect(untried).await],
            Some(limit) => {
                join_all(
                    untried
                        .into_iter()
                        .map(|host| self.connect_within(host, limit)),
                )
                .await
            }
        };
        for (connected, failed) in attempts {
            let mut known = self.connections();
            known.hosts = known.hosts.extended_by(connected);
            known.failed.extend(failed);
        }

        let mut failed: HostErrors = self.connections().failed.clone().into_iter().collect();
        failed.retain(|(name, _)| hosts.iter().any(|host| host.name == *name));
        failed
    }

    async fn connect_within(&self, host: Host, limit: Duration) -> ConnectResult {
        let silent = (host.name.clone(), HostError::Silent(limit));
        let attempt = tokio::time::timeout(limit, self.connector.connect(vec![host])).await;
        attempt.unwrap_or_else(|_| (BTreeMap::new(), vec![silent]))
    }

    /// Adds the result of another attempt to connect to the [`missing`](Self::missing) hosts.
    pub fn add_returned_hosts(&mut self, (connected, missing): ConnectResult) {
        self.missing = missing;
        let mut known = self.connections();
        known.hosts = known.hosts.extended_by(connected);
    }

    /// Closes the connections, for all clones.
    pub async fn close(&self) {
        let hosts = std::mem::take(&mut self.connections().hosts);
        hosts.close().await;
    }

    fn connections(&self) -> MutexGuard<'_, Connections> {
        self.connections
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }
}

/// Returns where sdtd keeps its state on each host of a cluster.
#[must_use]
pub fn host_state_paths(cluster: &Cluster) -> BTreeMap<HostName, HostStatePaths> {
    let hosts = cluster.hosts.iter();
    hosts
        .map(|(name, host)| (name.clone(), state_paths_of(cluster, host)))
        .collect()
}

pub(crate) fn state_paths_of(cluster: &Cluster, host: &Host) -> HostStatePaths {
    let paths = HostPaths::new(cluster, host);
    HostStatePaths {
        state: paths.state_folder(),
        incoming: paths.incoming_folder(),
        pidfiles: matches!(host.connection, HostConnection::Local { .. }),
    }
}

/// Gives every local host without a root folder one of its own below `base`.
pub fn assign_local_roots(cluster: &mut Cluster, base: &Path) {
    let name = cluster.name.to_string();
    for (host, host_spec) in &mut cluster.hosts {
        if let HostConnection::Local { root: root @ None } = &mut host_spec.connection {
            *root = Some(base.join(&name).join(host.as_str()));
        }
    }
}
