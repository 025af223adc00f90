//! Creates plans: the steps that lead from the facts of the hosts to the inventory. Pure and deterministic.

pub mod addresses;
pub mod certificates;
pub mod check;
pub mod client_addresses;
pub mod cluster_description;
pub mod cluster_view;
mod command_line;
pub mod compare;
mod config_fingerprint;
pub mod current_instances;
pub mod desired;
pub mod diagram;
pub mod drift;
pub mod dynamic_config_questions;
mod empty_data_guard;
pub mod extra_files;
pub mod facts_requests;
pub mod finalization;
mod footprints;
pub mod free_space;
mod generated_values;
mod heaps;
pub mod host_paths;
pub mod host_platform;
pub mod host_releases;
pub mod host_replacement;
mod initialized_data;
mod instance_renderer;
pub mod job_planner;
pub mod kept_versions;
pub mod memory_budget;
pub mod migrations;
#[cfg(test)]
mod migrations_tests;
mod missing_data;
mod obsolete_files;
mod operations;
#[cfg(test)]
mod output_tests;
pub mod ownership;
pub mod packages;
pub mod packages_in_use;
mod parallel;
mod peer_addresses;
pub mod placement;
mod placement_conflicts;
mod plan_basis;
pub mod plan_input;
pub mod plan_options;
mod plan_overview;
pub mod plan_text;
pub mod planner;
pub mod planning_context;
mod predicted_facts;
pub mod preflight_fixes;
mod previous_state;
pub mod records;
pub mod relay_chains;
pub mod removed_services;
pub mod renamed_hosts;
mod render_cache;
mod render_context;
pub mod role_moves;
pub mod roll_options;
mod scaling_stages;
pub mod secret_settings;
pub mod security_notes;
pub mod security_steps;
mod service_removal;
#[cfg(test)]
mod setup_tests;
mod shared_values;
mod shell_profile;
mod stage_planner;
pub mod sudoers;
mod template_values;
pub mod unfinished_restores;
pub mod unlisted_topics;
pub mod version_advice;
pub mod versions;

/// The plans of `start`, `stop`, `restart` and `destroy`.
pub mod start_stop {
    pub use crate::operations::destroy::{DataRemoval, plan_destroy};
    pub use crate::operations::start_stop::*;
}

pub use operations::{host_fixes as fix_planner, maintenance};
pub use plan_input::{PlanError, PlanInput};
pub use plan_options::PlanOptions;
pub use planner::{plan, plan_of_facts};
pub use previous_state::cluster_before_last_change;
