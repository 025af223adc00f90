//! The cluster and its plans as others see them. Nothing here decides what changes.
//!
//! - Probes and drivers get `cluster_view.rs`.
//! - Monitors get `cluster_description.rs`, and templates `template_values.rs`.
//! - People get `plan_text.rs` with `plan_overview.rs`, `client_addresses.rs` and `diagram.rs`.
//! - Their own commands get `shell_script.rs`, `tunnels.rs` and `program_variables.rs`.

pub mod client_addresses;
pub mod cluster_description;
pub mod cluster_view;
pub mod diagram;
mod plan_overview;
pub mod plan_text;
pub mod program_variables;
pub mod shell_script;
mod template_values;
pub mod tunnels;
