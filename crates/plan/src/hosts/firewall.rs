//! The firewall's files on a host, and how to read them. `operations/firewall.rs` writes them.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;

use tracing::debug;

use sdtd_facts::{Facts, FactsRequest, HostFacts, UnitState};
use sdtd_inventory::{Cluster, Firewall, Host};
use sdtd_model::id::HostName;

use super::helper_unit::{HelperKind, HelperUnit};
use super::names::KnownAddresses;

/// The package of the distribution that has `nft`.
pub(crate) const NFT_PACKAGE: &str = "nftables";
/// Either path shows that a host has `nft`. Predicted facts contain only the second.
const NFT_MARKERS: [&str; 2] = ["/usr/sbin/nft", "/var/lib/dpkg/info/nftables.md5sums"];

/// For how long the firewall admits a machine after it has run sdtd: a day of classes.
pub(crate) const ADMISSION_SECONDS: i64 = 12 * 3600;

/// Whether a host has `nft`.
pub(crate) fn has_nft(facts: &HostFacts) -> bool {
    NFT_MARKERS.iter().any(|path| facts.markers.contains(*path))
}

/// The names of the firewall's parts on a host.
pub(crate) struct FirewallPaths {
    pub helper: HelperUnit,
    pub rules: String,
    /// The file with a line for each host of the cluster: the host's name and its addresses.
    pub hosts: String,
    /// The [`Firewall`] from which the rules were made, as JSON.
    pub settings: String,
}

impl FirewallPaths {
    pub fn new(cluster: &Cluster, host: &Host) -> Self {
        let helper = HelperUnit::new(HelperKind::Firewall, cluster, host);
        let folder = &helper.folder;
        Self {
            rules: format!("{folder}/rules.nft"),
            hosts: format!("{folder}/hosts"),
            settings: format!("{folder}/settings.json"),
            helper,
        }
    }

    /// Adds the firewall's files to a facts request.
    pub fn add_to_request(self, cluster: &Cluster, request: &mut FactsRequest) {
        request
            .paths
            .extend([self.rules, self.hosts, self.settings]);
        if cluster.firewall.is_some() {
            request.markers.extend(NFT_MARKERS.map(str::to_owned));
        }
        self.helper
            .add_to_request(cluster.firewall.is_some(), request);
    }

    /// Returns whom the host's rules allow; `None` if it has no intact settings.
    pub fn read_settings(&self, facts: &HostFacts) -> Option<Firewall> {
        serde_json::from_str(&facts.files.get(&self.settings)?.text)
            .inspect_err(|error| debug!(%error, "the firewall's settings are damaged"))
            .ok()
    }

    /// Returns the addresses that the firewall admits for a host of the cluster.
    pub fn admitted_addresses<'a>(&self, facts: &'a HostFacts, host: &HostName) -> Vec<&'a str> {
        let text = facts.files.get(&self.hosts).map_or("", |file| &file.text);
        let lines = text.lines().filter_map(|line| line.split_once(' '));
        lines
            .filter(|(name, _)| *name == host.as_str())
            .flat_map(|(_, addresses)| addresses.split(' '))
            .collect()
    }
}

/// Returns the union of the networks that the hosts' firewalls currently allow; `None` if a host of
/// the cluster has no firewall.
pub(crate) fn deployed_firewall(cluster: &Cluster, facts: &Facts) -> Option<Firewall> {
    let mut widest = Firewall::default();
    for (name, facts) in facts.iter().filter(|(_, facts)| facts.record.is_some()) {
        let paths = FirewallPaths::new(cluster, cluster.hosts.get(name)?);
        let is_stopped = facts
            .units
            .get(&paths.helper.unit)
            .is_some_and(|unit| unit.state != UnitState::Active);
        if is_stopped || !facts.markers.contains(&paths.helper.marker) {
            return None;
        }

        let firewall = paths.read_settings(facts)?;
        widest.all.extend(firewall.all);
        for (service, networks) in firewall.by_service {
            widest
                .by_service
                .entry(service)
                .or_default()
                .extend(networks);
        }
    }
    Some(widest)
}

/// Whether sdtd's own firewall on `to` refuses the host `from` until the next deploy.
#[must_use]
pub(crate) fn awaits_admission(
    cluster: &Cluster,
    facts: &Facts,
    from: &HostName,
    to: &HostName,
) -> bool {
    let paths = FirewallPaths::new(cluster, &cluster.hosts[to]);
    let address = cluster.hosts[from].address.as_str();
    facts.get(to).is_some_and(|facts| {
        let is_admitted = facts.markers.contains(&paths.helper.marker)
            && paths.admitted_addresses(facts, from).contains(&address);
        facts.files.contains_key(&paths.hosts) && !is_admitted
    })
}

/// Whether a deploy has begun to set up the firewall on a responding host.
#[must_use]
pub fn has_firewall(cluster: &Cluster, facts: &Facts, host: &HostName) -> bool {
    let paths = FirewallPaths::new(cluster, &cluster.hosts[host]);
    let facts = facts.get(host);
    facts.is_some_and(|facts| facts.dirs.contains_key(&paths.helper.folder))
}

/// Lists the addresses of the cluster's hosts, with the last known ones of those that are off.
#[must_use]
pub fn list_host_addresses(
    cluster: &Cluster,
    facts: &Facts,
    known: &KnownAddresses,
) -> BTreeSet<Ipv4Addr> {
    let hosts = cluster.hosts.values();
    let main = hosts.filter_map(|host| host.address.parse().ok().or_else(|| known.of(host)));
    let own = facts.values().flat_map(|facts| &facts.addresses);
    main.chain(own.copied()).collect()
}
