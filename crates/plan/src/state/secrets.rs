//! The values of secret settings that the hosts keep. `transitions/secret_settings.rs` has the rules.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use tracing::debug;

use sdtd_facts::{Facts, FixedKey};
use sdtd_inventory::{Cluster, Host};
use sdtd_model::format::contains_in_any_form;
use sdtd_model::id::{HostName, ServiceName};

use crate::hosts::paths::HostPaths;

use super::files::StateFile;
use super::majority::{Electorate, Majority, Verdict};
use super::shared::SharedState;

/// The maximum number of values of a secret that a host keeps, including the current value.
const MAX_KEPT_VALUES: usize = 4;

/// A host's secrets: the values of each by `<service>.<setting>`, the present one first.
pub type StoredSecrets = BTreeMap<String, Vec<String>>;

impl StateFile for StoredSecrets {
    const NAME: &str = "secrets.json";
    const MODE: &str = "0600";

    fn parse(text: &str) -> Option<Self> {
        let stored: Self = serde_json::from_str(text)
            // The error's text may quote a secret.
            .inspect_err(|error| debug!(line = error.line(), "a file of secrets is damaged"))
            .ok()?;
        let is_valid = stored.iter().all(|(key, values)| {
            split_key(key).is_some()
                && !key.contains(char::is_control)
                && (1..=MAX_KEPT_VALUES).contains(&values.len())
                && values.iter().all(|value| !value.contains('\0'))
        });
        is_valid.then_some(stored)
    }

    fn to_text(&self) -> String {
        serde_json::to_string_pretty(self).unwrap_or_default() + "\n"
    }
}

fn split_key(key: &str) -> Option<(ServiceName, &str)> {
    let (service, setting) = key.split_once('.')?;
    Some((service.parse().ok()?, setting))
}

/// Makes a value the present one of a secret, and keeps the last few others.
pub(crate) fn put_first(values: &mut Vec<String>, value: &str) {
    values.retain(|earlier| earlier != value);
    values.insert(0, value.to_owned());
    values.truncate(MAX_KEPT_VALUES);
}

/// What the keepers of one secret agree on.
#[derive(Clone)]
pub(crate) struct AgreedSecret {
    pub(crate) keepers: Vec<HostName>,
    /// The present value. In a tie, these are the values that keepers have.
    pub(crate) present: Vec<String>,
    /// The values that the secret has or had, the later ones first.
    pub(crate) known: Vec<String>,
}

/// The secrets that the hosts of the inventory keep.
#[derive(Clone, Default)]
pub struct AgreedSecrets {
    /// The claims of each host with a record or a file of secrets, unless that file is damaged.
    pub(crate) by_host: BTreeMap<HostName, StoredSecrets>,
    /// The secrets that the hosts know of, by `<service>.<setting>`.
    pub(crate) by_key: BTreeMap<String, AgreedSecret>,
    members: Vec<HostName>,
    majority: Majority,
}

impl fmt::Debug for AgreedSecrets {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_set().entries(self.by_key.keys()).finish()
    }
}

impl AgreedSecrets {
    /// Returns the value that a secret's keepers agree on; `None` if none keeps one, or in a tie.
    pub(crate) fn present_value(&self, key: &str) -> Option<&String> {
        match self.by_key.get(key)?.present.as_slice() {
            [value] => Some(value),
            _ => None,
        }
    }

    /// Returns the value that the files of a rollback have for a secret. `texts_on` gives the texts
    /// of a host's files.
    pub(crate) fn restored_value<'t>(
        &self,
        key: &str,
        texts_on: impl Fn(&HostName) -> Vec<&'t str>,
    ) -> Option<&String> {
        let known = &self.by_key.get(key)?.known;
        let votes = self.members.iter().filter_map(|host| {
            // A host that uses a secret need not be among its keepers.
            let own = self.by_host.get(host).and_then(|own| own.get(key));
            let own = own
                .into_iter()
                .flatten()
                .filter(|value| known.contains(value));
            let texts = texts_on(host);
            own.chain(known)
                .find(|value| texts.iter().any(|text| contains_in_any_form(text, value)))
        });
        self.majority.decide(votes).uncontested()
    }
}

pub(super) fn agree_on_secrets(
    cluster: &Cluster,
    facts: &Facts,
    shared: Option<&SharedState>,
) -> AgreedSecrets {
    let mut by_host = BTreeMap::new();
    for (host, own) in Electorate::new(cluster, facts, |_, _| true).voters {
        let stored = match StoredSecrets::text_on(&HostPaths::new(cluster, host), own) {
            Some(text) => StoredSecrets::parse(text),
            None => own.record.as_ref().map(|_| StoredSecrets::new()),
        };
        by_host.extend(stored.map(|stored| (host.name.clone(), stored)));
    }

    let all = Electorate::new(cluster, facts, |host, _| by_host.contains_key(&host.name));
    let mut by_key = BTreeMap::new();
    for key in BTreeSet::from_iter(by_host.values().flat_map(BTreeMap::keys)) {
        let values_on = |host: &Host| by_host.get(&host.name)?.get(key);
        if exists(key, shared, || {
            all.poll(|host, _| Some(values_on(host).is_some()))
        }) {
            let keepers = Electorate::new(cluster, facts, |host, _| values_on(host).is_some());
            by_key.insert(key.clone(), agree_on_values(&keepers, values_on));
        }
    }

    let members = Electorate::of_members(cluster, facts);
    AgreedSecrets {
        by_host,
        by_key,
        members: members.names(),
        majority: members.majority,
    }
}

/// Whether the cluster has a secret. The records of version 1.0.0 name only fixed secrets, so the
/// hosts are also asked whether they keep it.
fn exists(key: &str, shared: Option<&SharedState>, is_kept: impl Fn() -> Verdict<bool>) -> bool {
    split_key(key).is_some_and(|(service, setting)| {
        let is_deployed = shared.is_none_or(|one| one.versions.contains_key(service.as_str()));
        let key = FixedKey::Secret(service, setting.to_owned());
        shared.is_some_and(|one| one.fixed.contains_key(&key))
            || is_kept().agreed().unwrap_or(is_deployed)
    })
}

fn agree_on_values<'v>(
    keepers: &Electorate<'_>,
    values_on: impl Fn(&Host) -> Option<&'v Vec<String>>,
) -> AgreedSecret {
    let mut known = Vec::new();
    for value in keepers
        .voters
        .iter()
        .filter_map(|(host, _)| values_on(host))
        .flatten()
    {
        let verdict = || keepers.poll(|host, _| Some(values_on(host)?.contains(value)));
        if !known.contains(value) && verdict().uncontested() == Some(true) {
            known.push(value.clone());
        }
    }
    let present = match keepers.poll(|host, _| values_on(host)?.first().cloned()) {
        Verdict::Agreed(value) => vec![value],
        Verdict::Open(values) => values,
    };
    AgreedSecret {
        keepers: keepers.names(),
        present,
        known,
    }
}
