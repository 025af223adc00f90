//! The plan as data: waves, steps, and the changes that drivers and job engines make.
//!
//! The planner in `sdtd-plan` creates these values. Hosts and drivers only read them, so they
//! depend on this crate and not on the planner. Nothing here decides anything or does I/O.
//!
//! A [`Plan`] consists of [`Wave`]s, each of which names the waves before it. A wave has three
//! kinds of work, in this order:
//!
//! 1. [`Batch`]es of [`Step`]s, which run on hosts. [`marked_block`] and [`ledger_removals`] have
//!    what the planner and the hosts must agree on.
//! 2. [`ResourceChange`]s, which drivers make in running services ([`service_change`],
//!    [`dynamic_config`]). Hosts keep those that are not finished ([`move_records`]).
//! 3. Changes of jobs ([`job_model`]) and of connectors ([`connector_model`]).
//!
//! The plan's [`ClusterView`] tells probes and drivers where the instances are. See
//! `docs/design/planning.md`.

pub mod connector_model;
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
