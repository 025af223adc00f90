//! What hosts report about themselves before they pass packages on, and what follows from it: which
//! host downloads from which, and the keys for that. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_model::id::HostName;
use sdtd_plan::RelayChain;

use sdtd_model::syntax::AccountName;

/// What a host reports about itself before packages are passed on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct RelayHostAnswer {
    /// The user that sdtd logs in as.
    pub user: String,
    /// The port at which the host's SSH server was reached.
    pub port: Option<u16>,
    /// The host's IP addresses.
    pub addresses: BTreeSet<String>,
    /// Whether the host has an SSH client, and so can download from a peer.
    pub client: bool,
    /// Whether the host's `authorized_keys` can be edited, so that peers can download from it.
    pub serves: bool,
    /// The public SSH host keys, each with its type.
    pub keys: BTreeSet<String>,
    /// The partial packages of earlier runs: their sizes and SHA-256, by the package's SHA-256.
    pub parts: BTreeMap<String, (u64, String)>,
}

impl RelayHostAnswer {
    /// Parses one output line of `hold.sh`, and returns whether it was the last.
    ///
    /// The user, the addresses and the keys go to ssh on other hosts, so malformed ones are
    /// ignored, like unknown lines.
    pub fn read_line(&mut self, line: &str) -> bool {
        let fields: Vec<&str> = line.split(' ').collect();
        match fields[..] {
            ["@fan", "user", name] if name.parse::<AccountName>().is_ok() => {
                self.user = name.to_owned()
            }
            ["@fan", "port", port] => self.port = port.parse().ok(),
            ["@fan", "address", address] if is_ip_address(address) => {
                self.addresses.insert(address.to_owned());
            }
            ["@fan", "client"] => self.client = true,
            ["@fan", "serves"] => self.serves = true,
            ["@fan", "key", kind, key]
                if has_only_key_characters(kind) && has_only_key_characters(key) =>
            {
                self.keys.insert(format!("{kind} {key}"));
            }
            ["@fan", "part", sum, size, part] => {
                let part = (size.parse().unwrap_or(0), part.to_owned());
                self.parts.insert(sum.to_owned(), part);
            }
            ["@fan", "told"] => return true,
            _ => {}
        }
        false
    }

    /// The addresses from which the host may connect to `to`: loopback ones only if `to` is one.
    fn source_addresses(&self, to: &str) -> impl Iterator<Item = &str> {
        let local = to.starts_with("127.") || to == "localhost";
        let all = self.addresses.iter().map(String::as_str);
        all.filter(move |a| local || !(a.starts_with("127.") || *a == "::1"))
    }
}

fn is_ip_address(text: &str) -> bool {
    text.parse::<std::net::IpAddr>().is_ok()
}

fn has_only_key_characters(text: &str) -> bool {
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-.@+/=".contains(c);
    !text.is_empty() && text.chars().all(is_allowed)
}

/// Chooses for each chain which peer each host downloads from: the nearest host before it that can
/// send. Hosts without a peer, such as the first, are left out.
#[must_use]
pub fn choose_upstream_peers(
    chains: &[RelayChain],
    answers: &BTreeMap<HostName, RelayHostAnswer>,
) -> Vec<BTreeMap<HostName, HostName>> {
    chains
        .iter()
        .map(|chain| choose_peers_in_chain(chain, answers))
        .collect()
}

fn choose_peers_in_chain(
    chain: &RelayChain,
    answers: &BTreeMap<HostName, RelayHostAnswer>,
) -> BTreeMap<HostName, HostName> {
    let mut peers = BTreeMap::new();
    let mut last_sender: Option<&HostName> = None;
    for host in &chain.hosts {
        let Some(answer) = answers.get(host) else {
            continue;
        };
        if answer.client
            && let Some(sender) = last_sender
        {
            peers.insert(host.clone(), sender.clone());
        }
        if answer.serves && !answer.keys.is_empty() && !answer.user.is_empty() {
            last_sender = Some(host);
        }
    }
    peers
}

/// Returns `serve.sh` as one line, which is all that a command in `authorized_keys` can be.
fn serve_command(incoming: &str, run: &str) -> String {
    let text = include_str!("serve.sh").replace("INCOMING", incoming);
    let text = text.replace("RUN", run);
    let lines = text.lines().filter(|line| !line.starts_with('#'));
    lines.collect::<Vec<_>>().join(" ")
}

/// The public key with which hosts download from their peers during one run.
#[derive(Debug, Clone, Copy)]
pub struct RelayPublicKey<'a> {
    /// The key as OpenSSH writes it.
    pub text: &'a str,
    /// The cluster's name.
    pub cluster: &'a str,
    /// The run's ID.
    pub run: &'a str,
}

/// Returns the `authorized_keys` line that lets `children` download packages; `None` if none has a
/// usable address.
///
/// The key works from their addresses only, and for one command. The host itself adds the option
/// `expiry-time`.
#[must_use]
pub fn authorized_key_line(
    address: &str,
    incoming_folder: &str,
    children: &[&RelayHostAnswer],
    key: RelayPublicKey<'_>,
) -> Option<String> {
    let RelayPublicKey {
        text: public,
        cluster,
        run,
    } = key;
    let from: BTreeSet<&str> = children
        .iter()
        .flat_map(|child| child.source_addresses(address))
        .collect();
    if from.is_empty() {
        return None;
    }

    let from = from.into_iter().collect::<Vec<_>>().join(",");
    let command = serve_command(incoming_folder, run);
    Some(format!(
        "restrict,from=\"{from}\",command=\"exec sh -c '{command}'\" \
         {public} sdtd-fan-out {cluster} {run}"
    ))
}
