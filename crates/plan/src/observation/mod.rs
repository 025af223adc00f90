//! Decides what the hosts are asked, and completes the cluster from their answers.
//!
//! The caller executes each [`HostQuery`], and passes the answers back. The usual cluster takes
//! only the first query. The hosts' records can make more necessary, in this order, since each
//! round needs the cluster as the rounds before it have left it:
//!
//! 1. The inventory's hosts report their facts.
//! 2. The versions that the inventory leaves open are chosen. If those have other files than the
//!    defaults, the hosts are asked again.
//! 3. The old addresses of renamed hosts are asked (`renamed_hosts.rs`).
//! 4. Renamed and replaced hosts are taken from the state, and damaged records are rebuilt. Hosts that only the records list are connected
//!    (`leaving_hosts.rs`).
//! 5. Those hosts report their facts.
//! 6. The recorded state of security is adopted. If a setting is migrating, or files, services or
//!    DNS names have left the inventory, the hosts are asked again.

mod dropped_folders;
mod leaving_hosts;
mod renamed_hosts;

use std::collections::BTreeMap;
use std::mem;

use tracing::debug;

use sdtd_catalog::Catalog;
use sdtd_facts::{Facts, FactsRequest};
use sdtd_inventory::{Cluster, Host};
use sdtd_model::id::HostName;

use crate::host_releases::choose_versions;
use crate::input::PlanInput;
use crate::operations::facts_requests::facts_requests;
use crate::records::damaged_files::rebuild_damaged_records;
use crate::records::obsolete_files::unqueried_config_files;
use crate::records::ownership::derive_missing_ledgers;
use crate::records::removed_services::removal_facts_requests;
use crate::state::{ClusterState, agree};
use crate::transitions::host_replacement::add_recorded_replacements;
use crate::transitions::migrations::clusters_to_ask_about;
use crate::transitions::relocation::earlier_names;

/// The files, units and so on that each host is asked about.
type FactsRequests = BTreeMap<HostName, FactsRequest>;

/// The I/O that an [`Observation`] needs next.
pub enum HostQuery {
    /// Collect the facts of the inventory's hosts.
    Listed(FactsRequests),
    /// Collect the facts of these hosts of the inventory again.
    Repeat(FactsRequests),
    /// Collect facts at the old addresses of renamed hosts, over connections that no plan may use.
    OldAddresses(Vec<(Host, FactsRequest)>),
    /// Connect to hosts that have left the inventory. The answer has no facts.
    Connect(Vec<Host>),
    /// Collect the facts of the hosts that [`Self::Connect`] has reached.
    Leaving(FactsRequests),
}

/// The rounds that the module's documentation lists.
#[derive(Clone, Copy)]
enum Round {
    Listed,
    Versions,
    OldAddresses,
    Connect,
    Leaving,
    Transitions,
}

impl Round {
    fn next(self) -> Option<Self> {
        match self {
            Self::Listed => Some(Self::Versions),
            Self::Versions => Some(Self::OldAddresses),
            Self::OldAddresses => Some(Self::Connect),
            Self::Connect => Some(Self::Leaving),
            Self::Leaving => Some(Self::Transitions),
            Self::Transitions => None,
        }
    }
}

/// An observation of the hosts that is under way.
pub struct Observation<'a> {
    catalog: &'a Catalog,
    cluster: Cluster,
    facts: Facts,
    /// The round that has begun last; `None` before the first.
    round: Option<Round>,
    /// The requests of the first round.
    first_requests: FactsRequests,
    /// The new names of renamed hosts, by their old names.
    new_names: BTreeMap<HostName, HostName>,
    /// The hosts that only the records list.
    leaving: Vec<Host>,
    /// What the hosts agree on, for the cluster and the facts as they are.
    state: ClusterState,
}

impl<'a> Observation<'a> {
    /// Begins to observe the cluster of an inventory.
    #[must_use]
    pub fn new(cluster: Cluster, catalog: &'a Catalog) -> Self {
        Self {
            catalog,
            cluster,
            facts: Facts::new(),
            round: None,
            first_requests: FactsRequests::new(),
            new_names: BTreeMap::new(),
            leaving: Vec::new(),
            state: ClusterState::default(),
        }
    }

    /// Returns the next query, whose result goes to [`Self::add_answers`]; `None` at the end.
    pub fn next_query(&mut self) -> Option<HostQuery> {
        loop {
            let round = self.round.map_or(Some(Round::Listed), Round::next)?;
            self.round = Some(round);
            let query = match round {
                Round::Listed => Some(self.query_listed_hosts()),
                Round::Versions => self.query_chosen_versions(),
                Round::OldAddresses => self.query_old_addresses(),
                Round::Connect => self.query_connections(),
                Round::Leaving => self.query_leaving_hosts(),
                Round::Transitions => self.query_transitions(),
            };
            if query.is_some() {
                return query;
            }
        }
    }

    /// Takes the result of the last query: the facts of the hosts that responded, and the names of
    /// the hosts that failed.
    pub fn add_answers(&mut self, answers: Facts, failed: &[HostName]) {
        match self.round {
            None | Some(Round::Listed | Round::Versions) => {
                self.facts = answers;
                self.vote();
            }
            Some(Round::Transitions) => {
                self.facts = answers;
                self.vote();
                self.rebuild_records();
            }
            Some(Round::OldAddresses) => {
                renamed_hosts::drop_copies(
                    &self.cluster,
                    &mut self.new_names,
                    &self.facts,
                    &answers,
                );
            }
            Some(Round::Connect) => self.leaving.retain(|host| !failed.contains(&host.name)),
            Some(Round::Leaving) => {
                self.keep_leaving_members(answers, failed);
                self.vote();
                self.rebuild_records();
            }
        }
    }

    /// Returns the cluster, completed from the records, the facts of the hosts that responded, and
    /// what they agree on.
    #[must_use]
    pub fn finish(mut self) -> (Cluster, Facts, ClusterState) {
        derive_missing_ledgers(&self.cluster, self.catalog, &self.state, &mut self.facts);
        (self.cluster, self.facts, self.state)
    }

    /// It must follow each change of the facts, and of the cluster's hosts and versions.
    fn vote(&mut self) {
        self.state = agree(&self.cluster, self.catalog, &self.facts);
    }

    fn rebuild_records(&mut self) {
        if rebuild_damaged_records(&self.cluster, self.catalog, &self.state, &mut self.facts) {
            self.vote();
        }
    }

    fn input(&self) -> PlanInput<'_> {
        PlanInput::new(&self.cluster, self.catalog, &self.facts, &self.state)
    }

    fn query_listed_hosts(&mut self) -> HostQuery {
        self.first_requests = facts_requests(&self.cluster, self.catalog);
        HostQuery::Listed(self.first_requests.clone())
    }

    fn query_chosen_versions(&mut self) -> Option<HostQuery> {
        if !choose_versions(&mut self.cluster, self.catalog, &self.facts, &self.state) {
            return None;
        }
        self.vote();

        let needed = facts_requests(&self.cluster, self.catalog);
        let mut all = self.first_requests.clone();
        merge_requests(&mut all, needed.clone());
        if all == self.first_requests {
            return None;
        }
        debug!("asking the hosts again: their versions have other files than the defaults");
        Some(HostQuery::Repeat(needed))
    }

    fn query_old_addresses(&mut self) -> Option<HostQuery> {
        self.new_names.clone_from(&self.state.renamed);
        let requests = renamed_hosts::old_address_requests(self.input());
        (!requests.is_empty()).then_some(HostQuery::OldAddresses(requests))
    }

    fn query_connections(&mut self) -> Option<HostQuery> {
        if !self.new_names.is_empty() {
            self.cluster.renamed.append(&mut self.new_names);
            self.vote();
        }
        if self
            .state
            .shared
            .as_ref()
            .is_some_and(|shared| !shared.replaced.is_empty())
        {
            add_recorded_replacements(&mut self.cluster, self.catalog, &self.facts, &self.state);
            self.vote();
        }
        self.rebuild_records();

        self.leaving = leaving_hosts::hosts_only_in_records(&self.cluster, &self.state);
        (!self.leaving.is_empty()).then(|| HostQuery::Connect(self.leaving.clone()))
    }

    fn query_leaving_hosts(&mut self) -> Option<HostQuery> {
        if self.leaving.is_empty() {
            return None;
        }

        // A host's facts request is derived from the cluster, so add the host to the cluster first.
        for host in &self.leaving {
            self.cluster.hosts.insert(host.name.clone(), host.clone());
        }
        let mut requests = facts_requests(&self.cluster, self.catalog);
        requests.retain(|name, _| self.leaving.iter().any(|host| &host.name == name));
        Some(HostQuery::Leaving(requests))
    }

    /// Keeps those of the leaving hosts that still belong to the cluster.
    fn keep_leaving_members(&mut self, mut answers: Facts, failed: &[HostName]) {
        for Host { name, .. } in mem::take(&mut self.leaving) {
            if let Some(facts) = answers.remove(&name)
                && leaving_hosts::is_member(&self.cluster, &name, &facts)
            {
                self.facts.insert(name, facts);
                continue;
            }

            // The host is unreachable, was reinstalled, or is another machine by now.
            let is_lost = failed.contains(&name);
            debug!(host = %name, is_lost, "leaving out a host that only the records list");
            self.cluster.hosts.shift_remove(&name);
            if let Some(replacement) = self.cluster.replaced.get_mut(&name) {
                replacement.gone = !is_lost;
            }
        }
    }

    fn query_transitions(&mut self) -> Option<HostQuery> {
        if let Some(record) = self.state.security() {
            self.cluster.security.state = record.common_state().clone();
        }

        let requests = transition_requests(self.input(), &self.first_requests)?;
        debug!("asking the hosts again: a setting migrates, or something has left the inventory");
        Some(HostQuery::Repeat(requests))
    }
}

/// Returns new requests if the hosts may have things that the inventory does not describe: the
/// files of a migration's intermediate values, and files, data folders, units and DNS names that
/// were removed.
fn transition_requests(input: PlanInput<'_>, first: &FactsRequests) -> Option<FactsRequests> {
    let variants = clusters_to_ask_about(input.cluster, input.catalog, input.state);
    let removed_files = unqueried_config_files(input.cluster, input.catalog, input.facts);
    let removed_services = removal_facts_requests(input);
    let names = earlier_names(input);
    let dropped_folders = dropped_folders::dropped_folder_requests(input, first);
    // The usual case: return before the requests are computed again.
    if variants.is_empty()
        && removed_files.is_empty()
        && removed_services.is_empty()
        && names.is_empty()
        && dropped_folders.is_empty()
    {
        return None;
    }

    let asked = facts_requests(input.cluster, input.catalog);
    let mut all = asked.clone();
    for cluster in variants {
        merge_requests(&mut all, facts_requests(&cluster, input.catalog));
    }
    for (host, paths) in removed_files {
        all.entry(host).or_default().paths.extend(paths);
    }
    merge_requests(&mut all, removed_services);
    merge_requests(&mut all, dropped_folders);
    for request in all.values_mut() {
        request.names.extend(names.iter().cloned());
    }
    if all == asked {
        return None;
    }

    all.retain(|host, _| input.facts.contains_key(host));
    Some(all)
}

/// Merges `more` into each host's request.
fn merge_requests(requests: &mut FactsRequests, more: FactsRequests) {
    for (host, request) in more {
        requests.entry(host).or_default().merge(request);
    }
}
