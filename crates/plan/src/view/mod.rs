//! Views of the cluster and its plans for probes, monitors and users. Nothing here decides what
//! changes.
//!
//! - Probes and drivers get `cluster_view.rs`.
//! - Monitors get `cluster_description.rs`, and templates `template_values.rs`.
//! - People get `plan_text.rs` with `plan_overview.rs`, `client_addresses.rs` and `diagram.rs`.
//! - Users' own commands get `shell_script.rs`, `tunnels.rs` and `program_variables.rs`.

mod changed_settings;
pub(crate) mod client_addresses;
pub(crate) mod cluster_description;
pub(crate) mod cluster_view;
pub(crate) mod diagram;
mod plan_overview;
pub(crate) mod plan_text;
pub(crate) mod program_variables;
pub(crate) mod shell_script;
pub(crate) mod subscriptions;
mod template_values;
pub(crate) mod tunnels;
