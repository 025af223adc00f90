//! What a service stores outside the data folders of its roles, so that it can be removed.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use sdtd_model::id::ServiceName;

use super::setting_condition::SettingCondition;

/// Paths at which a service stores state outside the data directories of its roles.
#[derive(Debug, Clone, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ExternalStateSpec {
    /// The service that stores the paths, which must have a `delete_hook`. Without this key, the
    /// paths are directories in `paths.data` on the service's own hosts.
    #[serde(default, rename = "in")]
    pub store: Option<ServiceName>,
    /// The paths (*templates* with `cluster.name`, `paths.data` and the settings as `service.*`).
    /// An empty path, or `/`, is omitted.
    pub paths: Vec<String>,
    /// Whether the paths hold data, or state that is needed to use the data again. Such paths are
    /// kept until the user requests their deletion; all other paths are deleted when the service is
    /// removed.
    #[serde(default)]
    pub is_data: bool,
    /// The settings with which the service uses the paths.
    #[serde(default)]
    pub when: SettingCondition,
}
