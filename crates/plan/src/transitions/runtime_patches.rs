//! Advice on newer patches of a Java runtime, which have its security updates.
//!
//! 1. With a major version such as `21`, a host keeps any package of it. Only the package's
//!    `release` file has its patch.
//! 2. The descriptor also lists patches as versions, so the change to a patch is a usual upgrade.
//! 3. The distribution's runtime is upgraded by apt, which may not have the patch yet.

use sdtd_catalog::release_line::{is_older_version, release_line};
use sdtd_catalog::{Catalog, ServiceDescriptor};
use sdtd_facts::HostFacts;
use sdtd_inventory::Service;
use sdtd_model::id::ServiceName;

use crate::hosts::paths::{HostPaths, is_within};
use crate::input::PlanInput;
use crate::packages::package_link;

use super::newer_version::NewerVersion;

/// Returns the path of a runtime's `release` file on a host; `None` if the service is no runtime.
pub(crate) fn release_file(
    catalog: &Catalog,
    service: &ServiceName,
    paths: &HostPaths,
) -> Option<String> {
    let link = package_link(catalog, service, paths)?;
    let descriptor = &catalog.service_folder(service)?.descriptor;
    descriptor
        .is_java_runtime()
        .then(|| format!("{link}/release"))
}

/// Returns the newest listed patch of a runtime's major version, if a host has an older patch.
/// A package that the user supplied gets no advice.
pub(super) fn newer_runtime_patch(
    input: PlanInput<'_>,
    descriptor: &ServiceDescriptor,
    service: &Service,
) -> Option<NewerVersion> {
    let name = &service.name;
    let line = release_line(&service.version)
        .map_or_else(|| format!("{}.0", service.version), str::to_owned);
    let newest = descriptor.newest_version_named(&line)?;
    if service.package.is_some() || !is_older_version(&service.version, newest) {
        return None;
    }

    let mut has_old_package_in_store = false;
    let mut hosts_for_apt = Vec::new();
    for (host_name, host) in input.cluster.listed_hosts() {
        let Some(facts) = input.facts.get(host_name) else {
            continue;
        };
        let paths = HostPaths::new(input.cluster, host);
        let patch = installed_patch(facts, &release_file(input.catalog, name, &paths)?);
        if !patch.is_some_and(|patch| is_older_version(patch, newest)) {
            continue;
        }

        let home = facts.links.get(&package_link(input.catalog, name, &paths)?);
        match home {
            Some(home) if is_within(home, &paths.package_store()) => {
                has_old_package_in_store = true;
            }
            Some(_) => hosts_for_apt.push(host_name.as_str()),
            None => {}
        }
    }

    let command = if has_old_package_in_store {
        format!("sdtd upgrade {name} {newest}")
    } else if hosts_for_apt.is_empty() {
        return None;
    } else {
        let hosts = hosts_for_apt.join(" ");
        format!("sdtd maintain {hosts} -- 'apt-get update && apt-get -y upgrade'")
    };
    Some(NewerVersion {
        service: name.clone(),
        version: newest.to_owned(),
        commands: vec![command],
        depends_on_distribution: !has_old_package_in_store,
    })
}

/// Returns the version in a runtime's `release` file, such as `21.0.9`.
fn installed_patch<'a>(facts: &'a HostFacts, release_file: &str) -> Option<&'a str> {
    let mut lines = facts.files.get(release_file)?.text.lines();
    let value = lines.find_map(|line| line.strip_prefix("JAVA_VERSION="))?;
    value.trim_matches('"').split(['-', '+']).next()
}
