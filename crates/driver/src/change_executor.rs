//! The capability to apply a plan's changes to a running service.

use async_trait::async_trait;

use sdtd_model::event::Problem;
use sdtd_plan_model::ResourceChange;

use crate::driver_request::DriverRequest;

/// Applies planned changes to a running service, through the service's own protocol.
#[async_trait]
pub trait ChangeExecutor: Send + Sync {
    /// Applies a change and waits until it is complete. Idempotent, also after an interruption.
    ///
    /// # Errors
    /// The service's refusal, or `ServiceTooSlow` if it does not complete the change in time.
    async fn apply_change(
        &self,
        request: DriverRequest<'_>,
        change: &ResourceChange,
    ) -> Result<(), Problem>;

    /// Tries to apply several changes of one kind with few requests. Returns whether all of them are
    /// complete. If not, some may be, and [`Self::apply_change`] must follow for each.
    async fn try_to_apply_together(
        &self,
        _request: DriverRequest<'_>,
        _changes: &[ResourceChange],
    ) -> bool {
        false
    }

    /// Returns the progress of a running change; `None` if it is unknown.
    async fn change_progress(
        &self,
        request: DriverRequest<'_>,
        change: &ResourceChange,
    ) -> Option<ChangeProgress>;
}

/// The progress of a running change.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ChangeProgress {
    /// The progress in words, for the user.
    pub text: String,
    /// How many bytes remain to be copied, if known.
    pub remaining_bytes: Option<u64>,
    /// The warning to show if `remaining_bytes` stops decreasing.
    pub stalled_problem: Option<Problem>,
}
