//! The upstream keys of a service: which ones a user may set, and which only the templates set.

use std::collections::BTreeMap;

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
