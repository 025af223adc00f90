//! What all other crates share: names, events, errors, and the writers of file formats.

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
#[cfg(any(test, feature = "testing"))]
pub mod testing;
pub mod text_for_people;
pub mod units;

pub use clock::{unix_time_ms, unix_time_seconds};
pub use desired_resources::{DesiredJob, DesiredTopic, JobDefinition, TopicKeys};
pub use outside_address::OutsideAddress;
pub use stop::StopSignal;
