//! Fault drills: break a cluster on purpose under load, and prove that the fault happened and nothing was lost.
//!
//! ```text
//! spec (YAML) ─▶ target ─▶ host: store the undo script, begin the fault ─▶ observe ─▶ end it ─▶ healthy again
//!                          └──────────── meanwhile a load runs as a child process ─────────┘    └▶ verdict
//! ```
//! [`drill_spec`] and [`proof`] are pure. The script that ends a fault is on its host before the fault begins, and a
//! timer there runs it if the drill does not: an interrupted drill leaves no fault behind.

mod data_loss;
pub mod drill_context;
pub mod drill_host;
pub mod drill_run;
pub mod drill_spec;
mod health;
#[cfg(test)]
mod host_script_tests;
mod killed_move;
mod killed_restart;
mod load_process;
mod observer;
pub mod proof;
mod self_invocation;
mod target;
mod topic_replicas;
