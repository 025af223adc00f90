//! The plan as data: waves, steps, and the changes that drivers and job engines make.
//!
//! The planner in `sdtd-plan` creates these values. Hosts and drivers only read them, so they depend on this crate and
//! not on the planner. See `docs/design/planning.md`.

pub mod dynamic_config;
pub mod job_model;
mod ledger_removals;
pub mod marked_block;
pub mod move_records;
mod plan;
pub mod service_change;
mod timeouts;

pub use ledger_removals::ledger_removals;
pub use plan::{
    Batch, ClusterView, FORMAT, FolderClaim, InstanceView, MemoryBudget, MemoryDemand, Plan,
    ResourceChange, RoleRef, RoleView, Step, UnitChange, Wave,
};
pub use service_change::ServiceChange;
