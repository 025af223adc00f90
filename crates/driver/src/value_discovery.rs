//! Discovers values of a running service that are in no host record, such as the ID of a cluster
//! that another tool created.

use async_trait::async_trait;

use sdtd_model::event::Problem;

use crate::driver_request::DriverRequest;

/// Reads the value of a fixed setting, such as the cluster ID, from a running service.
#[async_trait]
pub trait ValueDiscovery: Send + Sync {
    /// Returns the value that the request's action names, as the running service reports it.
    async fn discover_value(&self, request: DriverRequest<'_>) -> Result<String, Problem>;
}
