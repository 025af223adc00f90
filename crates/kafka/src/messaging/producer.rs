//! An idempotent producer with `acks=all` (KIP-98).
//!
//! 1. Messages wait in a queue for each partition; input is accepted only while the queues are
//!    small (backpressure).
//! 2. Each broker has at most one request in flight, with one batch for each partition that it
//!    leads.
//! 3. A batch is sent unchanged until it is acknowledged, so that brokers recognize a duplicate.
//! 4. The producer fails when a partition has acknowledged nothing within the timeout. A pause
//!    that a quota imposes does not count.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::time::{Duration, Instant};

use bytes::Bytes;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::{InitProducerIdRequest, ProduceRequest, ProduceResponse};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tracing::debug;

use sdtd_driver::messaging::{ProducerOptions, QueuedMessage};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use super::client::{MessagingClient, RETRY_PAUSE, retry_temporary_errors};
use super::partition_leaders::PartitionLeaders;
use super::record_batches::{BatchIdentity, encode_batch, estimate_encoded_size};
use super::requests::{MAX_VERSION_BY_NAME, produce_request};
use crate::wire::{BrokerError, BrokerRefusal, KafkaRequest as _, Result, check_error_code};

/// The total queued bytes above which no more input is accepted.
const QUEUE_LIMIT: usize = 4 << 20;
/// The queue limit while batches are acknowledged within [`QUICK_ACKNOWLEDGEMENT`]. It is higher,
/// so that all brokers get full batches.
const QUICK_QUEUE_LIMIT: usize = 16 << 20;
const QUICK_ACKNOWLEDGEMENT: Duration = Duration::from_millis(200);
/// The largest batch of several messages. Brokers accept 1 MiB by default.
const BATCH_LIMIT: usize = 1_000_000;
/// `socket.request.max.bytes` of a broker with a small heap.
const MIN_BROKER_REQUEST_LIMIT: usize = 16 << 20;
/// How many bytes of keyless messages go to one partition before the sticky partitioner switches to
/// the next (KIP-794).
const STICKY_BYTES: usize = 16 << 10;
/// The last version of `InitProducerId` that all supported brokers consider stable.
const INIT_VERSION: i16 = 4;

/// A callback for each acknowledged batch, with the offset of its first message. The offset is
/// `None` if the broker only confirmed that the batch is a duplicate.
pub(crate) type BatchHandler<'a> = dyn FnMut(&[QueuedMessage], Option<i64>) + Send + 'a;

/// The unacknowledged messages of a partition, and the state of its current batch.
#[derive(Default)]
struct PartitionQueue {
    waiting: VecDeque<QueuedMessage>,
    batch: Vec<QueuedMessage>,
    /// The sequence number of the batch's first message.
    sequence: i32,
    /// The broker whose response to the batch is awaited.
    sent_to: Option<i32>,
    /// When the batch was formed; `None` without a batch.
    formed_at: Option<Instant>,
    last_error: Option<String>,
}

impl PartitionQueue {
    fn batch_size(&self) -> usize {
        self.batch.iter().map(estimate_encoded_size).sum()
    }

    /// Moves waiting messages into a new batch, up to `limit` bytes but at least one. Keeps an
    /// existing batch.
    fn form_batch(&mut self, limit: usize) {
        if !self.batch.is_empty() || self.waiting.is_empty() {
            return;
        }

        let mut bytes = 0;
        let fitting = self.waiting.iter().take_while(|message| {
            bytes += estimate_encoded_size(message);
            bytes <= limit
        });
        let count = fitting.count().max(1);
        self.batch.extend(self.waiting.drain(..count));
        self.formed_at = Some(Instant::now());
    }
}

/// Writes messages to the partitions of one topic, exactly once and in order.
pub(crate) struct TopicProducer<'a> {
    options: &'a ProducerOptions,
    client: MessagingClient,
    request_timeout: Duration,
    leaders: PartitionLeaders,
    identity: BatchIdentity,
    queues: BTreeMap<i32, PartitionQueue>,
    queued_bytes: usize,
    queue_limit: usize,
    /// The size of new batches. It grows while acknowledgements are quick, so that a slow tunnel
    /// does not time out.
    batch_limit: usize,
    /// The size to which batches may grow; lowered after a batch was rejected as too large.
    max_batch_limit: usize,
    sticky_partition: i32,
    sticky_bytes: usize,
    /// The end of the last pause that a quota has imposed.
    throttled_until: Instant,
    /// The requests in flight; each yields its broker ID and the response.
    requests: JoinSet<(i32, Result<ProduceResponse>)>,
}

impl<'a> TopicProducer<'a> {
    /// Fetches the topic's leaders and a producer ID, and returns a producer with empty queues.
    pub async fn connect(client: &MessagingClient, options: &'a ProducerOptions) -> Result<Self> {
        let leaders = PartitionLeaders::watch(client, &options.topic).await?;
        // A broker gets its IDs from the controller, and waits about a minute for one without power.
        let identity = retry_temporary_errors("get a producer ID", options.timeout * 3, || {
            client.ask_any(|broker| request_producer_id(client, broker))
        })
        .await?;

        // A third of the delivery timeout leaves time for retries.
        let request_timeout = options.timeout / 3;
        Ok(Self {
            options,
            client: client.with_own_connections(request_timeout),
            request_timeout,
            sticky_partition: fastrand::i32(0..leaders.partition_count()),
            sticky_bytes: STICKY_BYTES,
            leaders,
            identity,
            queues: BTreeMap::new(),
            queued_bytes: 0,
            queue_limit: QUEUE_LIMIT,
            batch_limit: STICKY_BYTES,
            max_batch_limit: BATCH_LIMIT,
            throttled_until: Instant::now(),
            requests: JoinSet::new(),
        })
    }

    /// Lowers the request timeout, after which the producer gives up on a frozen leader.
    pub fn limit_requests_to(mut self, timeout: Duration) -> Self {
        self.request_timeout = self.request_timeout.min(timeout);
        self.client = self.client.with_own_connections(self.request_timeout);
        self
    }

    /// Writes messages until `input` is closed and all are acknowledged; fails on a non-retriable
    /// error or a timeout.
    pub async fn run(
        mut self,
        mut input: mpsc::Receiver<Vec<QueuedMessage>>,
        on_acknowledged: &mut BatchHandler<'_>,
    ) -> Result<(), Problem> {
        let mut is_input_open = true;
        while is_input_open || self.queued_bytes > 0 {
            self.send_batches()?;

            let has_room = self.queued_bytes < self.queue_limit;
            let result = tokio::select! {
                biased;
                Some(Ok((broker, response))) = self.requests.join_next() => {
                    self.handle_response(broker, &response, on_acknowledged)
                }
                messages = input.recv(), if is_input_open && has_room => {
                    is_input_open = messages.is_some();
                    for message in messages.into_iter().flatten() {
                        self.enqueue_message(message);
                    }
                    Ok(())
                }
                () = tokio::time::sleep(RETRY_PAUSE) => Ok(()),
            };

            if result.is_err() {
                // The caller reports how many messages were written, so the other responses still
                // count.
                while let Some(Ok((broker, response))) = self.requests.join_next().await {
                    if let Err(problem) = self.handle_response(broker, &response, on_acknowledged) {
                        debug!(broker, error = %problem.cause, "another request failed as well");
                    }
                }
                return result;
            }
            self.fail_if_stalled()?;
        }
        Ok(())
    }

    /// Adds a message to the queue of its partition: the explicit partition, the key's partition,
    /// or the sticky partition.
    fn enqueue_message(&mut self, message: QueuedMessage) {
        let size = estimate_encoded_size(&message);
        let partition = match (message.partition, &message.content.key) {
            (Some(partition), _) => partition,
            (None, Some(key)) => partition_of_key(key, self.leaders.partition_count()),
            (None, None) => self.choose_sticky_partition(size),
        };
        self.queued_bytes += size;
        self.queues
            .entry(partition)
            .or_default()
            .waiting
            .push_back(message);
    }

    /// Returns the partition for a message without a key, and moves on to the next one with a
    /// leader after 16 KiB.
    fn choose_sticky_partition(&mut self, message_size: usize) -> i32 {
        if self.sticky_bytes >= STICKY_BYTES {
            let count = self.leaders.partition_count();
            let mut following = (1..=count).map(|step| (self.sticky_partition + step) % count);
            self.sticky_partition = following
                .find(|partition| self.leaders.leader_of(*partition).is_some())
                .unwrap_or(0);
            self.sticky_bytes = 0;
        }
        self.sticky_bytes += message_size;
        self.sticky_partition
    }

    /// Starts a request to each idle broker that leads partitions with unsent messages.
    fn send_batches(&mut self) -> Result<(), Problem> {
        let busy: BTreeSet<i32> = self
            .queues
            .values()
            .filter_map(|queue| queue.sent_to)
            .collect();

        let mut batches: BTreeMap<i32, Vec<(i32, Bytes)>> = BTreeMap::new();
        for (partition, queue) in &mut self.queues {
            let leader = self.leaders.leader_of(*partition);
            if queue.sent_to.is_some() || leader.is_some_and(|leader| busy.contains(&leader)) {
                continue;
            }
            queue.form_batch(self.batch_limit.min(self.max_batch_limit));
            if queue.batch.is_empty() {
                continue;
            }

            let Some(leader) = leader else {
                queue.last_error = Some("it has no leader".to_owned());
                self.leaders.request_refresh();
                continue;
            };

            let identity = BatchIdentity {
                sequence: queue.sequence,
                ..self.identity
            };
            let records = encode_batch(&queue.batch, identity, self.options.compression)
                .map_err(|error| BrokerError::Exchange(error.to_string()))?;
            let limit = self.options.max_batch_bytes.unwrap_or(usize::MAX);
            // Let the broker reject smaller batches, so that all messages before them are counted.
            if records.len() > limit.max(MIN_BROKER_REQUEST_LIMIT) {
                return Err(message_too_large(&self.options.topic, records.len()));
            }

            queue.sent_to = Some(leader);
            batches
                .entry(leader)
                .or_default()
                .push((*partition, records));
        }

        // The broker times out before the client, so that a slow follower is not mistaken for a
        // dead leader.
        let timeout_ms = self.request_timeout.mul_f32(0.8).as_millis();
        let timeout_ms = timeout_ms.try_into().unwrap_or(i32::MAX);
        for (broker, batches) in batches {
            let request = produce_request(&self.options.topic, batches, timeout_ms);
            let client = self.client.clone();
            self.requests.spawn(async move {
                let response = client
                    .send_to_broker(broker, &request, MAX_VERSION_BY_NAME)
                    .await;
                if !response.as_ref().is_ok_and(is_fully_accepted) {
                    debug!(broker, "pausing, since not all batches were accepted");
                    tokio::time::sleep(RETRY_PAUSE).await;
                }
                (broker, response)
            });
        }
        Ok(())
    }

    /// Reports the accepted batches of a response, and keeps the others for a retry. Fails on a
    /// non-retriable error, but only after all batches are handled.
    fn handle_response(
        &mut self,
        broker: i32,
        response: &Result<ProduceResponse>,
        on_acknowledged: &mut BatchHandler<'_>,
    ) -> Result<(), Problem> {
        for queue in self
            .queues
            .values_mut()
            .filter(|queue| queue.sent_to == Some(broker))
        {
            queue.sent_to = None;
            queue.last_error = response
                .as_ref()
                .err()
                .map(|error| format!("broker {broker} at {error}"));
        }
        if !response.as_ref().is_ok_and(is_fully_accepted) {
            self.leaders.request_refresh();
        }

        if let Ok(pause) = response.as_ref().map(ProduceRequest::throttle_time)
            && !pause.is_zero()
        {
            self.throttled_until = self.throttled_until.max(Instant::now() + pause);
        }

        let mut result = Ok(());
        let topics = response.iter().flat_map(|response| &response.responses);
        for partition_response in topics.flat_map(|topic| &topic.partition_responses) {
            let refusal = BrokerRefusal::from_code(
                format!("broker {broker}"),
                partition_response.error_code,
                partition_response.error_message.as_deref(),
            );
            // A duplicate was stored by an earlier attempt, whose response was lost.
            match refusal.filter(|refusal| refusal.code != ResponseError::DuplicateSequenceNumber) {
                None => {
                    let has_offset =
                        partition_response.error_code == 0 && partition_response.base_offset >= 0;
                    let first_offset = has_offset.then_some(partition_response.base_offset);
                    self.complete_batch(partition_response.index, first_offset, on_acknowledged);
                }
                Some(refusal) => {
                    if let Err(problem) = self.handle_refusal(partition_response.index, refusal) {
                        result = Err(problem);
                    }
                }
            }
        }
        result
    }

    /// Reports a partition's batch as acknowledged, and adapts the size limits to its latency.
    fn complete_batch(
        &mut self,
        partition: i32,
        first_offset: Option<i64>,
        on_acknowledged: &mut BatchHandler<'_>,
    ) {
        let queue = self.queues.entry(partition).or_default();
        on_acknowledged(&queue.batch, first_offset);

        let size = queue.batch_size();
        self.queued_bytes -= size;
        queue.sequence = queue.sequence.wrapping_add(queue.batch.len() as i32) & i32::MAX;
        queue.batch.clear();

        let took = queue
            .formed_at
            .take()
            .map_or(Duration::ZERO, |formed_at| formed_at.elapsed());
        self.queue_limit = if took < QUICK_ACKNOWLEDGEMENT {
            QUICK_QUEUE_LIMIT.min(self.queue_limit + size)
        } else {
            QUEUE_LIMIT.max(self.queue_limit / 2)
        };
        self.batch_limit = if took < self.request_timeout / 5 {
            self.batch_limit.max(size * 2)
        } else {
            STICKY_BYTES.max(size / 2)
        };
    }

    /// Keeps a refused batch for a retry, or splits it if it is too large. Fails if neither
    /// helps.
    fn handle_refusal(&mut self, partition: i32, refusal: BrokerRefusal) -> Result<(), Problem> {
        let queue = self.queues.entry(partition).or_default();
        let is_too_large = matches!(
            refusal.code,
            ResponseError::MessageTooLarge | ResponseError::RecordListTooLarge
        );

        if is_too_large && queue.batch.len() > 1 {
            self.max_batch_limit = queue.batch_size() / 2;
            while let Some(message) = queue.batch.pop() {
                queue.waiting.push_front(message);
            }
            Ok(())
        } else if is_too_large {
            Err(message_too_large(&self.options.topic, queue.batch_size()))
        } else if refusal.code.is_retriable() {
            queue.last_error = Some(refusal.to_string());
            Ok(())
        } else if refusal.code == ResponseError::OutOfOrderSequenceNumber {
            let help = "the partition has lost messages that it had acknowledged, as in a power cut \
                        of all hosts; `sdtd status` says when. Send them again";
            Err(Problem::from(BrokerError::Refused(vec![refusal])).with_help(help))
        } else {
            Err(BrokerError::Refused(vec![refusal]).into())
        }
    }

    fn fail_if_stalled(&self) -> Result<(), Problem> {
        let ProducerOptions { topic, timeout, .. } = self.options;
        let oldest = self
            .queues
            .values()
            .filter_map(|queue| queue.formed_at)
            .min();
        if oldest.is_none_or(|formed_at| formed_at.max(self.throttled_until).elapsed() < *timeout) {
            return Ok(());
        }

        let errors = self.queues.iter().filter_map(|(partition, queue)| {
            Some(format!(
                "{topic}-{partition}: {}",
                queue.last_error.as_ref()?
            ))
        });
        let cause = format!(
            "messages were not acknowledged within {} s",
            timeout.as_secs(),
        );
        let help = "`sdtd status` shows which brokers are down; unacknowledged messages may or may not be stored";
        Err(Problem::new(ErrorCode::PartitionUnavailable, cause)
            .with_log(errors.take(10).collect())
            .with_help(help))
    }
}

fn is_fully_accepted(response: &ProduceResponse) -> bool {
    let mut partitions = response
        .responses
        .iter()
        .flat_map(|topic| &topic.partition_responses);
    partitions.all(|partition| partition.error_code == 0)
}

async fn request_producer_id(client: &MessagingClient, broker: i32) -> Result<BatchIdentity> {
    let request = InitProducerIdRequest::default().with_transactional_id(None);
    let response = client
        .send_to_broker(broker, &request, INIT_VERSION)
        .await?;
    check_error_code(
        format!("a producer ID from broker {broker}"),
        response.error_code,
        None,
    )?;
    Ok(BatchIdentity {
        producer_id: response.producer_id.0,
        epoch: response.producer_epoch,
        sequence: 0,
    })
}

/// Returns the partition that Kafka's Java client chooses for a key.
fn partition_of_key(key: &[u8], partition_count: i32) -> i32 {
    (murmur2::murmur2(key, murmur2::KAFKA_SEED).cast_signed() & i32::MAX) % partition_count
}

fn message_too_large(topic: &str, size: usize) -> Problem {
    let limit = (size + 1024).next_power_of_two();
    let cause = format!("a message of about {size} bytes is too large for topic `{topic}`");
    let allow = format!("`sdtd topics alter {topic} --config max.message.bytes={limit}`");
    let help = if size > MIN_BROKER_REQUEST_LIMIT {
        format!(
            "split it. Or allow it with {allow}, if `socket.request.max.bytes` and the heap of the \
             brokers are large enough"
        )
    } else {
        format!("allow it with {allow}")
    };
    Problem::new(ErrorCode::ServiceRefused, cause).with_help(help)
}
