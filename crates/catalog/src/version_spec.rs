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
    /// cluster has a newer version, the service `thing2` is installed side by side with it, and is
    /// `services.thing` in this service's templates.
    #[serde(default)]
    pub at_most: BTreeMap<ServiceName, String>,
    /// The Linux releases that have this version, by code name, such as `trixie`. A new service
    /// without a `version:` gets the version of its hosts' release, or the oldest version if the
    /// hosts differ.
    #[serde(default)]
    pub releases: Vec<String>,
    /// Settings for which this version supports only the given value, for services whose versions
    /// dropped a mode of operation.
    #[serde(default)]
    #[schemars(with = "BTreeMap<String, serde_json::Value>")]
    pub settings: BTreeMap<String, serde_json::Value>,
    /// The versions or release lines (`3.9`) from which a running cluster can change to this
    /// version, one member at a time (rolling upgrade). The other patch releases of this version's
    /// own line need not be listed.
    #[serde(default)]
    pub upgrade_from: Vec<String>,
    /// The versions or release lines from which an upgrade to this version is not possible, each
    /// with the reason.
    #[serde(default)]
    pub no_upgrade_from: BTreeMap<String, String>,
    /// The consequences for users, such as a known vulnerability, if upstream no longer maintains
    /// this version. `sdtd status` and plans with changes show this text as a warning.
    #[serde(default)]
    pub end_of_life: Option<String>,
}

/// The keys and feature levels that stay pinned until an upgrade is finalized, so that the upgrade
/// can be rolled back.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct FinalizationSpec {
    /// The settings with which this entry applies. For services with several modes.
    #[serde(default)]
    pub when: SettingCondition,
    /// Upstream keys that are pinned to the earlier version. Each key maps to the name of an entry
    /// in the version's `values`. Templates read the keys as the map `pinned`, which is empty once
    /// the upgrade is finalized.
    #[serde(default)]
    pub pins: BTreeMap<String, String>,
    /// The driver action that raises the running service's feature levels to the entry `features`
    /// in the version's `values`. For services that keep such levels in their own data.
    #[serde(default)]
    pub raises: Option<DriverAction>,
}
