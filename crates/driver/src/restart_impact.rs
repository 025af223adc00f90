//! The capability to assess what becomes unavailable to clients while members restart.

use async_trait::async_trait;

use sdtd_model::event::Problem;
use sdtd_plan_model::{InstanceView, ResourceChange};

use crate::driver_request::DriverRequest;

/// Finds out what becomes unavailable while members are restarted.
#[async_trait]
pub trait RestartImpact: Send + Sync {
    /// Finds out what becomes unavailable while these members restart one by one, and what forbids
    /// the restarts.
    ///
    /// # Errors
    /// `OutageUnknown` if the service does not respond in time. If nothing accepts connections
    /// there is no error, since no client is served anyway.
    async fn assess_outage(
        &self,
        request: DriverRequest<'_>,
        stops: PlannedStops<'_>,
    ) -> Result<OutageImpact, Problem>;
}

/// The members that a plan stops or restarts, with the driver changes that influence the impact.
#[derive(Debug, Clone, Copy)]
pub struct PlannedStops<'a> {
    /// The members, all of which run now.
    pub members: &'a [&'a InstanceView],
    /// All changes that drivers make in the same plan.
    pub planned: &'a [&'a ResourceChange],
    /// Changes that an interrupted run started and may not have completed.
    pub begun: &'a [&'a ResourceChange],
}

/// The effect of restarts.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct OutageImpact {
    /// Problems that forbid the restarts now, with what to do.
    pub forbidden: Vec<Problem>,
    /// Data that can't be used while one of the members is stopped, one line each. The user has to
    /// accept this.
    pub unavailable: Vec<String>,
    /// Warnings, which do not prevent the restarts.
    pub warnings: Vec<Problem>,
}
