//! Each oracle, on what is good and on each of its unsafe cases.

#[cfg(feature = "rdkafka")]
mod clients;
mod healed;
mod oracle;
mod record;
