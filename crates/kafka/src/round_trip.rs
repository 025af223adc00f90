//! A message written and read back on every broker, and by a consumer group, with the client that fits.

use std::time::Duration;

use sdtd_driver::{DriverRequest, ProbeAnswer};

use super::members::{brokers_of, expected_broker_ids};
use super::{KafkaClient, OwnExchange, direct_access, message_probe};

/// How long a message may take to be written and read back.
const MESSAGE: Duration = Duration::from_secs(20);

/// Probes, with a temporary topic, whether each broker stores and returns a message, and consumer groups work.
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
    let absent: Vec<String> = expected_broker_ids(driver_request)
        .into_iter()
        .filter(|id| !report.brokers.contains_key(id))
        .map(|id| format!("broker {id} is not registered"))
        .collect();
    let mut wrong: Vec<String> = report
        .failures()
        .map(|(id, e)| format!("broker {id}: {e}"))
        .collect();
    wrong.extend(absent);
    let group = report.group.as_ref().err();
    wrong.extend(group.map(|e| format!("consumer groups do not work: {e}")));
    wrong.extend(
        report
            .leftover
            .iter()
            .map(|e| format!("the probe topic was not removed: {e}")),
    );
    if !wrong.is_empty() {
        return Ok(ProbeAnswer::NotYet(wrong.join("; ")));
    }
    Ok(ProbeAnswer::Yes(Some(format!(
        "through each of {} brokers, and with a consumer group",
        report.brokers.len()
    ))))
}
