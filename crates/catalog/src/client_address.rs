//! The addresses of a role that a deployment prints at its end.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::probe::DriverAction;
use super::setting_condition::SettingCondition;

/// An address that people need after a deployment: one for their programs, or a web page.
/// For programs it lists all instances with commas, such as `pi1:9000,pi2:9000`.
/// `sdtd connect` leads a local port to one instance: one that passes the `check` of the port's
/// first endpoint, if it has one.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientAddressSpec {
    /// The name of the role's port. The address is left out while security keeps the port closed.
    pub port: String,
    /// Whether it is a web page. If a load balancer serves the port, only its address is shown.
    #[serde(default)]
    pub page: bool,
    /// The scheme that makes it a URL, such as `db` for `db://pi1:9000,pi2:9000`. With `http`, each
    /// instance has a URL of its own.
    #[serde(default)]
    pub scheme: Option<String>,
    /// The settings with which clients can use it, for services that offer it only in one mode.
    #[serde(default)]
    pub when: SettingCondition,
    /// Why `sdtd connect` can't offer it, for services whose clients go on to other addresses.
    #[serde(default)]
    pub no_tunnel: Option<String>,
    /// The driver action by which `sdtd connect` replaces the addresses in responses, for services
    /// whose members tell clients where the others are.
    #[serde(default)]
    pub proxy: Option<DriverAction>,
}
