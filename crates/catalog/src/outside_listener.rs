//! A separate port for clients on another network, which reach the hosts by other addresses.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::probe::Probe;

/// A port for clients outside the cluster's network.
/// For services whose members tell clients where the others are.
/// An instance opens it only if its host has an `outside:` address in the inventory.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OutsideListener {
    /// The name of the role's port for these clients.
    pub port: String,
    /// A warning that says what anyone who reaches the port can do; leave it out if a login
    /// protects the port. A role with `tls` has no such warning in the security phase `closed`.
    #[serde(default)]
    pub risk: Option<String>,
    /// Probes that must hold for each instance with such an address in `sdtd verify`.
    #[serde(default)]
    pub verify: Vec<Probe>,
}
