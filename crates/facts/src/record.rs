//! The record that each host keeps, as `record.json` in `/var/lib/sdtd/CLUSTER/`.
//!
//! It has the cluster's instances with their IDs, the versions, the generated values, and how to
//! reach the other hosts. IDs and generated values never change.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use serde::{Deserialize, Serialize};

use sdtd_model::OutsideAddress;
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_model::security::SecurityRecord;
use sdtd_model::syntax::AccountName;

use super::fixed_key::{FixedValues, serialize_fixed_values};
use super::footprint::ServiceFootprint;

/// The format of `record.json`: a record with a newer one is refused.
pub const RECORD_FORMAT: u32 = 3;

/// The contents of a host's `record.json`. All records together describe the present cluster.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostRecord {
    /// The version of the format of `record.json` ([`RECORD_FORMAT`]).
    pub format: u32,
    /// The cluster's name.
    pub cluster: String,
    /// The inventory's name for the host that stores this record.
    pub host: HostName,
    /// All instances of the cluster with their numbers; the same on every host.
    pub placement: Arc<BTreeMap<InstanceId, Option<u32>>>,
    /// The highest instance number ever assigned, by `<service>.<role>`: numbers are never reused.
    pub numbers: BTreeMap<String, u32>,
    /// The version of each service.
    pub versions: BTreeMap<String, String>,
    /// The host's release of Linux, which decides the versions of its distribution's packages.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub release: String,
    /// The last finalized version of each service whose present version is not finalized yet.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub finalized: BTreeMap<String, String>,
    /// Values that can't change after the first deploy.
    #[serde(default, serialize_with = "serialize_fixed_values")]
    pub fixed: Arc<FixedValues>,
    /// The security phase and the certificate authorities.
    #[serde(default, skip_serializing_if = "SecurityRecord::is_plain")]
    pub security: SecurityRecord,
    /// The files that sdtd wrote for instances on this host.
    pub owns: BTreeSet<String>,
    /// The folders on this host that hold users' data.
    #[serde(default)]
    pub data: BTreeSet<String>,
    /// The units of the cluster on this host.
    pub units: BTreeSet<String>,
    /// The ports of this host's instances. Other clusters must not use them, even while nothing
    /// listens there.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub ports: BTreeSet<u16>,
    /// The prefix of the cluster's folder, link and unit names, if it shares hosts with others.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// How each host of the cluster is reached, so that a host can be cleaned after the inventory
    /// drops it.
    #[serde(default)]
    pub hosts: Arc<BTreeMap<HostName, HostAccess>>,
    /// Whether a run has begun to give the cluster new addresses, and has not finished. The
    /// services' data may then contain old or new addresses.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_relocating: bool,
    /// The hosts that were off when the cluster got new addresses. Their data have the old ones.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub missed_relocation: BTreeSet<HostName>,
    /// Replaced hosts with their replacements, until the old host is known to be clean.
    /// If the old host comes back, it must not run the instances of its replacement.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub replaced: BTreeMap<HostName, HostName>,
    /// The new names of renamed hosts, by old name. Hosts that were unreachable at that time still
    /// use the old ones.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub renamed: BTreeMap<HostName, HostName>,
    /// The topics of the inventory, so that a plan can report a topic that was removed from it.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub topics: BTreeSet<String>,
    /// What each service occupies on this host.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub services: BTreeMap<ServiceName, ServiceFootprint>,
}

impl HostRecord {
    /// Creates the record of a host in a cluster without services.
    #[must_use]
    pub fn empty(cluster: &str, host: &HostName) -> Self {
        Self {
            format: RECORD_FORMAT,
            cluster: cluster.to_owned(),
            host: host.clone(),
            placement: Arc::default(),
            numbers: BTreeMap::new(),
            versions: BTreeMap::new(),
            release: String::new(),
            finalized: BTreeMap::new(),
            fixed: Arc::default(),
            security: SecurityRecord::default(),
            owns: BTreeSet::new(),
            data: BTreeSet::new(),
            units: BTreeSet::new(),
            ports: BTreeSet::new(),
            prefix: None,
            hosts: Arc::default(),
            is_relocating: false,
            missed_relocation: BTreeSet::new(),
            replaced: BTreeMap::new(),
            renamed: BTreeMap::new(),
            topics: BTreeSet::new(),
            services: BTreeMap::new(),
        }
    }

    /// Whether the record has a service, and not only the data that were kept when it was removed.
    #[must_use]
    pub fn has_deployed(&self, service: &str) -> bool {
        let footprint = self.services.get(service);
        self.versions.contains_key(service)
            && footprint.is_none_or(|footprint| !footprint.is_removed)
    }
}

/// A record as one host reports it. What it says about the host itself can be read. What it says
/// about the cluster is only that host's vote: the planner's `ClusterState` has the result.
///
/// ```compile_fail
/// fn count_instances(claim: &sdtd_facts::RecordClaim) -> usize {
///     claim.placement.len()
/// }
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RecordClaim(HostRecord);

impl From<HostRecord> for RecordClaim {
    fn from(record: HostRecord) -> Self {
        Self(record)
    }
}

impl RecordClaim {
    /// Returns the whole record. `clippy.toml` lets only the vote call this.
    #[must_use]
    pub fn for_the_vote(&self) -> &HostRecord {
        &self.0
    }

    /// Whether the host takes itself for this host of this cluster.
    #[must_use]
    pub fn is_of(&self, cluster: &str, host: &HostName) -> bool {
        self.0.cluster == cluster && self.0.host == *host
    }

    /// Returns the host's release of Linux at the last deploy; empty if it is unknown.
    #[must_use]
    pub fn release(&self) -> &str {
        &self.0.release
    }

    /// Returns the files that sdtd wrote for the host's instances.
    #[must_use]
    pub fn files(&self) -> &BTreeSet<String> {
        &self.0.owns
    }

    /// Returns the host's folders with users' data.
    #[must_use]
    pub fn data(&self) -> &BTreeSet<String> {
        &self.0.data
    }

    /// Returns the cluster's units on the host.
    #[must_use]
    pub fn units(&self) -> &BTreeSet<String> {
        &self.0.units
    }

    /// Returns the ports of the host's instances.
    #[must_use]
    pub fn ports(&self) -> &BTreeSet<u16> {
        &self.0.ports
    }

    /// Returns the services whose packages the host may have, each with whether it is installed there.
    pub fn services(&self) -> impl Iterator<Item = (&str, bool)> {
        let names = self.0.versions.keys();
        names.map(|name| (name.as_str(), self.0.has_deployed(name)))
    }
}

/// How a host of the cluster is reached, with its rack and memory. Settings of an operator's
/// machine are left out.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct HostAccess {
    /// The address for other hosts and for clients.
    pub address: String,
    /// The address for clients outside the cluster's network.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outside: Option<OutsideAddress>,
    /// The login name, if the inventory sets one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub user: Option<AccountName>,
    /// The SSH port, if the inventory sets one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
    /// The root folder of a local host; `None` for a host behind SSH.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub root: Option<String>,
    /// The host's rack.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rack: Option<String>,
    /// The usable memory in MiB, if the inventory sets it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_mb: Option<u64>,
}
