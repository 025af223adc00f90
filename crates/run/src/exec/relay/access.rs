//! Gives hosts SSH access to each other for one run.
//!
//! `hold.sh` runs on each host, describes the host, reads its instructions, and waits. When its
//! stdin is closed, for whatever reason, it removes everything that it has installed. So a killed
//! run leaves no key behind.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _};
use std::path::Path;
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;
use tracing::debug;

use sdtd_host::{HostStatePaths, InteractiveScript, RemoteHost};
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;

use crate::exec::Executor;

use super::PackageRelay;
use super::host_answer::{
    RelayHostAnswer, RelayPublicKey, authorized_key_line, choose_upstream_peers,
};

/// How long a host may take to respond. Slower hosts do not take part in the relay.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);
/// The minimum lifetime of the run's key.
const MIN_KEY_LIFETIME_SECONDS: u64 = 600;
/// The speed in bytes per second at which all packages can still be sent before the key expires.
const MIN_TRANSFER_RATE: u64 = 200_000;

/// The hosts' temporary SSH access to each other, and who downloads from whom.
#[derive(Default)]
pub(super) struct RelayAccess {
    /// The scripts that run on the hosts. When one ends, it removes the run's keys from its host.
    scripts: Mutex<Vec<InteractiveScript>>,
    answers: BTreeMap<HostName, RelayHostAnswer>,
    /// For each chain, the peer that each host downloads from.
    upstream_peers: Vec<BTreeMap<HostName, HostName>>,
}

impl RelayAccess {
    /// Returns `None` if the host gets the chain's package from this machine.
    pub(super) fn upstream_peer(&self, chain: usize, host: &HostName) -> Option<&HostName> {
        self.upstream_peers.get(chain)?.get(host)
    }

    /// Returns `None` if the host did not respond.
    pub(super) fn answer_of(&self, host: &HostName) -> Option<&RelayHostAnswer> {
        self.answers.get(host)
    }

    /// Ends the scripts on all hosts, which removes the run's SSH keys there, and waits for that.
    pub(super) async fn revoke(&self) {
        // Hold the lock until all scripts have ended, so that a second caller waits too.
        let mut scripts = self.scripts.lock().await;
        let all: JoinSet<()> = scripts.drain(..).map(InteractiveScript::close).collect();
        all.join_all().await;
    }
}

impl PackageRelay {
    /// The first call sets up the access for the hosts of all chains.
    pub(super) async fn ensure_access(&self, executor: &Executor) -> &RelayAccess {
        self.access
            .get_or_init(|| self.prepare_hosts(executor))
            .await
    }

    async fn prepare_hosts(&self, executor: &Executor) -> RelayAccess {
        let pair = match SshKeyPair::generate().await {
            Ok(pair) => pair,
            Err(error) => {
                debug!(%error, "no key from ssh-keygen; hosts pass no packages on");
                return RelayAccess::default();
            }
        };

        let mut started = self.start_scripts(executor).await;
        let answers: BTreeMap<HostName, RelayHostAnswer> = started
            .iter()
            .map(|(host, (_, answer))| (host.clone(), answer.clone()))
            .collect();
        let damaged = self.find_damaged_parts(executor, &answers).await;
        let mut upstream_peers = choose_upstream_peers(&self.chains, &answers);

        let mut tasks = JoinSet::new();
        for host in answers.keys() {
            let Some((script, _)) = started.remove(host) else {
                continue;
            };

            let drops = damaged.get(host).into_iter().flatten();
            let mut text: String = drops.map(|sum| format!("drop {sum}\n")).collect();
            text.extend(pair.private.lines().map(|line| format!("key {line}\n")));
            let line = self.authorized_key_line_for(
                executor,
                host,
                &answers,
                &upstream_peers,
                &pair.public,
            );
            text.extend(line.map(|line| format!("line {line}\n")));
            text.push_str("go\n");
            let host = host.clone();
            tasks.spawn(async move {
                let given = give_instructions(&host, script, &text).await;
                (host, given)
            });
        }

        let mut serving = BTreeSet::new();
        let mut scripts = Vec::new();
        for (host, given) in tasks.join_all().await {
            let Some((script, serves)) = given else {
                continue;
            };
            serving.extend(serves.then_some(host));
            scripts.push(script);
        }

        // A host whose peer could not install the key gets its package from this machine.
        for chain in &mut upstream_peers {
            chain.retain(|_, peer| serving.contains(peer));
        }
        debug!(?upstream_peers, "chose who downloads from whom");

        RelayAccess {
            scripts: Mutex::new(scripts),
            answers,
            upstream_peers,
        }
    }

    /// Returns the scripts and self-descriptions of the hosts that respond in time.
    async fn start_scripts(
        &self,
        executor: &Executor,
    ) -> BTreeMap<HostName, (InteractiveScript, RelayHostAnswer)> {
        let bytes: u64 = self.chains.iter().map(|chain| chain.size).sum();
        let lasts = MIN_KEY_LIFETIME_SECONDS + bytes / MIN_TRANSFER_RATE;

        let mut tasks = JoinSet::new();
        for host in self.peer_addresses.keys() {
            let Some(state_paths) = executor.state_paths.get(host) else {
                continue;
            };
            let script_text = self.host_script(host, state_paths, lasts);
            let host = host.clone();
            let connected_hosts = executor.prober.connected_hosts.clone();
            tasks.spawn(async move {
                let remote = connected_hosts.get(&host)?;
                let asked = start_script(&host, remote, &script_text, Duration::from_secs(lasts));
                let started = timeout(RESPONSE_TIMEOUT, asked)
                    .await
                    .inspect_err(|_| debug!(%host, "the relay's script did not answer in time"))
                    .ok()??;
                Some((host, started))
            });
        }
        tasks.join_all().await.into_iter().flatten().collect()
    }

    /// The script exits when its stdin is closed, or after `lasts` seconds.
    fn host_script(&self, host: &HostName, state_paths: &HostStatePaths, lasts: u64) -> String {
        let chains = self
            .chains
            .iter()
            .filter(|chain| chain.hosts.contains(host));
        let sums: Vec<&str> = chains.map(|chain| chain.sha256.as_str()).collect();

        let variables = [
            ("state", state_paths.state.as_str()),
            ("incoming", &state_paths.incoming),
            ("cluster", &self.cluster),
            ("run", &self.run),
            ("lasts", &lasts.to_string()),
            ("sums", &sums.join(" ")),
        ];
        let assignments = variables.map(|(name, value)| format!("{name}={}\n", quote(value)));
        let hold = include_str!("hold.sh");
        format!(
            "{}{}{hold}",
            assignments.concat(),
            sdtd_host::PEER_KEY_FUNCTIONS
        )
    }

    /// Returns `None` if no peer downloads from this host, or none can.
    fn authorized_key_line_for(
        &self,
        executor: &Executor,
        host: &HostName,
        answers: &BTreeMap<HostName, RelayHostAnswer>,
        upstream_peers: &[BTreeMap<HostName, HostName>],
        public_key: &str,
    ) -> Option<String> {
        let children: Vec<&RelayHostAnswer> = upstream_peers
            .iter()
            .flatten()
            .filter(|(_, peer)| *peer == host)
            .filter_map(|(child, _)| answers.get(child))
            .collect();

        if children.is_empty() || !answers.get(host)?.serves {
            return None;
        }

        let (address, _) = self.peer_addresses.get(host)?;
        let incoming = &executor.state_paths.get(host)?.incoming;
        let key = RelayPublicKey {
            text: public_key,
            cluster: self.cluster.as_str(),
            run: self.run.as_str(),
        };
        authorized_key_line(address, incoming, &children, key)
    }

    /// Finds the partial packages of earlier runs that are not a prefix of the real file. They
    /// would be passed on down the chain. Returns the packages' SHA-256, by host.
    async fn find_damaged_parts(
        &self,
        executor: &Executor,
        answers: &BTreeMap<HostName, RelayHostAnswer>,
    ) -> BTreeMap<HostName, Vec<String>> {
        let mut damaged: BTreeMap<HostName, Vec<String>> = BTreeMap::new();
        for chain in &self.chains {
            let parts = answers
                .iter()
                .filter_map(|(host, answer)| Some((host, answer.parts.get(&chain.sha256)?)));
            let sizes: BTreeSet<u64> = parts.clone().map(|(_, (size, _))| *size).collect();
            let Some(file) = executor.packages.get(&chain.sha256).cloned() else {
                continue;
            };
            if sizes.is_empty() {
                continue;
            }

            let sums = tokio::task::spawn_blocking(move || prefix_checksums(&file, &sizes)).await;
            let sums = sums
                .unwrap_or_else(|error| Err(io::Error::other(error)))
                .inspect_err(|error| debug!(%error, "could not check partial packages"))
                .unwrap_or_default();
            for (host, (size, sum)) in parts {
                if sums.get(size) != Some(sum) {
                    damaged
                        .entry(host.clone())
                        .or_default()
                        .push(chain.sha256.clone());
                }
            }
        }
        damaged
    }
}

/// Starts `hold.sh` on a host, and reads what the host reports about itself.
async fn start_script(
    host: &HostName,
    remote: &RemoteHost,
    script_text: &str,
    lasts: Duration,
) -> Option<(InteractiveScript, RelayHostAnswer)> {
    let mut script = remote
        .start_interactive_script(script_text, lasts)
        .await
        .inspect_err(|error| debug!(%host, %error, "could not start the relay's script"))
        .ok()??;

    let mut answer = RelayHostAnswer::default();
    while !answer.read_line(&read_line(host, &mut script).await?) {}
    Some((script, answer))
}

/// Returns `None` if the script has ended.
async fn read_line(host: &HostName, script: &mut InteractiveScript) -> Option<String> {
    script
        .read_line()
        .await
        .inspect_err(|error| debug!(%host, %error, "lost the relay's script"))
        .ok()?
}

/// Returns the script, and whether peers can download from its host now. `text` has a private key.
async fn give_instructions(
    host: &HostName,
    mut script: InteractiveScript,
    text: &str,
) -> Option<(InteractiveScript, bool)> {
    let given = async {
        script
            .send_lines(text)
            .await
            .inspect_err(|error| debug!(%host, %error, "lost the relay's script"))
            .ok()?;

        let mut serves = false;
        loop {
            match read_line(host, &mut script).await?.as_str() {
                "@fan serving" => serves = true,
                "@fan ready" => return Some(serves),
                _ => {}
            }
        }
    };

    let serves = timeout(RESPONSE_TIMEOUT, given)
        .await
        .inspect_err(|_| debug!(%host, "the relay's script did not get ready in time"))
        .ok()??;
    Some((script, serves))
}

/// Returns the SHA-256 of the first `size` bytes for each size up to the file's, in one pass.
fn prefix_checksums(file: &Path, sizes: &BTreeSet<u64>) -> io::Result<BTreeMap<u64, String>> {
    let mut file = io::BufReader::new(std::fs::File::open(file)?);
    let mut hash = Sha256::new();
    let mut at = 0;
    let mut sums = BTreeMap::new();

    for size in sizes {
        let n = io::copy(
            &mut file.by_ref().take(size - at),
            &mut HashWriter(&mut hash),
        )?;
        at += n;
        if at < *size {
            break;
        }
        sums.insert(*size, sdtd_model::digest::to_hex(&hash.clone().finalize()));
    }
    Ok(sums)
}

/// A writer that adds what is written to a SHA-256.
struct HashWriter<'a>(&'a mut Sha256);

impl io::Write for HashWriter<'_> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// An SSH key pair for a single run.
struct SshKeyPair {
    private: String,
    public: String,
}

impl SshKeyPair {
    async fn generate() -> io::Result<Self> {
        let folder = tempfile::tempdir()?;
        let file = folder.path().join("key");

        let generated = tokio::process::Command::new("ssh-keygen")
            .args(["-q", "-t", "ed25519", "-N", "", "-C", "", "-f"])
            .arg(&file)
            .stdin(std::process::Stdio::null())
            .output()
            .await?;
        if !generated.status.success() {
            return Err(io::Error::other(String::from_utf8_lossy(&generated.stderr)));
        }

        let public = std::fs::read_to_string(file.with_extension("pub"))?;
        Ok(Self {
            private: std::fs::read_to_string(&file)?,
            public: public.trim().to_owned(),
        })
    }
}
