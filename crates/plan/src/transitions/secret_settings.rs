//! Settings of the type `secret`, such as passwords: where their values come from, and how hosts
//! keep them.
//!
//! 1. The inventory's value takes precedence. Without one, the value that most hosts store is used,
//!    or else a generated one.
//! 2. The hosts of a service store its secrets, in a file that only root can read. The file is
//!    written before anything uses the secrets. Further hosts are added to reach a majority, so
//!    that a run finds each secret whichever minority is unreachable.
//! 3. The file also keeps the last few values, so that a rollback can restore them, and its plan
//!    masks them.
//! 4. A fixed secret never changes. Records say that it exists, so that a lost one is not generated
//!    again.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::Value as Json;
use tracing::debug;

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::{SettingKind, SettingSpec, entry_secret_name};
use sdtd_facts::{Facts, HostFacts};
use sdtd_inventory::Cluster;
use sdtd_model::digest::sha256_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::format::contains_in_any_form;
use sdtd_model::id::{HostName, JobName, ServiceName};
use sdtd_model::job_secret_setting;

use crate::hosts::paths::HostPaths;
use crate::input::PlanInput;
use crate::placement::Placement;

/// The maximum number of values of a secret that a host keeps, including the current value.
const MAX_KEPT_VALUES: usize = 4;

/// The definition of the settings in which an engine keeps the secrets of its jobs.
static JOB_SECRET: LazyLock<SettingSpec> =
    LazyLock::new(|| SettingSpec::secret("a secret variable of a job"));

/// The content of a host's `secrets.json`: the values of each secret by `<service>.<setting>`, the
/// present one first.
type StoredSecrets = BTreeMap<String, Vec<String>>;

/// A secret setting of a service, with the value that the cluster's settings have for it.
pub struct SecretSetting<'a> {
    /// The service that has the secret setting.
    pub service: &'a ServiceName,
    /// The setting's name.
    pub name: String,
    /// The setting's definition in the descriptor.
    pub spec: &'a SettingSpec,
    value: Option<&'a str>,
}

impl SecretSetting<'_> {
    /// Returns the key under which hosts keep the secret: `<service>.<setting>`.
    pub(crate) fn storage_key(&self) -> String {
        format!("{}.{}", self.service, self.name)
    }

    /// Returns the key of the fixed value by which records say that the secret exists.
    fn record_key(&self) -> String {
        format!("{}.exists", self.storage_key())
    }

    /// Returns the hosts that should keep the secret.
    pub(crate) fn keepers<'c>(
        &self,
        cluster: &'c Cluster,
        placement: &Placement,
    ) -> Vec<&'c HostName> {
        let hosts = cluster.listed_hosts().map(|(name, _)| name);
        let (mut keepers, mut others): (Vec<_>, Vec<_>) = hosts.partition(|host| {
            placement
                .instances_on(host)
                .any(|id| id.service == *self.service)
        });

        // By name, so that a new order of `hosts:` moves no secret.
        others.sort();
        let majority = cluster.listed_hosts().count() / 2 + 1;
        keepers.extend(
            others
                .into_iter()
                .take(majority.saturating_sub(keepers.len())),
        );
        keepers
    }

    /// Returns the value that most reachable hosts keep; `None` if none keeps one.
    #[must_use]
    pub fn stored_value(&self, cluster: &Cluster, facts: &Facts) -> Option<String> {
        let key = self.storage_key();
        let mut counts: BTreeMap<String, usize> = BTreeMap::new();
        for stored in secrets_of_hosts(cluster, facts) {
            if let Some(value) = stored.get(&key).and_then(|values| values.first()) {
                *counts.entry(value.clone()).or_default() += 1;
            }
        }
        let most_frequent = counts.into_iter().max_by_key(|(_, count)| *count);
        most_frequent.map(|(value, _)| value)
    }

    /// Returns the value to deploy: the inventory's, else the stored one, else one derived from the
    /// random `seed`.
    #[must_use]
    pub fn effective_value(&self, cluster: &Cluster, facts: &Facts, seed: &str) -> String {
        let known = self
            .value
            .map(str::to_owned)
            .or_else(|| self.stored_value(cluster, facts));
        known.unwrap_or_else(|| {
            sha256_hex(&format!("{seed} secret {}", self.storage_key()))[..32].to_owned()
        })
    }
}

/// Lists the secret settings of all services in a cluster, without those that other settings switch
/// off (`when`).
#[must_use]
pub fn secret_settings<'a>(cluster: &'a Cluster, catalog: &'a Catalog) -> Vec<SecretSetting<'a>> {
    let mut secrets = Vec::new();
    for service in cluster.services.values() {
        let folder = catalog.service_folder(&service.name);
        for (name, spec) in folder
            .into_iter()
            .flat_map(|folder| &folder.descriptor.settings)
        {
            if !spec.when.holds_with(&service.settings) {
                continue;
            }
            for (name, spec) in secrets_in_setting(name, spec, service.settings.get(name)) {
                let value = service.settings.get(&name).and_then(Json::as_str);
                secrets.push(SecretSetting {
                    service: &service.name,
                    name,
                    spec,
                    value,
                });
            }
        }
    }

    for (job_name, job) in &cluster.jobs {
        for variable in &job.definition.secrets {
            let name = job_secret_setting(job_name, variable);
            let engine = cluster.services.get(&job.engine);
            let value = engine.and_then(|engine| engine.settings.get(&name)?.as_str());
            secrets.push(SecretSetting {
                service: &job.engine,
                name,
                spec: &JOB_SECRET,
                value,
            });
        }
    }
    secrets
}

/// Returns a digest of a job's secrets, whose values `value_of` gives; empty if it has none.
///
/// Anybody can read the digest in the job's record. It is salted with the engine's own secrets, so
/// that it can't be used to guess a weak password.
pub(crate) fn job_secrets_digest(
    cluster: &Cluster,
    catalog: &Catalog,
    name: &JobName,
    value_of: impl Fn(&SecretSetting<'_>) -> String,
) -> String {
    let job = cluster.jobs.get(name);
    let Some(job) = job.filter(|job| !job.definition.secrets.is_empty()) else {
        return String::new();
    };

    let own_prefix = job_secret_setting(name, "");
    let mut secrets = secret_settings(cluster, catalog);
    secrets.retain(|secret| {
        let is_salt = !std::ptr::eq(secret.spec, &*JOB_SECRET);
        *secret.service == job.engine && (is_salt || secret.name.starts_with(&own_prefix))
    });
    let values: Vec<String> = secrets.iter().map(value_of).collect();
    sha256_hex(&values.join("\0"))[..16].to_owned()
}

/// Lists a setting that is a secret, or the secret fields of the entries of a `map`, by name.
fn secrets_in_setting<'a>(
    name: &str,
    spec: &'a SettingSpec,
    value: Option<&Json>,
) -> Vec<(String, &'a SettingSpec)> {
    if spec.kind == SettingKind::Secret {
        return vec![(name.to_owned(), spec)];
    }
    let mut secrets = Vec::new();
    for (entry, _) in value.and_then(Json::as_object).into_iter().flatten() {
        let fields = spec.secret_fields();
        secrets.extend(fields.map(|(field, spec)| (entry_secret_name(name, entry, field), spec)));
    }
    secrets
}

/// Returns all values of secret settings that output must mask: those to deploy, and all that hosts
/// keep.
#[must_use]
pub fn secrets_to_mask(input: PlanInput<'_>) -> Vec<String> {
    let stored = secrets_of_hosts(input.cluster, input.facts);
    let mut values: Vec<String> = stored
        .flat_map(StoredSecrets::into_values)
        .flatten()
        .collect();
    for secret in secret_settings(input.cluster, input.catalog) {
        values.push(secret.effective_value(input.cluster, input.facts, input.seed));
    }
    for service in input.cluster.services.values() {
        // All connector variables count as secrets, but short values are not masked: they may be
        // ordinary words.
        let secrets = service.connector_secrets.values();
        values.extend(secrets.filter(|value| value.len() >= 12).cloned());
    }
    values.sort();
    values.dedup();
    values
}

/// Returns a host's `secrets.json` with the current value of each secret first; `None` without
/// secrets. A secret that the host lacks is added only if `is_added` selects it.
pub(crate) fn secrets_file_text(
    secrets: &[SecretSetting<'_>],
    paths: &HostPaths,
    facts: &HostFacts,
    is_added: impl Fn(&str) -> bool,
) -> Option<String> {
    if secrets.is_empty() {
        return None;
    }

    let mut stored = read_stored_secrets(paths, facts);
    for secret in secrets {
        let Some(value) = secret.value else { continue };
        let key = secret.storage_key();
        if !stored.contains_key(&key) && !is_added(&key) {
            continue;
        }
        let values = stored.entry(key).or_default();
        values.retain(|earlier| earlier != value);
        values.insert(0, value.to_owned());
        values.truncate(MAX_KEPT_VALUES);
    }
    (!stored.is_empty()).then(|| serde_json::to_string_pretty(&stored).unwrap_or_default() + "\n")
}

/// Returns a host's `secrets.json` without the keys that `is_dropped` selects; `None` if none
/// stays.
pub(crate) fn secrets_file_text_without(
    paths: &HostPaths,
    facts: &HostFacts,
    is_dropped: impl Fn(&str) -> bool,
) -> Option<String> {
    let mut stored = read_stored_secrets(paths, facts);
    stored.retain(|key, _| !is_dropped(key));
    (!stored.is_empty()).then(|| serde_json::to_string_pretty(&stored).unwrap_or_default() + "\n")
}

/// Gives each secret its latest stored value that occurs in the `texts` of a rollback, if any does.
pub(crate) fn restore_secret_values<'a>(
    secrets: &mut [SecretSetting<'a>],
    stored: &'a [StoredSecrets],
    texts: &[&str],
) {
    for secret in secrets {
        let key = secret.storage_key();
        let mut values = stored
            .iter()
            .filter_map(|of_host| of_host.get(&key))
            .flatten();
        let restored =
            values.find(|value| texts.iter().any(|text| contains_in_any_form(text, value)));
        secret.value = restored.map(String::as_str);
    }
}

/// Returns the record entries which say that fixed secrets exist. The entries hold no secret
/// values.
pub(crate) fn fixed_secret_entries(
    cluster: &Cluster,
    catalog: &Catalog,
) -> BTreeMap<String, String> {
    let secrets = secret_settings(cluster, catalog);
    let fixed = secrets.iter().filter(|secret| secret.spec.fixed);
    fixed
        .map(|secret| (secret.record_key(), "true".to_owned()))
        .collect()
}

/// Refuses a new value for a fixed secret: from the inventory, or generated after all hosts have
/// lost theirs.
pub(crate) fn fixed_secret_refusals(input: PlanInput<'_>) -> Vec<Problem> {
    let mut problems = Vec::new();
    let secrets = secret_settings(input.cluster, input.catalog);
    for secret in secrets.iter().filter(|secret| secret.spec.fixed) {
        let key = secret.storage_key();
        let is_recorded = input
            .records()
            .any(|record| record.fixed.contains_key(&secret.record_key()));
        let stored = secret.stored_value(input.cluster, input.facts);

        match (secret.value, stored) {
            (Some(given), Some(stored)) if given != stored => {
                let cause = format!("`{key}` can't change after the first deployment");
                let help = format!(
                    "remove it from the inventory; `sdtd secret {} {}` prints the value in use",
                    secret.service, secret.name
                );
                problems.push(
                    Problem::new(ErrorCode::FixedSettingChanged, cause)
                        .about(secret.service)
                        .with_help(help),
                );
            }
            (None, None) if is_recorded => {
                let cause = format!("`{key}` is in use, but no reachable host keeps its value");
                let help = "copy it from the service's configuration files into the inventory";
                problems.push(
                    Problem::new(ErrorCode::SecretMissing, cause)
                        .about(secret.service)
                        .with_help(help),
                );
            }
            _ => {}
        }
    }
    problems
}

/// Returns the stored secrets of each reachable host.
pub(crate) fn secrets_of_hosts<'a>(
    cluster: &'a Cluster,
    facts: &'a Facts,
) -> impl Iterator<Item = StoredSecrets> + 'a {
    cluster.hosts.values().filter_map(|host| {
        Some(read_stored_secrets(
            &HostPaths::new(cluster, host),
            facts.get(&host.name)?,
        ))
    })
}

/// Parses the secrets that a host keeps; empty if its file is missing or damaged.
fn read_stored_secrets(paths: &HostPaths, facts: &HostFacts) -> StoredSecrets {
    let Some(file) = facts.files.get(&paths.secrets_file()) else {
        return StoredSecrets::new();
    };
    serde_json::from_str(&file.text).unwrap_or_else(|error: serde_json::Error| {
        // The error's text may quote a secret.
        debug!(host = %facts.hostname, line = error.line(), "the file of secrets is damaged");
        StoredSecrets::new()
    })
}
