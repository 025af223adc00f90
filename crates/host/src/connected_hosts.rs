//! The open connections of a run.

use std::collections::BTreeMap;
use std::ops::Index;
use std::sync::Arc;

use tokio::task::JoinSet;

use sdtd_model::id::HostName;

use super::remote_host::RemoteHost;

/// Connected hosts by name. Clones are cheap, and share the connections.
#[derive(Clone, Default)]
pub struct ConnectedHosts(Arc<BTreeMap<HostName, Arc<RemoteHost>>>);

impl ConnectedHosts {
    /// Returns a host; `None` if it is not connected.
    #[must_use]
    pub fn get(&self, host: &HostName) -> Option<&RemoteHost> {
        self.0.get(host).map(Arc::as_ref)
    }

    /// Whether a host is connected.
    #[must_use]
    pub fn contains_key(&self, host: &HostName) -> bool {
        self.0.contains_key(host)
    }

    /// Returns the names of the hosts, in order.
    pub fn keys(&self) -> impl Iterator<Item = &HostName> + Clone {
        self.0.keys()
    }

    /// Returns the hosts in the order of their names.
    pub fn iter(&self) -> impl Iterator<Item = (&HostName, &RemoteHost)> {
        self.0.iter().map(|(name, host)| (name, host.as_ref()))
    }

    /// Returns a copy that also has the hosts of `more`.
    #[must_use]
    pub fn extended_by(&self, more: impl IntoIterator<Item = (HostName, RemoteHost)>) -> Self {
        let mut hosts = BTreeMap::clone(&self.0);
        hosts.extend(more.into_iter().map(|(name, host)| (name, Arc::new(host))));
        Self(Arc::new(hosts))
    }

    /// Closes the connections. A connection that a clone shares ends when the clone is dropped.
    pub async fn close(self) {
        let hosts = Arc::unwrap_or_clone(self.0).into_values();
        let mut tasks = JoinSet::new();
        for host in hosts.filter_map(Arc::into_inner) {
            tasks.spawn(host.close());
        }
        tasks.join_all().await;
    }
}

impl Index<&HostName> for ConnectedHosts {
    type Output = RemoteHost;

    fn index(&self, host: &HostName) -> &RemoteHost {
        &self.0[host]
    }
}

impl FromIterator<(HostName, RemoteHost)> for ConnectedHosts {
    fn from_iter<T: IntoIterator<Item = (HostName, RemoteHost)>>(hosts: T) -> Self {
        Self::default().extended_by(hosts)
    }
}
