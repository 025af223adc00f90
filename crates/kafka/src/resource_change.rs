//! Builds the changes that this driver proposes. They become part of a plan, whose executor passes
//! them back to the driver.

use sdtd_catalog::descriptor::DriverAction;
use sdtd_driver::DriverRequest;
use sdtd_plan_model::{ReplicaChange, ResourceChange, ServiceChange};

/// Creates a change for the plan, which this driver will apply later. `text` describes it to the
/// user.
pub(super) fn resource_change(
    request: DriverRequest<'_>,
    text: String,
    change: ServiceChange,
) -> ResourceChange {
    ResourceChange {
        service: request.service.clone(),
        action: DriverAction {
            driver: "kafka".to_owned(),
            action: request.action.to_owned(),
        },
        text,
        change,
    }
}

/// Creates a change of replicas for the plan, which this driver will apply later.
pub(super) fn replica_change(request: DriverRequest<'_>, change: ReplicaChange) -> ResourceChange {
    resource_change(request, change.to_string(), ServiceChange::Replicas(change))
}
