//! Finds foreign files, units and ports that conflict with this cluster's. sdtd overwrites nothing,
//! so any conflict stops the plan.

use std::collections::BTreeSet;

use sdtd_facts::{HostFacts, PathClaim};
use sdtd_inventory::Host;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::text_for_people;
use sdtd_plan_model::read_marked_block;

use crate::desired::DesiredInstance;
use crate::hosts::paths::HostPaths;
use crate::packages;
use crate::records::ownership::{help_for_taken_host, owning_cluster};
use crate::render::context::RenderContext;

use super::{CheckKind, HostCheck};

/// The maximum number of conflicts that are listed by name; the rest are only counted.
const MAX_LISTED_CONFLICTS: usize = 4;

/// Checks that a host belongs to no other cluster, and has no conflicting files, units or ports.
pub(super) fn ownership_check(
    context: &RenderContext<'_>,
    host: &Host,
    facts: &HostFacts,
    desired: &[DesiredInstance],
) -> HostCheck {
    if let Some(other) = owning_cluster(context.cluster, facts) {
        let cause = format!("it belongs to cluster {other}");
        return HostCheck::pass(CheckKind::Ownership, &host.name, cause)
            .fail(ErrorCode::HostTaken, help_for_taken_host(other));
    }

    let found = ForeignThingFinder {
        paths: HostPaths::new(context.cluster, host),
        facts,
    };
    let instances_on_host = || {
        desired
            .iter()
            .filter(|instance| instance.member.id.host == host.name)
    };
    if let Some(check) = doubly_owned_units_check(host, facts, instances_on_host()) {
        return check;
    }
    if let Some(check) = claimed_ports_check(host, facts, instances_on_host()) {
        return check;
    }

    let mut things: Vec<ForeignObstacle> = instances_on_host()
        .flat_map(|instance| found.obstacles_of_instance(instance))
        .collect();
    things.extend(found.obstacles_of_packages(context, host));
    things.extend(found.foreign_block());
    things.sort();
    things.dedup();
    let Some(first) = things.first() else {
        return HostCheck::pass(CheckKind::Ownership, &host.name, "nothing is in the way");
    };

    let (verb, them) = match things.len() {
        1 => ("is", "it"),
        _ => ("are", "them"),
    };
    let away = if first.is_path {
        format!(" (such as `mv {0} {0}.old`)", first.name)
    } else {
        String::new()
    };
    let help = format!(
        "if nobody needs {them}, move {them} away{away}; to keep {them}, write `prefix: NAME` at the top of the inventory, and give its services their own `ports:`"
    );
    let names = things.iter().map(|thing| thing.text.clone());
    let names = text_for_people::join_first(names, MAX_LISTED_CONFLICTS, ", ");
    let cause = format!("{names} {verb} in the way, and this cluster did not create {them}");
    HostCheck::pass(CheckKind::Ownership, &host.name, cause)
        .fail(ErrorCode::ForeignThingFound, help)
}

/// Returns a failed check if another cluster claims one of these instances' units too.
/// Two first deploys at the same time can lead to that, since each cluster has its own lock.
fn doubly_owned_units_check<'a>(
    host: &Host,
    facts: &HostFacts,
    mut instances: impl Iterator<Item = &'a DesiredInstance>,
) -> Option<HostCheck> {
    instances.find_map(|instance| {
        let unit = &instance.member.unit;
        let mut other_clusters = facts.neighbours.iter();
        let (other, _) = other_clusters.find(|(_, other)| other.units.contains(unit))?;
        let cause = format!("{unit} belongs to this cluster and to cluster {other}");
        let help =
            "run `sdtd destroy` with the inventory of the cluster that you don't need: it keeps what both have";
        let check = HostCheck::pass(CheckKind::Ownership, &host.name, cause);
        Some(check.fail(ErrorCode::ForeignThingFound, help))
    })
}

/// Fails if these instances need ports of another cluster, even if nothing listens there now.
fn claimed_ports_check<'a>(
    host: &Host,
    facts: &HostFacts,
    instances: impl Iterator<Item = &'a DesiredInstance>,
) -> Option<HostCheck> {
    let mut needed = Vec::new();
    for instance in instances {
        for (name, port) in &instance.member.ports {
            needed.push((&instance.member.id.service, name, *port));
        }
    }

    for (cluster, other) in &facts.neighbours {
        let mut taken = needed.clone();
        taken.retain(|(_, _, port)| other.ports.contains(port));
        let Some(&(service, name, port)) = taken.first() else {
            continue;
        };

        let numbers: BTreeSet<u16> = taken.iter().map(|(_, _, port)| *port).collect();
        let numbers = text_for_people::join_first(
            numbers.iter().map(u16::to_string),
            MAX_LISTED_CONFLICTS,
            ", ",
        );
        let cause = format!("cluster {cluster} uses its ports {numbers}");

        let free = if port < 50_000 {
            port + 10_000
        } else {
            port - 10_000
        };
        let help = format!(
            "give this cluster other ports, such as `services: {{ {service}: {{ ports: {{ {name}: {free} }} }} }}`"
        );
        let check = HostCheck::pass(CheckKind::Ownership, &host.name, cause);
        return Some(check.fail(ErrorCode::ForeignThingFound, help));
    }
    None
}

/// A foreign file, directory, unit or marked block at a location that this cluster needs.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct ForeignObstacle {
    name: String,
    /// A human-readable description of the obstacle, with its owner if known.
    text: String,
    is_path: bool,
}

struct ForeignThingFinder<'a> {
    paths: HostPaths,
    facts: &'a HostFacts,
}

impl ForeignThingFinder<'_> {
    /// Describes the foreign file or directory at a path; `None` if the path is free or ours.
    fn foreign_path(&self, path: &str) -> Option<ForeignObstacle> {
        let facts = self.facts;
        let claim = facts
            .ledger
            .as_ref()
            .and_then(|ledger| ledger.paths.get(path));

        // A folder in place of one of our files is not ours.
        let was_replaced = claim == Some(&PathClaim::File) && facts.dirs.contains_key(path);
        let is_ours = facts.owns_path(path) && !was_replaced;
        if !facts.has_path(path) || is_ours || self.paths.is_sdtd_path(path) {
            return None;
        }

        let mut neighbours = facts.neighbours.iter();
        let owner = neighbours.find(|(_, other)| other.ledger.owns_path(path));
        let whose = owner.map(|(name, _)| format!("cluster {name}'s"));
        let kind = facts.dirs.contains_key(path).then(|| "a folder".to_owned());
        let notes: Vec<String> = kind.into_iter().chain(whose).collect();
        let text = if notes.is_empty() {
            path.to_owned()
        } else {
            format!("{path} ({})", notes.join(", "))
        };
        Some(ForeignObstacle {
            name: path.to_owned(),
            text,
            is_path: true,
        })
    }

    /// Returns the foreign objects in place of an instance's files, directories and unit. Empty
    /// directories don't count.
    fn obstacles_of_instance(&self, desired: &DesiredInstance) -> Vec<ForeignObstacle> {
        let facts = self.facts;
        let full = desired
            .dirs
            .iter()
            .filter(|folder| !facts.empty.contains(&folder.path));
        let folders = full.map(|folder| &folder.path);
        let files = desired
            .files
            .iter()
            .chain([&desired.unit])
            .map(|file| &file.path);
        let mut found: Vec<ForeignObstacle> = folders
            .chain(files)
            .filter_map(|path| self.foreign_path(path))
            .collect();

        // A foreign unit of the same name may have its unit file at another path than sdtd's.
        let unit = &desired.member.unit;
        let recorded = facts
            .record
            .as_ref()
            .is_some_and(|record| record.units().contains(unit));
        if facts.is_unit_running(unit) && !recorded && !facts.has_path(&desired.unit.path) {
            found.push(ForeignObstacle {
                name: unit.clone(),
                text: format!("a running unit {unit}"),
                is_path: false,
            });
        }
        found
    }

    fn obstacles_of_packages(
        &self,
        context: &RenderContext<'_>,
        host: &Host,
    ) -> Vec<ForeignObstacle> {
        let services = packages::packages_needed_on(
            &host.name,
            context.cluster,
            context.catalog,
            context.placement,
        );
        let links = services
            .iter()
            .filter_map(|service| packages::package_link(context.catalog, service, &self.paths));
        links.filter_map(|link| self.foreign_path(&link)).collect()
    }

    /// Returns the block with this cluster's name in the login profile, unless the ledger lists it.
    fn foreign_block(&self) -> Option<ForeignObstacle> {
        let path = self.paths.profile_file();
        let ledger = self.facts.ledger.as_ref();
        let file = self.facts.files.get(&path)?;
        // A block that lacks a mark is reported by its own check.
        read_marked_block(&file.text, &self.paths.block_name()).ok()??;
        let is_own = ledger.is_some_and(|ledger| ledger.blocks.contains(&path));
        (!is_own).then(|| ForeignObstacle {
            text: format!("the block `{}` in {path}", self.paths.block_name()),
            name: path,
            is_path: false,
        })
    }
}
