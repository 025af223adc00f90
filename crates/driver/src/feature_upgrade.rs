//! Feature levels: the protocol and format versions that a cluster uses, even if its binaries
//! support newer ones.

use async_trait::async_trait;

use sdtd_model::event::Problem;
use sdtd_plan_model::ResourceChange;

use crate::driver_request::DriverRequest;

/// Plans how the feature levels of a cluster are raised when an upgrade is finalized.
#[async_trait]
pub trait FeatureUpgrade: Send + Sync {
    /// Lists the changes that raise the cluster's feature levels to `levels`, which is written like
    /// `raises` in the service descriptor.
    ///
    /// # Errors
    /// `FinalizeRefused` names the members that do not support the levels, and says what to do.
    async fn plan_feature_raise(
        &self,
        request: DriverRequest<'_>,
        levels: &str,
    ) -> Result<Vec<ResourceChange>, Problem>;
}
