//! Finds the moves of data that an interrupted run began, so that the next run continues them.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_facts::{FileFact, HostFacts};
use sdtd_inventory::Cluster;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_plan_model::{ResourceChange, RoleRef, parse_move_records};

use super::current_instances;
use super::paths::HostPaths;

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

/// Returns the text to write: that of the host's file `now` if it has the same moves in another
/// format, else `wanted`.
pub(crate) fn keep_earlier_move_records(wanted: &str, now: Option<&FileFact>) -> String {
    let now = now.map_or("", |file| &file.text);
    let text = if parse_move_records(now) == parse_move_records(wanted) {
        now
    } else {
        wanted
    };
    text.to_owned()
}

/// Merges the unfinished moves that hosts have recorded, by role. Replaced hosts don't count.
#[must_use]
pub fn interrupted_moves(
    cluster: &Cluster,
    facts: &BTreeMap<HostName, HostFacts>,
) -> BTreeMap<RoleRef, InterruptedMoves> {
    let mut moves_by_role: BTreeMap<RoleRef, InterruptedMoves> = BTreeMap::new();
    let hosts = cluster.hosts.iter();
    for (name, host) in hosts.filter(|(name, _)| !cluster.replaced.contains_key(*name)) {
        let path = HostPaths::new(cluster, host).moves_file();
        let file = facts.get(name).and_then(|facts| facts.files.get(&path));
        let Some(file) = file else {
            continue;
        };

        for line in parse_move_records(&file.text) {
            if !cluster.services.contains_key(&line.role.service) {
                continue;
            }
            let known = moves_by_role.entry(line.role).or_default();
            let now = line
                .reinitialized
                .iter()
                .map(|id| current_instances::current_instance(cluster, id));
            known.instances_to_reinitialize.extend(now);
            add_missing(&mut known.changes, line.changes);
            add_missing(&mut known.refill, line.refill);
        }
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
    facts: &BTreeMap<HostName, HostFacts>,
) -> BTreeSet<InstanceId> {
    let begun = interrupted_moves(cluster, facts).into_values();
    let is_stopped = |id: &InstanceId| {
        let host = cluster.hosts.get(&id.host).zip(facts.get(&id.host));
        host.is_some_and(|(host, facts)| {
            !facts.is_unit_running(&HostPaths::new(cluster, host).unit_name(id))
        })
    };
    begun
        .flat_map(|begun| begun.instances_to_reinitialize)
        .filter(is_stopped)
        .collect()
}
