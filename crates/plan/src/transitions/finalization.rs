//! Upgrades that are not finalized, and the settings that stay at the earlier version until then.

use std::collections::BTreeMap;

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::FinalizationSpec;
use sdtd_catalog::release_line::is_same_line;
use sdtd_inventory::Service;
use sdtd_model::id::ServiceName;

use crate::input::PlanInput;

/// The running and the last finalized version of a service, according to the records.
#[derive(Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct RecordedVersions<'a> {
    pub(crate) runs: &'a str,
    pub(crate) finalized: &'a str,
}

/// Returns the running and the finalized version of a service; `None` if it is not recorded.
pub(crate) fn recorded_versions<'a>(
    input: PlanInput<'a>,
    service: &ServiceName,
) -> Option<RecordedVersions<'a>> {
    let runs = input.state.version_of(service)?;
    let finalized = input
        .shared()?
        .finalized
        .get(service.as_str())
        .unwrap_or(runs);
    Some(RecordedVersions { runs, finalized })
}

/// Returns the descriptor's rules for finalizing a service's upgrades; `None` if none apply with
/// its settings.
pub(crate) fn finalization_spec<'a>(
    catalog: &'a Catalog,
    service: &Service,
) -> Option<&'a FinalizationSpec> {
    let folder = catalog.service_folder(&service.name)?;
    folder.descriptor.finalization_with(&service.settings)
}

/// Returns the services whose version is not finalized after the plan, each with its last finalized
/// version.
///
/// The other patches of a finalized release line count as finalized too, since they have the same
/// protocols and formats.
#[must_use]
pub(crate) fn versions_not_finalized(input: PlanInput<'_>) -> BTreeMap<ServiceName, String> {
    let mut finalized_versions = BTreeMap::new();
    for (name, service) in &input.cluster.services {
        if finalization_spec(input.catalog, service).is_none()
            || input.options.upgrades_to_finalize.contains(name)
        {
            continue;
        }

        if let Some(recorded) = recorded_versions(input, name)
            && !is_same_line(recorded.finalized, &service.version)
        {
            finalized_versions.insert(name.clone(), recorded.finalized.to_owned());
        }
    }
    finalized_versions
}

/// Returns the settings that stay at the values of the finalized version `at` until the new one is
/// finalized. Empty without such a version.
#[must_use]
pub(crate) fn pinned_settings(
    catalog: &Catalog,
    service: &Service,
    at: Option<&String>,
) -> BTreeMap<String, String> {
    let folder = catalog.service_folder(&service.name);
    let old = folder.and_then(|f| f.descriptor.version_spec(at?));
    let finalization = finalization_spec(catalog, service);
    let (Some(old), Some(finalization)) = (old, finalization) else {
        return BTreeMap::new();
    };
    let pinned_value =
        |(key, name): (&String, &String)| Some((key.clone(), old.values.get(name)?.clone()));
    finalization.pins.iter().filter_map(pinned_value).collect()
}

/// Returns the keys of the settings that a service pins until a new version is finalized.
#[must_use]
pub(crate) fn pinned_keys<'a>(catalog: &'a Catalog, service: &Service) -> Vec<&'a String> {
    let finalization = finalization_spec(catalog, service);
    finalization
        .into_iter()
        .flat_map(|spec| spec.pins.keys())
        .collect()
}
