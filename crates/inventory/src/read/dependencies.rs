//! Resolves each service's dependencies, and reports those that are missing from the inventory.
//!
//! 1. A service depends on the services that its descriptor requires for its settings, and on those
//!    whose references it uses. Optional dependencies count only if the inventory lists them.
//! 2. A dependency without processes, such as Java, is added automatically.
//! 3. Any other missing dependency is reported once, however many services need it. The help lists
//!    all entries to add, including transitive ones, so that pasting them fixes the error.

use indexmap::IndexMap;

use sdtd_catalog::descriptor::{CountRule, ServiceDependency};
use sdtd_catalog::{Catalog, ServiceFolder};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::ServiceName;

use super::reader::InventoryReader;
use super::references::ReferenceUse;
use super::service::{default_service, derive_several_settings};
use crate::diagnostics::finding::Finding;
use crate::diagnostics::nearest::find_nearest;
use crate::model::cluster::{HostMap, Service, ServiceMap};
use crate::yaml::tree::MapEntry;

/// Completes `needs` and `references` of all services. `entries` are those under `services:`.
pub(super) fn add_dependencies(
    reader: &mut InventoryReader<'_>,
    entries: &[MapEntry],
    hosts: &HostMap,
    references: &[ReferenceUse],
    services: &mut ServiceMap,
) {
    let catalog = reader.context.catalog;
    for index in 0..services.len() {
        complete_needs(catalog, references, index, services);
    }

    let mut missing: IndexMap<ServiceName, Vec<ServiceName>> = IndexMap::new();
    let mut index = 0;
    while let Some(service) = services
        .get_index(index)
        .map(|(_, service)| service.clone())
    {
        index += 1;
        for need in service.needs {
            // A misspelt service is reported already: don't report it as a missing one too.
            let mut written = entries.iter();
            if services.contains_key(&need)
                || written.any(|entry| is_probably_named(entry, &need, services))
            {
                continue;
            }
            match catalog.service_folder(&need) {
                Some(folder) if folder.descriptor.roles.is_empty() => {
                    services.insert(need.clone(), default_service(&need, folder));
                }
                _ => missing.entry(need).or_default().push(service.name.clone()),
            }
        }
    }

    let mut listed = services
        .keys()
        .chain(missing.keys())
        .cloned()
        .collect::<Vec<_>>();
    for (need, users) in &missing {
        let lines = lines_to_add(catalog, hosts, need, &mut listed);
        let gap = MissingService { need, users, lines };
        reader.add_finding(gap.to_finding(catalog, entries, references, services));
    }
}

fn complete_needs(
    catalog: &Catalog,
    references: &[ReferenceUse],
    index: usize,
    services: &mut ServiceMap,
) {
    let service = &services[index];
    let Some(folder) = catalog.service_folder(&service.name) else {
        return;
    };
    let mut needs = services_in_use(&folder.descriptor.needs, service, services);

    let mut used = folder.descriptor.uses.clone();
    used.retain(|reference| {
        let owner = catalog.reference_spec(reference);
        owner.is_none_or(|(owner, _)| services.contains_key(owner))
    });
    let of_service = references
        .iter()
        .filter(|usage| usage.service == service.name);
    used.extend(of_service.map(|usage| usage.reference.clone()));

    for (owner, spec) in used.iter().filter_map(|name| catalog.reference_spec(name)) {
        let mut more = vec![owner.clone()];
        if let Some(owner) = services.get(owner) {
            more.extend(services_in_use(spec.needs(), owner, services));
        }
        more.retain(|need| !needs.contains(need) && *need != service.name);
        needs.extend(more);
    }

    // An app's own templates resolve its references.
    let service = &mut services[index];
    if !service.is_app() {
        service.references.extend(used);
    }
    service.needs = needs;
}

/// Returns the dependencies that the settings of `of` require, plus the optional ones that are in
/// `services`.
fn services_in_use(
    dependencies: &[ServiceDependency],
    of: &Service,
    services: &ServiceMap,
) -> Vec<ServiceName> {
    let in_use = dependencies.iter().filter(|need| {
        need.is_required_with(&of.settings)
            || need.is_used_if_present() && services.contains_key(need.service())
    });
    in_use.map(|need| need.service().clone()).collect()
}

/// Returns the inventory entries for a service and its transitive dependencies. Dependencies in
/// `listed` are skipped; new ones are appended to `listed`.
fn lines_to_add(
    catalog: &Catalog,
    hosts: &HostMap,
    name: &ServiceName,
    listed: &mut Vec<ServiceName>,
) -> Vec<String> {
    let folder = catalog.service_folder(name);
    let Some(folder) = folder.filter(|folder| !folder.descriptor.roles.is_empty()) else {
        return Vec::new();
    };
    let mut service = default_service(name, folder);
    derive_several_settings(&folder.descriptor, hosts, &[], &mut service);

    let mut lines = vec![format!("`{}`", smallest_entry(folder, name))];
    for need in folder.descriptor.dependencies_with(&service.settings) {
        if !listed.contains(&need) {
            listed.push(need.clone());
            lines.extend(lines_to_add(catalog, hosts, &need, listed));
        }
    }
    lines
}

/// A service that the inventory lacks.
struct MissingService<'a> {
    need: &'a ServiceName,
    /// The services that depend on the missing service; never empty.
    users: &'a [ServiceName],
    /// The inventory entries to add; empty if the service is not in the catalog either.
    lines: Vec<String>,
}

impl MissingService<'_> {
    fn to_finding(
        &self,
        catalog: &Catalog,
        entries: &[MapEntry],
        references: &[ReferenceUse],
        services: &ServiceMap,
    ) -> Finding {
        let need = self.need;
        let mut names = Vec::new();
        let mut spans = Vec::new();
        let mut alternatives = Vec::new();
        for user in self.users {
            let program = references.iter().find_map(|usage| {
                let (owner, _) = catalog.reference_spec(&usage.reference)?;
                let is_cause = usage.service == *user && owner == need;
                usage.user.as_ref().filter(|_| is_cause)
            });
            let entry = entries.iter().find(|entry| entry.key == user.as_str());
            spans.extend(program.map(|(_, span)| *span));
            spans.extend(entry.map(|entry| entry.key_span));
            names.push(match program {
                Some((name, _)) => name.clone(),
                None => format!("`{user}`"),
            });

            let folder = catalog.service_folder(user);
            alternatives.push(
                folder.and_then(|folder| setting_without_dependency(folder, &services[user], need)),
            );
        }

        let span = spans.first().copied().unwrap_or_default();
        let verb = if names.len() == 1 { "needs" } else { "need" };
        let who = format!("{} {verb} `{need}`", names.join(" and "));
        if self.lines.is_empty() {
            let cause = format!("{who}, which is not in the catalog");
            return Finding::error(ErrorCode::UnknownReference, span, cause)
                .with_help("add its folder with `--templates DIR`");
        }

        let mut help = format!("add {} under `services`", self.lines.join(" and "));
        // Suggest alternative settings only if every dependent service has one.
        if let Some(settings) = alternatives.into_iter().collect::<Option<Vec<_>>>() {
            help += &format!(", or {}", settings.join(" and "));
        }
        let cause = format!("{who}, which is not in the inventory");
        Finding::error(ErrorCode::MissingKey, span, cause).with_help(help)
    }
}

/// Returns the shortest entry for a service under `services`, such as `db: {}`.
///
/// The entry sets only counts that have no default. Defaults fit any number of hosts and any mode.
fn smallest_entry(folder: &ServiceFolder, name: &ServiceName) -> String {
    let settings = folder.descriptor.default_settings();
    let mut required = Vec::new();
    for (_, role) in folder.descriptor.roles_with(&settings) {
        if let CountRule::Key {
            name,
            default: None,
            min,
            ..
        } = &role.count
        {
            required.push(format!("{name}: {}", min.max(&1)));
        }
    }
    if required.is_empty() {
        format!("{name}: {{}}")
    } else {
        format!("{name}: {{ {} }}", required.join(", "))
    }
}

/// Returns a setting that removes the dependency of `of` on `need`, worded to follow "add" in a
/// help text; `None` if there is no such setting.
fn setting_without_dependency(
    folder: &ServiceFolder,
    of: &Service,
    need: &ServiceName,
) -> Option<String> {
    let descriptor = &folder.descriptor;
    let mut needs = descriptor.needs.iter();
    let when = needs.find(|other| other.service() == need)?.condition()?;
    let setting = when.setting_names().next()?;
    if descriptor
        .version_spec(&of.version)?
        .settings
        .contains_key(setting)
    {
        return None;
    }
    let spec = descriptor.settings.get(setting)?;
    if let Some(count) = &spec.true_if_several {
        return Some(format!("`{count}: 1` to `{}`", of.name));
    }
    let choices = &spec.one_of;
    let other = choices
        .iter()
        .find(|value| !when.allows(setting, &value.as_str().into()))?;
    Some(format!("`{setting}: {other}` to `{}`", of.name))
}

/// Whether an entry's key is `name`, or is no known service of the inventory and looks like a
/// misspelling of `name`.
fn is_probably_named(entry: &MapEntry, name: &ServiceName, services: &ServiceMap) -> bool {
    let unread = || !services.contains_key(entry.key.as_str());
    entry.key == name.as_str() || (unread() && find_nearest(&entry.key, [name.as_str()]).is_some())
}
