//! What all other crates share. It knows no service, and talks to no host.
//!
//! | topic | modules |
//! |---|---|
//! | what things are called | [`id`], [`digest`] |
//! | what is asked for | [`DesiredTopic`], [`DesiredJob`], [`OutsideAddress`], [`security`] |
//! | what happens in a run | [`event`], [`event_sink`], [`StopSignal`] |
//! | what goes wrong | [`error`], [`error_code`], [`retry`] |
//! | text for users | [`units`], [`text_for_people`], [`secret`] |
//! | text for services | [`mod@format`] |
//! | what a driver connects through | [`dialer`] |
//! | the time | [`unix_time_seconds`], [`unix_time_ms`] |
//!
//! Every crate is built again when this one changes, so only what several of them need belongs
//! here.

mod clock;
mod desired_resources;
pub mod dialer;
pub mod digest;
pub mod error;
pub mod error_code;
pub mod event;
pub mod event_sink;
pub mod format;
pub mod id;
mod outside_address;
pub mod retry;
pub mod secret;
pub mod security;
mod stop;
pub mod text_for_people;
pub mod units;

pub use clock::{unix_time_ms, unix_time_seconds};
pub use desired_resources::{
    ChartSpec, DesiredConnector, DesiredJob, DesiredTopic, FEW_REPLICAS_KEY, JobDefinition,
    JobFolder, TopicKeys, job_secret_setting,
};
pub use outside_address::OutsideAddress;
pub use stop::StopSignal;
