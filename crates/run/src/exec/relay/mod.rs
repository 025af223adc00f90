//! Packages that hosts pass on to each other, so that each leaves the operator's machine once.
//!
//! 1. Each host of a chain downloads a package from the host before it, over SSH, while that one
//!    still receives it (`transfer`).
//! 2. The key for that is valid during this run only (`access`).
//! 3. If anything goes wrong or is slow (`speed_check`), a host gets the rest from the operator's
//!    machine. So a relay can only save uploads, and its errors are logged, never returned.
//! 4. A relayed package arrives in the same file as an uploaded one, and has its checksum verified.

mod access;
mod host_answer;
mod speed_check;
#[cfg(test)]
mod tests;
mod transfer;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

use access::RelayAccess;
use speed_check::{RelaySpeedCheck, UplinkSpeed};
use tokio::sync::OnceCell;

use sdtd_inventory::{Cluster, HostConnection};
use sdtd_model::id::HostName;
use sdtd_plan::{RelayChain, plan_relay_chains};
use sdtd_plan_model::Plan;

/// The address at which other hosts reach a host, and its SSH port if the inventory sets one.
type PeerAddress = (String, Option<u16>);

/// When hosts pass packages on to each other, instead of getting each from this machine.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum RelayPolicy {
    /// Only if uploading everything from this machine would take a long time.
    #[default]
    WhenFaster,
    /// Whenever several hosts need the same package, to upload as little as possible.
    Always,
    /// Never: this machine uploads every package to every host.
    Never,
}

/// Lets hosts pass packages on to each other during a run, in chains of hosts.
pub struct PackageRelay {
    chains: Vec<RelayChain>,
    peer_addresses: BTreeMap<HostName, PeerAddress>,
    cluster: String,
    /// The unique ID of this run's relay.
    run: String,
    began: Instant,
    relay_policy: RelayPolicy,
    /// Whether hosts pass packages on, once that is decided.
    is_worthwhile: OnceCell<bool>,
    access: OnceCell<RelayAccess>,
    speed_checks: Vec<Mutex<RelaySpeedCheck>>,
    uplink: Mutex<UplinkSpeed>,
    /// How many downloads from peers have not ended yet.
    hosts_left: AtomicUsize,
}

impl PackageRelay {
    /// Creates the relay for a plan's packages; `None` if the policy forbids it, or no package is
    /// worth a chain.
    #[must_use]
    pub fn for_plan(
        plan: &Plan,
        cluster: &Cluster,
        relay_policy: RelayPolicy,
    ) -> Option<Arc<Self>> {
        let chains = match relay_policy {
            RelayPolicy::Never => Vec::new(),
            RelayPolicy::WhenFaster | RelayPolicy::Always => {
                plan_relay_chains(&plan.waves, cluster)
            }
        };
        if chains.is_empty() {
            return None;
        }

        let mut peer_addresses = BTreeMap::new();
        for host in chains.iter().flat_map(|chain| &chain.hosts) {
            let Some(listed) = cluster.hosts.get(host) else {
                continue;
            };
            let port = match listed.connection {
                HostConnection::Ssh { port, .. } => port,
                HostConnection::Local { .. } => None,
            };
            peer_addresses.insert(host.clone(), (listed.address.clone(), port));
        }

        let speed_checks = chains
            .iter()
            .map(|chain| Mutex::new(RelaySpeedCheck::new(chain.size, chain.hosts.len())))
            .collect();
        Some(Arc::new(Self {
            peer_addresses,
            cluster: cluster.name.to_string(),
            run: uuid::Uuid::new_v4().simple().to_string(),
            began: Instant::now(),
            relay_policy,
            is_worthwhile: OnceCell::new(),
            access: OnceCell::new(),
            speed_checks,
            uplink: Mutex::default(),
            hosts_left: AtomicUsize::new(chains.iter().map(|chain| chain.hosts.len()).sum()),
            chains,
        }))
    }

    /// Returns the index of the chain that passes this package to this host.
    fn find_chain(&self, sha256: &str, host: &HostName) -> Option<usize> {
        self.chains
            .iter()
            .position(|chain| chain.sha256 == sha256 && chain.hosts.contains(host))
    }

    fn speed_check(&self, chain: usize) -> MutexGuard<'_, RelaySpeedCheck> {
        lock_ignoring_poison(&self.speed_checks[chain])
    }

    /// The clock of all speed checks: the time since the relay was created.
    pub(super) fn elapsed(&self) -> Duration {
        self.began.elapsed()
    }

    /// Records for the speed check how many bytes of a package have arrived on a host.
    pub(super) fn note_arrived(&self, sha256: &str, host: &HostName, arrived: u64) {
        if let Some(chain) = self.find_chain(sha256, host) {
            self.speed_check(chain)
                .note_arrived(host, self.elapsed(), arrived);
        }
    }

    /// Records for the uplink's speed that this machine uploaded `bytes` since the time `from`.
    pub(super) fn note_uploaded(&self, bytes: u64, from: Duration) {
        lock_ignoring_poison(&self.uplink).note_upload(bytes, from, self.elapsed());
    }

    /// Records that a host failed, so that no other host waits for packages from it.
    pub(super) fn exclude_host(&self, host: &HostName) {
        for (at, chain) in self.chains.iter().enumerate() {
            if chain.hosts.contains(host) {
                self.speed_check(at).exclude_host(host);
            }
        }
    }

    /// After the last download, the keys are removed immediately: the run may go on for hours.
    fn finish_download(self: &Arc<Self>) {
        if self.hosts_left.fetch_sub(1, Ordering::SeqCst) == 1 {
            let this = Arc::clone(self);
            tokio::spawn(async move { this.close().await });
        }
    }

    /// Removes the run's SSH keys from all hosts, and waits until that is done.
    pub(super) async fn close(&self) {
        if let Some(access) = self.access.get() {
            access.revoke().await;
        }
    }
}

fn lock_ignoring_poison<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}
