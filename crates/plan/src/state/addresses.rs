//! The addresses of the hosts, as far as the other hosts confirm them.

use std::collections::{BTreeMap, BTreeSet};
use std::net::{IpAddr, Ipv4Addr};

use sdtd_catalog::Catalog;
use sdtd_facts::Facts;
use sdtd_inventory::{Cluster, Host, HostConnection};
use sdtd_model::id::HostName;

use crate::hosts::names::{
    KnownAddress, KnownAddresses, NamesPaths, floating_address, is_keepable,
};

use super::majority::Electorate;
use super::shared::SharedState;

/// Returns the address behind each host's name: one that the named host has itself, or one that
/// most hosts resolve.
pub(super) fn agree_on_addresses(
    cluster: &Cluster,
    catalog: &Catalog,
    facts: &Facts,
) -> KnownAddresses {
    let mut known = KnownAddresses {
        by_name: BTreeMap::new(),
        floating: floating_address(cluster, catalog).and_then(|text| text.parse().ok()),
    };
    for (_, host) in cluster.listed_hosts() {
        if host.has_dns_name()
            && is_keepable(&host.address)
            && let Some(address) = find_address(&known, cluster, host, facts)
        {
            known.by_name.insert(host.address.clone(), address);
        }
    }
    known
}

fn find_address(
    known: &KnownAddresses,
    cluster: &Cluster,
    host: &Host,
    facts: &Facts,
) -> Option<KnownAddress> {
    let own_facts = facts.get(&host.name);
    let mut own = own_facts.map_or_else(BTreeSet::new, |facts| facts.addresses.clone());
    let peers = || {
        let others = facts.iter().filter(|(name, _)| **name != host.name);
        others.map(|(_, facts)| facts)
    };
    // Docker's bridge has the same address on several hosts, and Avahi may answer with it.
    let is_shared = |address| peers().any(|peer| peer.addresses.contains(&address));
    own.retain(|address| known.is_usable(*address) && !is_shared(*address));

    let answers: Vec<Ipv4Addr> = (peers().chain(own_facts))
        .filter_map(|facts| known.answer(facts, &host.address))
        .collect();
    // A host often resolves its own name to a loopback address, and then has no vote.
    let own_answer = own_facts.and_then(|facts| known.answer(facts, &host.address));
    let electorate = Electorate::new(cluster, facts, |voter, _| {
        voter.name != host.name || own_answer.is_some()
    });
    let agreed = electorate
        .poll(|_, facts| known.answer(facts, &host.address))
        .agreed();
    let mut candidates = agreed.iter().chain(&answers);
    let confirmed = candidates.find(|answer| own.contains(answer));
    // Behind NAT, the host's own address is of no use to the others.
    let is_behind_nat = answers.iter().any(|answer| !answer.is_private());
    let only = own.first().filter(|_| own.len() == 1 && !is_behind_nat);

    let best = *confirmed
        .or(agreed.as_ref())
        .or(only)
        .or(own_answer.as_ref())?;
    Some(KnownAddress { best, own })
}

/// Returns the names whose addresses most hosts keep.
pub(super) fn agree_on_kept_names(members: &Electorate<'_>) -> BTreeSet<String> {
    let voters = members.voters.iter();
    let kept: Vec<_> = voters
        .map(|(host, own)| NamesPaths::new(members.cluster, host).kept_names(own))
        .collect();
    let mut names: BTreeSet<String> = kept.iter().flatten().cloned().collect();
    names.retain(|name| {
        members
            .majority
            .confirms(kept.iter().map(|own| own.contains(name)))
    });
    names
}

/// Returns the SSH hosts whose recorded address differs from the inventory's, with the recorded one.
pub(crate) fn earlier_addresses<'a>(
    cluster: &'a Cluster,
    shared: Option<&'a SharedState>,
) -> impl Iterator<Item = (&'a Host, &'a String)> {
    let recorded = shared.into_iter().flat_map(|shared| shared.hosts.iter());
    recorded.filter_map(|(name, access)| {
        let host = cluster.hosts.get(name)?;
        let is_ssh = matches!(host.connection, HostConnection::Ssh { .. });
        (is_ssh && host.address != access.address).then_some((host, &access.address))
    })
}

/// Returns the hosts that are no longer reachable at their recorded address, with that address.
///
/// A host that the inventory merely addresses by another name is not included: its old address works.
pub(super) fn find_lost_addresses(
    cluster: &Cluster,
    facts: &Facts,
    shared: Option<&SharedState>,
) -> BTreeMap<HostName, String> {
    earlier_addresses(cluster, shared)
        .filter(|(host, old)| {
            facts.contains_key(&host.name) && !leads_to(cluster, facts, old, host)
        })
        .map(|(host, old)| (host.name.clone(), old.clone()))
        .collect()
}

/// Whether the other hosts reach `host` by a name or an IP address; true where that is unknown.
fn leads_to(cluster: &Cluster, facts: &Facts, address: &str, host: &Host) -> bool {
    if address.parse::<IpAddr>().is_ok() {
        return has_ip_address(facts, host, address);
    }
    let peers = Electorate::new(cluster, facts, |peer, own| {
        peer.name != host.name && own.looks_up
    });
    !peers.majority.refutes(peers.voters.iter().map(|(_, own)| {
        let found = own.resolves.get(address);
        found.is_some_and(|found| has_ip_address(facts, host, found))
    }))
}

fn has_ip_address(facts: &Facts, host: &Host, address: &str) -> bool {
    // Behind NAT, a host's interfaces never have its address, but the inventory's address may still
    // resolve to it.
    let mut resolved = facts
        .values()
        .filter_map(|facts| facts.resolves.get(&host.address));
    if address == host.address || resolved.any(|found| found == address) {
        return true;
    }

    let own = &facts[&host.name].addresses;
    own.is_empty() || address.parse().ok().is_none_or(|old| own.contains(&old))
}
