//! Decides which instance runs on which host, and which number it gets. Both never change afterwards.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_catalog::descriptor::CountRule;
use sdtd_catalog::{Catalog, RoleSpec};
use sdtd_facts::HostRecord;
use sdtd_inventory::{Cluster, RolePlacement};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId, RoleName, ServiceName};
use sdtd_plan_model::RoleRef;

use crate::current_instances;
use crate::initialized_data::InitializedData;
use crate::renamed_hosts;

/// The hosts and numbers of all instances, with those that join or leave, and the problems that forbid the placement.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Placement {
    /// All instances with their numbers, service by service, then by number, then by host.
    pub instances: Vec<(InstanceId, Option<u32>)>,
    /// Those among them that join members which exist already.
    pub joining: BTreeSet<InstanceId>,
    /// Instances that exist and are to be removed, in the order in which they leave.
    pub leaving: Vec<(InstanceId, Option<u32>)>,
    /// Roles whose members differ from the recorded ones.
    pub resized: BTreeSet<RoleRef>,
    /// The highest number ever assigned, by `<service>.<role>`.
    pub numbers: BTreeMap<String, u32>,
    /// The same before this placement.
    pub numbers_before: BTreeMap<String, u32>,
    /// Hosts that the inventory no longer lists, with their recorded instances.
    pub removed: BTreeMap<HostName, Vec<InstanceId>>,
    /// Problems that forbid this placement.
    pub refused: Vec<Problem>,
}

impl Placement {
    /// Returns the instances that are placed on a host, without leaving ones.
    pub fn instances_on<'a>(&'a self, host: &'a HostName) -> impl Iterator<Item = &'a InstanceId> {
        self.instances
            .iter()
            .map(|(id, _)| id)
            .filter(move |id| &id.host == host)
    }

    /// Returns the placed members of a role, without leaving ones.
    pub fn members_of<'a>(&'a self, role: &'a RoleRef) -> impl Iterator<Item = &'a InstanceId> {
        let all = self.instances.iter().map(|(id, _)| id);
        all.filter(move |id| role.includes(id))
    }

    /// Returns a copy of the placement with the leaving instances moved to the staying ones.
    #[must_use]
    pub fn with_leaving(&self) -> Self {
        let mut all = self.clone();
        all.instances.append(&mut all.leaving);
        all
    }

    /// Returns the placement without its leaving instances.
    #[must_use]
    pub fn without_leaving(&self) -> Self {
        Self {
            leaving: Vec::new(),
            ..self.clone()
        }
    }

    /// Describes the hosts that the inventory no longer lists, with their instances, one a line.
    #[must_use]
    pub fn describe_removed_hosts(&self) -> Vec<String> {
        describe_hosts_with_instances(&self.removed)
    }
}

/// Describes hosts that the inventory no longer lists, with their instances, one a line.
fn describe_hosts_with_instances(removed: &BTreeMap<HostName, Vec<InstanceId>>) -> Vec<String> {
    let describe_host = |(host, ids): (&HostName, &Vec<InstanceId>)| {
        let ids: Vec<String> = ids.iter().map(InstanceId::to_string).collect();
        format!(
            "{host} is no longer in the inventory, but still has {}",
            ids.join(", ")
        )
    };
    removed.iter().map(describe_host).collect()
}

/// Decides the hosts and numbers of all instances, and which join or leave; problems go into the result's `refused`.
/// Recorded instances stay where they are; new ones go to the hosts with the fewest instances, in inventory order.
#[must_use]
pub fn place_instances(
    cluster: &Cluster,
    catalog: &Catalog,
    records: &[&HostRecord],
    initialized_data: &InitializedData,
) -> Placement {
    let mut recorded = BTreeMap::new();
    let mut numbers = BTreeMap::new();
    for record in records {
        recorded.extend(current_instances::recorded_placement(cluster, record));
        for (role, highest) in &record.numbers {
            let known = numbers.entry(role.clone()).or_insert(*highest);
            *known = (*known).max(*highest);
        }
    }
    // Services that have left the inventory are removed as a whole (`service_removal.rs`).
    recorded.retain(|id, _| cluster.services.contains_key(&id.service));
    let mut placer = InstancePlacer {
        cluster,
        catalog,
        recorded,
        initialized_data,
        done: Placement {
            numbers_before: numbers.clone(),
            numbers,
            ..Placement::default()
        },
    };
    for (name, service) in &cluster.services {
        let Some(folder) = catalog.service_folder(name) else {
            continue;
        };
        for (role_name, role) in folder.descriptor.roles_with(&service.settings) {
            let neighbors = placer.placement_beside(name, role);
            if let Some(amount) = neighbors.as_ref().or(service.roles.get(role_name)) {
                let role_ref = RoleRef {
                    service: name.clone(),
                    role: role_name.clone(),
                };
                placer.place_role(&role_ref, role, amount);
            }
        }
    }
    placer.mark_obsolete_roles_leaving();
    placer.refuse_shared_hosts();
    placer.refuse_removed_hosts();
    placer.done
}

/// A place for an instance of a role: its host, and its number among the instances of the role there.
type InstanceSlot = (HostName, u16);

/// Returns `most` places on each host: the first place of every host, then the second ones, and so on.
fn slots_on_hosts(hosts: &[HostName], most: u16) -> Vec<InstanceSlot> {
    let of = |copy| hosts.iter().map(move |host| (host.clone(), copy));
    (1..=most).flat_map(of).collect()
}

/// Lists places of instances for people, such as `pi1, pi2 (2)`.
fn describe_slots(slots: &[InstanceSlot]) -> String {
    let name = |(host, copy): &InstanceSlot| match copy {
        0 | 1 => host.to_string(),
        n => format!("{host} ({n})"),
    };
    let mut names: Vec<String> = slots.iter().map(name).collect();
    names.sort_unstable();
    names.join(", ")
}

/// Builds a [`Placement`] role by role, from the inventory and the recorded instances.
struct InstancePlacer<'a> {
    cluster: &'a Cluster,
    catalog: &'a Catalog,
    recorded: BTreeMap<InstanceId, Option<u32>>,
    initialized_data: &'a InitializedData,
    done: Placement,
}

impl InstancePlacer<'_> {
    /// Places and numbers a role's instances, marks those that join or leave, and records refusals of unsafe changes.
    fn place_role(&mut self, role_ref: &RoleRef, role: &RoleSpec, amount: &RolePlacement) {
        let (service, role_name) = (&role_ref.service, &role_ref.role);
        let id = |(host, copy): &InstanceSlot| InstanceId {
            service: service.clone(),
            role: role_name.clone(),
            host: host.clone(),
            copy: *copy,
        };
        let recorded = self.recorded.iter();
        let mut existing: Vec<(Option<u32>, InstanceSlot)> = recorded
            .filter(|(i, _)| &i.service == service && &i.role == role_name)
            .map(|(i, number)| (*number, (i.host.clone(), i.copy)))
            .collect();
        existing.sort();
        let existing: Vec<InstanceSlot> = existing.into_iter().map(|(_, slot)| slot).collect();
        let most = role.max_per_host(self.cluster.services[service].per_host);
        let wanted = match amount {
            RolePlacement::Hosts(hosts) => slots_on_hosts(hosts, most),
            RolePlacement::Count(n) => {
                let avoided = self.hosts_to_avoid(service, role_name);
                self.choose_slots(&existing, usize::from(*n), most, &avoided)
            }
        };
        let resized = self.check_resize(role_ref, role, &existing, &wanted);
        let slots = if resized || existing.is_empty() {
            &wanted
        } else {
            &existing
        };
        let key = format!("{service}.{role_name}");
        let number = |id: InstanceId| {
            let number = self.recorded.get(&id).copied().flatten();
            (id, number)
        };
        let mut placed: Vec<_> = slots.iter().map(id).map(number).collect();
        if let Some(rule) = &role.id {
            let first = rule.first_number(&self.cluster.services[service].settings);
            for (_, number) in placed.iter_mut().filter(|(_, number)| number.is_none()) {
                let next = self
                    .done
                    .numbers
                    .get(&key)
                    .map_or(first, |highest| highest + 1);
                if next > rule.last {
                    self.done.refused.push(Problem::new(
                        ErrorCode::MembersNotChangeable,
                        format!(
                            "{key} has no free instance number left: the highest is {}",
                            rule.last
                        ),
                    ));
                }
                self.done.numbers.insert(key.clone(), next);
                *number = Some(next);
            }
            placed.sort_by_key(|(_, number)| *number);
        }
        // A recorded instance that was never ready still has to join the members that were.
        let before = existing.iter().map(id);
        let mut all = placed.iter().map(|(id, _)| id.clone()).chain(before);
        let has_peers_with_data = all.any(|id| self.initialized_data.has_instance(&id));
        let is_in = |id: &InstanceId| {
            self.recorded.contains_key(id)
                && (!has_peers_with_data || self.initialized_data.has_instance(id))
        };
        if has_peers_with_data || resized {
            let joins = placed.iter().map(|(id, _)| id);
            self.done
                .joining
                .extend(joins.filter(|id| !is_in(id)).cloned());
        }
        if resized {
            let (service, role) = (service.clone(), role_name.clone());
            self.done.resized.insert(RoleRef { service, role });
            let leaves = existing.iter().rev().filter(|slot| !wanted.contains(slot));
            self.done.leaving.extend(leaves.map(id).map(number));
        }
        self.done.instances.extend(placed);
    }

    /// Returns the hosts that have, or are named for, a role with which this one must not share a host.
    fn hosts_to_avoid(&self, service: &ServiceName, role: &RoleName) -> BTreeSet<&HostName> {
        let mut hosts = BTreeSet::new();
        let Some(folder) = self.catalog.service_folder(service) else {
            return hosts;
        };
        let descriptor = &folder.descriptor;
        for other in descriptor
            .roles
            .keys()
            .filter(|other| descriptor.separates_roles(role, other))
        {
            if let Some(RolePlacement::Hosts(named)) =
                self.cluster.services[service].roles.get(other)
            {
                hosts.extend(named);
            }
            let placed = self.done.instances.iter().map(|(id, _)| id);
            let members = placed
                .chain(self.recorded.keys())
                .filter(|id| &id.service == service && &id.role == other);
            hosts.extend(members.map(|id| &id.host));
        }
        hosts
    }

    /// Adds a refusal to the placement for each two instances on one host whose roles must never share a host.
    /// That holds even if they share it only until one of them has left.
    fn refuse_shared_hosts(&mut self) {
        let staying = self.done.instances.iter().map(|(id, _)| (id, false));
        let all = staying.chain(self.done.leaving.iter().map(|(id, _)| (id, true)));
        for (id, leaves) in all.clone() {
            let role_spec = self.catalog.role_spec(&id.service, &id.role);
            for role in role_spec.into_iter().flat_map(|spec| &spec.never_with) {
                let neighbor = all.clone().find(|(other, _)| {
                    other.service == id.service && &other.role == role && other.host == id.host
                });
                let Some((other, other_leaves)) = neighbor else {
                    continue;
                };
                let both_exist =
                    self.recorded.contains_key(id) && self.recorded.contains_key(other);
                // This change separates them.
                if both_exist && (leaves || other_leaves) {
                    continue;
                }
                let problem = Problem::new(
                    ErrorCode::RolesShareHost,
                    format!("{id} and {other} must not share a host"),
                );
                self.done.refused.push(problem.with_help(
                    "name other hosts for one of the roles, add a host, or write fewer members",
                ));
            }
        }
    }

    /// Returns the hosts of the role beside whose instances this one must run; `None` if it is placed by itself.
    fn placement_beside(&self, service: &ServiceName, role: &RoleSpec) -> Option<RolePlacement> {
        let (service, other) = match &role.count {
            CountRule::SameHostsAs(other) => (service, other),
            CountRule::SameHostsAsService(service) => (
                service,
                self.cluster.services.get(service)?.roles.first()?.0,
            ),
            _ => return None,
        };
        let of_role = |id: &&InstanceId| &id.service == service && &id.role == other;
        let all = self.done.instances.iter().map(|(id, _)| id);
        let first_on_hosts = all.filter(of_role).filter(|id| id.copy <= 1);
        let hosts = first_on_hosts.map(|id| id.host.clone()).collect();
        Some(RolePlacement::Hosts(hosts))
    }

    /// Marks the instances as leaving whose roles no longer exist with the inventory's settings.
    fn mark_obsolete_roles_leaving(&mut self) {
        let is_member = |id: &InstanceId| {
            let role_spec = self.catalog.role_spec(&id.service, &id.role);
            let service = self.cluster.services.get(&id.service);
            role_spec
                .zip(service)
                .is_none_or(|(w, s)| w.when.holds_with(&s.settings))
        };
        let gone = self.recorded.iter().filter(|(id, _)| !is_member(id));
        let gone = gone.map(|(id, number)| (id.clone(), *number));
        self.done.leaving.extend(gone);
    }

    /// Chooses places for `n` instances of a role, with at most `most` on a host, and `avoided` hosts last.
    /// Existing instances stay, new ones go to the hosts with the fewest instances, and a host gets a second one when
    /// all have a first. If there are too many, those with the highest numbers leave.
    fn choose_slots(
        &self,
        existing: &[InstanceSlot],
        n: usize,
        most: u16,
        avoided: &BTreeSet<&HostName>,
    ) -> Vec<InstanceSlot> {
        let fits = |(host, copy): &&InstanceSlot| *copy <= most && self.cluster.is_listed(host);
        let stay = existing.iter().filter(fits);
        let mut chosen: Vec<InstanceSlot> = stay.take(n).cloned().collect();
        let hosts = self.cluster.listed_hosts().map(|(name, _)| name.clone());
        let hosts: Vec<HostName> = hosts.collect();
        let mut free: Vec<InstanceSlot> = slots_on_hosts(&hosts, most);
        free.retain(|slot| !existing.contains(slot));
        free.sort_by_key(|(host, copy)| {
            (
                avoided.contains(host),
                *copy,
                self.done.instances_on(host).count(),
            )
        });
        chosen.extend(free.into_iter().take(n.saturating_sub(chosen.len())));
        chosen.sort_by_key(|(host, copy)| (*copy, self.cluster.hosts.get_index_of(host)));
        chosen
    }

    /// Returns whether a deployed role's members change and the role supports that; adds refusals of unsafe changes.
    fn check_resize(
        &mut self,
        role_ref: &RoleRef,
        role: &RoleSpec,
        existing: &[InstanceSlot],
        wanted: &[InstanceSlot],
    ) -> bool {
        let (service, name) = (&role_ref.service, &role_ref.role);
        let there = |(host, _): &InstanceSlot| self.cluster.hosts.contains_key(host);
        let (was, shall): (BTreeSet<_>, BTreeSet<_>) =
            (existing.iter().collect(), wanted.iter().collect());
        if existing.is_empty() || was == shall || !existing.iter().all(there) {
            return false;
        }
        if role.scale.is_some() || role.data.is_none() {
            let few = self.too_few_members_refusal(role_ref, role, existing.len(), wanted.len());
            self.done.refused.extend(few);
            return true;
        }
        self.done.refused.push(Problem::new(ErrorCode::MembersNotChangeable, format!(
            "{service}.{name} runs on {}, and the inventory wants {}: the members of this role can't change on a \
             running cluster",
            describe_slots(existing),
            describe_slots(wanted)
        )));
        false
    }

    /// Refuses to remove members if the others are too few to hold all replicas; `None` if they are enough.
    fn too_few_members_refusal(
        &self,
        role_ref: &RoleRef,
        role: &RoleSpec,
        were: usize,
        stay: usize,
    ) -> Option<Problem> {
        let (service, name) = (&role_ref.service, &role_ref.role);
        let min_members = role.scale.as_ref()?.min_members.as_ref()?;
        let config = &self.cluster.services[service].config;
        let given = config.get(&min_members.key);
        let given = given.and_then(|text| text.parse().ok());
        let copies = usize::from(given.unwrap_or(min_members.default));
        let few = stay < were && stay < copies.min(were);
        few.then(|| {
            Problem::new(ErrorCode::TooFewMembersForReplicas, format!(
                "{service}.{name}: only {stay} of {were} members would remain, but its data need {} replicas (`{}`); \
                 add another host first, or lower the number of replicas",
                copies.min(were),
                min_members.key
            ))
        })
    }

    /// Fills `removed` with the hosts that the inventory dropped, and refuses those whose instances can't leave.
    fn refuse_removed_hosts(&mut self) {
        for id in self.recorded.keys() {
            if !self.cluster.is_listed(&id.host) {
                let removed = self.done.removed.entry(id.host.clone());
                removed.or_default().push(id.clone());
            }
        }
        let leaves = |id: &InstanceId| self.done.leaving.iter().any(|(other, _)| other == id);
        let stuck: BTreeMap<HostName, Vec<InstanceId>> = (self.done.removed.iter())
            .map(|(host, ids)| {
                (
                    host.clone(),
                    ids.iter().filter(|id| !leaves(id)).cloned().collect(),
                )
            })
            .filter(|(_, ids): &(_, Vec<_>)| !ids.is_empty())
            .collect();
        for host in stuck.keys().filter_map(|host| self.cluster.hosts.get(host)) {
            if let Some(folder) = renamed_hosts::local_folder(host) {
                self.done.refused.push(Problem::new(ErrorCode::RemovedWhileRunning, format!(
                    "{} is a local host, and its folder has its name: if you only renamed the host, write `root: {folder}` below its new name",
                    host.name
                )));
            }
        }
        for what in describe_hosts_with_instances(&stuck) {
            self.done.refused.push(Problem::new(ErrorCode::RemovedWhileRunning, format!(
                "{what}, which can't be removed from the running cluster now: put it back; `sdtd replace OLD --with NEW` \
                 replaces a dead host, `sdtd destroy` removes the whole cluster"
            )));
        }
    }
}
