//! Raises the feature levels of a service once its new version is finalized.

use tracing::debug;

use sdtd_model::id::ServiceName;
use sdtd_plan::feature_raise_after_finalization;
use sdtd_plan_model::ResourceChange;

use crate::error::RunError;
use crate::verify::Prober;

use super::planner::RequestPlanner;

/// Asks a service for the changes that raise its feature levels. There are none until its version
/// is finalized.
///
/// # Errors
/// When this request finalizes the version, and the service refuses to raise its features.
pub(super) async fn find_feature_raises(
    planner: &RequestPlanner<'_>,
    prober: &Prober,
    service: &ServiceName,
) -> Result<Vec<ResourceChange>, RunError> {
    let Some((raises, to)) = feature_raise_after_finalization(planner.input(), service) else {
        return Ok(Vec::new());
    };
    let driver = planner.drivers().get(&raises.driver);
    let Some(driver) = driver.and_then(|driver| driver.feature_upgrade()) else {
        return Ok(Vec::new());
    };

    let driver_request = prober.driver_request(&raises.action, service, None);
    match driver.plan_feature_raise(driver_request, to).await {
        Ok(changes) => Ok(changes),
        Err(problem) if planner.options.upgrades_to_finalize.contains(service) => {
            Err(RunError::refused(problem))
        }
        // An earlier run has finalized the version, so a later run can raise the missing features.
        Err(problem) => {
            debug!(%service, cause = problem.cause, "could not plan to raise the features");
            Ok(Vec::new())
        }
    }
}
