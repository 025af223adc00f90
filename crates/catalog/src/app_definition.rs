//! A user's application, from which the catalog generates a service. See `docs/design/apps.md`.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

use sdtd_model::id::LoginName;

/// The name of the only role of an app.
pub const APP_ROLE: &str = "app";
/// The only version of an app: its code is identified by its content instead.
pub const APP_VERSION: &str = "current";
/// The secret setting with the certificate and the key of an app's route, as PEM.
pub const CERTIFICATE_SETTING: &str = "certificate_secret";

/// How an app of the inventory is started, checked and reached.
///
/// The definition contains neither the app's code nor the values of its secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppDefinition {
    /// The app's shell command; `None` for a static site.
    pub command: Option<String>,
    /// Which of the app's instances run the command.
    pub runs: AppRunMode,
    /// When the command runs, as the five fields of a crontab;
    /// `None` if it runs all the time, or once.
    pub schedule: Option<String>,
    /// The time zone of the schedule, by its name in the tz database; `None` for UTC.
    #[serde(default)]
    pub timezone: Option<String>,
    /// The file that a static site serves for paths without a matching file.
    #[serde(default)]
    pub fallback: Option<String>,
    /// The port on which the app listens.
    pub port: Option<u16>,
    /// The URL path that responds with status 200 while the app is healthy.
    pub health: Option<String>,
    /// Which requests the load balancer routes to the app.
    pub route: Option<AppRoute>,
    /// The app's environment variables, with references still unresolved.
    pub env: BTreeMap<String, String>,
    /// The names of the app's secret environment variables.
    pub secrets: BTreeSet<String>,
    /// The app's secret variables that hold the password of a login under `users:`, with that
    /// login.
    #[serde(default)]
    pub logins: BTreeMap<String, LoginName>,
    /// The names of the references in `command` and `env`, as `<service>.<name>` or
    /// `<service>.<entry>.<name>`.
    pub references: BTreeSet<String>,
    /// The services and apps that must be ready before the app starts.
    pub needs: BTreeSet<String>,
    /// The content of the lock file with the app's Python requirements.
    pub requirements: Option<String>,
    /// The memory of an instance, in MiB.
    pub memory_mb: u64,
    /// The seconds in which an instance must become healthy.
    pub ready_within: u64,
    /// The seconds after which an instance that does not stop is killed.
    pub stop_within: u64,
    /// Whether the inventory no longer has the app, and the definition only serves to remove
    /// its instances.
    #[serde(default)]
    pub is_removed: bool,
}

/// Which instances of an app run its command: all, one at a time, or the only one a single time.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum AppRunMode {
    /// Each instance runs the command.
    #[default]
    All,
    /// The instance that holds a lock runs the command, and the others wait for the lock.
    One,
    /// The command runs to completion once for each version of the app.
    Once,
}

/// Which requests the load balancer sends to an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AppRoute {
    /// The port on the load balancer.
    pub port: u16,
    /// The URL path prefix of the requests, such as `/api`.
    pub path: String,
    /// The requested host names to match, in lower case; empty matches any.
    pub hosts: Vec<String>,
    /// Whether a client stays with one instance.
    pub is_sticky: bool,
    /// Whether the setting [`CERTIFICATE_SETTING`] holds a certificate for the route.
    pub has_certificate: bool,
}

/// Returns the name of the setting that holds the value of an app's secret variable.
#[must_use]
pub fn secret_setting_name(variable: &str) -> String {
    format!("secret_{variable}")
}
