//! What a service occupies on a host. Records keep it, because the service must be removable when
//! its settings have left the inventory, and its folder may have left the catalog.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use sdtd_model::id::{RoleName, ServiceName};

/// The paths and the user of a service on one host, and the order in which it stops.
///
/// The paths need not exist: only the host's ledger says what sdtd created.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct ServiceFootprint {
    /// Whether the service was removed, so that only its data are left.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub is_removed: bool,
    /// The service's direct dependencies.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub needs: Vec<ServiceName>,
    /// The service's roles in starting order; none for a package.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub roles: Vec<RoleFootprint>,
    /// The service's system user; `None` on a local host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub user: Option<String>,
    /// The service's directories, the symlink to its package, and its files elsewhere.
    pub paths: BTreeSet<String>,
    /// The service's data directories on this host.
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    pub data: BTreeSet<String>,
    /// The paths at which the service stores state in other services.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub external: Vec<ExternalPath>,
}

/// The properties of a role that are needed to remove its instances.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct RoleFootprint {
    /// The role's name.
    pub name: RoleName,
    /// The seconds that an instance may take to stop.
    pub stop_within: u64,
    /// Whether the role's instances have data directories.
    pub has_data: bool,
}

/// A path in another service at which a service stores something.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct ExternalPath {
    /// The service that has the path.
    pub store: ServiceName,
    /// The path, as that service names it.
    pub path: String,
    /// Whether the path is kept until the user asks for the deletion of the data.
    pub is_data: bool,
}
