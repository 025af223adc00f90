//! Reads `services:`, and adds and checks the dependencies of each service.

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::CountRule;
use sdtd_catalog::release_line::is_older_version;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::ServiceName;

use super::dependencies::add_dependencies;
use super::reader::InventoryReader;
use super::references::ReferenceUse;
use super::service;
use super::stand_ins::assign_stand_ins;
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::{did_you_mean, quote_for_message, quote_list};
use crate::model::cluster::{HostMap, Service, ServiceMap};
use crate::yaml::tree::{YamlNode, YamlValue};

/// Reads `services:`, and returns them in the order of their dependencies. A service with errors is
/// included as far as it is readable. `references` are those of apps and connectors.
pub(crate) fn read_services(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    hosts: &HostMap,
    references: &[ReferenceUse],
) -> ServiceMap {
    let catalog = reader.context.catalog;
    let known: Vec<_> = catalog.service_names().map(ServiceName::as_str).collect();
    let Some(all) = root.entry("services") else {
        let help = format!(
            "add `services:` with the services to run: {}",
            quote_list(known)
        );
        reader.add_finding(
            Finding::error(
                ErrorCode::MissingKey,
                root.span_to_show(&[]),
                "the inventory has no `services`",
            )
            .with_help(help),
        );
        return ServiceMap::new();
    };

    let entries = match &all.node.value {
        YamlValue::Null => &[],
        _ => reader.map_entries(&all.node, "`services`"),
    };
    if entries.is_empty() && matches!(all.node.value, YamlValue::Null | YamlValue::Map(_)) {
        let help = format!(
            "add a line such as `name: {{}}`; known services are {}",
            quote_list(known.iter().copied())
        );
        reader.add_finding(
            Finding::error(ErrorCode::MissingKey, all.key_span, "there are no services")
                .with_help(help),
        );
    }

    catalog.parse_ahead(entries.iter().filter_map(|entry| entry.key.parse().ok()));
    let mut services = ServiceMap::new();
    for entry in entries {
        let name = entry.key.parse::<ServiceName>().ok();
        let folder = name.as_ref().and_then(|name| catalog.service_folder(name));
        let (Some(name), Some(folder)) = (name, folder) else {
            let cause = format!("there is no service {}", quote_for_message(&entry.key));
            let help = did_you_mean(&entry.key, known.iter().copied()).unwrap_or_else(|| {
                format!(
                    "known services are {}; add your own with `--templates DIR`",
                    quote_list(known.iter().copied())
                )
            });
            reader.add_finding(
                Finding::error(ErrorCode::UnknownReference, entry.key_span, cause).with_help(help),
            );
            continue;
        };
        let context = service::create_read_context(&name, folder, hosts, entries, &entry.node);
        let service = service::read_service(reader, entry, context);
        services.insert(name, service);
    }

    add_dependencies(reader, entries, hosts, references, &mut services);
    align_dependency_versions(reader, root, &mut services);
    check_dependency_versions(reader, root, &services);
    check_untested_patches(reader, root, &services);
    add_stand_ins(reader, root, &mut services);

    let mut services = sort_by_dependency(services);
    place_roles_beside_other_services(catalog, &mut services);
    services
}

/// Gives each role that runs on the hosts of another service the count or the hosts of that
/// service's first role.
fn place_roles_beside_other_services(catalog: &Catalog, services: &mut ServiceMap) {
    for (name, folder) in catalog.folders_of(services.keys()) {
        for (role, spec) in &folder.descriptor.roles {
            let CountRule::SameHostsAsService(other) = &spec.count else {
                continue;
            };
            let placement = services.get(other).and_then(|other| other.roles.first());
            let placement = placement.map(|(_, placement)| placement.clone());
            if let (Some(service), Some(placement)) = (services.get_mut(name), placement) {
                service.roles.insert(role.clone(), placement);
            }
        }
    }
}

/// Gives each `same_version` dependency the version of its service; reports it if the inventory
/// sets a different one.
fn align_dependency_versions(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    services: &mut ServiceMap,
) {
    for (name, folder) in reader.context.catalog.folders_of(services.keys()) {
        for need in folder
            .descriptor
            .needs
            .iter()
            .filter(|need| need.has_same_version())
        {
            let version = services.get(name).map(|service| service.version.clone());
            let (Some(version), Some(needed)) = (version, services.get_mut(need.service())) else {
                continue;
            };
            let path = ["services", needed.name.as_str(), "version"];
            if needed.version != version && root.find_path(&path).is_some() {
                let cause = format!(
                    "`{}` must have the version of `{name}`, {version}",
                    needed.name
                );
                reader.add_finding(
                    Finding::error(ErrorCode::InvalidVersion, root.span_to_show(&path), cause)
                        .with_help("remove this `version`"),
                );
            }
            needed.version = version;
        }
    }
}

/// Reports services with a version that is too old for a service that needs them.
fn check_dependency_versions(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    services: &ServiceMap,
) {
    let catalog = reader.context.catalog;
    for (name, service) in services {
        let folder = catalog.service_folder(name);
        let version = folder.and_then(|folder| folder.descriptor.version_spec(&service.version));
        for (need, min_version) in version.into_iter().flat_map(|version| &version.requires) {
            let Some(given) = services
                .get(need)
                .filter(|g| is_older_version(&g.version, min_version))
            else {
                continue;
            };

            let span = root.span_to_show(&["services", need.as_str(), "version"]);
            let cause = format!(
                "`{name}` {} needs `{need}` {min_version} or later, not {}",
                service.version, given.version
            );
            let help =
                format!("write `{need}: {{ version: {min_version} }}`, or use an older `{name}`");
            reader.add_finding(
                Finding::error(ErrorCode::InvalidVersion, span, cause).with_help(help),
            );
        }
    }
}

/// Reports a patch version that the catalog does not list, unless a source can fetch it or the
/// inventory supplies a package.
fn check_untested_patches(
    reader: &mut InventoryReader<'_>,
    root: &YamlNode,
    services: &ServiceMap,
) {
    for (name, folder) in reader.context.catalog.folders_of(services.keys()) {
        let service = &services[name];
        let descriptor = &folder.descriptor;
        let Some(package) = &descriptor.package else {
            continue;
        };
        let mut sources = package.sources.iter();
        if descriptor.versions.contains_key(&service.version)
            || service.package.is_some()
            || sources.any(|source| descriptor.can_fetch_version(source, &service.version))
        {
            continue;
        }

        let span = root.span_to_show(&["services", name.as_str(), "version"]);
        let cause = format!("sdtd knows no download of `{name}` {}", service.version);
        let help = format!(
            "name a file of your own as `package:` of `{name}`, or use a tested version: {}",
            quote_list(descriptor.versions.keys().map(String::as_str))
        );
        reader.add_finding(Finding::error(ErrorCode::InvalidVersion, span, cause).with_help(help));
    }
}

/// Adds older versions of packages for services that need them. Reports an error where the catalog
/// has no such version.
fn add_stand_ins(reader: &mut InventoryReader<'_>, root: &YamlNode, services: &mut ServiceMap) {
    for (name, need, newest) in assign_stand_ins(services, reader.context.catalog) {
        let span = root.span_to_show(&["services", name.as_str()]);
        let cause = format!(
            "`{name}` {} runs with `{need}` {newest} at most, not with {}",
            services[&name].version, services[&need].version
        );
        let help = format!("write `{need}: {{ version: {newest} }}` under `services`");
        reader.add_finding(Finding::error(ErrorCode::InvalidVersion, span, cause).with_help(help));
    }
}

/// Sorts services topologically, dependencies first, and otherwise keeps their order. A cycle is
/// broken, not reported.
#[must_use]
pub fn sort_by_dependency(mut services: ServiceMap) -> ServiceMap {
    let mut sorted = ServiceMap::new();
    while !services.is_empty() {
        let ready = |service: &Service| {
            let mut needs = service.needs.iter();
            !needs.any(|need| *need != service.name && services.contains_key(need))
        };
        // In a dependency cycle no service is ready, so take the first one.
        let at = services.values().position(ready).unwrap_or(0);
        if let Some((name, service)) = services.shift_remove_index(at) {
            sorted.insert(name, service);
        }
    }
    sorted
}
