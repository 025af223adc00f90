//! The producer of a load: it sends at a fixed rate, with acks=all and idempotence.

use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;
use std::time::Duration;

use tracing::debug;

use sdtd_driver::drill::LoadSpec;
use sdtd_driver::drill::record::LoadRecordEntry;
use sdtd_model::StopSignal;

use super::load_client::{DeliveryReporter, LoadProducer, PendingMessage, SendError};
use super::message::{message_key, message_payload};
use super::shared_load_state::SharedLoadState;

/// The pause between two checks whether messages are due.
const TICK_INTERVAL: Duration = Duration::from_millis(5);
/// The largest backlog, in milliseconds' worth of messages, that is sent to catch up after a delay.
/// The rest is skipped.
const MAX_BACKLOG_MS: u64 = 1000;
/// The backoff before a failed producer is replaced, so that a persistent error causes no busy
/// loop.
const RESTART_BACKOFF: Duration = Duration::from_millis(200);

/// Sends messages at a steady rate until the load ends, and waits for their delivery reports.
/// Returns when it stopped sending, in milliseconds since 1970.
///
/// # Errors
/// If no producer can be created. Messages that fail are no error: they are recorded.
pub fn produce_messages(
    shared: &SharedLoadState,
    load: &LoadSpec,
    entries: &Sender<LoadRecordEntry>,
    stop: &StopSignal,
) -> Result<u64, String> {
    let clock = shared.clock;
    let reporter = DeliveryReporter {
        entries: entries.clone(),
        clock,
        acknowledged: shared.acknowledged.clone(),
    };
    let mut producer = shared.client.create_producer(load, reporter.clone())?;

    let rate = u64::from(load.rate);
    let began = clock.elapsed_ms();
    let mut sent = 0_u64;
    let mut skipped = 0_u64;
    loop {
        let since = clock.elapsed_ms() - began;
        let over = load
            .seconds
            .is_some_and(|s| since >= s.saturating_mul(1000));
        if over || stop.is_cancelled() || shared.counters.broken.load(Ordering::SeqCst) {
            break;
        }

        let due = since.saturating_mul(rate) / 1000;
        let late = due.saturating_sub(skipped + sent);
        skipped += late.saturating_sub(rate.saturating_mul(MAX_BACKLOG_MS) / 1000);
        while sent + skipped < due {
            match send_message(producer.as_mut(), shared, sent) {
                Ok(()) => sent += 1,
                // A message that was never queued can't count as lost.
                Err(SendError::QueueFull) => break,
                // Continue with a new producer, as an application would.
                Err(SendError::ProducerFailed) => {
                    debug!("the producer of the load has failed; creating a new one");

                    std::thread::sleep(RESTART_BACKOFF);
                    producer = shared.client.create_producer(load, reporter.clone())?;
                    break;
                }
                #[cfg(feature = "rdkafka")]
                Err(SendError::Refused(why)) => return Err(why),
            }
        }
        std::thread::sleep(TICK_INTERVAL);
    }

    let ended = clock.now_ms();
    producer.finish(load.timeout + Duration::from_secs(5));
    Ok(ended)
}

/// Builds and queues the test message with this sequence number, round-robin over the partitions;
/// does not wait.
fn send_message(
    producer: &mut dyn LoadProducer,
    shared: &SharedLoadState,
    sequence: u64,
) -> Result<(), SendError> {
    let header = &shared.header;
    let count = u64::try_from(header.partitions.max(1)).unwrap_or(1);
    let partition = i32::try_from(sequence % count).unwrap_or_default();
    let payload = message_payload(&header.run, partition, sequence, header.size);
    let key = message_key(&header.run, sequence);
    let pending = PendingMessage {
        partition,
        sequence,
        sent_ms: shared.clock.now_ms(),
    };
    producer.send(pending, &key, &payload)
}
