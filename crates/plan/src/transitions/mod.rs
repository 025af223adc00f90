//! What may change in a running cluster, and in which steps.
//!
//! These files compare the inventory with the hosts' records. They find the phases of a change and
//! refuse what is not safe, but create no steps.
//!
//! - Versions: `kept_versions.rs`, `versions.rs`, `finalization.rs`, `version_advice.rs`, and
//!   `packages_in_use.rs` for the files of one version.
//! - Changes in phases: `migrations.rs` and `security_steps.rs`.
//! - Values that stay: `generated_values.rs`, `secret_settings.rs` and `addresses.rs`.
//! - Dead hosts: `host_replacement.rs`.

pub mod addresses;
pub mod finalization;
pub(crate) mod generated_values;
pub mod host_replacement;
pub(crate) mod kept_versions;
pub mod migrations;
pub mod packages_in_use;
pub mod relocation;
pub mod secret_settings;
pub mod security_steps;
pub mod version_advice;
pub mod versions;
