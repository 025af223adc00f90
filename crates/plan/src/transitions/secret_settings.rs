//! Settings of the type `secret`, such as passwords: where their values come from, and how hosts
//! keep them.
//!
//! 1. The inventory's value takes precedence. Without one, the value that most of its keepers store
//!    is used, or else a generated one. A tie is refused.
//! 2. The hosts of a service store its secrets, in a file that only root can read. The file is
//!    written before anything uses the secrets. Further hosts are added to reach a majority, so
//!    that a run finds each secret whichever minority is unreachable.
//! 3. The file also keeps the last few values, so that a rollback can restore them, and its plan
//!    masks them.
//! 4. Records say that a secret exists. So one keeper suffices if the others have lost the value,
//!    but no single host can plant a value for a new secret.
//! 5. A fixed secret never changes, and is not generated again if it is lost. Only a restore
//!    replaces a key, together with the data that it has encrypted.

use std::collections::BTreeMap;
use std::sync::LazyLock;

use serde_json::Value as Json;

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::{SettingKind, SettingSpec, entry_secret_name};
use sdtd_facts::{Facts, FixedKey, FixedValues, HostFacts};
use sdtd_inventory::{Cluster, UserVariables};
use sdtd_model::digest::sha256_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, JobName, ServiceName};
use sdtd_model::job_secret_setting;

use crate::hosts::paths::HostPaths;
use crate::input::PlanInput;
use crate::placement::Placement;
use crate::state::ClusterState;
use crate::state::files::StateFile;
use crate::state::secrets::{StoredSecrets, put_first};

/// The number of hexadecimal digits of a generated secret.
const GENERATED_LENGTH: usize = 32;

/// The definition of the settings in which a service keeps the secrets of users' code.
static USER_SECRET: LazyLock<SettingSpec> =
    LazyLock::new(|| SettingSpec::secret("a secret variable of your code"));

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

    /// Whether the inventory gives the secret's value.
    #[must_use]
    pub fn is_in_inventory(&self) -> bool {
        self.value.is_some()
    }

    /// Returns the key of the fixed value by which records say that the secret exists.
    fn record_key(&self) -> FixedKey {
        FixedKey::Secret(self.service.clone(), self.name.clone())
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

    /// Returns the value that the secret's keepers agree on; `None` if none keeps one, or in a tie.
    #[must_use]
    pub fn stored_value(&self, state: &ClusterState) -> Option<String> {
        state.secrets.present_value(&self.storage_key()).cloned()
    }

    /// Whether any host keeps an earlier value of the secret.
    #[must_use]
    pub fn has_earlier_value(&self, state: &ClusterState) -> bool {
        let key = self.storage_key();
        let mut lists = state
            .secrets
            .by_host
            .values()
            .filter_map(|own| own.get(&key));
        lists.any(|values| values.len() > 1)
    }

    /// Returns the value to deploy: the inventory's, else the stored one, else one derived from the
    /// random `seed`.
    #[must_use]
    pub fn effective_value(&self, state: &ClusterState, seed: &str) -> String {
        let known = self
            .value
            .map(str::to_owned)
            .or_else(|| self.stored_value(state));
        known.unwrap_or_else(|| {
            sha256_hex(&format!("{seed} secret {}", self.storage_key()))[..GENERATED_LENGTH]
                .to_owned()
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

        for variable in &service.variables.secrets {
            let name = UserVariables::secret_setting(variable);
            secrets.push(SecretSetting {
                service: &service.name,
                value: service.settings.get(&name).and_then(Json::as_str),
                name,
                spec: &USER_SECRET,
            });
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
                spec: &USER_SECRET,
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
        let is_salt = !std::ptr::eq(secret.spec, &*USER_SECRET);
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

/// Returns all values of secret settings that output must mask: those to deploy, and the earlier
/// ones that their keepers agree on.
///
/// Any other value of a host is masked only if it looks like a generated one. Otherwise that host
/// could hide words of the plan.
#[must_use]
pub fn secrets_to_mask(input: PlanInput<'_>) -> Vec<String> {
    let stored = &input.state.secrets;
    let is_generated = |value: &&String| {
        value.len() == GENERATED_LENGTH && value.bytes().all(|byte| byte.is_ascii_hexdigit())
    };
    let claims = stored.by_host.values().flat_map(BTreeMap::values).flatten();
    let known = stored.by_key.values().flat_map(|secret| &secret.known);

    let mut values = Vec::from_iter(claims.filter(is_generated).chain(known).cloned());
    for secret in secret_settings(input.cluster, input.catalog) {
        values.push(secret.effective_value(input.state, input.seed));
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

/// Returns a host's secrets with the current value of each first; `None` without any.
/// The host is given only the values that `is_added` selects.
pub(crate) fn secrets_to_store(
    secrets: &[SecretSetting<'_>],
    paths: &HostPaths,
    facts: &HostFacts,
    is_added: impl Fn(&str) -> bool,
) -> Option<StoredSecrets> {
    if secrets.is_empty() {
        return None;
    }

    let mut stored = StoredSecrets::read(paths, facts).unwrap_or_default();
    for secret in secrets {
        let Some(value) = secret.value else { continue };
        let key = secret.storage_key();
        if !is_added(&key) {
            // A host must not learn a value by naming its key, and an outdated value would vote.
            if stored
                .get(&key)
                .and_then(|values| values.first())
                .is_some_and(|own| own != value)
            {
                stored.remove(&key);
            }
            continue;
        }
        put_first(stored.entry(key).or_default(), value);
    }
    (!stored.is_empty()).then_some(stored)
}

/// Returns the secrets of each host for which they change if settings get new values, which are given
/// with their service and setting. Only a host that keeps the present value gets the new one.
#[must_use]
pub fn replace_stored_secrets<'a>(
    state: &'a ClusterState,
    new_values: &[(&ServiceName, &str, &str)],
) -> Vec<(&'a HostName, StoredSecrets)> {
    let mut changed = Vec::new();
    for (host, old) in &state.secrets.by_host {
        let mut stored = old.clone();
        for (service, setting, value) in new_values {
            let key = format!("{service}.{setting}");
            let present = state.secrets.present_value(&key);
            if let Some(values) = stored.get_mut(&key).filter(|own| own.first() == present) {
                put_first(values, value);
            }
        }
        changed.extend((stored != *old).then_some((host, stored)));
    }
    changed
}

/// Returns a host's secrets without those that `is_dropped` selects; `None` if none stays.
pub(crate) fn stored_secrets_without(
    paths: &HostPaths,
    facts: &HostFacts,
    is_dropped: impl Fn(&str) -> bool,
) -> Option<StoredSecrets> {
    let mut stored = StoredSecrets::read(paths, facts).unwrap_or_default();
    stored.retain(|key, _| !is_dropped(key));
    (!stored.is_empty()).then_some(stored)
}

/// Gives each secret its latest stored value that occurs in the files of a rollback, if any does.
/// `texts_on` gives the texts of a host's files.
pub(crate) fn restore_secret_values<'a, 't>(
    secrets: &mut [SecretSetting<'a>],
    state: &'a ClusterState,
    texts_on: impl Fn(&HostName) -> Vec<&'t str>,
) {
    for secret in secrets {
        let restored = state
            .secrets
            .restored_value(&secret.storage_key(), &texts_on);
        secret.value = restored.map(String::as_str);
    }
}

/// Returns the record entries which say that secrets exist. The entries hold no secret
/// values.
pub(crate) fn secret_entries(cluster: &Cluster, catalog: &Catalog) -> FixedValues {
    let secrets = secret_settings(cluster, catalog);
    secrets
        .iter()
        .map(|secret| (secret.record_key(), "true".to_owned()))
        .collect()
}

/// Refuses a secret whose keepers disagree without a majority, unless the inventory has its value.
/// Also refuses a new value for a fixed secret: from the inventory, or generated after all hosts
/// have lost theirs.
pub(crate) fn secret_refusals(input: PlanInput<'_>) -> Vec<Problem> {
    let mut problems = Vec::new();
    for secret in &secret_settings(input.cluster, input.catalog) {
        let key = secret.storage_key();
        if let Some(kept) = input.state.secrets.by_key.get(&key)
            && kept.present.len() > 1
        {
            let is_settled = secret.value.is_some_and(|given| {
                !secret.spec.fixed || kept.present.iter().any(|value| value == given)
            });
            problems.extend(
                (!is_settled)
                    .then(|| disputed_secret_refusal(input.cluster, secret, &kept.keepers)),
            );
            continue;
        }
        if !secret.spec.fixed {
            continue;
        }

        let is_recorded = input.state.fixed_value(&secret.record_key()).is_some();
        let stored = input.state.secrets.present_value(&key);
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

fn disputed_secret_refusal(
    cluster: &Cluster,
    secret: &SecretSetting<'_>,
    keepers: &[HostName],
) -> Problem {
    let key = secret.storage_key();
    let names: Vec<&str> = keepers.iter().map(HostName::as_str).collect();
    let cause = format!(
        "{} keep different values of `{key}`, and none has a majority",
        names.join(", ")
    );
    let help = format!(
        "write the value in use into the inventory. Or delete /var/lib/sdtd/{}/secrets.json on the \
         host where it is wrong, and run `sdtd deploy`",
        cluster.name
    );
    Problem::new(ErrorCode::NoMajority, cause)
        .about(secret.service)
        .with_help(help)
}

/// Returns every value that any host stores, for masking texts that contain the hosts' files.
#[must_use]
pub fn all_stored_secrets(cluster: &Cluster, facts: &Facts) -> Vec<String> {
    let mut values = Vec::new();
    for (name, host) in &cluster.hosts {
        if let Some(own) = facts.get(name) {
            let stored =
                StoredSecrets::read(&HostPaths::new(cluster, host), own).unwrap_or_default();
            values.extend(stored.into_values().flatten());
        }
    }
    values
}
