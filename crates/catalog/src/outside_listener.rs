//! A separate port for clients on another network, which reach the hosts by other addresses.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::probe::Probe;

/// A port for clients outside the cluster's network. For services whose members advertise each
/// other's addresses to clients. An instance opens the port only if its host has an `outside:`
/// address in the inventory.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct OutsideListener {
    /// The name of the role's port for outside clients. sdtd warns of what `security.exposure`
    /// says about this port.
    pub port: String,
    /// Probes that must hold in `sdtd verify` for each instance with an `outside:` address.
    #[serde(default)]
    pub verify: Vec<Probe>,
}
