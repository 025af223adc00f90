//! What hosts remember of the cluster, and what follows from that.
//!
//! sdtd keeps no state on the operator's machine that a plan depends on. What the inventory can't
//! say is on the hosts:
//!
//! - The record (`host_records.rs`) has instances, numbers, versions and fixed values. It also tells
//!   what has left the inventory: `footprints.rs`, `removed_services.rs`, `unlisted_topics.rs`.
//! - The ledger lists what sdtd may remove (`ownership.rs`).
//! - Other files have the state for a rollback (`previous_state.rs`), the folders that held data
//!   (`missing_data.rs`), and the restores that have not ended (`unfinished_restores.rs`).
//!
//! `damaged_files.rs` finds those that a power cut or a failing card has damaged.
//! `predicted_facts.rs` says what hosts will report after some steps, and `drift.rs` what has
//! changed on them since a plan was made.

pub mod damaged_files;
pub mod drift;
pub(crate) mod footprints;
pub mod host_records;
pub(crate) mod missing_data;
pub mod ownership;
pub(crate) mod predicted_facts;
pub(crate) mod previous_state;
pub mod removed_services;
pub mod unfinished_restores;
pub mod unlisted_topics;
