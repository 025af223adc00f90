//! Proves that a cluster works, by writing a message to each broker and reading it back.
//!
//! [`round_trip`] is the probe, and chooses the client. If this machine reaches the brokers
//! directly, the client is librdkafka: an independent check that shares no code with sdtd.
//! Otherwise it is [`crate::messaging`]. [`message_probe`] is the same for both.

pub(crate) mod exchange;
pub(crate) mod message_probe;
#[cfg(feature = "rdkafka")]
pub(crate) mod rdkafka_exchange;
pub(crate) mod round_trip;
