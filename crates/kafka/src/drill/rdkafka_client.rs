//! librdkafka as the client of a drill.
//!
//! librdkafka shares no code with sdtd, and many users' programs run it. That makes it an
//! independent check, so drills use it wherever it is built in.

use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;

use rdkafka::Message as _;
use rdkafka::client::ClientContext;
use rdkafka::config::{ClientConfig, RDKafkaLogLevel};
use rdkafka::consumer::{BaseConsumer, Consumer as _, ConsumerContext};
use rdkafka::error::{KafkaError, KafkaResult, RDKafkaErrorCode};
use rdkafka::producer::{
    BaseRecord, DeliveryResult, Producer as _, ProducerContext, ThreadedProducer,
};
use rdkafka::topic_partition_list::{Offset, TopicPartitionList};
use tracing::debug;

use sdtd_driver::drill::record::LoadRecordHeader;
use sdtd_driver::drill::{LoadSpec, TopicPosition};

use super::load_client::{
    DeliveryReporter, LoadClient, LoadConsumer, LoadProducer, PendingMessage, PollError,
    REQUEST_TIMEOUT, ReceivedMessage, SendError,
};
use crate::admin::KafkaClient;

/// librdkafka, with the settings that all producers and consumers of a drill share.
pub struct RdkafkaClient {
    config: ClientConfig,
}

impl RdkafkaClient {
    /// Creates a client with the brokers and the certificate of `client`.
    pub fn new(client: &KafkaClient) -> Self {
        let mut config = ClientConfig::from_iter(client.librdkafka_settings());
        config
            .set("client.id", "sdtd-drill")
            // By default, librdkafka waits a minute for a frozen broker.
            .set("socket.timeout.ms", REQUEST_TIMEOUT.as_millis().to_string())
            .set("allow.auto.create.topics", "false");
        Self { config }
    }

    fn assign_consumer(
        &self,
        header: &LoadRecordHeader,
        from: &BTreeMap<i32, i64>,
    ) -> KafkaResult<BaseConsumer<SilentContext>> {
        let consumer: BaseConsumer<SilentContext> = self
            .config
            .clone()
            // Partitions are assigned by hand, but librdkafka has no consumer without a group.
            .set("group.id", format!("sdtd-drill-{}", header.run))
            .set("enable.auto.commit", "false")
            .set("auto.offset.reset", "error")
            .create_with_context(SilentContext)?;

        let mut wanted = TopicPartitionList::new();
        for index in 0..header.partitions {
            let offset = from.get(&index).copied().unwrap_or_default();
            wanted.add_partition_offset(&header.topic, index, Offset::Offset(offset))?;
        }
        consumer.assign(&wanted)?;
        Ok(consumer)
    }
}

impl LoadClient for RdkafkaClient {
    fn name(&self) -> &'static str {
        "librdkafka"
    }

    fn create_producer(
        &self,
        load: &LoadSpec,
        reporter: DeliveryReporter,
    ) -> Result<Box<dyn LoadProducer>, String> {
        let producer = self
            .config
            .clone()
            .set("acks", "all")
            .set("enable.idempotence", "true")
            // With more requests in flight, librdkafka may write a message twice during a leader
            // change: retried requests get reordered, and it starts over with a new producer epoch
            // (https://github.com/confluentinc/librdkafka/issues/4953).
            .set("max.in.flight.requests.per.connection", "1")
            // librdkafka busy-waits on a whole core while five messages of a partition are in
            // flight, which lasts as long as a broker is unresponsive. Small batches keep the count
            // below five.
            .set("batch.num.messages", (load.rate / 100).max(4).to_string())
            .set("message.timeout.ms", load.timeout.as_millis().to_string())
            .set("linger.ms", "5")
            .create_with_context(DeliveryContext(reporter))
            .map_err(|error| error.to_string())?;
        Ok(Box::new(RdkafkaProducer {
            topic: load.topic.clone(),
            producer,
        }))
    }

    fn create_consumer(
        &self,
        header: &LoadRecordHeader,
        from: &BTreeMap<i32, i64>,
    ) -> Result<Box<dyn LoadConsumer>, String> {
        let consumer = self
            .assign_consumer(header, from)
            .map_err(|error| error.to_string())?;
        Ok(Box::new(RdkafkaConsumer {
            topic: header.topic.clone(),
            consumer,
        }))
    }
}

/// A producer that handles delivery reports in a thread of its own.
struct RdkafkaProducer {
    topic: String,
    producer: ThreadedProducer<DeliveryContext>,
}

impl LoadProducer for RdkafkaProducer {
    fn send(&mut self, message: PendingMessage, key: &str, payload: &str) -> Result<(), SendError> {
        let record = BaseRecord::with_opaque_to(&self.topic, Box::new(message))
            .partition(message.partition)
            .key(key)
            .payload(payload);
        self.producer
            .send(record)
            .map_err(|(error, _)| match error {
                KafkaError::MessageProduction(RDKafkaErrorCode::QueueFull) => SendError::QueueFull,
                KafkaError::MessageProduction(RDKafkaErrorCode::Fatal) => SendError::ProducerFailed,
                error => SendError::Refused(error.to_string()),
            })
    }

    fn finish(self: Box<Self>, timeout: Duration) {
        // librdkafka fails each message by itself after `message.timeout.ms`.
        if let Err(error) = self.producer.flush(timeout) {
            debug!(%error, "librdkafka has not reported all messages");
        }
    }
}

/// Receives the delivery reports of a producer.
struct DeliveryContext(DeliveryReporter);

impl ClientContext for DeliveryContext {
    /// Discards librdkafka's log messages, which would go to standard error.
    fn log(&self, _: RDKafkaLogLevel, _: &str, _: &str) {}

    /// Only logs the error: the errors that matter for the verdict are in the load's record.
    fn error(&self, error: KafkaError, reason: &str) {
        debug!(%error, reason, "librdkafka's producer reports an error");
    }
}

impl ProducerContext for DeliveryContext {
    type DeliveryOpaque = Box<PendingMessage>;

    fn delivery(&self, result: &DeliveryResult<'_>, pending: Box<PendingMessage>) {
        let why = match result {
            Ok(stored) if stored.partition() == pending.partition => {
                return self.0.report_acknowledged(*pending, stored.offset());
            }
            Ok(stored) => format!("acknowledged on partition {}", stored.partition()),
            Err((error, _)) => error
                .rdkafka_error_code()
                .map_or_else(|| error.to_string(), |code| code.to_string()),
        };
        self.0.report_unacknowledged(*pending, why);
    }
}

struct RdkafkaConsumer {
    topic: String,
    consumer: BaseConsumer<SilentContext>,
}

impl LoadConsumer for RdkafkaConsumer {
    fn poll(&mut self, timeout: Duration) -> Option<Result<ReceivedMessage, PollError>> {
        Some(match self.consumer.poll(timeout)? {
            Ok(message) => Ok(ReceivedMessage {
                position: TopicPosition {
                    partition: message.partition(),
                    offset: message.offset(),
                },
                payload: message.payload().unwrap_or_default().to_vec(),
            }),
            Err(error) => Err(match error.rdkafka_error_code() {
                Some(
                    RDKafkaErrorCode::AutoOffsetReset
                    | RDKafkaErrorCode::OffsetOutOfRange
                    | RDKafkaErrorCode::Fatal,
                ) => PollError::Fatal(error.to_string()),
                _ => PollError::Temporary(error.to_string()),
            }),
        })
    }

    fn fetch_offsets(&self, partition: i32, timeout: Duration) -> Result<Range<i64>, String> {
        let (first, end) = self
            .consumer
            .fetch_watermarks(&self.topic, partition, timeout)
            .map_err(|error| error.to_string())?;
        Ok(first..end)
    }
}

/// Keeps a consumer's log messages and errors from going to standard error.
struct SilentContext;

impl ClientContext for SilentContext {
    fn log(&self, _: RDKafkaLogLevel, _: &str, _: &str) {}

    fn error(&self, error: KafkaError, reason: &str) {
        debug!(%error, reason, "librdkafka's consumer reports an error");
    }
}

impl ConsumerContext for SilentContext {}
