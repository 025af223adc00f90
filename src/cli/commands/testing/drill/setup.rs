//! What each run of `sdtd drill` needs first: a cluster that allows drills, and a service that
//! supports them.

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_run::Observed;

use crate::cli::args::global::GlobalArgs;
use crate::cli::args::inventory::InventoryArg;
use crate::cli::context::inventory::{OpenedInventory, open_inventory};
use crate::cli::context::run::CommandRun;
use crate::cli::context::service_handle::ServiceHandle;

/// Opens the inventory, and fails if it does not allow drills.
pub(super) fn open_for_drills(
    global: &GlobalArgs,
    inventory: &InventoryArg,
) -> Result<OpenedInventory, CommandFailure> {
    let opened = open_inventory(global, inventory)?;
    if opened.loaded.cluster.drills {
        return Ok(opened);
    }
    let (name, path) = (&opened.loaded.cluster.name, opened.loaded.path.display());
    let cause = format!("drills are not allowed on cluster {name}");
    let help = format!(
        "a drill breaks the cluster on purpose; to allow it, write `drills: allowed` at the top of {path}"
    );
    Err(CommandFailure::new(
        FailureKind::Refused,
        Problem::new(ErrorCode::DrillsNotAllowed, cause).with_help(help),
    ))
}

/// Returns the first service that supports fault drills, with its driver; fails if none does.
pub(super) fn find_drill_service(
    run: &CommandRun,
    observed: &Observed,
) -> Result<ServiceHandle, CommandFailure> {
    ServiceHandle::find(run, observed, |d| d.topics.as_ref(), "supports drills")
}
