//! The changes that a running cluster allows, and the phases in which they are made.
//!
//! These files compare the inventory with the hosts' records. They find the phases of a change and
//! refuse what is not safe, but create no steps.
//!
//! - Versions: `kept_versions.rs`, `versions.rs`, `finalization.rs`, `version_advice.rs`, and
//!   `packages_in_use.rs` for the files of one version.
//! - Changes in phases: `migrations.rs` and `security_steps.rs`.
//! - Fixed values: `generated_values.rs`, `secret_settings.rs`, `addresses.rs` and
//!   `default_standbys.rs`.
//! - Dead hosts: `host_replacement.rs`.

pub(crate) mod addresses;
pub(crate) mod default_standbys;
pub(crate) mod disk_changes;
pub(crate) mod finalization;
pub(crate) mod generated_values;
pub(crate) mod host_replacement;
pub(crate) mod kept_versions;
pub(crate) mod migrations;
pub(crate) mod newer_version;
pub(crate) mod packages_in_use;
pub(crate) mod relocation;
pub(crate) mod runtime_patches;
pub(crate) mod secret_settings;
pub(crate) mod security_steps;
pub(crate) mod version_advice;
pub(crate) mod versions;
