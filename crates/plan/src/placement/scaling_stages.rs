//! Splits a membership change into stages, each of which completes before the next starts.
//!
//! 1. Members that are listed in each other's files join and leave one at a time, in a stage each,
//!    so that the old and the new majorities of a quorum overlap.
//! 2. Members of a voter list join in a stage each. They leave in the last stage.
//! 3. Members whose departure must be announced to other roles get a stage for that, after the
//!    stages of the services that use them.
//! 4. A single member that others join may first have to restart with the service that coordinates
//!    them. That service and the member get a stage each.
//! 5. There is always a last stage, for everything that may change concurrently. Usually it is the
//!    only stage.

use std::collections::BTreeSet;

use sdtd_catalog::Catalog;
use sdtd_inventory::Cluster;
use sdtd_model::id::{InstanceId, RoleName, ServiceName};
use sdtd_plan_model::RoleRef;

use super::Placement;

/// A part of a plan that changes the members of one role, or the last part.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScalingStage {
    /// The instances at the end of the stage.
    pub placement: Placement,
    /// The only role that the stage changes; `None` in the last stage, which changes everything
    /// else.
    pub only: Option<RoleRef>,
    /// The roles to which this stage announces the leaving members; in the last stage, the roles
    /// that drop those members from their files.
    pub announced_to: BTreeSet<RoleRef>,
}

impl ScalingStage {
    /// Whether the stage may change instances of a role.
    #[must_use]
    pub fn concerns_role(&self, role: &RoleRef) -> bool {
        self.only.as_ref().is_none_or(|only| only == role) || self.announced_to.contains(role)
    }

    /// Whether this is the last stage, which makes all remaining changes.
    #[must_use]
    pub fn is_final(&self) -> bool {
        self.only.is_none()
    }

    /// Returns the members of the stage's role at its end; `None` unless members join and leave one
    /// at a time.
    #[must_use]
    pub fn members_after(&self) -> Option<BTreeSet<InstanceId>> {
        let only = self
            .only
            .as_ref()
            .filter(|_| self.announced_to.is_empty())?;
        Some(self.placement.members_of(only).cloned().collect())
    }

    fn placement_after(&self) -> Placement {
        Placement {
            joining: BTreeSet::new(),
            leaving: Vec::new(),
            ..self.placement.clone()
        }
    }

    /// Whether this stage announces to other roles that the instance leaves, or that it joins in
    /// place of a leaving member.
    fn announces_change_of(&self, id: &InstanceId) -> bool {
        let leaves = self.placement.leaving.iter().any(|(other, _)| other == id);
        !self.announced_to.is_empty() && (leaves || self.placement.joining.contains(id))
    }
}

/// Whether each majority of the old members overlaps each majority of the new ones, so that both
/// lists can be in use. With `q` for the size of a majority: `q(old) + q(new) > |old ∪ new|`.
///
/// Source: the proof sketch of "Dynamic Reconfiguration of Primary/Backup Clusters" (Shraer et al.,
/// USENIX ATC 2012) for the change of one member, enumerated by the test below.
#[must_use]
pub(crate) fn is_safe_member_change<T: Ord>(old: &BTreeSet<T>, new: &BTreeSet<T>) -> bool {
    let majority_of = |of: &BTreeSet<T>| of.len() / 2 + 1;
    majority_of(old) + majority_of(new) > old.union(new).count()
}

/// Returns the stages that lead to a placement, in order.
#[must_use]
pub(crate) fn scaling_stages(
    wanted_placement: &Placement,
    cluster: &Cluster,
    catalog: &Catalog,
) -> Vec<ScalingStage> {
    let mut stages: Vec<ScalingStage> = Vec::new();
    let mut now = placement_before(wanted_placement);
    for role in roles_in_order(wanted_placement) {
        for stage in announced_leave_stages(wanted_placement, &now, cluster, catalog, &role) {
            now = stage.placement_after();
            stages.push(stage);
        }
        stages.extend(coordination_stages(wanted_placement, &now, catalog, &role));
        if !changes_one_by_one(catalog, &role) && !has_voter_list(catalog, &role) {
            continue;
        }

        let joins = wanted_placement.instances.iter();
        let joins =
            joins.filter(|(id, _)| role.includes(id) && wanted_placement.joining.contains(id));
        let leaves = wanted_placement
            .leaving
            .iter()
            .filter(|(id, _)| role.includes(id));

        for member in joins {
            let mut next = now.clone();
            let place = end_of_role(&next, &role);
            next.instances.insert(place, member.clone());
            next.joining = BTreeSet::from([member.0.clone()]);
            let highest = next.numbers.entry(role.to_string()).or_default();
            *highest = (*highest).max(member.1.unwrap_or_default());
            now = push_stage(&mut stages, &now, next, &role);
        }

        // Voters leave one at a time too, but in the last stage, once all other instances have
        // their new files.
        for member in leaves.filter(|_| changes_one_by_one(catalog, &role)) {
            let mut next = now.clone();
            next.instances.retain(|other| other != member);
            next.leaving = vec![member.clone()];
            now = push_stage(&mut stages, &now, next, &role);
        }
    }

    // The last stage leaves out the instances that joined or left in an earlier one.
    let mut placement = wanted_placement.clone();
    placement.joining.retain(|id| {
        let role = RoleRef::of_instance(id);
        !changes_one_by_one(catalog, &role)
            && !has_voter_list(catalog, &role)
            && !stages.iter().any(|stage| stage.announces_change_of(id))
    });
    placement.leaving.retain(|(id, _)| {
        !changes_one_by_one(catalog, &RoleRef::of_instance(id))
            && !stages.iter().any(|stage| stage.announces_change_of(id))
    });
    let announced = stages.iter().flat_map(|stage| &stage.announced_to).cloned();
    stages.push(ScalingStage {
        placement,
        announced_to: announced.collect(),
        only: None,
    });
    stages
}

/// Returns the stages in which a role's only member begins to use the service that its `scale`
/// needs, if others join it. They change nothing if it uses that service already.
fn coordination_stages(
    wanted_placement: &Placement,
    current_placement: &Placement,
    catalog: &Catalog,
    role: &RoleRef,
) -> Vec<ScalingStage> {
    let role_spec = catalog.role_spec(&role.service, &role.role);
    let Some(need) = role_spec.and_then(|spec| spec.scale.as_ref()?.needs.as_ref()) else {
        return Vec::new();
    };
    let is_joined = wanted_placement.joining.iter().any(|id| role.includes(id));
    if !is_joined || current_placement.members_of(role).count() != 1 {
        return Vec::new();
    }

    let mut roles = roles_in_order(wanted_placement);
    roles.retain(|other| other.service == *need || other == role);
    let stages = roles.into_iter().map(|only| ScalingStage {
        placement: current_placement.clone(),
        only: Some(only),
        announced_to: BTreeSet::new(),
    });
    stages.collect()
}

/// Returns the stages that remove a role's leaving members, if other roles must be notified first.
///
/// Each dependent service gets a stage before that: the data that it has open would keep the
/// leaving members from handing over their data.
fn announced_leave_stages(
    wanted_placement: &Placement,
    current_placement: &Placement,
    cluster: &Cluster,
    catalog: &Catalog,
    role: &RoleRef,
) -> Vec<ScalingStage> {
    let role_spec = catalog.role_spec(&role.service, &role.role);
    let announced_roles = role_spec.map_or(&[][..], |spec| spec.roles_listing_leavers());
    if announced_roles.is_empty()
        || !wanted_placement
            .leaving
            .iter()
            .any(|(id, _)| role.includes(id))
    {
        return Vec::new();
    }

    let of_service = |other: &RoleName| RoleRef {
        service: role.service.clone(),
        role: other.clone(),
    };
    let mut all = roles_in_order(wanted_placement);
    all.retain(|user| depends_on(cluster, &user.service, &role.service));
    all.retain(|user| !changes_one_by_one(catalog, user) && !has_voter_list(catalog, user));
    let users = all.iter().rev().map(|user| (user, [user.clone()].into()));
    let own_stage = (role, announced_roles.iter().map(of_service).collect());

    let mut stages = Vec::new();
    let mut now = current_placement.clone();
    for (leaving_role, announced_to) in users.chain([own_stage]) {
        if let Some(stage) =
            leave_and_join_stage(wanted_placement, &now, leaving_role, announced_to)
        {
            now = stage.placement_after();
            stages.push(stage);
        }
    }
    stages
}

/// Whether a service needs another one, directly or through others.
fn depends_on(cluster: &Cluster, service: &ServiceName, other: &ServiceName) -> bool {
    let wanted = cluster.services.get(service);
    let mut needed = wanted.into_iter().flat_map(|service| &service.needs);
    needed.any(|need| need == other || depends_on(cluster, need, other))
}

/// Returns one stage in which a role's leaving members leave, and its new ones join to take over
/// their data; `None` if none leaves.
fn leave_and_join_stage(
    wanted_placement: &Placement,
    current_placement: &Placement,
    role: &RoleRef,
    announced_to: BTreeSet<RoleRef>,
) -> Option<ScalingStage> {
    let mut next = current_placement.clone();
    next.leaving = wanted_placement.leaving.clone();
    next.leaving
        .retain(|member| role.includes(&member.0) && current_placement.instances.contains(member));
    if next.leaving.is_empty() {
        return None;
    }
    next.instances
        .retain(|member| !next.leaving.contains(member));

    next.joining = wanted_placement.joining.clone();
    next.joining.retain(|id| role.includes(id));
    let mut joining = wanted_placement.instances.clone();
    joining.retain(|(id, _)| next.joining.contains(id));
    let place = end_of_role(&next, role);
    next.instances.splice(place..place, joining);

    Some(ScalingStage {
        placement: next,
        only: Some(role.clone()),
        announced_to,
    })
}

/// Appends a stage that leads to the placement `next`; returns the placement after it.
fn push_stage(
    stages: &mut Vec<ScalingStage>,
    current_placement: &Placement,
    next: Placement,
    role: &RoleRef,
) -> Placement {
    assert!(is_safe_member_change(
        &current_placement.members_of(role).collect(),
        &next.members_of(role).collect()
    ));
    let stage = ScalingStage {
        placement: next,
        only: Some(role.clone()),
        announced_to: BTreeSet::new(),
    };
    let after = stage.placement_after();
    stages.push(stage);
    after
}

/// Returns the position after the last member of a role in a placement.
fn end_of_role(placement: &Placement, role: &RoleRef) -> usize {
    let last = placement
        .instances
        .iter()
        .rposition(|(id, _)| role.includes(id));
    last.map_or(placement.instances.len(), |at| at + 1)
}

/// Returns the present placement: the wanted one without joining members, and with leaving ones.
fn placement_before(wanted_placement: &Placement) -> Placement {
    let mut now = wanted_placement.clone();
    now.instances
        .retain(|(id, _)| !wanted_placement.joining.contains(id));
    for member in wanted_placement.leaving.iter().rev() {
        let place = end_of_role(&now, &RoleRef::of_instance(&member.0));
        now.instances.insert(place, member.clone());
    }

    // An instance's number is recorded only in its own stage, so a run that resumes before that
    // stage assigns the same number.
    now.numbers.clone_from(&wanted_placement.numbers_before);
    now.joining.clear();
    now.leaving.clear();
    now
}

fn roles_in_order(placement: &Placement) -> Vec<RoleRef> {
    let mut roles: Vec<RoleRef> = placement
        .instances
        .iter()
        .map(|(id, _)| RoleRef::of_instance(id))
        .collect();
    roles.dedup();
    roles
}

/// Whether the members of a role are listed in each other's files.
fn changes_one_by_one(catalog: &Catalog, role: &RoleRef) -> bool {
    let role_spec = catalog.role_spec(&role.service, &role.role);
    role_spec.is_some_and(|spec| spec.scalable_static_quorum().is_some())
}

/// Whether a role is a dynamic quorum, whose voter list the service itself keeps.
fn has_voter_list(catalog: &Catalog, role: &RoleRef) -> bool {
    let role_spec = catalog.role_spec(&role.service, &role.role);
    role_spec.is_some_and(|spec| spec.scalable_dynamic_quorum().is_some())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(bits: u32) -> BTreeSet<u32> {
        (0..9).filter(|n| bits & (1 << n) != 0).collect()
    }

    /// Whether a majority of `old` and a majority of `new` can be disjoint.
    fn has_disjoint_majorities(old: u32, new: u32) -> bool {
        let majority = |of: u32| of.count_ones() / 2 + 1;
        let mut part = old;
        while part > 0 {
            if part.count_ones() == majority(old) && (new & !part).count_ones() >= majority(new) {
                return true;
            }
            part = (part - 1) & old;
        }
        false
    }

    #[test]
    fn member_change_is_safe_iff_all_majorities_overlap() {
        // By symmetry, it is enough to test the first few of nine members as the old set, against
        // every new set.
        for size in 1..=9 {
            let old = (1_u32 << size) - 1;
            for new in 1..(1_u32 << 9) {
                let safe = is_safe_member_change(&set(old), &set(new));
                assert_eq!(
                    safe,
                    !has_disjoint_majorities(old, new),
                    "{old:b} to {new:b}"
                );
            }
        }
    }

    #[test]
    fn changing_one_member_is_safe_but_two_is_not() {
        for size in 1..9_u32 {
            let (few, more) = (set((1 << size) - 1), set((1 << (size + 1)) - 1));
            assert!(is_safe_member_change(&few, &more) && is_safe_member_change(&more, &few));
        }
        for (from, to) in [(1, 3), (3, 5), (5, 7), (5, 3), (3, 1)] {
            let (old, new) = (set((1 << from) - 1), set((1 << to) - 1));
            assert!(!is_safe_member_change(&old, &new), "{from} to {to}");
        }
    }
}
