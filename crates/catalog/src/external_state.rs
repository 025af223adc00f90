//! What a service stores outside the data folders of its roles, so that it can be removed.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::id::ServiceName;

use super::setting_condition::SettingCondition;

/// Paths at which a service stores something outside the data folders of its roles.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExternalStateSpec {
    /// The service that has the paths; it needs a `delete_hook`. Without this key they are folders
    /// in `paths.data` on the service's own hosts.
    #[serde(default, rename = "in")]
    pub store: Option<ServiceName>,
    /// The paths (*templates* with `cluster.name`, `paths.data` and the settings as `service.*`).
    /// An empty one, or `/`, is left out.
    pub paths: Vec<String>,
    /// Whether they hold data, or what is needed to use the data again. These stay until the user
    /// asks for their deletion; all others are deleted when the service is removed.
    #[serde(default)]
    pub is_data: bool,
    /// The settings with which the service uses the paths.
    #[serde(default)]
    pub when: SettingCondition,
}
