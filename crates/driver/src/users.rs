//! The capability to manage client logins: their credentials and permissions.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use async_trait::async_trait;
use serde::Serialize;

use sdtd_model::event::Problem;
use sdtd_model::id::{LoginName, ServiceName};
use sdtd_model::security::LoginPermissions;
use sdtd_plan_model::InstanceView;

use crate::driver_request::DriverRequest;
use crate::messaging::MessageClient;

/// Compares and deletes the logins of a service, and tells clients how to use them.
#[async_trait]
pub trait Users: Send + Sync {
    /// Compares the service's logins with the wanted ones. Each password is checked by
    /// authenticating with it.
    async fn compare_logins(
        &self,
        request: DriverRequest<'_>,
        wanted: &BTreeMap<LoginName, LoginPermissions>,
    ) -> Result<LoginComparison, Problem>;

    /// Deletes a login's password and permissions.
    async fn delete_login(&self, request: DriverRequest<'_>, login: &str) -> Result<(), Problem>;

    /// Authenticates as a client program would, and returns a client that has only this login's
    /// permissions.
    async fn log_in(
        &self,
        request: DriverRequest<'_>,
        login: &LoginName,
    ) -> Result<Arc<dyn MessageClient>, Problem>;

    /// Returns the `address:port` at which clients authenticate to an instance; `None` if it has no
    /// such port.
    fn login_endpoint(&self, instance: &InstanceView) -> Option<String>;

    /// Returns ready-made configuration texts, including the password, for each kind of client, by
    /// its name.
    fn client_settings(&self, access: &ClientAccess) -> BTreeMap<&'static str, String>;
}

/// How a service's logins differ from the wanted ones.
#[derive(Debug, Clone, Default)]
pub struct LoginComparison {
    /// The wanted logins that must change, each with a description such as `set its password`.
    pub changes: BTreeMap<LoginName, String>,
    /// The logins that have a password or permissions, but are not wanted.
    pub unlisted: BTreeSet<String>,
    /// The services with a monitor whose permissions must change.
    pub outdated_monitors: BTreeSet<ServiceName>,
}

/// Everything that a client needs to connect and authenticate.
#[derive(Serialize)]
pub struct ClientAccess {
    /// The servers that the client connects to, as `HOST:PORT,HOST:PORT`.
    pub servers: String,
    /// The name of the login.
    pub login: LoginName,
    /// The login's password.
    pub password: String,
    /// The path of the file with the certificates of the cluster's authorities.
    pub ca_file: String,
}
