//! Tests of the drill's checks, each with a passing case and with every failure that it detects.

mod healed;
mod oracle;
#[cfg(feature = "rdkafka")]
mod rdkafka_clients;
mod record;
