//! A user's application, from which the catalog makes a service. See `docs/design/apps.md`.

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
/// It has neither the app's code nor the values of its secrets.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct AppDefinition {
    /// Its shell command; `None` for a static site.
    pub command: Option<String>,
    /// Which of its instances run the command.
    pub runs: AppRunMode,
    /// When the command runs, as the five fields of a crontab;
    /// `None` if it runs all the time, or once.
    pub schedule: Option<String>,
    /// The time zone of the schedule, by its name in the tz database; `None` for UTC.
    #[serde(default)]
    pub timezone: Option<String>,
    /// The file that a static site serves for paths that have none.
    #[serde(default)]
    pub fallback: Option<String>,
    /// The port on which it listens.
    pub port: Option<u16>,
    /// The path that answers with status 200 while it is healthy.
    pub health: Option<String>,
    /// Where the load balancer accepts its requests.
    pub route: Option<AppRoute>,
    /// Its environment variables, with their references not yet replaced.
    pub env: BTreeMap<String, String>,
    /// The names of its secret environment variables.
    pub secrets: BTreeSet<String>,
    /// For those of its secrets that are the password of a login under `users:`, that login.
    #[serde(default)]
    pub logins: BTreeMap<String, LoginName>,
    /// The names of the references in `command` and `env`, as `<service>.<name>` or
    /// `<service>.<entry>.<name>`.
    pub references: BTreeSet<String>,
    /// The services and apps that must be ready before it starts.
    pub needs: BTreeSet<String>,
    /// The text of the lock file with its Python requirements.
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
    /// Each instance runs it.
    #[default]
    All,
    /// The instance that holds a lock runs it, and the others wait for the lock.
    One,
    /// It runs to its end once for each version of the app.
    Once,
}

/// Which requests the load balancer sends to an app.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct AppRoute {
    /// The port on the load balancer.
    pub port: u16,
    /// The beginning of the requests' paths, such as `/api`.
    pub path: String,
    /// The host names that the requests ask for, in lower case; any if it is empty.
    pub hosts: Vec<String>,
    /// Whether a client stays with one instance.
    pub is_sticky: bool,
    /// Whether the setting [`CERTIFICATE_SETTING`] has a certificate for it.
    pub has_certificate: bool,
}

/// Returns the name of the setting that holds the value of an app's secret variable.
#[must_use]
pub fn secret_setting_name(variable: &str) -> String {
    format!("secret_{variable}")
}
