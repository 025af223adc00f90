//! The upstream keys of a service: which ones a user may set, which only the templates set, and
//! which sdtd completes.

use std::collections::{BTreeMap, BTreeSet};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// The rules for the inventory's `config:`.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfigKeys {
    /// A file in the service's folder with the known keys, one per line, such as `config.txt`.
    /// `prefix.*` matches all keys with that prefix. An unknown key gives a warning. After a space,
    /// a line may give the value's type: `integer`, `number`, or the allowed words
    /// (case-insensitive), such as `true|false`.
    pub known_keys: String,
    /// Keys that only the templates set, each with the reason. A user who sets such a key gets an
    /// error with that reason.
    #[serde(default)]
    pub reserved: BTreeMap<String, ReservedKey>,
    /// Values that a comma-separated list must contain, by key, for services that respond only to
    /// the checks on such an allowlist. Missing values are added to the list in the inventory; `*`
    /// contains all values.
    #[serde(default)]
    pub required_values: BTreeMap<String, BTreeSet<String>>,
}

/// A key that only the templates set: the reason, optionally with what to write instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum ReservedKey {
    /// The reason why the key is reserved.
    Reason(String),
    /// The reason, and the key to use instead.
    Substituted(KeySubstitute),
}

/// Why a key is reserved, and what to write in the inventory instead.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct KeySubstitute {
    /// The reason why the key is reserved.
    pub because: String,
    /// The replacement to write next to `config:`, such as `data: {{ value }}` (*template* with the
    /// key's `value`); empty if there is no equivalent for that value.
    pub instead: String,
}

impl ReservedKey {
    /// Returns why users can't set the key.
    #[must_use]
    pub fn reason(&self) -> &str {
        match self {
            Self::Reason(reason) => reason,
            Self::Substituted(substitute) => &substitute.because,
        }
    }

    /// Returns a template of what to write in the inventory instead; `None` if there is nothing.
    #[must_use]
    pub fn substitute(&self) -> Option<&str> {
        match self {
            Self::Reason(_) => None,
            Self::Substituted(substitute) => Some(&substitute.instead),
        }
    }
}

/// Returns the keys in the text of a file of known keys, each with its type, which may be empty.
pub fn parse_known_keys(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.lines()
        .map(str::trim)
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
        .map(|line| line.split_once(' ').unwrap_or((line, "")))
}

impl ConfigKeys {
    /// Appends missing `required_values` to the comma-separated lists that `config` sets.
    /// A list that has `*` lacks none.
    pub fn add_required_values(&self, config: &mut BTreeMap<String, String>) {
        for (key, needed) in &self.required_values {
            let Some(value) = config.get_mut(key) else {
                continue;
            };

            let given: Vec<&str> = value.split(',').map(str::trim).collect();
            let missing: Vec<&str> = needed
                .iter()
                .map(String::as_str)
                .filter(|item| !given.contains(item))
                .collect();
            // Leave a complete list exactly as the user wrote it, including whitespace.
            if missing.is_empty() || given.contains(&"*") {
                continue;
            }

            let given = given.into_iter().filter(|item| !item.is_empty());
            *value = given.chain(missing).collect::<Vec<_>>().join(",");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn missing_required_values_are_appended_once() {
        let text = "{ known_keys: k, required_values: { words: [ruok, srvr] } }";
        let keys: ConfigKeys = serde_yaml::from_str(text).expect("good words");
        for (given, wanted) in [
            ("stat, ruok", "stat,ruok,srvr"),
            ("srvr", "srvr,ruok"),
            ("", "ruok,srvr"),
            ("srvr , stat, ruok", "srvr , stat, ruok"),
            ("*", "*"),
            ("stat, *", "stat, *"),
        ] {
            let mut config = BTreeMap::from([("words".to_owned(), given.to_owned())]);
            keys.add_required_values(&mut config);
            assert_eq!(config["words"], wanted, "{given}");
        }
        let mut config = BTreeMap::new();
        keys.add_required_values(&mut config);
        assert!(config.is_empty());
    }
}
