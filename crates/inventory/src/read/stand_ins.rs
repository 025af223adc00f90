//! Stand-ins: a second version of a package, for services that can't use the cluster's version.
//!
//! A cluster has one version of each service. If a service's version says `at_most: { thing: "2" }`
//! and the cluster has a newer `thing`, the catalog's service `thing2` stands in: it is installed
//! on that service's hosts, and is `services.thing` in its templates.

use std::collections::BTreeSet;

use indexmap::IndexMap;

use sdtd_catalog::release_line::exceeds_version;
use sdtd_catalog::{Catalog, ServiceFolder};
use sdtd_model::id::ServiceName;

use super::service::default_service;
use crate::model::cluster::Service;

/// Adds the stand-ins that the services need at their current versions, and removes the stand-ins
/// that an earlier call added for other versions.
///
/// Returns the version limits for which the catalog has no stand-in, as (service, required package,
/// newest supported version of the package).
pub fn assign_stand_ins(
    services: &mut IndexMap<ServiceName, Service>,
    catalog: &Catalog,
) -> Vec<(ServiceName, ServiceName, String)> {
    let mut former = BTreeSet::new();
    for service in services.values_mut() {
        for stand_in in std::mem::take(&mut service.stand_ins).into_values() {
            service.needs.retain(|need| *need != stand_in);
            former.insert(stand_in);
        }
    }
    // Remove only stand-ins with default settings: any other was configured by the user.
    for (name, folder) in catalog.folders_of(&former) {
        if services.get(name) == Some(&default_service(name, folder)) {
            services.shift_remove(name);
        }
    }

    let mut unmet = Vec::new();
    for (name, folder) in catalog.folders_of(services.keys()) {
        let version = folder.descriptor.version_spec(&services[name].version);
        for (need, newest) in version.into_iter().flat_map(|version| &version.at_most) {
            let needed = services.get(need);
            if !needed.is_some_and(|needed| exceeds_version(&needed.version, newest)) {
                continue;
            }
            let Some((stand_in, stand_in_folder)) = find_stand_in(catalog, need, newest) else {
                unmet.push((name.clone(), need.clone(), newest.clone()));
                continue;
            };

            services[name].needs.push(stand_in.clone());
            services[name]
                .stand_ins
                .insert(need.clone(), stand_in.clone());
            if !services.contains_key(&stand_in) {
                // Insert at the front, since dependencies must precede their dependents.
                let added = default_service(&stand_in, stand_in_folder);
                services.shift_insert(0, stand_in, added);
            }
        }
    }
    unmet
}

fn find_stand_in<'a>(
    catalog: &'a Catalog,
    package: &ServiceName,
    version: &str,
) -> Option<(ServiceName, &'a ServiceFolder)> {
    let name = format!("{package}{version}").parse().ok()?;
    let folder = catalog.service_folder(&name)?;
    Some((name, folder))
}
