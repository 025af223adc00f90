//! The probe `round-trip`: a message is written and read back on every broker, and by a consumer
//! group.

use std::time::Duration;

use sdtd_driver::{DriverRequest, ProbeAnswer};
use sdtd_plan_model::InstanceView;

use super::exchange::{MessageExchange, OwnExchange};
use super::message_probe;
use crate::admin::KafkaClient;
use crate::members::{brokers_of, expected_broker_ids};
use crate::wire::Result;

/// How long a message may take to be written and read back.
const MESSAGE_TIMEOUT: Duration = Duration::from_secs(20);

/// Runs the message probe with librdkafka where that reaches the brokers, and else with sdtd's own
/// client.
pub(crate) async fn probe_round_trip(
    client: &KafkaClient,
    driver_request: DriverRequest<'_>,
) -> Result<ProbeAnswer> {
    let report = match direct_exchange(client, brokers_of(driver_request)).await? {
        Some(exchange) => {
            message_probe::run_message_probe(client, exchange.as_ref(), MESSAGE_TIMEOUT).await?
        }
        None => {
            message_probe::run_message_probe(client, &OwnExchange(client), MESSAGE_TIMEOUT).await?
        }
    };

    let mut problems = Vec::new();
    for (id, error) in report.failures() {
        problems.push(format!("broker {id}: {error}"));
    }
    for id in expected_broker_ids(driver_request) {
        if !report.brokers.contains_key(&id) {
            problems.push(format!("broker {id} is not registered"));
        }
    }
    if let Err(error) = &report.group {
        problems.push(format!("consumer groups do not work: {error}"));
    }
    if let Some(error) = &report.leftover {
        problems.push(format!("the probe topic was not removed: {error}"));
    }
    if !problems.is_empty() {
        return Ok(ProbeAnswer::NotYet(problems.join("; ")));
    }
    Ok(ProbeAnswer::Yes(Some(format!(
        "through each of {} brokers, and with a consumer group",
        report.brokers.len()
    ))))
}

/// Returns an exchange through librdkafka; `None` if a broker can't be reached directly.
///
/// On a cluster that has had no consumer yet, librdkafka only writes. As a reader it would ask for
/// a group coordinator that does not exist yet.
#[cfg(feature = "rdkafka")]
async fn direct_exchange<'a>(
    client: &'a KafkaClient,
    brokers: impl Iterator<Item = &InstanceView>,
) -> Result<Option<Box<dyn MessageExchange + 'a>>> {
    if !crate::direct_access::unreachable_endpoints(brokers)
        .await
        .is_empty()
    {
        return Ok(None);
    }

    let write = super::rdkafka_exchange::RdkafkaExchange::new(client);
    let had_consumers = client
        .fetch_metadata()
        .await?
        .topic(super::rdkafka_exchange::OFFSETS_TOPIC)
        .is_some();
    Ok(Some(if had_consumers {
        Box::new(write)
    } else {
        let read = OwnExchange(client);
        Box::new(super::exchange::MixedExchange { write, read })
    }))
}

/// Returns `None`, since this build has no librdkafka.
#[cfg(not(feature = "rdkafka"))]
async fn direct_exchange<'a>(
    _client: &'a KafkaClient,
    _brokers: impl Iterator<Item = &InstanceView>,
) -> Result<Option<Box<dyn MessageExchange + 'a>>> {
    Ok(None)
}
