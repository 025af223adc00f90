//! A host downloads a package from the host before it in the chain, until this machine would be
//! faster. What has arrived by then stays, and the usual upload sends the rest.

use std::sync::Arc;
use std::time::Duration;

use tracing::debug;

use sdtd_host::{PackageUpload, RemoteHost};
use sdtd_model::event::EventKind;
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;
use sdtd_plan_model::{Batch, Step};

use crate::exec::Executor;

use super::speed_check::is_large_upload;
use super::{PackageRelay, RelayPolicy};

/// The pause between two checks of a download's speed.
const SPEED_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// The maximum size of the first upload to each host, which samples the uplink's speed.
const MAX_SAMPLE_BYTES: u64 = 8 << 20;
/// How far apart simultaneous uploads to several hosts may end.
const SAMPLE_SETTLE_TIME: Duration = Duration::from_millis(200);
/// The minimum size of an upload from which a speed is measured.
const MIN_SAMPLE_BYTES: u64 = 64 << 10;
/// The sample uploads to all hosts together are at most the package's size divided by this.
const SAMPLE_DIVISOR: u64 = 4;

/// A package that one host of a chain needs.
struct RelayedPackage<'a> {
    /// The index of the relay chain that the host belongs to.
    chain: usize,
    host: &'a HostName,
    /// The package's name and version, for messages.
    what: String,
    sha256: &'a str,
    size: u64,
}

impl Executor {
    /// Returns true only if the batch has packages, and all have arrived from peers.
    pub(in crate::exec) async fn fetch_packages_from_peers(&self, batch: &Batch) -> bool {
        let Some(relay) = &self.relay else {
            return false;
        };

        let mut is_complete = true;
        for step in &batch.steps {
            if let Step::Package {
                name,
                version,
                sha256,
                size,
                ..
            } = step
            {
                let what = format!("{name} {version}");
                is_complete &= self
                    .fetch_from_peer(relay, &batch.host, what, sha256, *size)
                    .await;
            }
        }
        is_complete && batch.needs_package()
    }

    /// Returns false if an upload is still needed.
    async fn fetch_from_peer(
        &self,
        relay: &Arc<PackageRelay>,
        host: &HostName,
        what: String,
        sha256: &str,
        size: u64,
    ) -> bool {
        let (Some(chain), Some(remote)) = (
            relay.find_chain(sha256, host),
            self.prober.connected_hosts.get(host),
        ) else {
            return false;
        };

        let package = RelayedPackage {
            chain,
            host,
            what,
            sha256,
            size,
        };

        let has_arrived = self
            .probe_and_choose_peer_transfer(relay, &package, remote)
            .await
            && self.try_upstream_peer(relay, &package, remote).await;
        relay.finish_download();
        has_arrived
    }

    /// Whether hosts should download from peers. It is decided once in a run, from the speed of a
    /// first upload.
    async fn probe_and_choose_peer_transfer(
        &self,
        relay: &PackageRelay,
        package: &RelayedPackage<'_>,
        remote: &RemoteHost,
    ) -> bool {
        if relay.is_worthwhile.get().is_none() {
            self.upload_first_bytes(relay, package, remote).await;
        }

        let decide_on_relay = || async {
            if relay.relay_policy == RelayPolicy::Always {
                return true;
            }
            // The first uploads to the other hosts add to the speed.
            tokio::time::sleep(SAMPLE_SETTLE_TIME).await;
            let uplink = super::lock_ignoring_poison(&relay.uplink).bytes_per_second();
            let is_worthwhile = is_large_upload(&relay.chains, uplink);
            debug!(
                uplink,
                is_worthwhile, "decided whether hosts pass packages on"
            );
            is_worthwhile
        };
        *relay.is_worthwhile.get_or_init(decide_on_relay).await
    }

    /// Returns false if the host has no peer, or did not get the whole package there.
    async fn try_upstream_peer(
        &self,
        relay: &PackageRelay,
        package: &RelayedPackage<'_>,
        remote: &RemoteHost,
    ) -> bool {
        let RelayedPackage { host, what, .. } = package;
        let access = relay.ensure_access(self).await;
        let Some(peer) = access.upstream_peer(package.chain, host) else {
            return false;
        };

        debug!(%host, %peer, package = what, "downloading from a peer");
        let pulled = self.pull_from_peer(relay, package, peer, remote).await;
        if let Err(why) = &pulled {
            self.events.emit_note(format!(
                "{host}: the rest of {what} comes from this machine, not from {peer}: {why}"
            ));
        }
        pulled.is_ok()
    }

    /// The error is the reason of the failure, for the user.
    async fn pull_from_peer(
        &self,
        relay: &PackageRelay,
        package: &RelayedPackage<'_>,
        peer: &HostName,
        remote: &RemoteHost,
    ) -> Result<(), String> {
        let Some(script) = self.pull_script(relay, package, peer) else {
            return Err("its address or key is unknown".to_owned());
        };

        let mut said = String::new();
        let mut handle_line = |line: &str| {
            if let Some(Ok(done)) = line.strip_prefix("@at ").map(str::parse) {
                self.report_arrived(relay, package, peer, done);
            } else if line == "@in" {
                relay
                    .speed_check(package.chain)
                    .note_connected(package.host, relay.elapsed());
            } else if let Some(text) = line.strip_prefix("@error ") {
                text.clone_into(&mut said);
            }
        };

        let within = Duration::from_secs(60 + package.size / 50_000);
        let work = remote.run_script(&script, within, &mut handle_line);
        let ended = tokio::select! {
            ended = work => ended,
            why = self.wait_for_peer_switch(relay, package, peer) => return Err(why),
        };

        match ended {
            Ok(Some(0)) => Ok(()),
            ended => {
                debug!(host = %package.host, %peer, ?ended, said, "a download from a peer failed");
                relay.speed_check(package.chain).note_switch();
                Err(if said.is_empty() {
                    "it ended early".to_owned()
                } else {
                    said
                })
            }
        }
    }

    /// Returns only when the host should leave its peer, with the reason for people.
    async fn wait_for_peer_switch(
        &self,
        relay: &PackageRelay,
        package: &RelayedPackage<'_>,
        peer: &HostName,
    ) -> String {
        loop {
            tokio::time::sleep(SPEED_CHECK_INTERVAL).await;
            if self.is_stopped() {
                return "the run was interrupted".to_owned();
            }

            let uplink = super::lock_ignoring_poison(&relay.uplink).bytes_per_second();
            let mut speed_check = relay.speed_check(package.chain);
            if let Some(why) =
                speed_check.find_switch_reason(package.host, peer, relay.elapsed(), uplink)
            {
                speed_check.note_switch();
                return why.describe().to_owned();
            }
        }
    }

    fn report_arrived(
        &self,
        relay: &PackageRelay,
        package: &RelayedPackage<'_>,
        peer: &HostName,
        arrived_bytes: u64,
    ) {
        relay
            .speed_check(package.chain)
            .note_arrived(package.host, relay.elapsed(), arrived_bytes);
        self.events.emit(EventKind::Transfer {
            host: package.host.clone(),
            what: package.what.clone(),
            done: arrived_bytes.min(package.size),
            total: package.size,
            from: Some(peer.clone()),
        });
    }

    /// Returns `None` if the peer did not respond, or its address is unknown.
    fn pull_script(
        &self,
        relay: &PackageRelay,
        package: &RelayedPackage<'_>,
        peer: &HostName,
    ) -> Option<String> {
        let answer = relay.access.get()?.answer_of(peer)?;
        let (address, port) = relay.peer_addresses.get(peer)?;
        let port = answer.port.or(*port).unwrap_or(22);

        let known: Vec<String> = answer
            .keys
            .iter()
            .map(|key| format!("before {key}"))
            .collect();
        let variables = [
            ("cluster", relay.cluster.as_str()),
            ("run", &relay.run),
            ("incoming", &self.state_paths.get(package.host)?.incoming),
            ("sum", package.sha256),
            ("size", &package.size.to_string()),
            ("known", &known.join("\n")),
            ("user", &answer.user),
            ("port", &port.to_string()),
            ("address", address),
        ];
        let assignments = variables.map(|(name, value)| format!("{name}={}\n", quote(value)));

        // `pull.sh` calls `exit`. In a subshell, that lets `run_script` still report the exit code.
        Some(format!(
            "({}{}\n)",
            assignments.concat(),
            include_str!("pull.sh")
        ))
    }

    /// Measures the uplink by uploading the beginning of a package, so the bytes are not wasted.
    /// The other hosts of the chain get theirs at the same time.
    async fn upload_first_bytes(
        &self,
        relay: &PackageRelay,
        package: &RelayedPackage<'_>,
        remote: &RemoteHost,
    ) {
        let hosts = relay.chains[package.chain].hosts.len() as u64;
        let size = MAX_SAMPLE_BYTES.min(package.size / (SAMPLE_DIVISOR * hosts));
        let known = super::lock_ignoring_poison(&relay.uplink).bytes_per_second() > 0;
        let (Some(file), Some(state_paths)) = (
            self.packages.get(package.sha256),
            self.state_paths.get(package.host),
        ) else {
            return;
        };
        if known || size < MIN_SAMPLE_BYTES {
            return;
        }

        let upload = PackageUpload {
            file,
            sha256: package.sha256,
            size,
        };
        let from = relay.elapsed();
        match remote.upload_package(state_paths, upload, &|_| {}).await {
            Ok(0) => {}
            Ok(bytes) => relay.note_uploaded(bytes, from),
            Err(error) => debug!(host = %package.host, %error, "could not measure the uplink"),
        }
    }
}
