//! The versions of a service, the upgrades between them, and their finalization.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::id::ServiceName;

use super::probe::DriverAction;
use super::setting_condition::SettingCondition;

/// A supported upstream version.
#[derive(Debug, Clone, Default, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct VersionSpec {
    /// Values that differ between versions, by name. Templates and sources read them as
    /// `release.<name>`.
    #[serde(default)]
    pub values: BTreeMap<String, String>,
    /// The minimum versions of other services that this version needs, such as `java: "17"`.
    #[serde(default)]
    pub requires: BTreeMap<ServiceName, String>,
    /// The newest versions of packages that this version runs with, such as `thing: "2"`. If the
    /// cluster has a newer one, the service `thing2` is installed beside it, and is
    /// `services.thing` in this service's templates.
    #[serde(default)]
    pub at_most: BTreeMap<ServiceName, String>,
    /// The releases of Linux that have this version, by code name, such as `trixie`. A new service
    /// without a `version:` gets the one of its hosts, or the oldest if they differ.
    #[serde(default)]
    pub releases: Vec<String>,
    /// Settings for which this version supports only the given value, for services whose versions
    /// dropped a way to run.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub settings: BTreeMap<String, serde_json::Value>,
    /// The versions or lines (`3.9`) from which a running cluster can change to this one, one
    /// member at a time. The other patches of its own line need not be listed.
    #[serde(default)]
    pub upgrade_from: Vec<String>,
    /// Versions or lines from which this is not possible, each with the reason.
    #[serde(default)]
    pub no_upgrade_from: BTreeMap<String, String>,
    /// If upstream no longer maintains this version: what that means for its users, such as a
    /// known vulnerability. `sdtd status` and plans with changes show it as a warning.
    #[serde(default)]
    pub end_of_life: Option<String>,
}

/// What stays pinned until an upgrade is finalized, so that the upgrade can be rolled back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FinalizationSpec {
    /// The settings with which this applies. For services with several modes.
    #[serde(default)]
    pub when: SettingCondition,
    /// Upstream keys that are pinned to the earlier version. By key, this is the name of
    /// a value of the version (`values`). Templates read the keys as the map `pinned`, which is
    /// empty once the upgrade is finalized.
    #[serde(default)]
    pub pins: BTreeMap<String, String>,
    /// Feature levels of the running service that stay as they are until a driver raises them.
    /// For services that keep such levels in their own data.
    #[serde(default)]
    pub raises: Option<FeatureRaiseSpec>,
}

/// How feature levels are raised when an upgrade is finalized.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FeatureRaiseSpec {
    /// The driver action.
    pub action: DriverAction,
    /// The name of the value of the version (`values`) with the new levels.
    pub features: String,
    /// What is raised, for messages, such as `its feature levels`.
    pub text: String,
}
