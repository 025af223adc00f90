//! What the hosts' records say about the whole cluster.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sdtd_facts::{FixedValues, HostAccess, HostRecord, ServiceFootprint};
use sdtd_inventory::Cluster;
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_model::security::SecurityRecord;

use crate::hosts::current_instances::current_instance;

/// The numbers of instances, by instance.
pub(crate) type RecordedPlacement = BTreeMap<InstanceId, Option<u32>>;

/// The entries of the records that concern the whole cluster, as the hosts agree on them.
/// [`HostRecord`] describes each field.
#[derive(Debug, Clone)]
pub struct SharedState {
    /// How each host is reached.
    pub hosts: Arc<BTreeMap<HostName, HostAccess>>,
    /// The version of each service.
    pub versions: BTreeMap<String, String>,
    /// The security phase and the certificate authorities.
    pub security: SecurityRecord,
    /// The topics that the inventory had when they were last deployed.
    pub topics: BTreeSet<String>,
    /// All instances with their numbers.
    pub placement: Arc<RecordedPlacement>,
    pub(crate) numbers: BTreeMap<String, u32>,
    pub(crate) finalized: BTreeMap<String, String>,
    pub(crate) fixed: Arc<FixedValues>,
    pub(crate) prefix: Option<String>,
    pub(crate) is_relocating: bool,
    pub(crate) missed_relocation: BTreeSet<HostName>,
    pub(crate) replaced: BTreeMap<HostName, HostName>,
    /// The part of each service's footprint that is the same on all hosts.
    pub(crate) services: BTreeMap<ServiceName, ServiceFootprint>,
}

impl SharedState {
    /// Whether the cluster has a service, and not only the data that were kept when it was removed.
    pub(crate) fn has_deployed(&self, service: &ServiceName) -> bool {
        let footprint = self.services.get(service);
        self.versions.contains_key(service.as_str()) && footprint.is_none_or(|one| !one.is_removed)
    }

    /// Returns the record of a host that has nothing of its own.
    pub(crate) fn to_record(&self, cluster: &Cluster, host: &HostName) -> HostRecord {
        HostRecord {
            placement: Arc::clone(&self.placement),
            numbers: self.numbers.clone(),
            versions: self.versions.clone(),
            finalized: self.finalized.clone(),
            fixed: Arc::clone(&self.fixed),
            security: self.security.clone(),
            prefix: self.prefix.clone(),
            hosts: Arc::clone(&self.hosts),
            is_relocating: self.is_relocating,
            missed_relocation: self.missed_relocation.clone(),
            replaced: self.replaced.clone(),
            renamed: cluster.renamed.clone(),
            topics: self.topics.clone(),
            services: self.services.clone(),
            ..HostRecord::empty(cluster.name.as_str(), host)
        }
    }
}

/// Returns recorded instances with their present hosts.
pub(crate) fn current_placement(
    cluster: &Cluster,
    recorded: &RecordedPlacement,
) -> RecordedPlacement {
    let all = recorded.iter();
    all.map(|(id, number)| (current_instance(cluster, id), *number))
        .collect()
}
