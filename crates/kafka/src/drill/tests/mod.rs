//! Each oracle, on what is good and on each of its unsafe cases.

mod healed;
mod oracle;
#[cfg(feature = "rdkafka")]
mod rdkafka_clients;
mod record;
