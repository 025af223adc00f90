//! How members are added to a running role, and removed from it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::id::{RoleName, ServiceName};

use super::probe::Probe;

/// Allows a role to be scaled. Without this section, the members of a role with data can't change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScalingSpec {
    /// The option of `sdtd scale` that sets the number of members: `workers` gives
    /// `sdtd scale --workers 5`.
    pub option: String,
    /// A service under `needs` that is required for any member to join or leave. The existing
    /// members get their new files before another member joins, so that a role's only member can
    /// begin to use that service.
    #[serde(default)]
    pub needs: Option<ServiceName>,
    /// Probes that must hold for a leaving member before it stops.
    #[serde(default)]
    pub before_removal: Vec<Probe>,
    /// Earlier roles whose files list the leaving members (templates read them as
    /// `leaving.<role>`), for services that move the data away themselves once they know which
    /// members leave. These files are updated before the first leaving member stops, and again
    /// after all leaving members are gone.
    #[serde(default)]
    pub announced_to: Vec<RoleName>,
    /// The minimum number of members, for services whose replication factor is a key of `config:`.
    #[serde(default)]
    pub min_members: Option<MinimumMembersSpec>,
}

/// Where the replication factor is set. At least that many members must remain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MinimumMembersSpec {
    /// The key of the inventory's `config:` with the replication factor.
    pub key: String,
    /// The replication factor if the inventory does not set `key`.
    pub default: u16,
}
