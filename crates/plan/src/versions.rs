//! Upgrades of a running cluster: which version may follow which, and what stays pinned until finalization.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::{FeatureRaiseSpec, ServiceDescriptor, VersionSpec};
use sdtd_catalog::release_line::{is_same_line, names_version, version_numbers};
use sdtd_inventory::Service;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;

use crate::finalization::{
    RecordedVersions, finalization_spec, pinned_settings, recorded_versions, versions_not_finalized,
};
use crate::kept_versions::kept_version_refusals;
use crate::placement::Placement;
use crate::plan_input::PlanInput;

/// Returns a service's rule for raising feature levels and the target level; `None` until its version is finalized.
/// Also `None` if there is nothing to raise. `not_finalized` has the services whose version is not finalized.
#[must_use]
pub fn feature_raise_after_finalization<'a>(
    input: PlanInput<'a>,
    service: &ServiceName,
    not_finalized: &BTreeMap<ServiceName, String>,
) -> Option<(&'a FeatureRaiseSpec, &'a str)> {
    let wanted = input.cluster.services.get(service)?;
    let raises = finalization_spec(input.catalog, wanted)?.raises.as_ref()?;
    let folder = input.catalog.service_folder(service)?;
    let version = folder.descriptor.version_spec(&wanted.version)?;
    let to = version.values.get(&raises.features)?;
    (!not_finalized.contains_key(service)).then_some((raises, to.as_str()))
}

/// Refuses unsafe version changes, those made while members change, and finalizing or going back with a host down.
/// Each refusal has its reason and the way out.
#[must_use]
pub fn version_refusals(input: PlanInput<'_>, placement: &Placement) -> Vec<Problem> {
    let mut refused: Vec<Problem> = Vec::new();
    for (name, service) in &input.cluster.services {
        let Some(folder) = input.catalog.service_folder(name) else {
            continue;
        };
        let known = recorded_versions(input, name);
        let changed = known.iter().filter(|one| one.runs != service.version);
        let mut problems: Vec<Problem> = changed
            .filter_map(|one| version_change_refusal(&folder.descriptor, service, one))
            .collect();
        if let Some(old_version) = known.iter().find(|one| one.runs != service.version)
            && let (true, Some(role)) = (problems.is_empty(), placement.resized.first())
        {
            let cause = format!(
                "{name} changes from {} to {}, and the members of {role} can't change at the same time",
                old_version.runs, service.version
            );
            problems.push(
                Problem::new(ErrorCode::OneChangeAtATime, cause)
                    .with_help("undo one of the two changes in the inventory first"),
            );
        }
        problems.dedup();
        refused.extend(problems);
    }
    refused.extend(unreachable_during_finalization(input));
    refused.extend(kept_version_refusals(input));
    refused
}

/// Refuses a version change that is not a listed upgrade, can't be pinned, or follows an unfinalized one; else `None`.
/// Going back to the finalized version is allowed.
fn version_change_refusal(
    descriptor: &ServiceDescriptor,
    service: &Service,
    now: &RecordedVersions<'_>,
) -> Option<Problem> {
    let (name, new) = (&service.name, service.version.as_str());
    let RecordedVersions { runs, finalized } = now;
    if runs != finalized {
        return (new != *finalized).then(|| {
            Problem::new(ErrorCode::VersionChangeRefused, format!(
                "{name} can't change to {new} before its change from {finalized} to {runs} is finalized"
            ))
            .with_help(format!(
                "finalize it with `sdtd upgrade {name} --finalize`, or go back with `sdtd upgrade {name} {finalized}`; then change to {new}"
            ))
        });
    }
    let reason = obstacle_to_change(descriptor, service, runs, new)?;
    let possible_versions = possible_upgrades(descriptor, service, runs);
    let ways = match possible_versions[..] {
        [] => String::new(),
        _ => format!(
            "; from {runs} it can change to {}",
            possible_versions.join(" or ")
        ),
    };
    Some(
        Problem::new(
            ErrorCode::VersionChangeRefused,
            format!("{name} can't change from {runs} to {new}: {reason}"),
        )
        .with_help(format!("write `version: {runs}` again{ways}")),
    )
}

/// Returns why a service can't change from one version to another; `None` if it can.
fn obstacle_to_change(
    descriptor: &ServiceDescriptor,
    service: &Service,
    from: &str,
    to: &str,
) -> Option<String> {
    let wanted = descriptor.version_spec(to)?;
    let mut refusals = wanted.no_upgrade_from.iter();
    if let Some((_, reason)) = refusals.find(|(name, _)| names_version(name, from)) {
        return Some(reason.clone());
    }
    if is_same_line(from, to) {
        return None;
    }
    if !wanted
        .upgrade_from
        .iter()
        .any(|name| names_version(name, from))
    {
        return Some("no safe way between these versions is known".to_owned());
    }

    let finalization = descriptor.finalization_with(&service.settings)?;
    let values = descriptor.version_spec(from).map(|version| &version.values);
    let mut pinned = finalization.pins.values();
    let lacking = pinned.find(|name| values.is_none_or(|values| !values.contains_key(*name)))?;
    Some(format!(
        "{from} has no value `{lacking}` that could be pinned"
    ))
}

/// Returns the versions to which a service can change with its present settings, the oldest first.
/// Of each line, it has only the newest patch.
pub(super) fn possible_upgrades<'a>(
    descriptor: &'a ServiceDescriptor,
    service: &Service,
    from: &str,
) -> Vec<&'a str> {
    let has_matching_settings = |version: &VersionSpec| {
        let mut settings = version.settings.iter();
        settings.all(|(key, value)| service.settings.get(key) == Some(value))
    };
    let mut possible: Vec<&str> = descriptor
        .versions
        .iter()
        .filter(|(_, spec)| has_matching_settings(spec))
        .map(|(version, _)| version.as_str())
        .filter(|to| obstacle_to_change(descriptor, service, from, to).is_none())
        .collect();

    possible.sort_by_key(|version| Reverse(version_numbers(version)));
    possible.dedup_by(|a, b| is_same_line(a, b));
    possible.retain(|version| *version != from);
    possible.reverse();
    possible
}

/// Refuses to finalize an upgrade, or to go back to the version before, while a host is unreachable.
fn unreachable_during_finalization(input: PlanInput<'_>) -> Vec<Problem> {
    let hosts = input.cluster.listed_hosts().map(|(name, _)| name);
    let away = hosts.filter(|host| !input.facts.contains_key(*host));
    let away: Vec<&str> = away.map(|host| host.as_str()).collect();
    let going_back = |name: &ServiceName| {
        let wanted = &input.cluster.services[name].version;
        let mut known = recorded_versions(input, name).into_iter();
        known.any(|one| one.runs != wanted && one.runs != one.finalized)
    };
    let needs_all_hosts = |name: &&ServiceName| {
        input.options.upgrades_to_finalize.contains(*name) || going_back(name)
    };
    let services = input.cluster.services.keys().filter(|_| !away.is_empty());
    let unreachable_problem = |name: &ServiceName| {
        Problem::new(
            ErrorCode::AllHostsNeeded,
            format!(
                "{name} can't be finalized or go back: {} unreachable",
                away.join(", ")
            ),
        )
        .with_help(
            "bring all hosts back first: members that miss the change could lose contact with the others",
        )
    };
    services
        .filter(needs_all_hosts)
        .map(unreachable_problem)
        .collect()
}

/// Describes the upgrades that are not finalized when the plan is done.
#[must_use]
pub fn finalization_pending_notes(input: PlanInput<'_>) -> Vec<Problem> {
    let describe_version = |(name, old): (&ServiceName, &String)| {
        let service = &input.cluster.services[name];
        finalization_note(input.catalog, service, &service.version, old)
    };
    versions_not_finalized(input)
        .iter()
        .map(describe_version)
        .collect()
}

/// Describes the upgrades that are not finalized according to the hosts' records, whatever the inventory wants.
#[must_use]
pub fn recorded_finalization_notes(input: PlanInput<'_>) -> Vec<Problem> {
    let mut all = Vec::new();
    for (name, service) in &input.cluster.services {
        let known = recorded_versions(input, name);
        let unfinalized = known.iter().find(|one| one.runs != one.finalized);
        all.extend(
            unfinalized
                .map(|one| finalization_note(input.catalog, service, one.runs, one.finalized)),
        );
    }
    all
}

/// Describes an upgrade that is not finalized, with what stays at the earlier version until then.
fn finalization_note(
    catalog: &Catalog,
    service: &Service,
    new_version: &str,
    old_version: &str,
) -> Problem {
    let name = &service.name;
    let pinned = pinned_settings(catalog, service, Some(&old_version.to_owned()));
    let pinned: Vec<String> = (pinned.iter())
        .map(|(key, value)| format!("{key} stays at {value}"))
        .collect();
    let raises = finalization_spec(catalog, service).and_then(|spec| spec.raises.as_ref());
    let stays = raises.map(|raises| format!("{} stay at those of {old_version}", raises.text));
    let pinned: Vec<String> = pinned.into_iter().chain(stays).collect();
    Problem::new(ErrorCode::VersionNotFinalized, format!(
        "{name} {new_version} is not finalized: {}",
        pinned.join(", ")
    ))
    .with_help(format!(
        "once the cluster is healthy, make it permanent with `sdtd upgrade {name} --finalize`; `sdtd upgrade {name} {old_version}` goes back"
    ))
}

/// Returns the warnings about the versions that a plan changes or finalizes.
#[must_use]
pub fn version_warnings(input: PlanInput<'_>) -> Vec<Problem> {
    let mut all = version_change_notes(input);
    all.extend(finalization_warnings(input));
    all
}

/// Returns a notice for each service whose recorded version differs from the wanted one, with how to keep the old one.
fn version_change_notes(input: PlanInput<'_>) -> Vec<Problem> {
    let mut all = Vec::new();
    for (name, service) in &input.cluster.services {
        let known = recorded_versions(input, name);
        let old_version = known.iter().find(|one| one.runs != service.version);
        all.extend(old_version.map(|one| {
            let (from, to) = (one.runs, &service.version);
            Problem::new(
                ErrorCode::VersionChanged,
                format!("{name} changes from {from} to {to}"),
            )
            .with_help(format!(
                "to keep the old version, write `{name}: {{ version: {from} }}`"
            ))
        }));
    }
    all
}

/// Warns of upgrades that a plan finalizes, since they can't go back afterwards.
fn finalization_warnings(input: PlanInput<'_>) -> Vec<Problem> {
    let options = input.options.without_upgrade_finalization();
    let waits = versions_not_finalized(PlanInput {
        options: &options,
        ..input
    });
    let ends = waits
        .into_iter()
        .filter(|(name, _)| input.options.upgrades_to_finalize.contains(name));
    let describe_version = |(name, old): (ServiceName, String)| {
        let version = &input.cluster.services[&name].version;
        Problem::new(
            ErrorCode::FinalizeIsPermanent,
            format!("{name} {version} becomes permanent: it can't go back to {old} afterwards"),
        )
        .with_help("watch the cluster under its usual load first")
    };
    ends.map(describe_version).collect()
}
