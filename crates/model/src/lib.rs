//! The types and helpers that all other crates share. It knows no service, and contacts no host.
//!
//! | topic | modules |
//! |---|---|
//! | names and identifiers | [`id`], [`syntax`], [`digest`] |
//! | desired state | [`DesiredTopic`], [`DesiredJob`], [`OutsideAddress`], [`security`] |
//! | events of a run | [`event`], [`event_sink`], [`StopSignal`] |
//! | errors, retries and batches | [`error_code`], [`retry`], [`batching`] |
//! | text for users | [`units`], [`text_for_people`], [`secret`] |
//! | text from users | [`text_input`] |
//! | text for services | [`mod@format`] |
//! | transport for drivers | [`dialer`] |
//! | the operator's machine | [`OperatorSystem`] |
//! | the time | [`unix_time_seconds`], [`unix_time_ms`] |
//!
//! A change to this crate rebuilds every other crate, so it holds only what several of them need.

pub mod batching;
mod clock;
mod deadline;
mod desired_resources;
pub mod dialer;
pub mod digest;
pub mod error_code;
pub mod event;
pub mod event_sink;
pub mod format;
pub mod id;
mod operator_system;
mod outside_address;
pub mod retry;
pub mod secret;
pub mod security;
pub mod syntax;
pub mod text_for_people;
pub mod text_input;
pub mod units;

pub use clock::{unix_time_ms, unix_time_seconds};
pub use deadline::{Deadline, StopSignal, WaitEnd};
pub use desired_resources::{
    ChartSpec, DesiredConnector, DesiredJob, DesiredTopic, JobDefinition, JobFolder,
    LOW_REPLICATION_FACTOR, MIN_ISR, decode_job_program, job_secret_setting,
};
pub use operator_system::{OperatorProgram, OperatorSystem};
pub use outside_address::OutsideAddress;
