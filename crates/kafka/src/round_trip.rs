//! The probe `round-trip`: a message is written and read back on every broker, and by a consumer
//! group.

use std::time::Duration;

use sdtd_driver::{DriverRequest, ProbeAnswer};

use super::members::{brokers_of, expected_broker_ids};
use super::{KafkaClient, OwnExchange, direct_access, message_probe};

/// How long a message may take to be written and read back.
const MESSAGE: Duration = Duration::from_secs(20);

/// Runs the message probe with librdkafka where that reaches the brokers, and else with sdtd's own
/// client.
pub(super) async fn probe_round_trip(
    client: &KafkaClient,
    driver_request: DriverRequest<'_>,
) -> super::Result<ProbeAnswer> {
    let report = match direct_access::direct_exchange(client, brokers_of(driver_request)).await? {
        Some(exchange) => {
            message_probe::run_message_probe(client, exchange.as_ref(), MESSAGE).await?
        }
        None => message_probe::run_message_probe(client, &OwnExchange(client), MESSAGE).await?,
    };

    let mut wrong = Vec::new();
    for (id, error) in report.failures() {
        wrong.push(format!("broker {id}: {error}"));
    }
    for id in expected_broker_ids(driver_request) {
        if !report.brokers.contains_key(&id) {
            wrong.push(format!("broker {id} is not registered"));
        }
    }
    if let Err(error) = &report.group {
        wrong.push(format!("consumer groups do not work: {error}"));
    }
    if let Some(error) = &report.leftover {
        wrong.push(format!("the probe topic was not removed: {error}"));
    }
    if !wrong.is_empty() {
        return Ok(ProbeAnswer::NotYet(wrong.join("; ")));
    }
    Ok(ProbeAnswer::Yes(Some(format!(
        "through each of {} brokers, and with a consumer group",
        report.brokers.len()
    ))))
}
