//! Separates the steps of one service from those of its neighbors on a host.

use std::collections::{BTreeMap, BTreeSet};

use sdtd_inventory::Cluster;
use sdtd_model::id::ServiceName;
use sdtd_plan_model::Step;

use crate::support::rendered::Rendered;

/// Returns the steps of a service, and those that all services need. A file that services share
/// keeps only this service's part.
pub fn select_own_steps(rendered: &Rendered, cluster: &Cluster, service: &str) -> Vec<Step> {
    let steps = attribute_steps(rendered, cluster);
    let homes = steps.iter().filter_map(|(step, owner)| match step {
        Step::Link { path, .. } if *owner == Some(service) => Some(path.as_str()),
        _ => None,
    });
    let own_names: Vec<&str> = homes.chain([service]).collect();
    let names_service = |line: &str| own_names.iter().any(|name| line.contains(name));

    let mut own = Vec::new();
    let mut known_parts = BTreeSet::new();
    for (step, owner) in steps {
        if owner.is_some_and(|owner| owner != service) || keeps_names(step) {
            continue;
        }
        let mut step = step.clone();
        let own_part = match &mut step {
            Step::File { path, after, .. } if path.ends_with("/held") => {
                retain_lines(after, |line| line.starts_with(&format!("{service}.")));
                Some(after)
            }
            Step::File { path, after, .. } if path.ends_with("/secrets.json") => {
                *after = list_own_secrets(after, service);
                Some(after)
            }
            Step::Block {
                path,
                after: Some(after),
                ..
            } if path.ends_with("/etc/profile") => {
                retain_lines(after, names_service);
                Some(after)
            }
            _ => None,
        };
        // A neighbor's start writes `held` again, with the same lines for this service.
        if own_part.is_none_or(|part| !part.is_empty() && known_parts.insert(part.clone())) {
            own.push(step);
        }
    }
    own
}

/// Whether a step installs the unit that keeps the hosts' addresses. It is the same in each case
/// whose hosts have names, and the scenario `name-resolution` shows it.
fn keeps_names(step: &Step) -> bool {
    let (Step::Dir { path: name, .. }
    | Step::File { path: name, .. }
    | Step::Once { hook: name, .. }
    | Step::Unit { unit: name, .. }) = step
    else {
        return false;
    };
    let in_state = name.strip_prefix("/var/lib/sdtd/");
    name.contains("sdtd-names-")
        || in_state.is_some_and(|path| path.split('/').nth(1) == Some("names"))
}

/// Returns the steps that belong to no single service.
pub fn select_host_steps(rendered: &Rendered, cluster: &Cluster) -> Vec<Step> {
    let steps = attribute_steps(rendered, cluster).into_iter();
    let shared = steps.filter(|(_, owner)| owner.is_none());
    shared.map(|(step, _)| step.clone()).collect()
}

/// Returns each step with its service. The plan names no service for the steps that prepare a host.
fn attribute_steps<'a>(
    rendered: &'a Rendered,
    cluster: &'a Cluster,
) -> Vec<(&'a Step, Option<&'a str>)> {
    let services: Vec<&str> = cluster.services.keys().map(ServiceName::as_str).collect();
    let all: Vec<_> = rendered.steps().collect();

    // A distribution's packages are followed by the link to them, so go backwards.
    let mut service_of_link = None;
    let mut steps = Vec::new();
    for (step, service) in all.into_iter().rev() {
        let owner = match step {
            Step::File { path, .. } if path.ends_with("/held") => None,
            _ if service.is_some() => service.map(ServiceName::as_str),
            Step::User { name } => services.iter().copied().find(|service| service == name),
            Step::Package { name, .. } => Some(name.as_str()),
            Step::Link { path, to, .. } => {
                service_of_link = find_service_of_link(path, to, &services);
                service_of_link
            }
            Step::Distribution { .. } => service_of_link,
            Step::File { path, .. } => {
                let hook = path.split_once("/hooks/");
                hook.and_then(|(_, hook)| hook.split('/').next())
            }
            _ => None,
        };
        steps.push((step, owner));
    }
    steps.reverse();
    steps
}

/// A link points to `store/SERVICE-VERSION`, or else its own name ends with the service's.
fn find_service_of_link<'a>(path: &str, target: &str, services: &[&'a str]) -> Option<&'a str> {
    let matching = services.iter().copied().filter(|service| {
        if target.contains("/store/") {
            target.contains(&format!("/store/{service}-"))
        } else {
            path.ends_with(service)
        }
    });
    matching.max_by_key(|service| service.len())
}

fn retain_lines(text: &mut String, is_kept: impl Fn(&str) -> bool) {
    let kept = text.lines().filter(|line| is_kept(line));
    *text = kept.map(|line| format!("{line}\n")).collect();
}

fn list_own_secrets(json: &str, service: &str) -> String {
    let secrets: BTreeMap<String, serde_json::Value> = serde_json::from_str(json).unwrap();
    let own = secrets
        .iter()
        .filter(|(key, _)| key.starts_with(&format!("{service}.")));
    own.map(|(key, value)| format!("{key}: {value}\n"))
        .collect()
}
