//! The planner: from the inventory and the facts of the hosts to a plan.
//!
//! It is pure. It does no I/O and reads no clock, so the same [`PlanInput`] gives the same plan.
//! `sdtd-run` collects the input and executes the plan, and `sdtd-plan-model` has the plan's types.
//!
//! [`plan`] places the instances, and cuts the way there into phases and stages. For each stage it
//! renders what should exist, runs the checks, compares that with the facts, and schedules the
//! operations that the difference needs. `docs/design/planning.md` has an example.
//!
//! Each part uses only those above it:
//!
//! | part | answers |
//! |---|---|
//! | `parallel` | how is independent work spread over all processors? |
//! | [`hosts`] | where are things on a host, and what is it called now? |
//! | [`desired`] | what should an instance have, and does that differ from what it has? |
//! | [`placement`] | which instance runs where, with which heap, and in which stage does it join? |
//! | [`packages`] | from which package does a host run a service? |
//! | [`input`] | what is a plan made from? |
//! | [`render`] | what do the templates give for an instance? |
//! | [`transitions`] | may a version, a setting, security or a host change now, and in which steps? |
//! | [`records`] | what do hosts remember, and what will they report after some steps? |
//! | [`planning_context`] | what does all planning start from? |
//! | [`host_releases`] | which versions follow from the hosts' release of Linux? |
//! | [`check`] | can the hosts run what is placed on them? |
//! | [`view`] | how do probes, monitors and people see the cluster and the plan? |
//! | [`operations`] | what is done on hosts, in which order, and behind which gates? |
//! | `stage_planner` | what does one stage of a deploy do? |
//! | [`planner`] | what does a whole deploy do? |
//!
//! The plans of `start`, `stop`, `restart`, `maintain` and `destroy` begin in [`operations`].

pub mod check;
pub mod desired;
pub mod host_releases;
pub mod hosts;
pub mod input;
pub mod operations;
pub mod packages;
mod parallel;
pub mod placement;
pub mod planner;
pub mod planning_context;
pub mod records;
pub mod render;
mod stage_planner;
#[cfg(test)]
mod tests;
pub mod transitions;
pub mod view;

pub use input::plan_options::PlanOptions;
pub use input::{PlanError, PlanInput};
pub use planner::{plan, plan_of_facts};
pub use records::previous_state::cluster_before_last_change;
