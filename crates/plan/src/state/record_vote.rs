//! The vote on the hosts' records.
//!
//! 1. The hosts vote on each entry that concerns the whole cluster. A damaged record has no vote,
//!    unless no other one is left: it was then rebuilt from the inventory.
//! 2. An interrupted run can leave half of the hosts on either side of one write. Such a tie gets
//!    the value that sets nothing in motion, and the inventory leads on from there.
//! 3. A tie that no interruption explains is a [`Dispute`]. It stops a deploy and a rollback, but
//!    neither `stop` nor `destroy`.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use sdtd_catalog::Catalog;
use sdtd_facts::{Facts, FixedKey, FixedValues, HostAccess, HostRecord, ServiceFootprint};
use sdtd_inventory::{Cluster, HostConnection, VersionChoice};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_model::security::SecurityRecord;
use sdtd_plan_model::RoleRef;

use crate::desired::damage::has_damaged_record;
use crate::hosts::current_instances::current_instance;
use crate::hosts::paths::HostPaths;

use super::majority::{Electorate, Verdict};
use super::shared::{RecordedPlacement, SharedState};

/// An entry of the records on which the hosts disagree, without a majority for any value.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Dispute {
    /// The refusal, with the ways to settle the dispute.
    pub problem: Problem,
    /// The service whose `--finalize` settles the dispute, if the hosts only disagree on that.
    pub settled_by_finalizing: Option<ServiceName>,
}

/// The hosts' records, by host.
pub(crate) type Records = BTreeMap<HostName, HostRecord>;

/// Returns the state that the records agree on, which is `None` if there are none, and their disputes.
pub(super) fn vote_on_records(
    cluster: &Cluster,
    catalog: &Catalog,
    facts: &Facts,
    records: &Records,
) -> (Option<SharedState>, Vec<Dispute>) {
    let mut electorate = intact_members(cluster, facts);
    if electorate.voters.is_empty() {
        electorate = Electorate::of_members(cluster, facts);
    }
    let ballot = Ballot {
        cluster,
        records: electorate
            .voters
            .iter()
            .map(|(host, _)| &records[&host.name])
            .collect(),
        electorate,
    };

    let mut disputes = Vec::new();
    let shared = (!ballot.records.is_empty()).then(|| ballot.agreed_state(catalog, &mut disputes));
    (shared, disputes)
}

pub(super) fn intact_members<'a>(cluster: &'a Cluster, facts: &'a Facts) -> Electorate<'a> {
    Electorate::new(cluster, facts, |_, own| {
        own.record.is_some() && !has_damaged_record(own)
    })
}

/// Returns each version that the records agree on, or that is the only one that they have.
///
/// These decide the versions that the inventory leaves open, which in turn break the other ties.
pub(super) fn find_undisputed_versions(
    members: &Electorate<'_>,
    records: &Records,
) -> BTreeMap<String, String> {
    let names: BTreeSet<&String> = records
        .values()
        .flat_map(|one| one.versions.keys())
        .collect();
    let versions = names.into_iter().filter_map(|name| {
        let version = match members.poll(|host, _| Some(records[&host.name].versions.get(name))) {
            Verdict::Agreed(version) => version,
            Verdict::Open(all) => Verdict::Open(all.into_iter().flatten().collect()).uncontested(),
        };
        Some((name.clone(), version?.clone()))
    });
    versions.collect()
}

/// The records of the hosts that vote.
struct Ballot<'a> {
    cluster: &'a Cluster,
    electorate: Electorate<'a>,
    /// The record of each voter, in the electorate's order.
    records: Vec<&'a HostRecord>,
}

impl<'a> Ballot<'a> {
    fn vote<T: PartialEq>(&self, vote_of: impl Fn(&'a HostRecord) -> T) -> Verdict<T> {
        let votes = self.records.iter().map(|&record| vote_of(record));
        self.electorate.majority.decide(votes)
    }

    /// Votes on each key of a map. `break_tie` gets the candidates of an open vote, in which `None`
    /// stands for a record without the key.
    fn vote_on_map<K: Ord + Clone + 'a, V: PartialEq + Clone + 'a>(
        &self,
        map_of: impl Fn(&'a HostRecord) -> &'a BTreeMap<K, V>,
        mut break_tie: impl FnMut(&K, &[Option<&'a V>]) -> Option<&'a V>,
    ) -> BTreeMap<K, V> {
        if let Verdict::Agreed(whole) = self.vote(&map_of) {
            return whole.clone();
        }

        let keys = self.records.iter().flat_map(|&one| map_of(one).keys());
        let mut agreed = BTreeMap::new();
        for key in keys.collect::<BTreeSet<_>>() {
            let value = match self.vote(|record| map_of(record).get(key)) {
                Verdict::Agreed(value) => value,
                Verdict::Open(candidates) => break_tie(key, &candidates),
            };
            agreed.extend(value.map(|value| (key.clone(), value.clone())));
        }
        agreed
    }

    /// Returns the items that the hosts agree on.
    fn vote_on_items<T: Ord + Clone + 'a, I: IntoIterator<Item = &'a T>>(
        &self,
        items_of: impl Fn(&'a HostRecord) -> I,
    ) -> BTreeSet<T> {
        let records = self.records.iter();
        let sets = records.map(|&record| items_of(record).into_iter().collect());
        let sets: Vec<BTreeSet<&T>> = sets.collect();

        let mut items: BTreeSet<&T> = sets.iter().flatten().copied().collect();
        items.retain(|item| {
            let votes = sets.iter().map(|set| set.contains(item));
            self.electorate.majority.confirms(votes)
        });
        items.into_iter().cloned().collect()
    }

    fn agreed_state(&self, catalog: &Catalog, disputes: &mut Vec<Dispute>) -> SharedState {
        let placement = self.agreed_placement(disputes);
        let (versions, finalized) = self.agreed_versions(catalog, &placement, disputes);

        SharedState {
            numbers: self.agreed_numbers(&placement),
            fixed: Arc::new(self.agreed_fixed_values(&versions, disputes)),
            services: self.agreed_footprints(&versions),
            placement: Arc::new(placement),
            versions,
            finalized,
            security: self.agreed_security(disputes),
            prefix: self.agreed_prefix(),
            hosts: Arc::new(self.agreed_hosts()),
            is_relocating: self.vote(|record| record.is_relocating) == Verdict::Agreed(true),
            missed_relocation: self.vote_on_items(|record| &record.missed_relocation),
            replaced: self.vote_on_map(|record| &record.replaced, |_, _| None),
            topics: self.vote_on_items(|record| &record.topics),
        }
    }

    /// An instance that only half of the records have is not yet started, or already removed.
    fn agreed_placement(&self, disputes: &mut Vec<Dispute>) -> RecordedPlacement {
        let cluster = self.cluster;
        self.vote_on_map(
            |record| &*record.placement,
            |id, candidates| {
                let mut numbers = candidates.iter().flatten().copied();
                let number = numbers.next();
                if numbers.next().is_some() {
                    self.add_dispute(&format!("the number of {id}"), None, disputes);
                    return number;
                }

                // A replacement is recorded as begun until all records have the new host.
                let current = current_instance(cluster, id);
                let mut replaced = self.records.iter().flat_map(|one| one.placement.keys());
                if candidates.len() == 1 || &current != id {
                    return number;
                }
                if replaced.any(|other| other != id && &current_instance(cluster, other) == id) {
                    return None;
                }

                let mut voters = self.electorate.voters.iter();
                let Some(&(host, own)) = voters.find(|(host, _)| host.name == id.host) else {
                    return number.filter(|_| cluster.is_listed(&id.host));
                };
                let unit = own.units.get(&HostPaths::new(cluster, host).unit_name(id));
                let exists = unit.is_some_and(|unit| unit.active || unit.enabled);
                // While a host is off, a voter may have missed a change, and no member with data
                // can leave because of a false claim.
                if exists
                    && self.electorate.majority.absent == 0
                    && cluster.services.contains_key(&id.service)
                {
                    self.add_dispute(&format!("whether {id} exists"), None, disputes);
                }
                number.filter(|_| exists)
            },
        )
    }

    /// A tie gets the lowest number that still covers all instances.
    fn agreed_numbers(&self, placement: &RecordedPlacement) -> BTreeMap<String, u32> {
        let mut numbers = self.vote_on_map(
            |record| &record.numbers,
            |_, candidates| candidates.iter().copied().min().flatten(),
        );
        for (id, number) in placement {
            if let Some(number) = *number {
                let highest = numbers.entry(RoleRef::of_instance(id).to_string());
                let highest = highest.or_insert(number);
                *highest = number.max(*highest);
            }
        }
        numbers
    }

    /// Returns the running versions, and the last finalized ones. The two are voted on as a pair.
    fn agreed_versions(
        &self,
        catalog: &Catalog,
        placement: &RecordedPlacement,
        disputes: &mut Vec<Dispute>,
    ) -> (BTreeMap<String, String>, BTreeMap<String, String>) {
        let (mut versions, mut finalized) = (BTreeMap::new(), BTreeMap::new());
        let names = self.records.iter().flat_map(|one| one.versions.keys());
        for name in names.collect::<BTreeSet<_>>() {
            let verdict =
                self.vote(|record| Some((record.versions.get(name)?, record.finalized.get(name))));
            let pair = match verdict {
                Verdict::Agreed(pair) => pair,
                Verdict::Open(candidates) => {
                    let is_placed = placement.keys().any(|id| id.service.as_str() == name);
                    if candidates.contains(&None) && !is_placed {
                        continue;
                    }
                    let pairs = candidates.into_iter().flatten().collect();
                    self.break_version_tie(catalog, name, pairs, disputes)
                }
            };
            if let Some((runs, last_finalized)) = pair {
                versions.insert(name.clone(), runs.clone());
                finalized.extend(last_finalized.map(|version| (name.clone(), version.clone())));
            }
        }
        (versions, finalized)
    }

    /// The inventory's version wins. A finalization can't be undone, so the user must ask again.
    fn break_version_tie(
        &self,
        catalog: &Catalog,
        name: &str,
        mut pairs: Vec<(&'a String, Option<&'a String>)>,
        disputes: &mut Vec<Dispute>,
    ) -> Option<(&'a String, Option<&'a String>)> {
        pairs.sort_by_key(|(_, finalized)| finalized.is_none());
        let service = self.cluster.services.get(name);
        let Some(service) = service.filter(|_| pairs.len() > 1) else {
            return pairs.first().copied();
        };

        // The catalog's default is not the user's choice, except where sdtd always chooses.
        let folder = catalog.service_folder(&service.name);
        let is_chosen = service.version_choice != VersionChoice::Unstated
            || service.roles.is_empty()
            || folder.is_some_and(|folder| folder.descriptor.is_own_program());
        let mut wanted = pairs.clone();
        wanted.retain(|(runs, _)| is_chosen && **runs == service.version);
        if wanted.len() == 1 {
            return wanted.pop();
        }

        if pairs.iter().all(|(runs, _)| *runs == pairs[0].0) {
            let subject = format!("whether the upgrade of {name} is finalized");
            self.add_dispute(&subject, Some(&service.name), disputes);
        } else {
            self.add_dispute(&format!("the version of {name}"), None, disputes);
        }
        pairs.first().copied()
    }

    /// A migrated setting is voted on together with its previous value.
    fn agreed_fixed_values(
        &self,
        versions: &BTreeMap<String, String>,
        disputes: &mut Vec<Dispute>,
    ) -> FixedValues {
        if let Verdict::Agreed(whole) = self.vote(|record| &*record.fixed) {
            return whole.clone();
        }

        let keys = self.records.iter().flat_map(|one| one.fixed.keys());
        let keys = keys.filter(|key| !matches!(key, FixedKey::EarlierSetting(..)));
        let mut fixed = BTreeMap::new();
        for key in keys.collect::<BTreeSet<_>>() {
            let earlier_key = key.earlier();
            let vote_of = |record: &'a HostRecord| {
                let earlier = earlier_key.as_ref().and_then(|key| record.fixed.get(key));
                Some((record.fixed.get(key)?, earlier))
            };
            let pair = match self.vote(vote_of) {
                Verdict::Agreed(pair) => pair,
                Verdict::Open(candidates) => {
                    if !versions.contains_key(key.service().as_str()) {
                        continue;
                    }
                    let pairs: Vec<_> = candidates.into_iter().flatten().collect();
                    let of_owner = self.record_of_owner(key).and_then(vote_of);
                    of_owner.or_else(|| settled_state(&pairs)).or_else(|| {
                        self.add_dispute(&format!("`{key}`"), None, disputes);
                        pairs.first().copied()
                    })
                }
            };
            if let Some((value, earlier)) = pair {
                fixed.insert(key.clone(), value.clone());
                fixed.extend(earlier_key.clone().zip(earlier.cloned()));
            }
        }
        fixed
    }

    /// Returns the record of the host that has the instance which a key is about.
    fn record_of_owner(&self, key: &FixedKey) -> Option<&'a HostRecord> {
        let id = key.instance()?;
        let mut voters = self.electorate.voters.iter();
        Some(self.records[voters.position(|(host, _)| host.name == id.host)?])
    }

    fn agreed_security(&self, disputes: &mut Vec<Dispute>) -> SecurityRecord {
        let verdict = self.vote(|one| (&one.security.state, one.security.previous.as_ref()));
        let pair = match verdict {
            Verdict::Agreed(pair) => Some(pair),
            Verdict::Open(pairs) => settled_state(&pairs).or_else(|| {
                self.add_dispute("the state of security", None, disputes);
                pairs.iter().copied().max_by_key(|(state, _)| state.phase)
            }),
        };
        pair.map_or_else(SecurityRecord::default, |(state, previous)| {
            SecurityRecord {
                state: state.clone(),
                previous: previous.cloned(),
            }
        })
    }

    /// A prefix never changes, so the inventory's wins a tie.
    fn agreed_prefix(&self) -> Option<String> {
        let verdict = self.vote(|record| record.prefix.clone());
        let wanted = || self.cluster.prefix.as_ref().map(ToString::to_string);
        verdict.uncontested().unwrap_or_else(wanted)
    }

    /// sdtd logs in to hosts that only the records list, so those always need a majority.
    fn agreed_hosts(&self) -> BTreeMap<HostName, HostAccess> {
        let cluster = self.cluster;
        let mut hosts = self.vote_on_map(
            |record| &*record.hosts,
            |name, candidates| {
                let host = cluster.hosts.get(name).filter(|host| !host.leaving)?;
                let mut known = candidates.iter().flatten().copied();
                let first = known.clone().next()?;
                let has_one_address = candidates
                    .iter()
                    .all(|access| access.is_some_and(|access| access.address == first.address));
                known
                    .find(|access| access.address == host.address)
                    .or(has_one_address.then_some(first))
            },
        );

        // A local host is a folder of the operator's machine, in which sdtd runs scripts and
        // deletes. No number of remote hosts may name one.
        hosts.retain(|name, access| {
            let mut voters = self.electorate.voters.iter().zip(&self.records);
            access.root.is_none()
                || cluster.is_listed(name)
                || voters.any(|((host, _), record)| {
                    matches!(host.connection, HostConnection::Local { .. })
                        && record.hosts.get(name) == Some(&*access)
                })
        });
        hosts
    }

    /// Returns the part of each service's footprint that is the same on all hosts.
    fn agreed_footprints(
        &self,
        versions: &BTreeMap<String, String>,
    ) -> BTreeMap<ServiceName, ServiceFootprint> {
        let mut footprints = BTreeMap::new();
        for name in service_names(versions) {
            let of = |record: &'a HostRecord| record.services.get(&name);
            let shape = match self.vote(|one| of(one).map(|own| (&own.needs, &own.roles))) {
                Verdict::Agreed(shape) => shape,
                Verdict::Open(shapes) => shapes.into_iter().flatten().next(),
            };
            let Some((needs, roles)) = shape else {
                continue;
            };

            let is_removed = self.vote(|one| of(one).is_some_and(|own| own.is_removed));
            let agreed =
                self.vote_on_items(|one| of(one).into_iter().flat_map(|own| &own.external));
            // Keep the recorded order: another order would make the records differ from the files.
            let lists = self.records.iter().filter_map(|&one| of(one));
            let mut lists = lists.map(|own| &own.external);
            let external = lists
                .find(|list| list.len() == agreed.len() && agreed.iter().all(|p| list.contains(p)))
                .cloned();

            let footprint = ServiceFootprint {
                is_removed: is_removed.uncontested() == Some(true),
                needs: needs.clone(),
                roles: roles.clone(),
                external: external.unwrap_or_else(|| agreed.into_iter().collect()),
                ..ServiceFootprint::default()
            };
            footprints.insert(name, footprint);
        }
        footprints
    }

    fn add_dispute(
        &self,
        subject: &str,
        settled_by_finalizing: Option<&ServiceName>,
        disputes: &mut Vec<Dispute>,
    ) {
        let voters = &self.electorate.voters;
        let names: Vec<&str> = voters.iter().map(|(host, _)| host.name.as_str()).collect();
        let cause = format!(
            "the records on {} disagree on {subject}, and none has a majority",
            names.join(", ")
        );

        let mut help = String::new();
        if let Some(service) = settled_by_finalizing {
            help += &format!(
                "if `sdtd upgrade {service} --finalize` was interrupted, run it again. Otherwise "
            );
        } else if self.electorate.majority.absent > 0 {
            help += "bring back the hosts that are off. Or ";
        }
        help += &format!(
            "compare /var/lib/sdtd/{}/record.json on these hosts, empty that file where it is \
             wrong, and run `sdtd deploy`",
            self.cluster.name
        );

        disputes.push(Dispute {
            problem: Problem::new(ErrorCode::NoMajority, cause).with_help(help),
            settled_by_finalizing: settled_by_finalizing.cloned(),
        });
    }
}

pub(super) fn service_names(
    versions: &BTreeMap<String, String>,
) -> impl Iterator<Item = ServiceName> {
    versions.keys().filter_map(|name| name.parse().ok())
}

/// Returns the state in which no step is under way, if all other states are steps from it or to it.
/// Each state is a value, with the previous value during a step.
///
/// Such a step is recorded on only some hosts, so it has either not begun or is complete.
fn settled_state<T: PartialEq + Copy>(states: &[(T, Option<T>)]) -> Option<(T, Option<T>)> {
    if let [only] = states {
        return Some(*only);
    }
    let &(settled, _) = states.iter().find(|(_, previous)| previous.is_none())?;
    let is_adjacent =
        |&(value, previous): &(T, Option<T>)| value == settled || previous == Some(settled);
    states.iter().all(is_adjacent).then_some((settled, None))
}
