//! Hosts that have a new name in the inventory.
//!
//! A host's own record holds its previous name. If the inventory no longer has that name, no other
//! host's record claims it, and most records know that name but not the new one, the host was
//! renamed. Everything that is recorded under the old
//! name is then read under the new one, and the next deploy records the rename. Data, numbers and
//! addresses are kept.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tracing::debug;

use sdtd_facts::{FixedKey, HostRecord};
use sdtd_inventory::{Cluster, Host, HostConnection};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId};

use super::majority::Electorate;
use super::record_vote::Records;

/// Returns the hosts that were renamed in the inventory, now or earlier, as a map from old name to
/// new name. If two hosts have the same record, one is a copy: neither counts as renamed.
pub(super) fn find_renamed_hosts(
    members: &Electorate<'_>,
    records: &Records,
) -> BTreeMap<HostName, HostName> {
    let cluster = members.cluster;
    let is_believed = |claim: &dyn Fn(&HostRecord) -> bool| {
        let verdict = members.poll(|host, _| Some(claim(&records[&host.name])));
        verdict.uncontested() == Some(true)
    };

    let mut found = BTreeMap::new();
    let mut copied = BTreeSet::new();
    for (name, record) in own_records(cluster, records) {
        // An interrupted run may have written the new name to this host only.
        let earlier = record.renamed.iter().filter(|(_, new)| *new == name);
        for old in earlier.map(|(old, _)| old).chain([&record.host]) {
            let supports = |other: &HostRecord| {
                other.renamed.get(old) == Some(name)
                    || (knows_host(other, old) && !knows_host(other, name))
            };
            if old == name || cluster.is_listed(old) || !is_believed(&supports) {
                continue;
            }
            let other = found.insert(old.clone(), name.clone());
            if other.is_some_and(|other| &other != name) {
                copied.insert(old.clone());
            }
        }
    }
    found.retain(|old, _| !copied.contains(old));

    // Hosts that were unreachable during an earlier renaming still know only the old names. So the
    // renamings that other records have count too.
    let own = own_records(cluster, records);
    let recorded: BTreeSet<_> = own.flat_map(|(_, record)| &record.renamed).collect();
    let latest = |name: &HostName| found.get(name).unwrap_or(name).clone();
    let mut renamed = BTreeMap::new();
    for (old, new) in recorded {
        let new = latest(new);
        let supports =
            |other: &HostRecord| other.renamed.get(old).is_some_and(|n| latest(n) == new);
        if !cluster.is_listed(old) && cluster.is_listed(&new) && is_believed(&supports) {
            renamed.insert(old.clone(), new);
        }
    }
    for (old, new) in found {
        renamed.entry(old).or_insert(new);
    }
    renamed
}

/// Replaces the old names of the cluster's renamed hosts in all records.
pub(super) fn apply_new_names(cluster: &Cluster, records: &mut Records) {
    let renamed = &cluster.renamed;
    if renamed.is_empty() {
        return;
    }

    debug!(?renamed, "reading the records under the new names of hosts");
    for record in records.values_mut() {
        rename_in_record(record, renamed);
    }
}

/// Returns an instance with the new name of its host, if that was renamed.
#[must_use]
pub(crate) fn under_new_name(
    renamed: &BTreeMap<HostName, HostName>,
    id: &InstanceId,
) -> InstanceId {
    let host = renamed.get(&id.host).unwrap_or(&id.host).clone();
    InstanceId { host, ..id.clone() }
}

/// Returns a notice for each renamed host whose own record does not list the renaming yet.
#[must_use]
pub(crate) fn describe_renamed_hosts(cluster: &Cluster, records: &Records) -> Vec<Problem> {
    let is_written = |old: &HostName, new: &HostName| {
        let record = records.get(new);
        record.is_some_and(|record| record.renamed.contains_key(old))
    };
    let fresh = cluster.renamed.iter();
    let fresh = fresh.filter(|(old, new)| !is_written(old, new));
    let rename_note = |(old, new): (&HostName, &HostName)| {
        Problem::new(ErrorCode::HostRenamed, format!("{old} is now called {new}")).with_help(
            "you don't need to do anything: its instances keep their data and their numbers",
        )
    };
    fresh.map(rename_note).collect()
}

/// Refuses hosts that have the record of another host: addresses were mixed up, or a disk was
/// copied.
#[must_use]
pub(crate) fn mistaken_name_refusals(cluster: &Cluster, records: &Records) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (name, record) in own_records(cluster, records) {
        let old = &record.host;
        if old == name || cluster.renamed.contains_key(old) {
            continue;
        }

        let cause = if cluster.is_listed(old) {
            format!(
                "the record on {name} says that it is {old}, and the inventory has {old} at another address"
            )
        } else if own_records(cluster, records)
            .all(|(other, own)| other == name || &own.host != old)
        {
            format!(
                "the record on {name} says that it is {old}, which the other hosts do not confirm"
            )
        } else {
            format!(
                "the record on {name} says that it is {old}, and so does the record on another host"
            )
        };
        let help = format!(
            "if their addresses were mixed up, correct them; if the disk of {name} is a copy of \
             {old}'s, remove /var/lib/sdtd and the copied data from {name} first"
        );
        problems.push(Problem::new(ErrorCode::HostMixedUp, cause).with_help(help));
    }
    problems
}

/// Returns the root folder of a local host; `None` for an SSH host, or if it has none.
/// A host with a new name could continue in it.
#[must_use]
pub(crate) fn local_folder(host: &Host) -> Option<String> {
    match &host.connection {
        HostConnection::Local { root: Some(root) } => Some(root.display().to_string()),
        _ => None,
    }
}

/// Returns the records that the inventory's hosts keep of themselves, for this cluster.
fn own_records<'a>(
    cluster: &'a Cluster,
    records: &'a Records,
) -> impl Iterator<Item = (&'a HostName, &'a HostRecord)> {
    let hosts = cluster.listed_hosts().map(|(name, _)| name);
    let records = hosts.filter_map(|name| Some((name, records.get(name)?)));
    records.filter(|(_, record)| record.cluster == cluster.name.as_str())
}

fn knows_host(record: &HostRecord, host: &HostName) -> bool {
    record.hosts.contains_key(host) || has_instances(record, host)
}

fn has_instances(record: &HostRecord, host: &HostName) -> bool {
    record.placement.keys().any(|id| &id.host == host)
}

/// Replaces the old names of hosts everywhere in a record.
fn rename_in_record(record: &mut HostRecord, renamed: &BTreeMap<HostName, HostName>) {
    let new_name = |host: &HostName| renamed.get(host).unwrap_or(host).clone();
    record.host = new_name(&record.host);

    let placement = record.placement.iter();
    let placement = placement.map(|(id, number)| (under_new_name(renamed, id), *number));
    record.placement = Arc::new(placement.collect());

    let hosts = record.hosts.iter();
    record.hosts = Arc::new(
        hosts
            .map(|(h, reach)| (new_name(h), reach.clone()))
            .collect(),
    );

    let replaced = std::mem::take(&mut record.replaced).into_iter();
    record.replaced = replaced.map(|(old, by)| (old, new_name(&by))).collect();

    record.missed_relocation = record.missed_relocation.iter().map(new_name).collect();

    let fixed = record.fixed.iter().map(|(key, value)| {
        let mut key = key.clone();
        if let FixedKey::Address(id, _) | FixedKey::FirstFolder(id) = &mut key {
            id.host = new_name(&id.host);
        }
        (key, value.clone())
    });
    record.fixed = Arc::new(fixed.collect());
}

#[cfg(test)]
mod tests {
    use super::*;
    use sdtd_catalog::Catalog;
    use sdtd_facts::{Facts, HostAccess, HostFacts};
    use sdtd_model::id::CpuArchitecture;

    fn name(text: &str) -> HostName {
        text.parse().unwrap()
    }

    /// Builds a cluster from pairs of a host's name in the inventory and its name in its own
    /// record. All records list the hosts `a` and `b`.
    fn world(hosts: &[(&str, &str)]) -> (Cluster, Facts) {
        let host = |text: &str| Host {
            name: name(text),
            address: text.to_owned(),
            outside: None,
            connection: HostConnection::default_ssh(),
            rack: None,
            memory_mb: None,
            leaving: false,
        };
        let cluster = Cluster {
            security: sdtd_inventory::ClusterSecurity::default(),
            name: "c".parse().unwrap(),
            prefix: None,
            hosts: hosts.iter().map(|(n, _)| (name(n), host(n))).collect(),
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
        };
        let known = ["a", "b"].map(|text| (name(text), HostAccess::default()));
        let placement = [("db.node@a", 1), ("db.node@b", 2)];
        let placement = placement.map(|(id, n)| (id.parse().unwrap(), Some(n)));
        let facts = hosts.iter().map(|(own, recorded)| {
            let mut facts = HostFacts::bare(own, CpuArchitecture::Aarch64, 1024);
            let fixed = [("db.node@b port", "b:1"), ("db.mode", "x")];
            let fixed =
                fixed.map(|(key, value)| (key.to_owned().try_into().unwrap(), value.to_owned()));
            let mut record = HostRecord {
                placement: Arc::new(BTreeMap::from(placement.clone())),
                fixed: Arc::new(fixed.into()),
                hosts: Arc::new(BTreeMap::from(known.clone())),
                ..HostRecord::empty("c", &name(recorded))
            };
            if *recorded == "node2" {
                record.renamed.insert(name("b"), name("node2"));
            }
            facts.record = Some(record.into());
            (name(own), facts)
        });
        (cluster, facts.collect())
    }

    /// Returns the cluster with its new names, and the records as they are read then.
    fn observe(hosts: &[(&str, &str)]) -> (Cluster, Records) {
        let (mut cluster, facts) = world(hosts);
        let catalog = Catalog::default();
        cluster.renamed = crate::agree(&cluster, &catalog, &facts).renamed;
        let records = crate::agree(&cluster, &catalog, &facts).records;
        (cluster, records)
    }

    fn renamed(hosts: &[(&str, &str)]) -> String {
        let found = observe(hosts).0.renamed;
        let found: Vec<String> = found
            .iter()
            .map(|(old, new)| format!("{old}>{new}"))
            .collect();
        found.join(" ")
    }

    #[test]
    fn host_is_renamed_if_old_name_left_inventory() {
        assert_eq!(renamed(&[("a", "a"), ("b", "b")]), "");
        assert_eq!(renamed(&[("a", "a"), ("node2", "b")]), "b>node2");
        assert_eq!(
            renamed(&[("node1", "a"), ("node2", "b")]),
            "a>node1 b>node2"
        );
        assert_eq!(
            renamed(&[("a", "a"), ("b", "b"), ("copy", "b")]),
            "",
            "a copied card"
        );
        assert_eq!(
            renamed(&[("a", "a"), ("c1", "b"), ("c2", "b")]),
            "",
            "two copies"
        );
        assert_eq!(renamed(&[("a", "b")]), "", "`a` was another host");
    }

    #[test]
    fn records_are_read_under_the_new_names() {
        let (cluster, records) = observe(&[("a", "a"), ("node2", "b")]);
        for record in records.values() {
            let placed: Vec<String> = record.placement.keys().map(ToString::to_string).collect();
            assert_eq!(placed, ["db.node@a", "db.node@node2"]);
            assert!(
                record.hosts.contains_key(&name("node2")) && !record.hosts.contains_key(&name("b"))
            );
            let fixed: Vec<String> = record.fixed.keys().map(ToString::to_string).collect();
            assert_eq!(fixed, ["db.mode", "db.node@node2 port"]);
        }
        assert_eq!(records[&name("node2")].host, name("node2"));
        assert!(
            describe_renamed_hosts(&cluster, &records)[0]
                .cause
                .contains("b is now called node2")
        );
        assert!(mistaken_name_refusals(&cluster, &records).is_empty());
    }

    #[test]
    fn rename_applies_to_record_of_host_that_was_unreachable() {
        let (cluster, records) = observe(&[("a", "a"), ("node2", "node2")]);
        assert_eq!(
            cluster.renamed,
            BTreeMap::from([(name("b"), name("node2"))])
        );
        let record = &records[&name("a")];
        assert!(has_instances(record, &name("node2")) && !has_instances(record, &name("b")));
        assert!(
            describe_renamed_hosts(&cluster, &records).is_empty(),
            "the rename was already reported"
        );
    }

    #[test]
    fn a_copied_or_exchanged_host_is_refused() {
        for hosts in [
            &[("a", "a"), ("b", "b"), ("copy", "b")][..],
            &[("a", "b"), ("b", "a")],
            &[("a", "a"), ("c1", "b"), ("c2", "b")],
        ] {
            let (cluster, records) = observe(hosts);
            assert!(
                !mistaken_name_refusals(&cluster, &records).is_empty(),
                "{hosts:?}"
            );
        }
    }
}
