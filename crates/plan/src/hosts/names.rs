//! The addresses behind the hosts' names.
//!
//! Each host keeps the last known address of every name in its `/etc/hosts`, and follows changes by
//! itself (`templates/_lib/names.sh`). A deploy only helps where a lookup has no answer: it gives
//! that host the address that the facts show: one that the named host has itself, or one that
//! most hosts resolve. `operations/names.rs` has the steps.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use sdtd_catalog::Catalog;
use sdtd_facts::{FactsRequest, HostFacts};
use sdtd_inventory::{Cluster, Host};
use sdtd_model::id::ServiceName;

use super::helper_unit::{HelperKind, HelperUnit};

/// The parts of the keeper of names on a host.
pub(crate) struct NamesPaths {
    pub helper: HelperUnit,
    /// The shell variables that the script reads.
    pub settings: String,
    /// The addresses that a deploy gave, as lines `NAME ADDRESS`. The script deletes the file once
    /// they are in effect, so a remaining line was overruled by a lookup.
    pub given: String,
}

impl NamesPaths {
    pub fn new(cluster: &Cluster, host: &Host) -> Self {
        let helper = HelperUnit::new(HelperKind::Names, cluster, host);
        Self {
            settings: format!("{}/settings", helper.folder),
            given: format!("{}/given", helper.folder),
            helper,
        }
    }

    /// Adds the keeper's files, and the lookup of the listed hosts' names, to a facts request.
    pub fn add_to_request(self, cluster: &Cluster, request: &mut FactsRequest) {
        let names = names_of(cluster.listed_hosts().map(|(_, host)| host));
        self.helper.add_to_request(!names.is_empty(), request);
        request.names.extend(names);
        request.paths.extend([self.settings, self.given]);
    }

    /// Returns the names that the host keeps now.
    pub fn kept_names(&self, facts: &HostFacts) -> BTreeSet<String> {
        let text = facts.files.get(&self.settings).map(|file| &file.text);
        let mut lines = text.into_iter().flat_map(|text| text.lines());
        let names = lines.find_map(|line| line.strip_prefix("names="));
        let names = names.unwrap_or_default().trim_matches('\'').split(' ');
        names
            .filter(|name| is_keepable(name))
            .map(str::to_owned)
            .collect()
    }

    /// Returns the names that the host keeps under a wrong address or none, which a deploy corrects.
    pub fn outdated_names(&self, known: &KnownAddresses, facts: &HostFacts) -> BTreeSet<String> {
        let lines = self.needed_addresses(known, facts);
        let mut names = self.kept_names(facts);
        names.retain(|name| {
            lines
                .iter()
                .any(|line| line.split(' ').next() == Some(name))
        });
        names
    }

    /// Returns a name that the host still resolves to a wrong address although a deploy gave it the
    /// right one, with that wrong address.
    pub fn overruled_name<'k>(
        &self,
        known: &'k KnownAddresses,
        facts: &HostFacts,
    ) -> Option<(&'k str, Ipv4Addr)> {
        let given = &facts.files.get(&self.given)?.text;
        known.by_name.iter().find_map(|(name, address)| {
            let answer = known.answer(facts, name)?;
            let line = format!("{name} {}", address.best);
            let was_given = given.lines().any(|other| other == line);
            (was_given && address.rules_out(answer)).then_some((name.as_str(), answer))
        })
    }

    /// Returns the lines of [`Self::given`] that the host needs: for each name that it does not
    /// keep yet, can't resolve, or resolves to an address that the name's host has lost.
    pub fn needed_addresses(&self, known: &KnownAddresses, facts: &HostFacts) -> Vec<String> {
        let kept = self.kept_names(facts);
        let mut lines = Vec::new();
        for (name, address) in &known.by_name {
            let is_right = |answer| !address.rules_out(answer);
            if !kept.contains(name) || !known.answer(facts, name).is_some_and(is_right) {
                lines.push(format!("{name} {}", address.best));
            }
        }

        let given = facts.files.get(&self.given).map_or("", |file| &file.text);
        let was_given = |line: &String| given.lines().any(|other| other == line);
        if lines.iter().all(was_given) {
            lines.clear();
        }
        lines
    }
}

/// Returns the names by which these hosts are addressed.
pub(crate) fn names_of<'a>(hosts: impl Iterator<Item = &'a Host>) -> BTreeSet<String> {
    hosts
        .filter(|host| host.has_dns_name() && is_keepable(&host.address))
        .map(|host| host.address.clone())
        .collect()
}

/// Returns the address that moves among the load balancer's hosts, without its prefix length.
pub(crate) fn floating_address<'a>(cluster: &'a Cluster, catalog: &Catalog) -> Option<&'a str> {
    let (_, text) = floating_address_setting(cluster, catalog)?;
    text.split('/').next()
}

/// Returns the service that has a floating address, and that address as the inventory writes it.
pub(crate) fn floating_address_setting<'a>(
    cluster: &'a Cluster,
    catalog: &Catalog,
) -> Option<(&'a ServiceName, &'a str)> {
    cluster.services.iter().find_map(|(name, service)| {
        let descriptor = &catalog.service_folder(name)?.descriptor;
        let setting = service
            .settings
            .get(descriptor.floating_address.as_ref()?)?;
        Some((name, setting.as_str()?))
    })
}

/// Whether a text is a host name (RFC 1123) whose line in `/etc/hosts` may be replaced.
pub(crate) fn is_keepable(name: &str) -> bool {
    let is_name_char = |c: char| c.is_ascii_alphanumeric() || matches!(c, '-' | '.' | '_');
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(is_name_char)
        && !name.eq_ignore_ascii_case("localhost")
}

/// The address of each listed host that has a name, as far as the facts show it.
#[derive(Debug, Clone, Default)]
pub struct KnownAddresses {
    pub(crate) by_name: BTreeMap<String, KnownAddress>,
    pub(crate) floating: Option<Ipv4Addr>,
}

#[derive(Debug, Clone)]
pub(crate) struct KnownAddress {
    pub best: Ipv4Addr,
    /// The addresses on the host's interfaces; empty while the host is off.
    pub own: BTreeSet<Ipv4Addr>,
}

impl KnownAddress {
    /// Whether an answer can't lead to the host. A public address may do so through NAT.
    fn rules_out(&self, answer: Ipv4Addr) -> bool {
        self.own.contains(&self.best) && !self.own.contains(&answer) && answer.is_private()
    }
}

impl KnownAddresses {
    /// Returns the address of a host that has a name; `None` if the facts don't show it.
    pub(crate) fn of(&self, host: &Host) -> Option<Ipv4Addr> {
        Some(self.by_name.get(host.address.as_str())?.best)
    }

    /// Returns the address to which a host resolves a name, unless no peer could use that address.
    pub(crate) fn answer(&self, facts: &HostFacts, name: &str) -> Option<Ipv4Addr> {
        let address = facts.resolves.get(name)?.parse().ok();
        address.filter(|address| self.is_usable(*address))
    }

    pub(crate) fn is_usable(&self, address: Ipv4Addr) -> bool {
        !address.is_loopback() && Some(address) != self.floating
    }
}
