//! Values that a running service has and no record names, such as the id of a cluster that somebody
//! else created.

use async_trait::async_trait;

use sdtd_model::event::Problem;

use crate::driver_request::DriverRequest;

/// Reads the value of a fixed setting, such as the cluster ID, from a running service.
#[async_trait]
pub trait ValueDiscovery: Send + Sync {
    /// Returns the value that the request's action names, as the running service reports it.
    async fn discover_value(&self, request: DriverRequest<'_>) -> Result<String, Problem>;
}
