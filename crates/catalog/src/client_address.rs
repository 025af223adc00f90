//! The addresses of a role that a deployment prints at its end.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::probe::DriverAction;
use super::setting_condition::SettingCondition;

/// An address that users need after a deployment: an address for client programs, or a web page. An
/// address for programs is a comma-separated list of all instances, such as `pi1:9000,pi2:9000`.
/// `sdtd connect` forwards a local port to a single instance. That instance passes the `check` of
/// the port's first endpoint, if there is such a check.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClientAddressSpec {
    /// The name of the role's port. The address is omitted while security keeps the port closed.
    pub port: String,
    /// Whether the address is a web page. If a load balancer serves the port, only the load
    /// balancer's address is shown.
    #[serde(default)]
    pub page: bool,
    /// The scheme that makes the address a URL, such as `db` for `db://pi1:9000,pi2:9000`. With
    /// `http`, each instance has its own URL.
    #[serde(default)]
    pub scheme: Option<String>,
    /// The settings with which clients can use the address, for services that offer the address
    /// only in one mode.
    #[serde(default)]
    pub when: SettingCondition,
    /// The reason why `sdtd connect` can't tunnel to the address, for services whose clients then
    /// connect to other addresses.
    #[serde(default)]
    pub no_tunnel: Option<String>,
    /// The driver action by which `sdtd connect` rewrites the addresses in responses, for services
    /// whose members advertise each other's addresses to clients.
    #[serde(default)]
    pub proxy: Option<DriverAction>,
}
