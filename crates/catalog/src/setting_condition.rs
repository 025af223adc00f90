//! Conditions: parts of a descriptor that go with some settings and not with others.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use sdtd_model::id::ServiceName;

/// Values that certain settings must have: one, or one of a list. An empty condition always holds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(with = "BTreeMap<String, serde_json::Value>")]
pub struct SettingCondition(BTreeMap<String, Json>);

impl SettingCondition {
    /// Whether these settings satisfy the condition.
    #[must_use]
    pub fn holds_with(&self, settings: &BTreeMap<String, Json>) -> bool {
        self.0.iter().all(|(name, wanted)| {
            let given = settings.get(name).unwrap_or(&Json::Null);
            match wanted {
                Json::Array(allowed) => allowed.contains(given),
                _ => given == wanted,
            }
        })
    }

    /// Returns the names of the settings that the condition depends on.
    pub fn setting_names(&self) -> impl Iterator<Item = &str> {
        self.0.keys().map(String::as_str)
    }

    /// Returns each setting with the value that a user would write for it.
    pub(crate) fn values_as_text(&self) -> impl Iterator<Item = (&str, String)> {
        self.0.iter().map(|(name, wanted)| {
            // The values after the first are intermediate values of migrations.
            let first = match wanted {
                Json::Array(allowed) => allowed.first().unwrap_or(&Json::Null),
                _ => wanted,
            };
            let text = first
                .as_str()
                .map_or_else(|| first.to_string(), str::to_owned);
            (name.as_str(), text)
        })
    }

    /// Whether the condition is empty, so that it always holds.
    #[must_use]
    pub fn is_always(&self) -> bool {
        self.0.is_empty()
    }
}

impl std::fmt::Display for SettingCondition {
    /// Writes it as an inventory does: `mode: other, sharded: true`. Of a list, the first value.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let parts = self
            .values_as_text()
            .map(|(name, value)| format!("{name}: {value}"));
        f.write_str(&parts.collect::<Vec<_>>().join(", "))
    }
}

/// A service that this one depends on: its name, or its name with a condition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum ServiceDependency {
    /// Always.
    Always(ServiceName),
    /// With some settings only.
    Sometimes(ConditionalDependency),
}

/// A service that is needed only with certain settings, or in a special way.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConditionalDependency {
    /// The service.
    pub service: ServiceName,
    /// The settings with which it is needed; always if not given.
    #[serde(default)]
    pub when: SettingCondition,
    /// Whether it is also used with other settings if the inventory has it. Templates then ask
    /// `services.NAME is defined`.
    #[serde(default)]
    pub or_if_present: bool,
    /// Whether its package is installed on this service's hosts too, as `services.NAME.home`. For
    /// services that run from the package of another.
    #[serde(default)]
    pub package: bool,
    /// Whether it must have the version of this service, for packages that are an optional
    /// part of one release.
    #[serde(default)]
    pub same_version: bool,
}

impl ServiceDependency {
    /// Returns the service that is needed.
    #[must_use]
    pub fn service(&self) -> &ServiceName {
        match self {
            Self::Always(service) => service,
            Self::Sometimes(dependency) => &dependency.service,
        }
    }

    /// Whether the needed service must have the version of the one that needs it.
    #[must_use]
    pub fn has_same_version(&self) -> bool {
        matches!(self, Self::Sometimes(dependency) if dependency.same_version)
    }

    /// Returns the settings with which the service is needed; `None` if it always is.
    #[must_use]
    pub fn condition(&self) -> Option<&SettingCondition> {
        match self {
            Self::Always(_) => None,
            Self::Sometimes(dependency) => Some(&dependency.when).filter(|when| !when.is_always()),
        }
    }

    /// Whether the inventory must have the service, if the one that needs it has these settings.
    #[must_use]
    pub fn is_required_with(&self, settings: &BTreeMap<String, Json>) -> bool {
        self.condition()
            .is_none_or(|when| when.holds_with(settings))
    }

    /// Whether the service is used whenever the inventory has it.
    #[must_use]
    pub fn is_used_if_present(&self) -> bool {
        matches!(self, Self::Sometimes(dependency) if dependency.or_if_present)
    }

    /// Whether the service's package is installed on the hosts of the one that needs it.
    #[must_use]
    pub fn shares_package(&self) -> bool {
        matches!(self, Self::Sometimes(dependency) if dependency.package)
    }
}
