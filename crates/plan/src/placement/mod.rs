//! Decides which instance runs on which host, and which number it gets.
//!
//! 1. A recorded instance keeps its host and its number.
//! 2. A new instance goes to a host that the inventory names, or else to the host with the fewest
//!    instances. Ties are broken by the inventory's order.
//! 3. A number is never used twice: a new instance gets one more than the highest so far.
//! 4. If a role has too many members, those with the highest numbers leave.
//!
//! The placement determines the stages that lead to it (`scaling_stages.rs`), and how the instances
//! of a host share its memory (`heaps.rs`).

pub(crate) mod heaps;
pub(crate) mod scaling_stages;

use std::collections::{BTreeMap, BTreeSet};

use sdtd_catalog::descriptor::CountRule;
use sdtd_catalog::{Catalog, RoleSpec};
use sdtd_inventory::{Cluster, RolePlacement};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId, RoleName, ServiceName};
use sdtd_plan_model::RoleRef;

use crate::desired::initialized_data::InitializedData;
use crate::state::shared::current_placement;
use crate::state::{ClusterState, renames};

/// The hosts and numbers of all instances, and those that join or leave.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Placement {
    /// All instances with their numbers, service by service, then by number, then by host.
    pub instances: Vec<(InstanceId, Option<u32>)>,
    /// The instances in `instances` that join existing members.
    pub joining: BTreeSet<InstanceId>,
    /// Instances that exist and are to be removed, in the order in which they leave.
    pub leaving: Vec<(InstanceId, Option<u32>)>,
    /// Roles whose members differ from the recorded ones.
    pub resized: BTreeSet<RoleRef>,
    /// The highest number ever assigned, by `<service>.<role>`.
    pub numbers: BTreeMap<String, u32>,
    /// The highest number assigned before this placement, by `<service>.<role>`.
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

    /// Returns the placement with only those leaving instances that `stays` selects.
    #[must_use]
    pub fn keeping_leaving(&self, stays: impl Fn(&InstanceId) -> bool) -> Self {
        let mut rest = self.clone();
        rest.leaving.retain(|(id, _)| stays(id));
        rest
    }

    /// Describes the hosts that the inventory no longer lists, with their instances, one host per
    /// line.
    #[must_use]
    pub fn describe_removed_hosts(&self) -> Vec<String> {
        describe_hosts_with_instances(&self.removed)
    }
}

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

/// Places all instances. Problems that forbid the result are in [`Placement::refused`].
#[must_use]
pub(crate) fn place_instances(
    cluster: &Cluster,
    catalog: &Catalog,
    state: &ClusterState,
) -> Placement {
    let record = state.shared.as_ref();
    let mut recorded = record
        .map(|record| current_placement(cluster, &record.placement))
        .unwrap_or_default();
    let numbers = record
        .map(|record| record.numbers.clone())
        .unwrap_or_default();

    // Services that have left the inventory are removed as a whole, by `service_removal.rs`.
    recorded.retain(|id, _| cluster.services.contains_key(&id.service));

    let mut placer = InstancePlacer {
        cluster,
        catalog,
        recorded,
        initialized_data: &state.data_folders,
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

/// A slot for an instance of a role: a host, and the copy number among the role's instances there.
type InstanceSlot = (HostName, u16);

/// Returns `max_per_host` slots on each host: the first slot of every host, then the second, and so
/// on.
fn slots_on_hosts(hosts: &[HostName], max_per_host: u16) -> Vec<InstanceSlot> {
    let of = |copy| hosts.iter().map(move |host| (host.clone(), copy));
    (1..=max_per_host).flat_map(of).collect()
}

/// Formats slots for display, such as `pi1, pi2 (2)`.
fn describe_slots(slots: &[InstanceSlot]) -> String {
    let name = |(host, copy): &InstanceSlot| match copy {
        0 | 1 => host.to_string(),
        n => format!("{host} ({n})"),
    };
    let mut names: Vec<String> = slots.iter().map(name).collect();
    names.sort_unstable();
    names.join(", ")
}

struct InstancePlacer<'a> {
    cluster: &'a Cluster,
    catalog: &'a Catalog,
    recorded: BTreeMap<InstanceId, Option<u32>>,
    initialized_data: &'a InitializedData,
    done: Placement,
}

impl InstancePlacer<'_> {
    fn place_role(&mut self, role_ref: &RoleRef, role: &RoleSpec, amount: &RolePlacement) {
        let existing = self.recorded_slots(role_ref);
        let max_per_host = role.max_per_host(self.cluster.services[&role_ref.service].per_host);
        let wanted = match amount {
            RolePlacement::Hosts(hosts) => slots_on_hosts(hosts, max_per_host),
            RolePlacement::Count(n) => {
                let avoided = self.hosts_to_avoid(&role_ref.service, &role_ref.role);
                let first = self
                    .slot_beside_sole_instance(role_ref, role)
                    .filter(|_| existing.is_empty());
                let taken = first.map_or_else(|| existing.clone(), |slot| vec![slot]);
                self.choose_slots(&taken, usize::from(*n), max_per_host, &avoided)
            }
        };

        // A role whose members can't change keeps its recorded members.
        let grows = self.grows_by_migration(role_ref, role, &existing, &wanted);
        let is_resized = !grows && self.check_resize(role_ref, role, &existing, &wanted);
        let slots = if grows || is_resized || existing.is_empty() {
            &wanted
        } else {
            &existing
        };
        let mut placed: Vec<_> = slots
            .iter()
            .map(|slot| self.instance_in_slot(role_ref, slot))
            .collect();
        self.assign_numbers(role_ref, role, &mut placed);

        // A recorded instance that never became ready still has to join the members that did.
        let has_peers_with_data = slots.iter().chain(&existing).any(|slot| {
            let (id, _) = self.instance_in_slot(role_ref, slot);
            self.initialized_data.has_instance(&id)
        });
        if has_peers_with_data || is_resized {
            for (id, _) in &placed {
                let is_member = self.recorded.contains_key(id)
                    && (!has_peers_with_data || self.initialized_data.has_instance(id));
                if !is_member {
                    self.done.joining.insert(id.clone());
                }
            }
        }

        if is_resized {
            self.done.resized.insert(role_ref.clone());
            for slot in existing.iter().rev().filter(|slot| !wanted.contains(slot)) {
                let instance = self.instance_in_slot(role_ref, slot);
                self.done.leaving.push(instance);
            }
        }
        self.done.instances.extend(placed);
    }

    /// Returns the slot that a role's `first_beside` asks for.
    fn slot_beside_sole_instance(
        &self,
        role_ref: &RoleRef,
        role: &RoleSpec,
    ) -> Option<InstanceSlot> {
        let CountRule::Key {
            first_beside: Some(other),
            ..
        } = &role.count
        else {
            return None;
        };
        let is_needed = self.cluster.services[&role_ref.service]
            .needs
            .contains(other);
        let mut instances = self
            .done
            .instances
            .iter()
            .filter(|(id, _)| id.service == *other);
        let (first, _) = instances.next()?;
        (is_needed && instances.next().is_none()).then(|| (first.host.clone(), 1))
    }

    /// Whether a role only gets members, in a migration that its number of members has caused.
    fn grows_by_migration(
        &self,
        role_ref: &RoleRef,
        role: &RoleSpec,
        existing: &[InstanceSlot],
        wanted: &[InstanceSlot],
    ) -> bool {
        let folder = self.catalog.service_folder(&role_ref.service);
        let mut settings = folder
            .into_iter()
            .flat_map(|folder| &folder.descriptor.settings);
        let migrates = settings.any(|(_, setting)| {
            !setting.migrations.is_empty()
                && setting.true_if_several.is_some()
                && setting.true_if_several.as_deref() == role.count.inventory_key()
        });
        migrates && matches!(existing, [single] if wanted.contains(single))
    }

    /// Returns the slots of a role's recorded instances, the lowest number first.
    fn recorded_slots(&self, role: &RoleRef) -> Vec<InstanceSlot> {
        let mut numbered: Vec<(Option<u32>, InstanceSlot)> = self
            .recorded
            .iter()
            .filter(|(id, _)| role.includes(id))
            .map(|(id, number)| (*number, (id.host.clone(), id.copy)))
            .collect();
        numbered.sort();
        numbered.into_iter().map(|(_, slot)| slot).collect()
    }

    /// Returns the instance in a slot, with its number if one is recorded.
    fn instance_in_slot(
        &self,
        role: &RoleRef,
        (host, copy): &InstanceSlot,
    ) -> (InstanceId, Option<u32>) {
        let id = InstanceId {
            service: role.service.clone(),
            role: role.role.clone(),
            host: host.clone(),
            copy: *copy,
        };
        let number = self.recorded.get(&id).copied().flatten();
        (id, number)
    }

    /// Numbers the new instances of a role that has numbers, and sorts all instances: by number,
    /// or else by host.
    fn assign_numbers(
        &mut self,
        role_ref: &RoleRef,
        role: &RoleSpec,
        placed: &mut [(InstanceId, Option<u32>)],
    ) {
        let Some(rule) = &role.id else {
            // Records don't keep the order of the inventory, so the next plan could not repeat it.
            placed.sort();
            return;
        };
        let key = role_ref.to_string();
        let first = rule.first_number(&self.cluster.services[&role_ref.service].settings);

        let mut is_exhausted = false;
        for (_, number) in placed.iter_mut().filter(|(_, number)| number.is_none()) {
            let highest = self.done.numbers.get(&key);
            let next = highest.map_or(first, |highest| highest + 1);
            if next > rule.last && !is_exhausted {
                is_exhausted = true;
                let cause = format!(
                    "{key} has no free instance number left: the highest is {}",
                    rule.last
                );
                let problem = Problem::new(ErrorCode::MembersNotChangeable, cause);
                self.done.refused.push(problem.about(&role_ref.service));
            }
            self.done.numbers.insert(key.clone(), next);
            *number = Some(next);
        }
        placed.sort_by_key(|(_, number)| *number);
    }

    /// Returns the hosts that have, or are named for, a role with which `role` must not share a
    /// host.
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

    /// Refuses instances on one host whose roles must never share one, even if they would share it
    /// only until one of them has left.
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
                // The two instances share the host already, and this change separates them.
                if both_exist && (leaves || other_leaves) {
                    continue;
                }

                let problem = Problem::new(
                    ErrorCode::RolesShareHost,
                    format!("{id} and {other} must not share a host"),
                )
                .about(&id.service);
                self.done.refused.push(problem.with_help(
                    "name other hosts for one of the roles, add a host, or write fewer members",
                ));
            }
        }
    }

    /// Returns the hosts of the role with which `role` must be colocated; `None` if it is placed
    /// independently.
    fn placement_beside(&self, service: &ServiceName, role: &RoleSpec) -> Option<RolePlacement> {
        let (service, other) = match &role.count {
            CountRule::SameHostsAs(other) => (service, other),
            CountRule::SameHostsAsService(service) => (
                service,
                self.cluster.services.get(service)?.roles.first()?.0,
            ),
            _ => return None,
        };

        let hosts = self
            .done
            .instances
            .iter()
            .filter(|(id, _)| &id.service == service && &id.role == other && id.copy <= 1)
            .map(|(id, _)| id.host.clone())
            .collect();
        Some(RolePlacement::Hosts(hosts))
    }

    /// Marks the instances as leaving whose roles no longer exist with the inventory's settings.
    fn mark_obsolete_roles_leaving(&mut self) {
        for (id, number) in &self.recorded {
            if let Some(role) = self.catalog.role_spec(&id.service, &id.role)
                && let Some(service) = self.cluster.services.get(&id.service)
                && !role.when.holds_with(&service.settings)
            {
                self.done.leaving.push((id.clone(), *number));
            }
        }
    }

    /// Chooses slots for `n` instances of a role, with at most `max_per_host` on a host.
    ///
    /// A host gets a second instance only when all have a first, and `avoided` hosts come last.
    fn choose_slots(
        &self,
        existing: &[InstanceSlot],
        n: usize,
        max_per_host: u16,
        avoided: &BTreeSet<&HostName>,
    ) -> Vec<InstanceSlot> {
        let mut chosen: Vec<InstanceSlot> = existing
            .iter()
            .filter(|(host, copy)| *copy <= max_per_host && self.cluster.is_listed(host))
            .take(n)
            .cloned()
            .collect();

        let hosts = self.cluster.listed_hosts().map(|(name, _)| name.clone());
        let hosts: Vec<HostName> = hosts.collect();
        let mut free: Vec<InstanceSlot> = slots_on_hosts(&hosts, max_per_host);
        free.retain(|slot| !existing.contains(slot));

        // The sort is stable, so equal hosts stay in the inventory's order.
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

    /// Returns whether the members of a deployed role change; refuses that where it is not safe.
    fn check_resize(
        &mut self,
        role_ref: &RoleRef,
        role: &RoleSpec,
        existing: &[InstanceSlot],
        wanted: &[InstanceSlot],
    ) -> bool {
        let is_same =
            existing.iter().collect::<BTreeSet<_>>() == wanted.iter().collect::<BTreeSet<_>>();
        // `refuse_removed_hosts` reports the members on hosts that are not known at all.
        let has_unknown_host = existing
            .iter()
            .any(|(host, _)| !self.cluster.hosts.contains_key(host));
        if existing.is_empty() || is_same || has_unknown_host {
            return false;
        }

        if role.scale.is_some() || role.data.is_none() {
            let few = self.too_few_members_refusal(role_ref, role, existing.len(), wanted.len());
            self.done.refused.extend(few);
            return true;
        }

        let cause = format!(
            "{role_ref} runs on {}, and the inventory wants {}: the members of this role can't \
             change on a running cluster",
            describe_slots(existing),
            describe_slots(wanted)
        );
        let help = format!(
            "write `{}: [{}]` under `{}`; `sdtd replace OLD --with NEW` takes a member to another host",
            role.count.inventory_key().unwrap_or("on"),
            describe_slots(existing),
            role_ref.service
        );
        let problem = Problem::new(ErrorCode::MembersNotChangeable, cause).about(&role_ref.service);
        self.done.refused.push(problem.with_help(help));
        false
    }

    /// Refuses to remove members if the remaining members are too few to hold all replicas.
    fn too_few_members_refusal(
        &self,
        role_ref: &RoleRef,
        role: &RoleSpec,
        were: usize,
        stay: usize,
    ) -> Option<Problem> {
        let min_members = role.scale.as_ref()?.min_members.as_ref()?;
        let config = &self.cluster.services[&role_ref.service].config;
        let given = config.get(&min_members.key);
        let given = given.and_then(|text| text.parse().ok());
        let replicas = usize::from(given.unwrap_or(min_members.default)).min(were);
        if stay >= replicas {
            return None;
        }

        let cause = format!(
            "{role_ref}: only {stay} of {were} members would remain, but its data need {replicas} \
             replicas (`{}`); add another host first, or lower the number of replicas",
            min_members.key
        );
        Some(Problem::new(ErrorCode::TooFewMembersForReplicas, cause).about(&role_ref.service))
    }

    /// Notes the hosts that the inventory dropped, and refuses those whose instances can't leave.
    fn refuse_removed_hosts(&mut self) {
        let mut stuck: BTreeMap<HostName, Vec<InstanceId>> = BTreeMap::new();
        for id in self.recorded.keys() {
            if self.cluster.is_listed(&id.host) {
                continue;
            }
            let removed = self.done.removed.entry(id.host.clone());
            removed.or_default().push(id.clone());
            if !self.done.leaving.iter().any(|(other, _)| other == id) {
                stuck.entry(id.host.clone()).or_default().push(id.clone());
            }
        }

        for name in stuck.keys() {
            let host = self.cluster.hosts.get(name);
            if let Some(folder) = host.and_then(renames::local_folder) {
                let cause = format!(
                    "{name} is a local host, and its folder has its name: if you only renamed the \
                     host, write `root: {folder}` below its new name"
                );
                let problem = Problem::new(ErrorCode::RemovedWhileRunning, cause);
                self.done.refused.push(problem);
            }
        }
        for (what, instances) in describe_hosts_with_instances(&stuck)
            .into_iter()
            .zip(stuck.values())
        {
            let cause = format!(
                "{what}, which can't be removed from the running cluster now: put it back; \
                 `sdtd replace OLD --with NEW` replaces a dead host, `sdtd destroy` removes the \
                 whole cluster"
            );
            self.done.refused.push(Problem {
                services: instances.iter().map(|id| id.service.clone()).collect(),
                ..Problem::new(ErrorCode::RemovedWhileRunning, cause)
            });
        }
    }
}
