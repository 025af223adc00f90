//! Values that are generated at the first deploy, recorded on all hosts, and never changed
//! afterwards.

use serde_json::Value as Json;

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::{SettingKind, SettingSpec};
use sdtd_facts::{FixedKey, FixedValues};
use sdtd_inventory::{Cluster, Service};
use sdtd_model::digest::uuid_from_text;

use crate::input::PlanInput;

use super::secret_settings::{secret_entries, secret_settings};

/// Returns a copy of the cluster with its IDs and secrets filled in.
///
/// For an ID, a recorded value takes precedence over the inventory's. Without either, a new ID is
/// derived from `seed`, which is unique to the cluster. `secret_settings.rs` has the rules for
/// secrets.
#[must_use]
pub(crate) fn with_generated_values(input: PlanInput<'_>) -> Cluster {
    let PlanInput {
        cluster,
        catalog,
        state,
        seed,
        ..
    } = input;
    let mut completed = cluster.clone();
    for secret in secret_settings(cluster, catalog) {
        let value = secret.effective_value(state, seed);
        let settings = &mut completed.services[secret.service].settings;
        settings.insert(secret.name, Json::from(value));
    }

    for (name, service) in &mut completed.services {
        let generated =
            applicable_settings(catalog, service).filter(|(_, s)| s.kind == SettingKind::Uuid);
        let keys: Vec<String> = generated
            .map(|(setting_name, _)| setting_name.clone())
            .collect();
        for setting_name in keys {
            let key = FixedKey::setting(name, &setting_name);
            let value = service.settings.entry(setting_name).or_default();
            match state.fixed_value(&key) {
                Some(recorded) => *value = Json::from(recorded.as_str()),
                None if value.is_null() => {
                    *value = Json::from(uuid_from_text(&format!("{seed} {key}")))
                }
                None => {}
            }
        }
    }
    completed
}

/// Returns the settings that can't change after the first deploy.
///
/// For a secret there is only an entry that says that it exists.
#[must_use]
pub(crate) fn fixed_values(cluster: &Cluster, catalog: &Catalog) -> FixedValues {
    let mut fixed = secret_entries(cluster, catalog);
    for (name, service) in &cluster.services {
        for (setting_name, _) in applicable_settings(catalog, service)
            .filter(|(_, setting)| setting.fixed && setting.kind != SettingKind::Secret)
        {
            let value = service
                .settings
                .get(setting_name)
                .filter(|value| !value.is_null());
            fixed.extend(
                value.map(|value| (FixedKey::setting(name, setting_name), json_to_text(value))),
            );
        }
    }
    fixed
}

/// Returns a service's settings, without those that its other settings switch off (`when`).
fn applicable_settings<'a>(
    catalog: &'a Catalog,
    service: &Service,
) -> impl Iterator<Item = (&'a String, &'a SettingSpec)> {
    let folder = catalog.service_folder(&service.name);
    let all = folder.into_iter().flat_map(|f| &f.descriptor.settings);
    let values = service.settings.clone();
    all.filter(move |(_, setting)| setting.when.holds_with(&values))
}

/// Writes a JSON value as text, without quotes around strings.
fn json_to_text(value: &Json) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}
