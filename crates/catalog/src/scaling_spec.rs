//! How members are added to a running role, and removed from it.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::id::{RoleName, ServiceName};

use super::probe::Probe;

/// Lets a role scale. Without it the members of a role with data can't change.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ScalingSpec {
    /// The option of `sdtd scale` that sets the number of members: `workers` gives
    /// `sdtd scale --workers 5`.
    pub option: String,
    /// A service under `needs` without which no member joins or leaves. The present members get
    /// their new files before another joins, so that a single one can begin to use that service.
    #[serde(default)]
    pub needs: Option<ServiceName>,
    /// Probes that must hold for a leaving member before it stops.
    #[serde(default)]
    pub before_removal: Vec<Probe>,
    /// Earlier roles whose files list the leaving members (templates read them as
    /// `leaving.<role>`), for services that move the data away themselves once they know who
    /// leaves. These files are updated before the first member stops, and again once all are
    /// gone.
    #[serde(default)]
    pub announced_to: Vec<RoleName>,
    /// How many members must remain, for services whose number of replicas is a key of `config:`.
    #[serde(default)]
    pub min_members: Option<MinimumMembersSpec>,
}

/// Where the number of replicas is set. At least that many members must remain.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MinimumMembersSpec {
    /// The key of the inventory's `config:` with the number of replicas.
    pub key: String,
    /// The number if the inventory does not set this key.
    pub default: u16,
}
