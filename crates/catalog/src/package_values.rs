//! The template values for a package's sources, command-line tools and login shell additions.
//! They do not depend on an instance.

use std::collections::BTreeMap;

use schemars::JsonSchema;
use serde::Serialize;

/// The values for the templates of `package` in `service.yaml`.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct PackageTemplateValues {
    /// The version of the service.
    pub version: String,
    /// The `values` of that version in `service.yaml`, such as `release.tag`.
    pub release: BTreeMap<String, String>,
    /// The architecture for which the package is needed.
    pub arch: ArchitectureNames,
}

/// The names of an architecture in the inventory, in Debian, and in Java's builds.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct ArchitectureNames {
    /// Its name in the inventory: `x86_64`, `aarch64` or `armhf`.
    pub name: String,
    /// Debian's name: `amd64`, `arm64` or `armhf`.
    pub debian: String,
    /// The name that Java's builds use: `x64`, `aarch64` or `arm`.
    pub short: String,
}

/// The values for the templates of `tools` in `service.yaml`.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct ToolTemplateValues {
    /// The folders of the service.
    pub paths: ToolPaths,
    /// The `values` of the service's version in `service.yaml`, such as `release.tag`.
    pub release: BTreeMap<String, String>,
    /// The packages of all services of the cluster, by the service's name.
    pub services: BTreeMap<String, InstalledPackage>,
}

/// The folders that the command-line tools of a service can use: its package and its configuration.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct ToolPaths {
    /// The link that points at the installed package, so that tools still work after an upgrade.
    pub home: String,
    /// The service's configuration folder, such as `/etc/thing`.
    pub config: String,
}

/// The folders of a service on a host.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct InstalledPackage {
    /// The link that points at its package; empty if it has none.
    pub home: String,
    /// Its configuration folder.
    pub config: String,
}

/// The values for the templates of `profile` in `service.yaml`: only the folders of the service.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct ProfileTemplateValues {
    /// The folders of the service.
    pub paths: ProfilePaths,
}

/// The folders of a service that login shells can use: its package, its configuration and its logs.
#[derive(Debug, Clone, Serialize, JsonSchema)]
pub struct ProfilePaths {
    /// The link that points at the installed package, such as `/opt/thing`;
    /// empty if the service has none.
    pub link: String,
    /// The service's configuration folder, such as `/etc/thing`.
    pub config: String,
    /// The service's log folder, such as `/var/log/thing`.
    pub logs: String,
}
