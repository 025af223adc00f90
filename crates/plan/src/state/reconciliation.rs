//! Joins what each host says about itself with what the hosts agree on.
//!
//! A host keeps its files, units and footprints. That includes a service which only this host still
//! has, and which a deploy then removes there.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use tracing::debug;

use sdtd_facts::{Facts, HostRecord, ServiceFootprint};
use sdtd_inventory::Cluster;
use sdtd_model::id::{HostName, ServiceName};

use super::data_folders::agree_on_data;
use super::majority::{Electorate, Verdict};
use super::record_vote::{Records, intact_members, service_names};
use super::shared::SharedState;

/// Version 1.0.0 did not tell new hosts of removed services with kept data, but did give them the
/// list of data folders. Such hosts must not outvote those that have the data.
pub(super) fn share_kept_services(cluster: &Cluster, facts: &Facts, records: &mut Records) {
    let voters = intact_members(cluster, facts).voters;
    let ballot = || voters.iter().map(|(host, _)| &records[&host.name]);
    let mut kept: BTreeMap<ServiceName, HostRecord> = BTreeMap::new();
    for record in ballot() {
        for (name, _) in record.services.iter().filter(|(_, own)| own.is_removed) {
            let is_known_to_all = ballot().all(|other| other.versions.contains_key(name.as_str()));
            if !is_known_to_all && !ballot().any(|other| other.has_deployed(name.as_str())) {
                kept.entry(name.clone()).or_insert_with(|| record.clone());
            }
        }
    }
    if kept.is_empty() {
        return;
    }

    let (data, _) = agree_on_data(cluster, facts, None);
    kept.retain(|name, _| data.without_service(name) != data);
    for (name, source) in &kept {
        for record in records.values_mut() {
            if record.versions.contains_key(name.as_str()) {
                continue;
            }
            copy_service_entries(name, source, record);
            let placed = source
                .placement
                .iter()
                .filter(|(id, _)| &id.service == name);
            Arc::make_mut(&mut record.placement).extend(placed.map(|(id, n)| (id.clone(), *n)));
            let footprint = shared_footprint(&source.services[name]);
            record.services.insert(name.clone(), footprint);
        }
    }
}

/// Replaces all that the records say about the whole cluster. A replaced host keeps its record,
/// which shows the instances that it could still start.
pub(super) fn adopt_agreed_state(cluster: &Cluster, agreed: &SharedState, records: &mut Records) {
    for (host, record) in records.iter_mut() {
        if !cluster.replaced.contains_key(host) {
            let own = std::mem::replace(record, agreed.to_record(cluster, host));
            add_own_part(cluster, host, own, agreed, record);
        }
    }
}

fn add_own_part(
    cluster: &Cluster,
    host: &HostName,
    own: HostRecord,
    agreed: &SharedState,
    record: &mut HostRecord,
) {
    if own.placement != agreed.placement || own.versions != agreed.versions {
        debug!(%host, "a host's instances or versions are outvoted");
    }

    for name in service_names(&own.versions) {
        if !agreed.versions.contains_key(name.as_str()) && !cluster.services.contains_key(&name) {
            copy_service_entries(&name, &own, record);
            let placed = own.placement.iter();
            let here = placed.filter(|(id, _)| id.service == name && &id.host == host);
            Arc::make_mut(&mut record.placement).extend(here.map(|(id, n)| (id.clone(), *n)));
        }
    }

    // A host without the footprint of a service that has left has nothing to uninstall.
    for (name, footprint) in &mut record.services {
        footprint.is_removed |= !cluster.services.contains_key(name);
    }
    for (name, mut footprint) in own.services {
        match agreed.services.get(&name) {
            Some(shared) => {
                footprint.needs.clone_from(&shared.needs);
                footprint.roles.clone_from(&shared.roles);
                footprint.external.clone_from(&shared.external);
                // Each host says for itself whether it still has a service that has left.
                if cluster.services.contains_key(&name) {
                    footprint.is_removed = shared.is_removed;
                }
            }
            None => footprint.external.clear(),
        }
        record.services.insert(name, footprint);
    }

    record.format = own.format;
    record.cluster = own.cluster;
    record.host = own.host;
    record.release = own.release;
    record.owns = own.owns;
    record.data = own.data;
    record.units = own.units;
    record.ports = own.ports;
    record.renamed = own.renamed;
}

/// Returns the services that the cluster has although the inventory does not, each with whether most
/// hosts still have it installed.
pub(super) fn agree_on_removed_services(
    members: &Electorate<'_>,
    records: &Records,
) -> BTreeMap<ServiceName, bool> {
    let confirms = |claim: &dyn Fn(&HostRecord) -> bool| {
        members.poll(|host, _| Some(claim(&records[&host.name]))) == Verdict::Agreed(true)
    };
    let names = records
        .values()
        .flat_map(|record| unlisted_names(members.cluster, record));
    let names = BTreeSet::from_iter(names).into_iter();
    let known =
        names.filter(|name| confirms(&|record| record.versions.contains_key(name.as_str())));
    known
        .map(|name| {
            (
                name.clone(),
                confirms(&|record| record.has_deployed(name.as_str())),
            )
        })
        .collect()
}

/// Returns the services that a record has and the inventory does not.
pub(crate) fn unlisted_names(cluster: &Cluster, record: &HostRecord) -> BTreeSet<ServiceName> {
    // The footprint is all that is left of a service whose addition was outvoted.
    let names = record.versions.keys().filter_map(|name| name.parse().ok());
    let names = names.chain(record.services.keys().cloned());
    names
        .filter(|name: &ServiceName| !cluster.services.contains_key(name))
        .collect()
}

/// Returns the footprint of a removed service for a host that has nothing of the service.
pub(crate) fn shared_footprint(footprint: &ServiceFootprint) -> ServiceFootprint {
    ServiceFootprint {
        is_removed: true,
        needs: footprint.needs.clone(),
        roles: footprint.roles.clone(),
        external: footprint.external.clone(),
        ..ServiceFootprint::default()
    }
}

/// Copies the versions and the fixed values of a service from one record into another.
pub(crate) fn copy_service_entries(name: &ServiceName, old: &HostRecord, new: &mut HostRecord) {
    let fixed = old.fixed.iter().filter(|(key, _)| key.service() == name);
    Arc::make_mut(&mut new.fixed).extend(fixed.map(|(key, value)| (key.clone(), value.clone())));
    for (from, to) in [
        (&old.versions, &mut new.versions),
        (&old.finalized, &mut new.finalized),
    ] {
        let version = from.get(name.as_str());
        to.extend(version.map(|version| (name.to_string(), version.clone())));
    }
}
