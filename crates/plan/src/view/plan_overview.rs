//! The overview in a plan's text: what the operator needs in order to approve the plan.
//!
//! It says, in this order, which instances are added, started, restarted, stopped or removed, which
//! settings change, which data are deleted or moved, which packages are copied, and how much memory the instances take.
//! It is derived from the plan's steps, so it is true for every command that makes a plan.

use std::fmt::Write as _;

use indexmap::{IndexMap, IndexSet};

use sdtd_catalog::hook_environment;
use sdtd_model::id::HostName;
use sdtd_model::text_for_people::{count_noun, describe_version};
use sdtd_model::units::format_rough_bytes;
use sdtd_plan_model::{
    InstanceView, MemoryBudget, Plan, ReplicaChange, RoleRef, ServiceChange, Step, UnitChange, Wave,
};

use crate::hosts::helper_unit::HelperKind;
use crate::hosts::paths::is_within;

use super::changed_settings::{change_lines, program_line};

/// The width of the labels, such as `Restart`, with the gap after them.
const LABEL_WIDTH: usize = 9;

/// Returns the overview of a plan, followed by an empty line; empty if there is nothing to report.
pub(crate) fn overview_text(plan: &Plan) -> String {
    if plan.is_empty() {
        return String::new();
    }
    let changes = instance_changes(plan);
    let has_action = |actions: &[InstanceAction]| {
        changes
            .iter()
            .any(|change| actions.contains(&change.action))
    };
    let mut out = String::new();

    for action in InstanceAction::ALL {
        write_section(&mut out, action.label(), &action_lines(&changes, action));
    }
    // Whether a change disturbs a running cluster is the first thing that its operator asks.
    let has_earlier_instances = plan.view.members.len() > plan.new_instances.len();
    if has_earlier_instances && !has_action(&InstanceAction::INTERRUPTING) {
        write_section(&mut out, "Restart", &["nothing".to_owned()]);
    }

    write_section(&mut out, "Change", &change_lines(plan));
    write_section(&mut out, "Update", program_line(plan).as_slice());
    write_section(&mut out, "Delete", &deletion_lines(plan));
    let moves = folder_move_lines(plan).into_iter().chain(move_line(plan));
    write_section(&mut out, "Move", &Vec::from_iter(moves));
    write_section(&mut out, "Install", &package_lines(plan));
    if !changes.is_empty() {
        out.push_str(&memory_text(plan));
    }

    if !out.is_empty() {
        out.push('\n');
    }
    out
}

/// Returns how much of each host's memory the instances take. Hosts that are alike share a line.
#[must_use]
pub fn memory_text(plan: &Plan) -> String {
    let mut hosts_by_use = HostsBy::default();
    for budget in plan.memory.iter().filter(|budget| budget.planned_mb > 0) {
        // The memory of an unreachable host is only assumed, so it is not shown.
        if !plan.view.absent.contains(&budget.host) {
            hosts_by_use.insert(describe_memory(budget), &budget.host);
        }
    }

    let mut lines = Vec::new();
    for ((usage, reduced_heaps), hosts) in hosts_by_use.into_lists() {
        lines.push(format!("{hosts}: {usage}"));
        if !reduced_heaps.is_empty() {
            lines.push(format!("heaps reduced to fit: {reduced_heaps}"));
        }
    }

    let mut out = String::new();
    write_section(&mut out, "Memory", &lines);
    out
}

/// Returns the instance that a unit on a host belongs to; `None` if the plan's view has none.
pub(crate) fn instance_of_unit<'a>(
    plan: &'a Plan,
    host: &HostName,
    unit: &str,
) -> Option<&'a InstanceView> {
    let mut instances = plan.view.members.iter().chain(&plan.view.leaving);
    instances.find(|instance| &instance.id.host == host && instance.unit == unit)
}

/// What a plan does to an instance, as its operator sees it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
enum InstanceAction {
    Add,
    Start,
    Reload,
    Restart,
    Stop,
    Remove,
}

impl InstanceAction {
    /// All actions, in the order of the overview.
    const ALL: [Self; 6] = [
        Self::Add,
        Self::Start,
        Self::Reload,
        Self::Restart,
        Self::Stop,
        Self::Remove,
    ];
    /// The actions after which "nothing restarts" would be wrong or beside the point.
    const INTERRUPTING: [Self; 4] = [Self::Start, Self::Restart, Self::Stop, Self::Remove];

    fn of_unit_change(change: UnitChange, is_new: bool) -> Option<Self> {
        match change {
            UnitChange::Start if is_new => Some(Self::Add),
            UnitChange::Start => Some(Self::Start),
            UnitChange::Reload => Some(Self::Reload),
            UnitChange::Restart => Some(Self::Restart),
            UnitChange::Stop => Some(Self::Stop),
            UnitChange::Disable => Some(Self::Remove),
            UnitChange::Adopt | UnitChange::Enable => None,
        }
    }

    fn label(self) -> &'static str {
        match self {
            Self::Add => "Add",
            Self::Start => "Start",
            Self::Reload => "Reload",
            Self::Restart => "Restart",
            Self::Stop => "Stop",
            Self::Remove => "Remove",
        }
    }
}

/// One step of a plan that changes whether or how an instance runs.
struct InstanceChange<'a> {
    action: InstanceAction,
    /// The instance's role, with its version if it is new; the unit if the view has no instance.
    subject: String,
    host: &'a HostName,
    unit: &'a str,
    /// How many instances change at a time; `None`: all concurrently.
    width: Option<u16>,
}

fn instance_changes(plan: &Plan) -> Vec<InstanceChange<'_>> {
    let mut changes = Vec::new();
    for (wave, host, step) in steps_of(plan) {
        let Step::Unit { unit, to, .. } = step else {
            continue;
        };
        let instance = instance_of_unit(plan, host, unit);
        let is_helper = |kind: &HelperKind| unit.starts_with(&kind.unit_prefix());
        if instance.is_none() && HelperKind::ALL.iter().any(is_helper) {
            continue;
        }
        let is_new = instance.is_some_and(|instance| plan.new_instances.contains(&instance.id));
        let Some(action) = InstanceAction::of_unit_change(*to, is_new) else {
            continue;
        };

        let subject = match instance {
            Some(instance) if action == InstanceAction::Add => {
                let role = RoleRef::of_instance(&instance.id);
                format!("{role} {}", describe_version(&instance.version))
            }
            Some(instance) => RoleRef::of_instance(&instance.id).to_string(),
            // A service that has left the inventory is not in the view.
            None => (wave.role.as_ref()).map_or_else(|| unit.clone(), RoleRef::to_string),
        };
        changes.push(InstanceChange {
            action,
            subject,
            host,
            unit,
            width: wave.width,
        });
    }

    // An instance that is stopped and then started restarts.
    let stops = changes
        .iter()
        .filter(|change| change.action == InstanceAction::Stop);
    let stopped: IndexSet<(&HostName, &str)> =
        stops.map(|change| (change.host, change.unit)).collect();
    for change in &mut changes {
        if change.action == InstanceAction::Start && stopped.contains(&(change.host, change.unit)) {
            change.action = InstanceAction::Restart;
        }
    }

    // A removal and a restart imply the stop.
    let removed: IndexSet<(&HostName, &str)> = changes
        .iter()
        .filter(|change| {
            matches!(
                change.action,
                InstanceAction::Remove | InstanceAction::Restart
            )
        })
        .map(|change| (change.host, change.unit))
        .collect();
    changes.retain(|change| {
        change.action != InstanceAction::Stop || !removed.contains(&(change.host, change.unit))
    });
    changes
}

/// Returns a line for each role that has this action: `db.node on pi1, pi2, one at a time`.
fn action_lines(changes: &[InstanceChange<'_>], action: InstanceAction) -> Vec<String> {
    let mut by_subject: IndexMap<&str, Vec<&InstanceChange<'_>>> = IndexMap::new();
    for change in changes.iter().filter(|change| change.action == action) {
        by_subject.entry(&change.subject).or_default().push(change);
    }

    let mut lines = Vec::new();
    for (subject, changes) in by_subject {
        let mut times: IndexMap<(&HostName, &str), usize> = IndexMap::new();
        for change in &changes {
            *times.entry((change.host, change.unit)).or_default() += 1;
        }
        let mut instances_by_host: IndexMap<&HostName, usize> = IndexMap::new();
        for (host, _) in times.keys() {
            *instances_by_host.entry(host).or_default() += 1;
        }
        let hosts: Vec<String> = instances_by_host
            .iter()
            .map(|(host, instances)| match instances {
                1 => host.to_string(),
                several => format!("{host} ({several} instances)"),
            })
            .collect();
        let mut line = format!("{subject} on {}", hosts.join(", "));

        if action == InstanceAction::Restart {
            let widths: Option<Vec<u16>> = changes.iter().map(|change| change.width).collect();
            if times.len() > 1 {
                line.push_str(&describe_width(
                    widths.and_then(|all| all.into_iter().max()),
                ));
            }
            // Scaling, migrations and security phases restart an instance once in each stage.
            if let Some(max) = times.values().max().filter(|max| **max > 1) {
                let _ = write!(line, "; up to {max} times each");
            }
        }
        lines.push(line);
    }
    lines
}

/// Returns the end of a line that says how many instances change at a time; empty if all do.
pub(crate) fn describe_width(width: Option<u16>) -> String {
    match width {
        Some(1) => ", one at a time".to_owned(),
        Some(width) => format!(", {width} at a time"),
        None => String::new(),
    }
}

fn deletion_lines(plan: &Plan) -> Vec<String> {
    let mut hosts_by_loss = HostsBy::default();
    let mut bytes_by_loss: IndexMap<String, u64> = IndexMap::new();
    let mut external = Vec::new();
    for (_, host, step) in steps_of(plan) {
        let (loss, path) = match step {
            Step::Remove { path, data: true } => (format!("the data in {path}"), path),
            Step::GiveBack { path, .. } => (format!("everything in {path}"), path),
            Step::Once { hook, env, .. } if env.contains_key(hook_environment::PATHS) => {
                external.push(external_loss(
                    plan,
                    host,
                    hook,
                    &env[hook_environment::PATHS],
                ));
                continue;
            }
            _ => continue,
        };

        let loss = without_root(plan, host, &loss);
        let measured = plan.deleted_bytes.get(host).and_then(|all| all.get(path));
        if let Some(bytes) = measured {
            *bytes_by_loss.entry(loss.clone()).or_default() += bytes;
        }
        hosts_by_loss.insert(loss, host);
    }

    let losses = hosts_by_loss.into_lists();
    losses
        .map(|(loss, hosts)| match bytes_by_loss.get(&loss) {
            Some(bytes) => format!("{loss} on {hosts} ({})", format_rough_bytes(*bytes)),
            None => format!("{loss} on {hosts}"),
        })
        .chain(external)
        .collect()
}

/// Describes the `paths`, one to a line, that a store's `delete_hook` deletes: `/a, /b in store`.
fn external_loss(plan: &Plan, host: &HostName, hook: &str, paths: &str) -> String {
    let paths = paths.lines().collect::<Vec<_>>().join(", ");
    let mut members = plan.view.members.iter();
    match members.find(|member| &member.id.host == host && is_within(hook, &member.hooks)) {
        Some(member) => format!("{paths} in {}", member.id.service),
        None => paths,
    }
}

fn folder_move_lines(plan: &Plan) -> Vec<String> {
    let mut hosts_by_move = HostsBy::default();
    let mut bytes_by_move: IndexMap<String, u64> = IndexMap::new();
    for (_, host, step) in steps_of(plan) {
        if let Step::MoveData {
            from, to, bytes, ..
        } = step
        {
            let text = without_root(plan, host, &format!("the data in {from} to {to}"));
            let sum = bytes_by_move.entry(text.clone()).or_default();
            *sum = sum.saturating_add(bytes.unwrap_or_default());
            hosts_by_move.insert(text, host);
        }
    }
    let moves = hosts_by_move.into_lists();
    moves
        .map(|(text, hosts)| {
            format!(
                "{text} on {hosts} ({})",
                format_rough_bytes(bytes_by_move[&text])
            )
        })
        .collect()
}

fn move_line(plan: &Plan) -> Option<String> {
    let mut partitions = IndexSet::new();
    let mut bytes = 0;
    for resource in plan.waves.iter().flat_map(|wave| &wave.resources) {
        if let ServiceChange::Replicas(ReplicaChange::Move(batch)) = &resource.change {
            partitions.extend(batch.moves.iter().map(|moved| (&moved.topic, moved.index)));
            bytes += batch.copied_bytes();
        }
    }
    if partitions.is_empty() {
        return None;
    }
    Some(format!(
        "replicas of {}, {} to copy",
        count_noun(partitions.len(), "partition"),
        format_rough_bytes(bytes)
    ))
}

/// Returns a line for each set of packages that hosts get, with the size that each host is sent.
fn package_lines(plan: &Plan) -> Vec<String> {
    let mut by_host: IndexMap<&HostName, HostPackages> = IndexMap::new();
    for (_, host, step) in steps_of(plan) {
        match step {
            Step::Package {
                name,
                version,
                sha256,
                size,
                ..
            } => {
                let packages = by_host.entry(host).or_default();
                packages.names.push(match plan.package_titles.get(name) {
                    Some(title) => format!("{title} ({name} {version})"),
                    None => format!("{name} {version}"),
                });
                packages.bytes += size;
                packages.unfetched += usize::from(sha256.is_empty());
            }
            Step::Distribution { package, .. } => {
                let packages = by_host.entry(host).or_default();
                packages.names.push(format!("{package} from apt"));
            }
            _ => {}
        }
    }

    let mut hosts_by_packages = HostsBy::default();
    for (host, packages) in by_host {
        hosts_by_packages.insert((packages.names.join(", "), packages.describe_size()), host);
    }
    let groups = hosts_by_packages.into_lists();
    groups
        .map(|((names, size), hosts)| format!("{names} on {hosts}{size}"))
        .collect()
}

/// The packages that one host gets.
#[derive(Default)]
struct HostPackages {
    names: Vec<String>,
    bytes: u64,
    /// The number of packages whose size is unknown, since `sdtd plan` downloads nothing.
    unfetched: usize,
}

impl HostPackages {
    fn describe_size(&self) -> String {
        let mebibytes = self.bytes.div_ceil(1024 * 1024);
        let unfetched = count_noun(self.unfetched, "package");
        match (mebibytes, self.unfetched) {
            (0, 0) => String::new(),
            (0, _) => " (not fetched yet)".to_owned(),
            (_, 0) => format!(" ({mebibytes} MiB to copy per host)"),
            _ => format!(" ({mebibytes} MiB to copy per host, and {unfetched} not fetched yet)"),
        }
    }
}

/// Returns how a host's memory is used, and the list of the heaps that were reduced to fit.
fn describe_memory(budget: &MemoryBudget) -> (String, String) {
    let mut parts = Vec::new();
    let mut reduced_heaps = Vec::new();
    for part in &budget.parts {
        let role = RoleRef::of_instance(&part.instance);
        parts.push(format!("{role} {}", part.heap_mb + part.overhead_mb));
        if let Some(usual) = part.usual_heap_mb {
            reduced_heaps.push(format!("{role} {} instead of {usual}", part.heap_mb));
        }
    }
    let usage = format!(
        "{} of {} usable MiB ({})",
        budget.planned_mb,
        budget.usable_mb,
        parts.join(", ")
    );
    (usage, reduced_heaps.join(", "))
}

/// Returns a text without the root folder of a local host, so that all hosts have the same paths.
pub(crate) fn without_root(plan: &Plan, host: &HostName, text: &str) -> String {
    match plan.view.roots.get(host) {
        Some(root) => text.replace(root, ""),
        None => text.to_owned(),
    }
}

fn steps_of(plan: &Plan) -> impl Iterator<Item = (&Wave, &HostName, &Step)> {
    plan.waves.iter().flat_map(|wave| {
        wave.batches.iter().flat_map(move |batch| {
            let steps = batch.steps.iter();
            steps.map(move |step| (wave, &batch.host, step))
        })
    })
}

/// Appends lines with a label before the first, and the others aligned below it.
fn write_section(out: &mut String, label: &str, lines: &[String]) {
    for (n, line) in lines.iter().enumerate() {
        let label = if n == 0 { label } else { "" };
        push_line(out, &format!("{label:LABEL_WIDTH$}{line}"));
    }
}

/// Hosts, grouped by a key such as the text of their line, in the order of the plan.
#[derive(Default)]
struct HostsBy<'a, K>(IndexMap<K, IndexSet<&'a str>>);

impl<'a, K: std::hash::Hash + Eq> HostsBy<'a, K> {
    fn insert(&mut self, key: K, host: &'a HostName) {
        self.0.entry(key).or_default().insert(host.as_str());
    }

    /// Returns each key with the names of its hosts, separated by commas.
    fn into_lists(self) -> impl Iterator<Item = (K, String)> {
        let groups = self.0.into_iter();
        groups.map(|(key, hosts)| (key, hosts.into_iter().collect::<Vec<_>>().join(", ")))
    }
}

/// Appends a text as exactly one line. Its own line breaks are shown as `\n`.
pub(super) fn push_line(out: &mut String, text: &str) {
    out.push_str(&text.replace('\n', "\\n"));
    out.push('\n');
}
