//! Relay chains: hosts that need the same package at the same time pass it on to each other.

use std::collections::BTreeMap;

use tracing::debug;

use sdtd_inventory::{Cluster, HostConnection};
use sdtd_model::id::HostName;
use sdtd_plan_model::{Step, Wave};

/// The minimum size, in bytes, of a package that is relayed. Uploading a smaller package directly
/// takes less time than setting up a relay.
const MIN_PACKAGE_BYTES: u64 = 4 << 20;
/// The minimum number of upload bytes that a relay chain must save, since it takes about a second
/// to set up.
const MIN_SAVED_BYTES: u64 = 32 << 20;
/// The minimum number of hosts in a relay chain: two hosts gain next to nothing.
const MIN_CHAIN_HOSTS: usize = 3;

/// Hosts that need the same package: the operator's machine uploads it to the first host, and each
/// host passes it on to the next.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RelayChain {
    /// The SHA-256 of the package.
    pub sha256: String,
    /// The package's size in bytes.
    pub size: u64,
    /// The hosts in relay order; the hosts of a rack are adjacent.
    pub hosts: Vec<HostName>,
}

impl RelayChain {
    fn is_worthwhile(&self) -> bool {
        let other_hosts = self.hosts.len().saturating_sub(1) as u64;
        let saved = self.size.saturating_mul(other_hosts);
        self.hosts.len() >= MIN_CHAIN_HOSTS
            && self.size >= MIN_PACKAGE_BYTES
            && saved >= MIN_SAVED_BYTES
    }
}

/// Groups the SSH hosts that get the same package in a wave into chains, where that saves enough.
#[must_use]
pub fn plan_relay_chains(waves: &[Wave], cluster: &Cluster) -> Vec<RelayChain> {
    let mut chains = Vec::new();
    for wave in waves {
        let mut found: BTreeMap<&str, RelayChain> = BTreeMap::new();
        for batch in &wave.batches {
            for step in &batch.steps {
                let Step::Package { sha256, size, .. } = step else {
                    continue;
                };
                let chain = found.entry(sha256).or_insert_with(|| RelayChain {
                    sha256: sha256.clone(),
                    size: *size,
                    hosts: Vec::new(),
                });
                chain.hosts.push(batch.host.clone());
            }
        }
        chains.extend(found.into_values().map(|chain| sort_chain(chain, cluster)));
    }

    chains.retain(RelayChain::is_worthwhile);
    for RelayChain {
        sha256,
        size,
        hosts,
    } in &chains
    {
        debug!(%sha256, size, hosts = hosts.len(), "hosts pass a package on to each other");
    }
    chains
}

/// Drops the local hosts of a chain, and sorts the others by rack and by the inventory's order.
fn sort_chain(mut chain: RelayChain, cluster: &Cluster) -> RelayChain {
    let rack_and_index = |name: &HostName| {
        let (at, _, host) = cluster.hosts.get_full(name)?;
        let ssh = matches!(host.connection, HostConnection::Ssh { .. });
        ssh.then_some((host.rack.as_deref(), at))
    };
    chain.hosts.retain(|name| rack_and_index(name).is_some());
    chain.hosts.sort_by_key(rack_and_index);
    chain.hosts.dedup();
    chain
}

#[cfg(test)]
mod tests {

    use super::*;
    use sdtd_inventory::Host;
    use sdtd_plan_model::{Batch, Wave};

    const MB: u64 = 1 << 20;

    /// Builds a cluster of hosts in three racks. The host `h9` is local.
    fn cluster() -> Cluster {
        let host = |(n, rack): (usize, Option<&str>)| {
            let name: HostName = format!("h{n}").parse().unwrap();
            let ssh = HostConnection::default_ssh();
            let here = HostConnection::Local { root: None };
            let host = Host {
                name: name.clone(),
                address: name.to_string(),
                outside: None,
                connection: if n == 9 { here } else { ssh },
                rack: rack.map(str::to_owned),
                memory_mb: None,
                leaving: false,
            };
            (name, host)
        };
        let racks = [
            (4, Some("b")),
            (2, Some("a")),
            (1, Some("b")),
            (3, Some("a")),
        ];
        let more = (5..=9).map(|n| (n, Some("c")));
        Cluster {
            security: sdtd_inventory::ClusterSecurity::default(),
            name: "c".parse().unwrap(),
            prefix: None,
            hosts: racks.into_iter().chain(more).map(host).collect(),
            services: indexmap::IndexMap::new(),
            topics: BTreeMap::new(),
            jobs: Default::default(),
            connectors: BTreeMap::new(),
            charts: Vec::new(),
            apps: Default::default(),
            firewall: None,
            drills: false,
            replaced: BTreeMap::new(),
            renamed: BTreeMap::new(),
        }
    }

    fn wave(packages: &[(&str, u64, &[usize])]) -> Wave {
        let batch = |sha256: &str, size: u64, n: &usize| Batch {
            host: format!("h{n}").parse().unwrap(),
            instance: None,
            because: Vec::new(),
            steps: vec![Step::Package {
                private: false,
                name: "kit".to_owned(),
                version: "1".to_owned(),
                sha256: sha256.to_owned(),
                store: String::new(),
                size,
                strip: 0,
                gzip: false,
                owner: None,
                tools: BTreeMap::new(),
                links: BTreeMap::new(),
            }],
        };
        let of = |(sha256, size, hosts): &(&str, u64, &[usize])| {
            hosts
                .iter()
                .map(|n| batch(sha256, *size, n))
                .collect::<Vec<_>>()
        };
        Wave {
            batches: packages.iter().flat_map(of).collect(),
            ..Wave::default()
        }
    }

    fn chains_of(waves: &[Wave]) -> Vec<(String, Vec<String>)> {
        let names = |chain: RelayChain| chain.hosts.iter().map(HostName::to_string).collect();
        let rows = plan_relay_chains(waves, &cluster());
        rows.into_iter()
            .map(|row| (row.sha256.clone(), names(row)))
            .collect()
    }

    #[test]
    fn each_package_gets_a_chain_ordered_by_rack() {
        let arm: &[usize] = &[5, 6, 7];
        let rows = chains_of(&[wave(&[
            ("x", 64 * MB, &[1, 2, 3, 4, 9]),
            ("y", 64 * MB, arm),
        ])]);
        let names = |all: &[&str]| all.iter().map(|n| (*n).to_owned()).collect::<Vec<_>>();
        let x = ("x".to_owned(), names(&["h2", "h3", "h4", "h1"]));
        assert_eq!(rows, [x, ("y".to_owned(), names(&["h5", "h6", "h7"]))]);
    }

    #[test]
    fn no_chain_when_savings_are_small() {
        let none = |size, hosts: &[usize]| chains_of(&[wave(&[("x", size, hosts)])]).is_empty();
        assert!(none(500 * MB, &[1, 2]), "two hosts");
        assert!(none(500 * MB, &[1, 2, 9]), "and one that is this machine");
        assert!(none(500 * MB, &[9]), "this machine alone");
        assert!(
            none(3 * MB, &[1, 2, 3, 4, 5, 6, 7, 8]),
            "it is there in a moment"
        );
        assert!(none(10 * MB, &[1, 2, 3, 4]));
        assert!(!none(11 * MB, &[1, 2, 3, 4]));
        let apart = |n| wave(&[("x", 500 * MB, &[n])]);
        assert!(
            chains_of(&(1..=8).map(apart).collect::<Vec<_>>()).is_empty(),
            "one after another"
        );
    }
}
