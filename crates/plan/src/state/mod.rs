//! The cluster's state: what its hosts agree on.
//!
//! Each host keeps a copy of the state, in its record and in the files of `files.rs`. A copy is only
//! a claim. [`agree`] makes one [`ClusterState`] of them, by the rules of `majority.rs`, which no
//! code outside this folder can use. It changes no facts, and the planner calls it again for the
//! facts that it predicts.

pub(crate) mod addresses;
pub(crate) mod backups;
mod data_folders;
pub(crate) mod files;
pub(crate) mod last_deploy;
mod majority;
pub(crate) mod moves;
pub(crate) mod previous;
pub(crate) mod reconciliation;
mod record_vote;
pub(crate) mod renames;
pub(crate) mod restores;
pub(crate) mod secrets;
pub(crate) mod shared;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use sdtd_catalog::Catalog;
use sdtd_facts::{Facts, FixedKey, HostRecord};
use sdtd_inventory::Cluster;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_model::security::SecurityRecord;
use sdtd_plan_model::RoleRef;

use crate::desired::initialized_data::InitializedData;
use crate::hosts::names::KnownAddresses;

use majority::{Electorate, Majority};
pub use record_vote::Dispute;
use shared::SharedState;

/// The state of a cluster that no host has.
pub(crate) static NOT_DEPLOYED: LazyLock<ClusterState> = LazyLock::new(ClusterState::default);

/// What the hosts agree on. The default is the state before the first deploy.
#[derive(Debug, Clone, Default)]
pub struct ClusterState {
    /// What the records say about the whole cluster; `None` before the first deploy.
    pub shared: Option<SharedState>,
    /// The entries of the records on which no majority agrees.
    pub disputes: Vec<Dispute>,
    /// The responding hosts of the inventory that have a record, sorted by name.
    pub members: Vec<HostName>,
    /// The values of secret settings.
    pub secrets: secrets::AgreedSecrets,
    /// The data moves that an interrupted run has begun.
    pub moves: BTreeMap<RoleRef, moves::InterruptedMoves>,
    /// The restores into services of the inventory that have not ended.
    pub restores: restores::UnfinishedRestores,
    /// The last backup, and the schedule.
    pub backups: backups::HostBackupRecords,
    /// Who deployed last; `None` if only a release that did not record that has.
    pub last_deploy: Option<last_deploy::LastDeploy>,
    /// Each host's record, with the agreed state in the place of its claims (`reconciliation.rs`).
    pub(crate) records: BTreeMap<HostName, HostRecord>,
    /// The version of each service, unless hosts name different ones and none has a majority.
    pub(crate) undisputed_versions: BTreeMap<String, String>,
    /// The hosts that have new names in the inventory, by their old names.
    pub(crate) renamed: BTreeMap<HostName, HostName>,
    /// The data folders that have held data, under the present names of their hosts.
    pub(crate) data_folders: InitializedData,
    /// The instances that have had data, under the names that the lists have for their hosts.
    pub(crate) instances_with_data: BTreeSet<InstanceId>,
    /// The services that the last change added, each with the hash of the state it led to.
    pub(crate) added_services: BTreeMap<ServiceName, String>,
    /// The services that have left the inventory, each with whether it is still installed.
    pub(crate) removed_services: BTreeMap<ServiceName, bool>,
    /// The addresses behind the hosts' names.
    pub addresses: KnownAddresses,
    /// The hosts that are no longer reachable at their recorded address, with that address.
    pub(crate) lost_addresses: BTreeMap<HostName, String>,
    /// The names whose addresses the hosts keep.
    pub(crate) kept_names: BTreeSet<String>,
    /// The rule for a vote of the `members`.
    majority: Majority,
}

/// Returns the state that the hosts agree on.
#[must_use]
pub fn agree(cluster: &Cluster, catalog: &Catalog, facts: &Facts) -> ClusterState {
    let members = Electorate::of_members(cluster, facts);
    let mut records = read_claims(facts);
    let renamed = renames::find_renamed_hosts(&members, &records);
    renames::apply_new_names(cluster, &mut records);
    let undisputed_versions = record_vote::find_undisputed_versions(&members, &records);

    reconciliation::share_kept_services(cluster, facts, &mut records);
    let (shared, disputes) = record_vote::vote_on_records(cluster, catalog, facts, &records);
    if let Some(shared) = &shared {
        reconciliation::adopt_agreed_state(cluster, shared, &mut records);
    }

    let (data_folders, instances_with_data) =
        data_folders::agree_on_data(cluster, facts, shared.as_ref());
    ClusterState {
        disputes,
        members: members.names(),
        secrets: secrets::agree_on_secrets(cluster, facts, shared.as_ref()),
        moves: moves::agree_on_moves(&members),
        restores: restores::agree_on_restores(&members),
        backups: backups::agree_on_backups(&members),
        last_deploy: last_deploy::agree_on_last_deploy(&members),
        undisputed_versions,
        renamed,
        data_folders,
        instances_with_data,
        added_services: previous::agree_on_additions(&members),
        removed_services: reconciliation::agree_on_removed_services(&members, &records),
        addresses: addresses::agree_on_addresses(cluster, catalog, facts),
        lost_addresses: addresses::find_lost_addresses(cluster, facts, shared.as_ref()),
        kept_names: addresses::agree_on_kept_names(&members),
        majority: members.majority,
        shared,
        records,
    }
}

#[expect(clippy::disallowed_methods, reason = "this is the vote")]
fn read_claims(facts: &Facts) -> BTreeMap<HostName, HostRecord> {
    let claims = facts
        .iter()
        .filter_map(|(name, own)| Some((name, own.record.as_ref()?)));
    claims
        .map(|(name, claim)| (name.clone(), claim.for_the_vote().clone()))
        .collect()
}

impl ClusterState {
    /// Whether the cluster has a service, and not only its kept data.
    #[must_use]
    pub fn has_service(&self, service: &ServiceName) -> bool {
        self.shared
            .as_ref()
            .is_some_and(|shared| shared.has_deployed(service))
    }

    /// Returns the version of a service, also of one of which only the data are kept.
    #[must_use]
    pub fn version_of(&self, service: &ServiceName) -> Option<&String> {
        self.shared.as_ref()?.versions.get(service.as_str())
    }

    /// Returns the recorded state of security; `None` before the first deploy.
    #[must_use]
    pub fn security(&self) -> Option<&SecurityRecord> {
        Some(&self.shared.as_ref()?.security)
    }

    /// Returns a value that can't change after the first deploy.
    pub(crate) fn fixed_value(&self, key: &FixedKey) -> Option<&String> {
        self.shared.as_ref()?.fixed.get(key)
    }

    /// Whether the state stays as it is if the members that `is_changed` selects get another one.
    pub(crate) fn outlasts_change_of(&self, is_changed: impl Fn(&HostName) -> bool) -> bool {
        self.majority.refutes(self.members.iter().map(is_changed))
    }

    /// Warns if new hosts get the cluster's state from a minority. A cluster that grows looks the
    /// same as a host that has made up a cluster, so only the user can tell.
    pub(crate) fn minority_warning(&self) -> Option<Problem> {
        if self.members.is_empty() || self.members.len() * 2 >= self.majority.present {
            return None;
        }

        let names = Vec::from_iter(self.members.iter().map(HostName::as_str)).join(", ");
        let cause = format!(
            "most hosts are new to this cluster, and get its versions, IDs and passwords from {names}"
        );
        let help = format!("if you did not deploy it to {names} before, run `sdtd destroy` first");
        Some(Problem::new(ErrorCode::NoMajority, cause).with_help(help))
    }
}
