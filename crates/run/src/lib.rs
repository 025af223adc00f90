//! Connects to a cluster's hosts, observes them, and changes them by a plan.
//!
//! ```text
//! fleet ──▶ observe ──▶ prepare ──▶ apply ─┬─▶ exec ──▶ jobs
//! connect   Observed    PreparedPlan       └─▶ verify
//! ```
//!
//! A run begins with a [`Session`]: its connections ([`fleet::Fleet`]), its options
//! ([`RunConfig`]), and what the operator wants. Nothing changes a session. Each stage returns a
//! value:
//!
//! - [`observe`] reads the hosts, and returns an [`Observed`].
//! - [`prepare`] makes the plan for a request. It finds packages and asks running services, so that
//!   the planner (`sdtd_plan`) can be pure.
//! - [`apply`] is the protocol of a change: confirm, lock, check again, execute, roll back, verify,
//!   plan again. Every command that applies a plan goes through it, and so do the scenarios.
//! - [`exec`] runs the waves of a plan, and `jobs` its changes of jobs. Neither makes choices.
//! - [`verify`] runs the probes of instances, quorums and services.
//!
//! Beside these stages, [`admission`] lets the operator's machine through the firewall.
//!
//! Nothing here prints. Progress goes out as events, and questions go to an [`apply::Operator`].

pub mod admission;
pub mod apply;
mod choices;
mod error;
pub mod exec;
pub mod fleet;
mod inventory_copy;
mod jobs;
pub mod observe;
mod observed;
pub mod prepare;
mod session;
mod state_writer;
pub mod teamwork;
pub mod tunnels;
pub mod verify;

pub use choices::RunChoices;
pub use error::{OperatorError, RunError};
pub use inventory_copy::InventoryCopy;
pub use observed::Observed;
pub use session::{RunConfig, Session};
