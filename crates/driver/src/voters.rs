//! The voters of a quorum, where the service keeps a list of them.

use async_trait::async_trait;

use sdtd_model::event::Problem;
use sdtd_model::id::InstanceId;
use sdtd_plan_model::InstanceView;

use crate::driver_request::DriverRequest;

/// Finds out which members have a vote in the service's quorum. Changes of the plan add and remove
/// votes.
#[async_trait]
pub trait Voters: Send + Sync {
    /// Returns which of these running members lack a vote or have an old address, or that voters
    /// can't change.
    async fn voter_status(
        &self,
        request: DriverRequest<'_>,
        members: &[&InstanceView],
    ) -> Result<VoterStatus, Problem>;
}

/// Whether a quorum's voters can change, and if so, which members lack a vote or have an old
/// address in the list.
#[derive(Debug, Clone, PartialEq)]
pub enum VoterStatus {
    /// The voters are fixed in the members' files. Contains the problem to report if they would
    /// have to change.
    Fixed(Problem),
    /// The service manages the list of voters, so that members can be added and removed.
    Dynamic {
        /// The members without a vote.
        lacking: Vec<InstanceId>,
        /// The members that are listed with an old address.
        moved: Vec<InstanceId>,
    },
}
