//! What hosts are to store, and the decisions that follow from the state (`state/`).
//!
//! sdtd keeps no state on the operator's machine that a plan depends on. State that the inventory
//! can't express is stored on the hosts:
//!
//! - The record (`host_records.rs`) has instances, numbers, versions and fixed values. It also
//!   shows what has left the inventory: `footprints.rs`, `removed_services.rs`,
//!   `unlisted_topics.rs`.
//! - The ledger lists what sdtd may remove (`ownership.rs`), such as `obsolete_files.rs`.
//! - Other files have the state for a rollback (`previous_state.rs`), and the folders that held data
//!   (`missing_data.rs`).
//!
//! `damaged_files.rs` finds the files that a power cut or a failing SD card has damaged, and
//! `outdated_instances.rs` the instances that a deploy has not reached.
//! `predicted_facts.rs` predicts the facts after some steps, and `drift.rs` finds what has changed
//! on the hosts since a plan was made.

pub(crate) mod damaged_files;
pub(crate) mod drift;
pub(crate) mod footprints;
pub(crate) mod host_records;
pub(crate) mod missing_data;
pub(crate) mod obsolete_files;
pub(crate) mod outdated_instances;
pub(crate) mod ownership;
pub(crate) mod predicted_facts;
pub(crate) mod previous_state;
pub(crate) mod removed_services;
pub(crate) mod unlisted_topics;
