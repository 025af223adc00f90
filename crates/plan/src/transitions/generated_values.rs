//! Values that are generated at the first deploy, recorded on all hosts, and never changed
//! afterwards.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::{SettingKind, SettingSpec};
use sdtd_facts::HostFacts;
use sdtd_inventory::{Cluster, Service};
use sdtd_model::digest::uuid_from_text;
use sdtd_model::id::{HostName, ServiceName, is_name_suffix};

use crate::hosts::paths::name_prefix;

use super::secret_settings::{fixed_secret_entries, secret_settings};

/// Returns a copy of the cluster with its IDs and secrets filled in.
///
/// For an ID, a recorded value takes precedence over the inventory's. Without either, a new ID is
/// derived from `seed`, which is unique to the cluster. `secret_settings.rs` has the rules for
/// secrets.
#[must_use]
pub(crate) fn with_generated_values(
    cluster: &Cluster,
    catalog: &Catalog,
    facts: &BTreeMap<HostName, HostFacts>,
    seed: &str,
) -> Cluster {
    let mut completed = cluster.clone();
    for secret in secret_settings(cluster, catalog) {
        let value = secret.effective_value(cluster, facts, seed);
        let settings = &mut completed.services[secret.service].settings;
        settings.insert(secret.name, Json::from(value));
    }

    let prefix = name_prefix(cluster);
    for (name, service) in &mut completed.services {
        let roles = catalog
            .service_folder(name)
            .map(|folder| folder.descriptor.roles.keys());
        let units = roles
            .into_iter()
            .flatten()
            .map(|role| format!("{prefix}{name}-{role}"));
        let units: Vec<String> = units.collect();

        let generated =
            applicable_settings(catalog, service).filter(|(_, s)| s.kind == SettingKind::Uuid);
        let keys: Vec<String> = generated
            .map(|(setting_name, _)| setting_name.clone())
            .collect();
        for setting_name in keys {
            let key = setting_key(name, &setting_name);
            let value = service.settings.entry(setting_name).or_default();
            match recorded_value(facts, &units, &key) {
                Some(recorded) => *value = Json::from(recorded),
                None if value.is_null() => {
                    *value = Json::from(uuid_from_text(&format!("{seed} {key}")))
                }
                None => {}
            }
        }
    }
    completed
}

/// Returns the settings that can't change after the first deploy, by `<service>.<setting>`.
///
/// For a fixed secret there is only an entry that says that it exists.
#[must_use]
pub(crate) fn fixed_values(cluster: &Cluster, catalog: &Catalog) -> BTreeMap<String, String> {
    let mut fixed = fixed_secret_entries(cluster, catalog);
    for (name, service) in &cluster.services {
        for (setting_name, _) in applicable_settings(catalog, service)
            .filter(|(_, setting)| setting.fixed && setting.kind != SettingKind::Secret)
        {
            let value = service
                .settings
                .get(setting_name)
                .filter(|value| !value.is_null());
            fixed.extend(value.map(|value| (setting_key(name, setting_name), json_to_text(value))));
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

/// Returns a fixed setting's recorded value.
///
/// Records may differ after an interrupted first deploy. Then a value with which a host has
/// initialized one of `units` wins, and otherwise the most common value.
fn recorded_value(
    facts: &BTreeMap<HostName, HostFacts>,
    units: &[String],
    key: &str,
) -> Option<String> {
    let mut counts: BTreeMap<&String, (bool, usize)> = BTreeMap::new();
    for facts in facts.values() {
        let value = facts
            .record
            .as_ref()
            .and_then(|record| record.fixed.get(key));
        if let Some(value) = value {
            let (is_used, hosts) = counts.entry(value).or_default();
            *is_used |= has_used_values(facts, units);
            *hosts += 1;
        }
    }

    let most = counts.into_iter().max_by_key(|(_, count)| *count);
    most.map(|(value, _)| value.clone())
}

/// Whether one of these units ran an initialization step on a host, and so has used the recorded
/// values.
fn has_used_values(facts: &HostFacts, units: &[String]) -> bool {
    let is_done = |marker: &String| {
        let unit = marker
            .rsplit_once("/once-")
            .and_then(|(place, _)| place.rsplit('/').next());
        unit.is_some_and(|unit| {
            let mut rests = units
                .iter()
                .filter_map(|name| unit.strip_prefix(name.as_str()));
            rests.any(is_name_suffix)
        })
    };
    facts.markers.iter().any(is_done)
}

/// Returns the key of a setting in records: `<service>.<setting>`.
pub(crate) fn setting_key(service: &ServiceName, setting: &str) -> String {
    format!("{service}.{setting}")
}

/// Writes a JSON value as text, without quotes around strings.
fn json_to_text(value: &Json) -> String {
    value
        .as_str()
        .map_or_else(|| value.to_string(), str::to_owned)
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::tests::setup::load_with_service;
    use sdtd_facts::{HostRecord, RECORD_FORMAT};
    use sdtd_model::id::CpuArchitecture;

    fn host(name: &str, id: &str, used: bool) -> (HostName, HostFacts) {
        let mut facts = HostFacts::bare(name, CpuArchitecture::X86_64, 1024);
        facts.record = Some(HostRecord {
            is_relocating: false,
            release: String::new(),
            security: sdtd_model::security::SecurityRecord::default(),
            format: RECORD_FORMAT,
            finalized: BTreeMap::new(),
            cluster: "c".to_owned(),
            host: name.parse().unwrap(),
            placement: Arc::default(),
            numbers: BTreeMap::new(),
            topic_keys: BTreeMap::new(),
            versions: BTreeMap::new(),
            fixed: Arc::new(BTreeMap::from([("log.id".to_owned(), id.to_owned())])),
            services: BTreeMap::new(),
            owns: [].into(),
            data: [].into(),
            units: [].into(),
            ports: [].into(),
            prefix: None,
            hosts: Arc::default(),
            replaced: BTreeMap::new(),
            renamed: BTreeMap::new(),
            topics: std::collections::BTreeSet::new(),
        });
        let marker = "/var/lib/sdtd/c/units/log-broker/once-format".to_owned();
        facts.markers.extend(used.then_some(marker));
        (name.parse().unwrap(), facts)
    }

    #[test]
    fn used_value_wins_over_majority() {
        let units = ["log-broker".to_owned()];
        let all = [
            host("a", "old", false),
            host("b", "old", false),
            host("c", "new", true),
        ];
        let value = |hosts: &[(HostName, HostFacts)]| {
            let facts = hosts.iter().cloned().collect();
            recorded_value(&facts, &units, "log.id")
        };
        assert_eq!(value(&all).as_deref(), Some("new"));
        assert_eq!(value(&all[..2]).as_deref(), Some("old"));
        assert_eq!(value(&[]), None);
    }

    #[test]
    fn markers_of_units_with_similar_names_are_ignored() {
        let units = ["log-broker".to_owned()];
        let has_used = |unit: &str| {
            let mut facts = HostFacts::bare("a", CpuArchitecture::X86_64, 1024);
            let marker = format!("/var/lib/sdtd/c/units/{unit}/once-format");
            facts.markers.insert(marker);
            has_used_values(&facts, &units)
        };
        assert!(has_used("log-broker") && has_used("log-broker-2"));
        for other in ["log-store-server", "log-broker-store", "log-brokers", "log"] {
            assert!(!has_used(other), "{other}");
        }
    }

    #[test]
    fn used_value_wins_in_prefixed_cluster() {
        let descriptor = "{ title: Log, versions: { '1': {} }, \
            settings: { id: { type: uuid, help: its ID, fixed: true } }, \
            roles: { broker: { count: everywhere, run: { command: [/bin/log] } } } }";
        let text = "{ cluster: c, prefix: blue, hosts: { a: a.local, b: b.local, c: c.local }, services: { log: {} } }";
        let (cluster, catalog) = load_with_service(text, "log", descriptor);

        let mut formatted = host("c", "new", false);
        let marker = "/var/lib/sdtd/c/units/blue-log-broker/once-format";
        formatted.1.markers.insert(marker.to_owned());
        let facts = BTreeMap::from([host("a", "old", false), host("b", "old", false), formatted]);
        let completed = with_generated_values(&cluster, &catalog, &facts, "seed");
        assert_eq!(fixed_values(&completed, &catalog)["log.id"], "new");
    }
}
