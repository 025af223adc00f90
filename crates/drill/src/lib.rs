//! Fault drills: break a cluster on purpose under load, and prove that the fault happened and that
//! nothing was lost.
//!
//! A drill is a YAML file (`drill_spec`). The drills of a run share a `drill_context`, and
//! `drill_run` takes each through these steps:
//!
//! 1. Wait until the cluster is healthy (`health`).
//! 2. Start a load as a child process, which records each acknowledged message (`load_process`).
//! 3. Choose the instance to break (`target`).
//! 4. Cause the fault on its host (`drill_host`), watch its effects (`observer`), and end it. Three
//!    faults have their own procedure: `killed_restart`, `killed_move` and `data_loss`.
//! 5. Check that the fault was really observed (`proof`), that the cluster is healthy again, and
//!    that each acknowledged message can be read.
//!
//! The script that ends a fault is on its host before the fault begins, and a timer there runs it
//! if the drill does not. So an interrupted drill leaves no fault behind.

mod data_loss;
mod drill_context;
mod drill_host;
mod drill_run;
mod drill_spec;
mod health;
mod history;
mod killed_move;
mod killed_restart;
mod load_process;
mod observer;
mod proof;
mod self_invocation;
mod target;
#[cfg(test)]
mod tests;
mod topic_replicas;

pub use drill_context::DrillContext;
pub use drill_run::{DrillOutcome, DrillReport, SelfInvocation, run_drill};
pub use drill_spec::{DrillSpec, FaultSpec, drill_reference};
pub use history::{Milestone, PastDrill, count_lost_messages};
