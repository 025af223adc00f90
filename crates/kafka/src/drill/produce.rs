//! The producer of a load: it sends at a fixed rate, with acks=all and idempotence.

use std::sync::atomic::Ordering;
use std::sync::mpsc::Sender;
use std::time::Duration;

use rdkafka::Message as _;
use rdkafka::client::ClientContext;
use rdkafka::config::ClientConfig;
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::producer::{
    BaseRecord, DeliveryResult, Producer as _, ProducerContext, ThreadedProducer,
};

use sdtd_driver::drill::LoadSpec;
use sdtd_driver::drill::record::LoadRecordEntry;
use sdtd_model::StopSignal;

use super::message::{message_key, message_payload};
use super::shared_load_state::{LoadClock, SharedLoadState};

/// The pause between two checks whether messages are due.
const TICK: Duration = Duration::from_millis(5);
/// How many milliseconds' worth of messages is sent at most to catch up after a delay. The rest is skipped.
const LATE: u64 = 1000;
/// How long one request may take, as in the Java client. librdkafka's default for a frozen broker is a minute.
const REQUEST_MS: &str = "30000";

/// The partition, sequence number and send time of a message that is not acknowledged yet.
/// librdkafka returns it with the delivery report.
pub struct PendingMessage {
    partition: i32,
    sequence: u64,
    sent: u64,
}

/// The librdkafka callback context of a drill's producer, which passes delivery reports to the record file's writer.
struct DeliveryContext {
    entries: Sender<LoadRecordEntry>,
    clock: LoadClock,
}

impl ClientContext for DeliveryContext {
    /// Discards librdkafka's log messages, which would go to standard error.
    fn log(&self, _: rdkafka::config::RDKafkaLogLevel, _: &str, _: &str) {}

    /// Discards librdkafka's errors: those that matter are in the record.
    fn error(&self, _: KafkaError, _: &str) {}
}

impl ProducerContext for DeliveryContext {
    /// The data that librdkafka returns with a delivery report: which message it is about.
    type DeliveryOpaque = Box<PendingMessage>;

    /// Records that a message was acknowledged, or why it was not.
    fn delivery(&self, result: &DeliveryResult<'_>, pending: Box<PendingMessage>) {
        let (p, s, sent) = (pending.partition, pending.sequence, pending.sent);
        let at = self.clock.now_ms();
        let entry = match result {
            Ok(m) if m.partition() == p => LoadRecordEntry::Ack {
                p,
                o: m.offset(),
                s,
                sent,
                at,
            },
            Ok(m) => {
                let why = format!("acknowledged on partition {}", m.partition());
                LoadRecordEntry::Unsure {
                    p,
                    s,
                    sent,
                    at,
                    why,
                }
            }
            Err((e, _)) => {
                let why = describe_error(e);
                LoadRecordEntry::Unsure {
                    p,
                    s,
                    sent,
                    at,
                    why,
                }
            }
        };
        // The writer ends last; if it has, the record is broken and the load ends.
        let _ = self.entries.send(entry);
    }
}

/// Describes an error of librdkafka, by its error code if it has one.
fn describe_error(error: &KafkaError) -> String {
    let code = error.rdkafka_error_code();
    code.map_or_else(|| error.to_string(), |code| code.to_string())
}

/// The librdkafka producer of a load, which handles delivery reports in a thread of its own.
type LoadProducer = ThreadedProducer<DeliveryContext>;

/// Creates an idempotent producer with acks=all, which sends one request at a time.
fn create_producer(
    shared: &SharedLoadState,
    load: &LoadSpec,
    entries: &Sender<LoadRecordEntry>,
) -> KafkaResult<LoadProducer> {
    let mut config = ClientConfig::from_iter(shared.connection.clone());
    config
        .set("client.id", "sdtd-drill")
        .set("acks", "all")
        .set("enable.idempotence", "true")
        // With more, librdkafka may write a message twice where leaders change: requests that are sent again overtake
        // each other, and it starts again under another epoch (https://github.com/confluentinc/librdkafka/issues/4953).
        .set("max.in.flight.requests.per.connection", "1")
        // librdkafka busy-waits on a whole core while five messages of a partition are in flight, which lasts as long
        // as a broker is silent. Small batches keep it below that.
        .set("batch.num.messages", (load.rate / 100).max(4).to_string())
        .set("socket.timeout.ms", REQUEST_MS)
        .set("message.timeout.ms", load.timeout.as_millis().to_string())
        .set("linger.ms", "5")
        .set("allow.auto.create.topics", "false");
    config.create_with_context(DeliveryContext {
        entries: entries.clone(),
        clock: shared.clock,
    })
}

/// Sends messages at a steady rate until the load ends, awaits delivery reports, and returns the time sending ended.
/// The time is in milliseconds since 1970.
///
/// # Errors
/// When no producer can be created. Messages that fail are no error: they are recorded.
pub fn produce_messages(
    shared: &SharedLoadState,
    load: &LoadSpec,
    entries: &Sender<LoadRecordEntry>,
    stop: &StopSignal,
) -> KafkaResult<u64> {
    let mut producer = create_producer(shared, load, entries)?;
    let (clock, rate) = (shared.clock, u64::from(load.rate));
    let began = clock.elapsed_ms();
    let (mut sent, mut skipped) = (0_u64, 0_u64);
    loop {
        let since = clock.elapsed_ms() - began;
        let over = load
            .seconds
            .is_some_and(|s| since >= s.saturating_mul(1000));
        if over || stop.is_requested() || shared.counters.broken.load(Ordering::SeqCst) {
            break;
        }
        let due = since.saturating_mul(rate) / 1000;
        let late = due.saturating_sub(skipped + sent);
        skipped += late.saturating_sub(rate.saturating_mul(LATE) / 1000);
        while sent + skipped < due {
            match send_message(&producer, shared, sent) {
                Ok(()) => sent += 1,
                // Nothing more fits: the cluster has taken nothing for long. What is not sent is not missed.
                Err(KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull)) => break,
                // It can't go on as the same producer: as an application would, the load makes another.
                Err(KafkaError::MessageProduction(RDKafkaErrorCode::Fatal)) => {
                    producer = self::create_producer(shared, load, entries)?;
                    break;
                }
                Err(e) => return Err(e),
            }
        }
        std::thread::sleep(TICK);
    }
    let ended = clock.now_ms();
    // Each message is given up by itself when its time is over.
    let _ = producer.flush(load.timeout + Duration::from_secs(5));
    Ok(ended)
}

/// Builds and queues the test message with this sequence number, round-robin over the partitions; does not wait.
fn send_message(
    producer: &LoadProducer,
    shared: &SharedLoadState,
    sequence: u64,
) -> KafkaResult<()> {
    let header = &shared.header;
    let count = u64::try_from(header.partitions.max(1)).unwrap_or(1);
    let partition = i32::try_from(sequence % count).unwrap_or_default();
    let payload = message_payload(&header.run, partition, sequence, header.size);
    let key = message_key(&header.run, sequence);
    let pending = PendingMessage {
        partition,
        sequence,
        sent: shared.clock.now_ms(),
    };
    let record = BaseRecord::with_opaque_to(&header.topic, Box::new(pending))
        .partition(partition)
        .key(&key)
        .payload(&payload);
    producer.send(record).map_err(|(error, _)| error)
}
