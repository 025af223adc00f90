//! Gives hosts access to each other for a run, by a script on each host that removes it again when the run ends.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, Read as _};
use std::path::{Path, PathBuf};
use std::time::Duration;

use sha2::{Digest as _, Sha256};
use tokio::sync::Mutex;
use tokio::task::JoinSet;
use tokio::time::timeout;

use sdtd_host::InteractiveScript;
use sdtd_host::step_script::HostStatePaths;
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;

use crate::exec::Executor;

use super::PackageRelay;
use super::host_answer::{
    RelayHostAnswer, RelayPublicKey, authorized_key_line, choose_upstream_peers,
};

/// The longest that a host may take to answer. Slower ones do not take part.
const WITHIN: Duration = Duration::from_secs(15);
/// How many seconds a key is valid at least.
const LASTS: u64 = 600;
/// The speed in bytes per second at which all packages can still be sent before the key expires.
const SLOWEST: u64 = 200_000;

/// The hosts' temporary SSH access to each other: the scripts that keep it, host details, and who downloads from whom.
#[derive(Default)]
pub(super) struct RelayAccess {
    /// The scripts that run on the hosts. When one ends, it removes the run's keys from its host.
    scripts: Mutex<Vec<InteractiveScript>>,
    answers: BTreeMap<HostName, RelayHostAnswer>,
    /// For each chain, the peer that each host downloads from.
    upstream_peers: Vec<BTreeMap<HostName, HostName>>,
}

impl RelayAccess {
    /// Returns the peer that a host of a chain downloads from; `None` if it gets the package from this machine.
    pub(super) fn upstream_peer(&self, chain: usize, host: &HostName) -> Option<&HostName> {
        self.upstream_peers.get(chain)?.get(host)
    }

    /// Returns what a host reported about itself; `None` if it did not answer.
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
    /// Gives the hosts of all chains SSH access to each other at the first call, and returns that access.
    pub(super) async fn ensure_access(&self, executor: &Executor) -> &RelayAccess {
        self.access
            .get_or_init(|| self.prepare_hosts(executor))
            .await
    }

    /// Starts the hosts' relay scripts, picks who downloads from whom, installs SSH keys, and drops damaged parts.
    ///
    /// Damaged partial packages are removed first. Without `ssh-keygen`, no host gets access.
    async fn prepare_hosts(&self, executor: &Executor) -> RelayAccess {
        let Some(pair) = SshKeyPair::generate().await else {
            return RelayAccess::default();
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
            tasks.spawn(async move { (host, give_instructions(script, &text).await) });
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
        for chain in &mut upstream_peers {
            chain.retain(|_, peer| serving.contains(peer));
        }
        RelayAccess {
            scripts: Mutex::new(scripts),
            answers,
            upstream_peers,
        }
    }

    /// Starts the relay's script on all hosts at once. Returns the scripts and answers of those that answer in time.
    async fn start_scripts(
        &self,
        executor: &Executor,
    ) -> BTreeMap<HostName, (InteractiveScript, RelayHostAnswer)> {
        let bytes: u64 = self.chains.iter().map(|chain| chain.size).sum();
        let lasts = LASTS + bytes / SLOWEST;
        let mut tasks = JoinSet::new();
        for host in self.peer_addresses.keys() {
            let Some(state_paths) = executor.state_paths.get(host) else {
                continue;
            };
            let script_text = self.host_script(host, state_paths, lasts);
            let (host, connected_hosts) = (host.clone(), executor.prober.connected_hosts.clone());
            tasks.spawn(async move {
                let remote = connected_hosts.get(&host)?;
                let asked = async {
                    let mut script = remote
                        .start_interactive_script(&script_text, Duration::from_secs(lasts))
                        .await
                        .ok()??;
                    let mut answer = RelayHostAnswer::default();
                    while !answer.read_line(&script.read_line().await.ok()??) {}
                    Some((script, answer))
                };
                Some((host, timeout(WITHIN, asked).await.ok()??))
            });
        }
        tasks.join_all().await.into_iter().flatten().collect()
    }

    /// Returns the script that gives peers SSH access to a host until its input ends, for at most `lasts` seconds.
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
        let (keys, hold) = (sdtd_host::PEER_KEYS, include_str!("hold.sh"));
        format!("{}{keys}{hold}", assignments.concat())
    }

    /// Returns the `authorized_keys` line that lets peers download from a host; `None` if none does, or none can.
    fn authorized_key_line_for(
        &self,
        executor: &Executor,
        host: &HostName,
        answers: &BTreeMap<HostName, RelayHostAnswer>,
        upstream_peers: &[BTreeMap<HostName, HostName>],
        public_key: &str,
    ) -> Option<String> {
        let of_host = |(child, peer): (&HostName, &HostName)| {
            (peer == host).then(|| answers.get(child)).flatten()
        };
        let children: Vec<&RelayHostAnswer> = upstream_peers
            .iter()
            .flatten()
            .filter_map(of_host)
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

    /// Compares the hosts' partial packages with the local files; returns the SHA-256 of those that differ, by host.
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
            let sums = sums.ok().and_then(Result::ok).unwrap_or_default();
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

/// Sends a host's script its keys and tasks. Returns it, and whether peers can download there; `None` if that fails.
async fn give_instructions(
    mut script: InteractiveScript,
    text: &str,
) -> Option<(InteractiveScript, bool)> {
    let given = async {
        script.send_lines(text).await.ok()?;
        let mut serves = false;
        loop {
            match script.read_line().await.ok()??.as_str() {
                "@fan serving" => serves = true,
                "@fan ready" => return Some(serves),
                _ => {}
            }
        }
    };
    let serves = timeout(WITHIN, given).await.ok()??;
    Some((script, serves))
}

/// Returns the SHA-256 of the first `size` bytes of a file for each of these sizes, except those beyond its end.
fn prefix_checksums(file: &Path, sizes: &BTreeSet<u64>) -> io::Result<BTreeMap<u64, String>> {
    let mut file = io::BufReader::new(std::fs::File::open(file)?);
    let (mut hash, mut at, mut sums) = (Sha256::new(), 0, BTreeMap::new());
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
    /// Adds the bytes to the hash.
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0.update(bytes);
        Ok(bytes.len())
    }

    /// Does nothing: there is no buffer.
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
    /// Generates a key pair with this machine's `ssh-keygen`; `None` if that fails.
    async fn generate() -> Option<Self> {
        let folder = tempfile::tempdir().ok()?;
        let file: PathBuf = folder.path().join("key");
        let mut keygen = tokio::process::Command::new("ssh-keygen");
        keygen
            .args(["-q", "-t", "ed25519", "-N", "", "-C", "", "-f"])
            .arg(&file);
        keygen.stdin(std::process::Stdio::null());
        let generated = keygen.output().await.ok()?;
        let read_text = |path: &Path| std::fs::read_to_string(path).ok();
        let public = read_text(&file.with_extension("pub"))?.trim().to_owned();
        generated.status.success().then_some(Self {
            private: read_text(&file)?,
            public,
        })
    }
}
