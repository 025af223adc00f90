//! Conditions on settings, which make parts of a descriptor apply only with certain values.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use serde_json::Value as Json;

use sdtd_model::id::ServiceName;

/// The values that certain settings must have: for each setting a single value, or a list of
/// allowed values. An empty condition always holds.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[schemars(with = "BTreeMap<String, serde_json::Value>")]
pub struct SettingCondition(BTreeMap<String, Json>);

impl SettingCondition {
    /// Whether these settings satisfy the condition.
    #[must_use]
    pub fn holds_with(&self, settings: &BTreeMap<String, Json>) -> bool {
        self.setting_names()
            .all(|name| self.allows(name, settings.get(name).unwrap_or(&Json::Null)))
    }

    /// Whether the condition can hold if a setting has this value.
    #[must_use]
    pub fn allows(&self, setting: &str, value: &Json) -> bool {
        match self.0.get(setting) {
            Some(Json::Array(allowed)) => allowed.contains(value),
            Some(wanted) => wanted == value,
            None => true,
        }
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
    /// Formats the condition as in an inventory: `mode: other, sharded: true`. Of a list of values,
    /// only the first is shown.
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let parts = self
            .values_as_text()
            .map(|(name, value)| format!("{name}: {value}"));
        f.write_str(&parts.collect::<Vec<_>>().join(", "))
    }
}

/// A dependency on another service: that service's name, optionally with a condition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(untagged)]
pub enum ServiceDependency {
    /// An unconditional dependency.
    Always(ServiceName),
    /// A dependency that applies only with certain settings.
    Sometimes(ConditionalDependency),
}

/// A dependency that applies only with certain settings, or has additional options.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ConditionalDependency {
    /// The name of the required service.
    pub service: ServiceName,
    /// The settings with which the dependency is required; always if not given.
    #[serde(default)]
    pub when: SettingCondition,
    /// Whether the dependency is also used with other settings, if the inventory has that service.
    /// Templates then test `services.NAME is defined`.
    #[serde(default)]
    pub or_if_present: bool,
    /// Whether the dependency's package is also installed on this service's hosts, as
    /// `services.NAME.home`. For services that run from the package of another service.
    #[serde(default)]
    pub package: bool,
    /// Whether the dependency must have the same version as this service, for packages that are an
    /// optional part of one release.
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

    /// Whether the dependency must have the same version as the dependent service.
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

    /// Whether the dependency is required, given the dependent service's settings.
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

    /// Whether the dependency's package is installed on the dependent service's hosts.
    #[must_use]
    pub fn shares_package(&self) -> bool {
        matches!(self, Self::Sometimes(dependency) if dependency.package)
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn condition_allows_only_its_whole_values() {
        let when = json!({ "mode": ["cluster-ha", "migrating"] });
        let when: SettingCondition = serde_json::from_value(when).unwrap();
        let allows = |value: &str| when.allows("mode", &json!(value));
        assert!(allows("cluster-ha") && allows("migrating"));
        assert!(!allows("cluster") && !allows("mode"));
    }
}
