//! Finds the moves of data that an interrupted run began, so that the next run continues them.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_facts::Facts;
use sdtd_inventory::Cluster;
use sdtd_model::id::InstanceId;
use sdtd_plan_model::{ResourceChange, RoleRef, parse_move_records};

use crate::desired::damage::has_torn_lines;
use crate::hosts::current_instances::current_instance;
use crate::hosts::paths::HostPaths;

use super::files::StateFile;
use super::majority::Electorate;

/// A host's list of unfinished moves, as `format_move_records` writes it.
pub(crate) struct MoveList(pub(crate) String);

impl StateFile for MoveList {
    const NAME: &str = "moving";

    fn parse(text: &str) -> Option<Self> {
        let are_valid = parse_move_records(text).len() == text.lines().count();
        (are_valid && !text.is_empty() && !has_torn_lines(text)).then(|| Self(text.to_owned()))
    }

    fn to_text(&self) -> String {
        self.0.clone()
    }
}

/// The data moves that an interrupted run had started for a role.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct InterruptedMoves {
    /// The driver changes of the interrupted moves, in execution order.
    pub changes: Vec<ResourceChange>,
    /// The changes that restore the data of members that start empty.
    pub refill: Vec<ResourceChange>,
    /// The members that start empty.
    pub instances_to_reinitialize: BTreeSet<InstanceId>,
}

/// Returns the unfinished moves that the hosts agree on, by role. A damaged list counts as far as it
/// is intact.
pub(super) fn agree_on_moves(members: &Electorate<'_>) -> BTreeMap<RoleRef, InterruptedMoves> {
    let majority = members.majority;
    let texts = members.texts_of::<MoveList>();
    let claims: Vec<_> = texts
        .map(|text| moves_in(members.cluster, text.unwrap_or_default()))
        .collect();

    let mut moves_by_role = BTreeMap::new();
    for role in claims
        .iter()
        .flat_map(BTreeMap::keys)
        .collect::<BTreeSet<_>>()
    {
        let of_role = || claims.iter().map(|claim| claim.get(role));
        if !majority.confirms(of_role().map(|moves| moves.is_some())) {
            continue;
        }
        if let Some(Some(moves)) = majority.decide(of_role()).agreed() {
            moves_by_role.insert(role.clone(), moves.clone());
            continue;
        }

        // A second run was interrupted while it replaced the list. The changes of both lists are
        // needed to remove their throttles.
        let mut merged = InterruptedMoves::default();
        for moves in of_role().flatten() {
            add_missing(&mut merged.changes, moves.changes.clone());
            add_missing(&mut merged.refill, moves.refill.clone());
            let ids = moves.instances_to_reinitialize.iter().filter(|id| {
                let names =
                    |other: &InterruptedMoves| other.instances_to_reinitialize.contains(*id);
                majority.confirms(of_role().map(|other| other.is_some_and(names)))
            });
            merged.instances_to_reinitialize.extend(ids.cloned());
        }
        moves_by_role.insert(role.clone(), merged);
    }
    moves_by_role
}

fn moves_in(cluster: &Cluster, text: &str) -> BTreeMap<RoleRef, InterruptedMoves> {
    let mut moves_by_role: BTreeMap<RoleRef, InterruptedMoves> = BTreeMap::new();
    for line in parse_move_records(text) {
        if !cluster.services.contains_key(&line.role.service) {
            continue;
        }
        let known = moves_by_role.entry(line.role).or_default();
        let now = line
            .reinitialized
            .iter()
            .map(|id| current_instance(cluster, id));
        known.instances_to_reinitialize.extend(now);
        add_missing(&mut known.changes, line.changes);
        add_missing(&mut known.refill, line.refill);
    }
    moves_by_role
}

fn add_missing(known: &mut Vec<ResourceChange>, more: Vec<ResourceChange>) {
    for change in more {
        if !known.contains(&change) {
            known.push(change);
        }
    }
}

/// Returns the stopped instances that an interrupted run was about to start empty.
/// Files in their directories don't count as data yet.
#[must_use]
pub(crate) fn instances_to_reinitialize(
    cluster: &Cluster,
    facts: &Facts,
    moves: &BTreeMap<RoleRef, InterruptedMoves>,
) -> BTreeSet<InstanceId> {
    let is_stopped = |id: &InstanceId| {
        let host = cluster.hosts.get(&id.host).zip(facts.get(&id.host));
        host.is_some_and(|(host, facts)| {
            !facts.is_unit_running(&HostPaths::new(cluster, host).unit_name(id))
        })
    };
    moves
        .values()
        .flat_map(|begun| begun.instances_to_reinitialize.clone())
        .filter(is_stopped)
        .collect()
}
