//! Replaced hosts: another host takes over the instances of a dead one, with their numbers.
//!
//! A dead host can't hand anything over, so its instances are not moved. They get the new host's
//! name everywhere in the records, and are then detected as having lost their data. From then on
//! the plan is the same as for a host with a new disk.
//!
//! Hosts record which host replaced which. So an interrupted replacement can continue, and a
//! replaced host that comes back with its old data does not run the same instances again.

use std::collections::{BTreeMap, BTreeSet};

use tracing::debug;

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::CountRule;
use sdtd_facts::RecordClaim;
use sdtd_facts::{Facts, HostAccess};
use sdtd_inventory::{Cluster, HostReplacement};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId};

use crate::hosts::current_instances::current_instance;
use crate::input::PlanInput;
use crate::placement::Placement;
use crate::state::{ClusterState, agree};

/// Adds the recorded host replacements to `cluster.replaced`, and drops those whose old host is
/// back as a new machine. A host counts as new if the inventory lists it again, it responds, and it
/// has no instance that its replacement runs.
pub(crate) fn add_recorded_replacements(
    cluster: &mut Cluster,
    catalog: &Catalog,
    facts: &Facts,
    state: &ClusterState,
) {
    let Some(shared) = &state.shared else {
        return;
    };
    for (host, by) in &shared.replaced {
        let successor = HostReplacement {
            by: by.clone(),
            gone: false,
        };
        cluster.replaced.entry(host.clone()).or_insert(successor);
    }

    // Only a host that counts as replaced keeps its own list of instances.
    let state = agree(cluster, catalog, facts);
    for host in shared.replaced.keys() {
        let responds = cluster.is_listed(host) && facts.contains_key(host);
        if responds && !still_has_replaced_instance(cluster, host, &state) {
            debug!(%host, "a replaced host is back as a new machine");
            cluster.replaced.remove(host);
        }
    }
}

/// Whether a replaced host still has an instance that its replacement runs under the same number.
fn still_has_replaced_instance(cluster: &Cluster, host: &HostName, state: &ClusterState) -> bool {
    let Some((own, shared)) = state.records.get(host).zip(state.shared.as_ref()) else {
        return false;
    };
    own.placement.iter().any(|(id, number)| {
        let successor = shared.placement.get(&current_instance(cluster, id));
        &id.host == host && number.is_some() && successor == Some(number)
    })
}

/// Returns the replaced hosts whose replacement is not complete. A record or a list of data still
/// names them, or an interrupted run was moving data to their replacement.
pub fn hosts_being_replaced(cluster: &Cluster, state: &ClusterState) -> BTreeSet<HostName> {
    let mut known: BTreeSet<HostName> = BTreeSet::new();
    if cluster.replaced.is_empty() {
        return known;
    }
    if let Some(record) = state.shared.as_ref() {
        known.extend(record.placement.keys().map(|id| id.host.clone()));
    }
    known.extend(state.instances_with_data.iter().map(|id| id.host.clone()));

    let begun = state.moves.values();
    let begun: BTreeSet<HostName> = begun
        .flat_map(|b| &b.instances_to_reinitialize)
        .map(|id| id.host.clone())
        .collect();

    cluster
        .replaced
        .iter()
        .filter(|(host, next)| known.contains(*host) || begun.contains(&next.by))
        .map(|(host, _)| host.clone())
        .collect()
}

/// Returns the instances on replacement hosts whose predecessors had data, and that have none
/// themselves yet.
#[must_use]
pub(crate) fn replacements_to_start(
    cluster: &Cluster,
    state: &ClusterState,
) -> BTreeSet<InstanceId> {
    if cluster.replaced.is_empty() {
        return BTreeSet::new();
    }

    let with_data = &state.instances_with_data;
    with_data
        .iter()
        .filter(|id| cluster.services.contains_key(&id.service))
        .map(|id| current_instance(cluster, id))
        .filter(|successor| !with_data.contains(successor))
        .collect()
}

/// Refuses host replacements that are not safe now.
pub(crate) fn replacement_refusals(input: PlanInput<'_>, placement: &Placement) -> Vec<Problem> {
    let PlanInput {
        cluster,
        facts,
        state,
        ..
    } = input;
    if cluster.replaced.is_empty() {
        return Vec::new();
    }
    let mut problems = returned_host_refusals(cluster, state);
    let under_way = hosts_being_replaced(cluster, state);
    if under_way.is_empty() {
        return problems;
    }

    for host in &under_way {
        problems.extend(alive_host_refusal(cluster, host, facts));
    }
    problems.extend(doubled_instance_refusals(input));
    for host in input.unreachable_hosts() {
        let cause =
            format!("{host} is unreachable, and all hosts must take part in a host replacement");
        let help = format!(
            "bring it back first. If it is dead too, give it a new disk, run `sdtd replace {host}`, and then the same command again"
        );
        problems.push(Problem::new(ErrorCode::AllHostsNeeded, cause).with_help(help));
    }
    if let Some(role) = placement.resized.first() {
        let cause = format!("the members of {role} can't change during a host replacement");
        let help = "undo the other change in the inventory, and make it in a second run";
        problems.push(Problem::new(ErrorCode::OneChangeAtATime, cause).with_help(help));
    }

    // Data on a replacement host are foreign, unless an earlier run began to restore them.
    let begun: BTreeSet<&InstanceId> = state
        .moves
        .values()
        .flat_map(|begun| &begun.instances_to_reinitialize)
        .collect();
    for id in replacements_to_start(cluster, state) {
        if !input.options.instances_to_reinitialize.contains(&id) && !begun.contains(&id) {
            let cause = format!("the data folders of {id} contain data that do not belong to it");
            let help = format!(
                "remove them from {}, and run the same command again",
                id.host
            );
            problems.push(Problem::new(ErrorCode::ForeignThingFound, cause).with_help(help));
        }
    }
    problems
}

/// Refuses replaced hosts that are listed again, and still have the instances of their replacement.
fn returned_host_refusals(cluster: &Cluster, state: &ClusterState) -> Vec<Problem> {
    let mut problems = Vec::new();
    for (host, next) in &cluster.replaced {
        if cluster.is_listed(host) && still_has_replaced_instance(cluster, host, state) {
            let cause = format!(
                "{host} still has the instances that {} has taken over",
                next.by
            );
            let help = format!(
                "remove {host} from `hosts:` and run `sdtd deploy`, which cleans it; then it can be added again"
            );
            problems.push(Problem::new(ErrorCode::ReplacedHostReturned, cause).with_help(help));
        }
    }
    problems
}

/// Refuses to replace a host that still runs units: two instances must never have the same number.
fn alive_host_refusal(cluster: &Cluster, host: &HostName, facts: &Facts) -> Option<Problem> {
    let own_facts = facts.get(host)?;
    let units = own_facts.record.iter().flat_map(RecordClaim::units);
    let runs: Vec<&str> = units
        .filter(|u| own_facts.is_unit_running(u))
        .map(String::as_str)
        .collect();
    let by = &cluster.replaced.get(host)?.by;
    (!runs.is_empty()).then(|| {
        let cause = format!(
            "{host} still runs {}, so {by} can't take over the same instance numbers",
            runs.join(", ")
        );
        Problem::new(ErrorCode::ReplacedHostAlive, cause).with_help(format!(
            "stop it first (`sdtd stop --only {host}`, with {host} in the inventory), or keep it"
        ))
    })
}

/// Refuses replacement hosts that already have an instance of a role that they would take over.
/// Roles without data that run on all hosts need no replacement.
fn doubled_instance_refusals(input: PlanInput<'_>) -> Vec<Problem> {
    let mut problems = BTreeMap::new();
    if let Some(record) = input.shared() {
        for id in record.placement.keys() {
            let after = current_instance(input.cluster, id);
            let role = input.catalog.role_spec(&id.service, &id.role);
            let spare = role.is_some_and(|role| {
                matches!(role.count, CountRule::Everywhere)
                    && role.data.is_none()
                    && role.id.is_none()
            });
            let is_removed = !input.cluster.services.contains_key(&id.service);
            if &after == id || spare || is_removed || !record.placement.contains_key(&after) {
                continue;
            }

            let cause = format!("{after} exists already, so its host can't take over {id}");
            let help = format!(
                "name a host without {}.{}; you may have to add one to `hosts:`. Or give {host} a new disk, and run `sdtd replace {host}` without `--with`",
                id.service,
                id.role,
                host = id.host
            );
            problems.insert(
                after,
                Problem::new(ErrorCode::ReplacementOccupied, cause).with_help(help),
            );
        }
    }
    problems.into_values().collect()
}

/// Returns the replacements to record, from old host to new, and adds to `hosts` how the old hosts
/// are reached.
///
/// Replacements are kept as long as a replaced host may come back with old data. The record at the
/// end of a stage omits the replacements whose old host has been cleaned.
pub(crate) fn replacements_to_record(
    input: PlanInput<'_>,
    hosts: &mut BTreeMap<HostName, HostAccess>,
    is_stage_end: bool,
) -> BTreeMap<HostName, HostName> {
    let cluster = input.cluster;
    let under_way = hosts_being_replaced(cluster, input.state);
    let mut replacements = BTreeMap::new();
    for (host, next) in &cluster.replaced {
        let stays = match cluster.hosts.get(host) {
            Some(_) => hosts.contains_key(host),
            None => !next.gone || !is_stage_end && under_way.contains(host),
        };
        if !stays {
            continue;
        }

        replacements.insert(host.clone(), next.by.clone());
        let reach = input.shared().and_then(|record| record.hosts.get(host));
        if let Some(reach) = reach
            && !hosts.contains_key(host)
        {
            hosts.insert(host.clone(), reach.clone());
        }
    }
    replacements
}

/// Refuses to replace a host that no record knows, or that another host has already replaced.
#[must_use]
pub fn unknown_host_refusal(cluster: &Cluster, state: &ClusterState) -> Option<Problem> {
    for (host, next) in &cluster.replaced {
        let record = state.shared.as_ref();
        let recorded = record.and_then(|record| record.replaced.get(host));
        if let Some(by) = recorded.filter(|by| **by != next.by) {
            let cause = format!("{by} has already replaced {host}");
            let help = format!(
                "if {by} died since, run `sdtd replace {by} --with {}`",
                next.by
            );
            return Some(Problem::new(ErrorCode::NothingToReplace, cause).with_help(help));
        }

        // The records drop a host that is clean already, or that this run cleans.
        if next.gone || cluster.hosts.get(host).is_some_and(|own| own.leaving) {
            continue;
        }

        let is_recorded = record.is_some_and(|record| {
            record.replaced.contains_key(host) || record.placement.keys().any(|id| &id.host == host)
        });
        let has_data = state.instances_with_data.iter().any(|id| &id.host == host);
        if !is_recorded && !has_data {
            let cause = format!("the cluster has no recorded instances on {host}");
            let help = "remove it from `hosts:`, add the other host there, and run `sdtd deploy`";
            return Some(Problem::new(ErrorCode::NothingToReplace, cause).with_help(help));
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use indexmap::IndexMap;

    use crate::hosts::current_instances::line_with_current_instance;

    use super::*;

    /// Builds a cluster with replacements, given as pairs of the old host and the host that
    /// replaced it.
    fn cluster(pairs: &[(&str, &str)]) -> Cluster {
        let host = |name: &str| name.parse::<HostName>().unwrap();
        let successor = |(old, by): &(&str, &str)| {
            let (by, gone) = (host(by), false);
            (host(old), HostReplacement { by, gone })
        };
        Cluster {
            security: sdtd_inventory::ClusterSecurity::default(),
            name: "c".parse().unwrap(),
            prefix: None,
            hosts: IndexMap::new(),
            services: IndexMap::new(),
            topics: BTreeMap::new(),
            jobs: Default::default(),
            connectors: Default::default(),
            charts: Vec::new(),
            apps: Default::default(),
            firewall: None,
            drills: false,
            replaced: pairs.iter().map(successor).collect(),
            renamed: BTreeMap::new(),
        }
    }

    #[test]
    fn instance_follows_chain_of_replacements() {
        let after = |pairs: &[(&str, &str)], id: &str| {
            let id: InstanceId = id.parse().unwrap();
            current_instance(&cluster(pairs), &id).to_string()
        };
        assert_eq!(after(&[], "db.node@a"), "db.node@a");
        assert_eq!(after(&[("a", "b")], "db.node@a"), "db.node@b");
        assert_eq!(after(&[("a", "b")], "db.node@c"), "db.node@c");
        assert_eq!(after(&[("a", "b"), ("b", "c")], "db.node@a"), "db.node@c");
        // A cycle must terminate, although sdtd never writes one.
        after(&[("a", "b"), ("b", "a")], "db.node@a");
    }

    #[test]
    fn data_list_line_gets_new_host_and_keeps_directory() {
        let cluster = cluster(&[("a", "b")]);
        assert_eq!(
            line_with_current_instance(&cluster, "db.node@a /x y"),
            "db.node@b /x y"
        );
        assert_eq!(
            line_with_current_instance(&cluster, "db.node@c /x"),
            "db.node@c /x"
        );
        assert_eq!(
            line_with_current_instance(&cluster, "no line at all"),
            "no line at all"
        );
    }

    #[test]
    fn replacing_unrecorded_host_is_refused() {
        let none = ClusterState::default();
        assert!(unknown_host_refusal(&cluster(&[]), &none).is_none());
        let why = unknown_host_refusal(&cluster(&[("a", "b")]), &none).expect("nothing is known");
        assert!(why.cause.contains("no recorded instances on a"), "{why:?}");
        // The records drop a cleaned host, and the run that replaced it then plans once more.
        let mut clean = cluster(&[("a", "b")]);
        clean
            .replaced
            .values_mut()
            .for_each(|next| next.gone = true);
        assert!(unknown_host_refusal(&clean, &none).is_none());
    }
}
