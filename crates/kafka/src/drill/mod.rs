//! The measuring half of fault drills: a load that records every acknowledgement, and the check for
//! lost messages afterwards.
//!
//! ```text
//! load:   producer and concurrent reader ─▶ record (a file)
//! check:  record + a fresh reading under every leader + settings + health ─▶ oracle ─▶ verdict
//! ```
//!
//! librdkafka writes and reads the messages if it is built in, and sdtd's own client otherwise (see
//! `load_client.rs`). All other requests go through a `KafkaClient`. [`oracle`] and
//! [`healed::find_cluster_problems`] are pure.

mod check;
pub mod healed;
mod leaders;
mod load;
mod load_client;
mod load_clock;
mod load_test;
pub mod message;
pub mod oracle;
// With librdkafka, only tests use it.
#[cfg_attr(feature = "rdkafka", allow(dead_code))]
mod own_client;
mod produce;
#[cfg(feature = "rdkafka")]
mod rdkafka_client;
mod reading;
pub mod settings;
mod shared_load_state;
#[cfg(test)]
mod tests;
