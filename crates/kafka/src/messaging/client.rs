//! The client of producers, consumers and the collector, for which a frozen broker delays no other.
//!
//! Unlike a [`KafkaClient`], it does not wait for one broker to time out before it asks the next. And
//! it keeps the addresses of the inventory while they work. The metadata only tell it of brokers that
//! were added since, or that have moved to another host.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use async_trait::async_trait;
use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use kafka_protocol::messages::DescribeLogDirsRequest;

use sdtd_driver::messaging::{BrokerAddress, TopicPartition};
use sdtd_model::dialer::Dialer;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::retry::Retry;

use super::requests::READ_UNCOMMITTED;
use crate::admin::{ClusterMetadata, GroupOffsets, KafkaClient, metadata_request};
use crate::wire::{BrokerEndpoint, BrokerError, ConnectionPool, KafkaRequest, Result};

/// The time limit of a request that a broker answers from memory.
const QUICK_REQUEST: Duration = Duration::from_secs(5);
/// How long a broker may take before the next one gets the same question ("hedged requests", Dean
/// and Barroso 2013).
const HEDGE_DELAY: Duration = Duration::from_millis(200);
/// The pause before a failed request is sent again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// For each partition, its end offset and the offset after its newest message at that time.
pub(super) type MessageEnds = BTreeMap<TopicPartition, (i64, i64)>;

/// Where a broker is asked.
struct KnownBroker {
    endpoint: BrokerEndpoint,
    /// Whether the last request got no answer there.
    is_silent: bool,
}

impl KnownBroker {
    fn new(host: &str, port: u16) -> Self {
        Self {
            endpoint: BrokerEndpoint::new(host, port),
            is_silent: false,
        }
    }
}

/// A client that asks one broker, or the first that answers. Clones share the connections.
#[derive(Clone)]
pub(crate) struct MessagingClient {
    pool: Arc<ConnectionPool>,
    brokers: Arc<Mutex<BTreeMap<i32, KnownBroker>>>,
    /// Rotates the broker that is asked first, so that one with outdated metadata is not asked for
    /// ever.
    turn: Arc<AtomicUsize>,
    /// What was last found in the partitions of each broker.
    message_ends: Arc<Mutex<BTreeMap<i32, MessageEnds>>>,
    /// The isolation level of offset lookups. With `READ_COMMITTED`, a partition ends before its
    /// first open transaction.
    pub isolation_level: i8,
}

impl MessagingClient {
    /// Creates a client for these brokers, with 5 s for a request. It connects to each broker when
    /// it first needs it.
    pub fn new(dialer: Arc<dyn Dialer>, brokers: &[BrokerAddress]) -> Self {
        let timeout = QUICK_REQUEST * dialer.patience();
        let brokers = brokers
            .iter()
            .map(|broker| (broker.id, KnownBroker::new(&broker.address, broker.port)));
        Self {
            pool: Arc::new(ConnectionPool::new(dialer, timeout)),
            brokers: Arc::new(Mutex::new(brokers.collect())),
            turn: Arc::default(),
            message_ends: Arc::default(),
            isolation_level: READ_UNCOMMITTED,
        }
    }

    /// Returns a copy with separate connections and another time limit, for long requests such as
    /// fetches.
    pub fn with_own_connections(&self, timeout: Duration) -> Self {
        Self {
            pool: Arc::new(ConnectionPool::new(self.pool.dialer(), timeout)),
            ..self.clone()
        }
    }

    pub(super) fn known_message_ends(&self, broker: i32) -> MessageEnds {
        self.lock_message_ends()
            .get(&broker)
            .cloned()
            .unwrap_or_default()
    }

    pub(super) fn remember_message_ends(&self, broker: i32, ends: MessageEnds) {
        self.lock_message_ends().insert(broker, ends);
    }

    fn lock_message_ends(&self) -> MutexGuard<'_, BTreeMap<i32, MessageEnds>> {
        self.message_ends
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_brokers(&self) -> MutexGuard<'_, BTreeMap<i32, KnownBroker>> {
        self.brokers.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn endpoint_of(&self, broker: i32) -> Result<BrokerEndpoint> {
        let brokers = self.lock_brokers();
        let known = brokers.get(&broker);
        Ok(known
            .ok_or(BrokerError::UnknownBroker(broker))?
            .endpoint
            .clone())
    }

    /// Sends a request to one broker, in no version above `max_version`.
    pub async fn send_to_broker<R: KafkaRequest>(
        &self,
        broker: i32,
        request: &R,
        max_version: i16,
    ) -> Result<R::Response> {
        let endpoint = self.endpoint_of(broker)?;
        let sent = self.pool.send(&endpoint, request, max_version).await;
        if let Some(known) = self.lock_brokers().get_mut(&broker) {
            known.is_silent = sent.as_ref().is_err_and(BrokerError::is_transport_error);
        }
        sent
    }

    /// Calls `ask` for one more broker every 200 ms, and returns the first success.
    ///
    /// # Errors
    /// [`BrokerError::NoBroker`] if all fail, or the first refusal for lack of permissions.
    pub async fn ask_any<T, F: Future<Output = Result<T>>>(
        &self,
        ask: impl Fn(i32) -> F,
    ) -> Result<T> {
        let mut brokers: Vec<i32> = self.lock_brokers().keys().copied().collect();
        let first = self.turn.fetch_add(1, Ordering::Relaxed) % brokers.len().max(1);
        brokers.rotate_left(first);

        let mut attempts = FuturesUnordered::new();
        for (place, broker) in (0..).zip(brokers) {
            let answer = ask(broker);
            attempts.push(async move {
                tokio::time::sleep(HEDGE_DELAY * place).await;
                answer.await
            });
        }

        let mut failures = Vec::new();
        while let Some(answer) = attempts.next().await {
            match answer {
                Ok(answer) => return Ok(answer),
                // All brokers have the same permissions.
                Err(error) if error.code() == ErrorCode::ClientRefused => return Err(error),
                Err(error) => failures.push(error),
            }
        }
        Err(BrokerError::NoBroker(failures))
    }

    /// Fetches the metadata of these topics, or of all, from the first broker that answers.
    /// New and silent brokers are from now on asked at the addresses in it.
    pub async fn fetch_metadata(&self, topics: Option<&[&str]>) -> Result<ClusterMetadata> {
        let request = metadata_request(topics);
        let metadata = ClusterMetadata::from(self.ask_any_broker(&request, i16::MAX).await?);

        let mut brokers = self.lock_brokers();
        for listed in &metadata.brokers {
            if brokers.get(&listed.id).is_none_or(|known| known.is_silent) {
                brokers.insert(listed.id, KnownBroker::new(&listed.host, listed.port));
            }
        }
        Ok(metadata)
    }

    /// Finds a broker that answers, and returns a new client that has it as its bootstrap server.
    pub async fn admin_client(&self) -> Result<KafkaClient> {
        let request = &metadata_request(Some(&[]));
        let live = self
            .ask_any(|broker| async move {
                self.send_to_broker(broker, request, i16::MAX).await?;
                Ok(broker)
            })
            .await?;

        let bootstrap = vec![self.endpoint_of(live)?];
        Ok(KafkaClient::new(self.pool.dialer(), bootstrap))
    }

    /// Fetches the bytes that each topic takes on a broker's disks.
    pub async fn fetch_topic_sizes(&self, broker: i32) -> Result<BTreeMap<String, u64>> {
        let request = DescribeLogDirsRequest::default().with_topics(None);
        let response = self.send_to_broker(broker, &request, i16::MAX).await?;

        let mut sizes = BTreeMap::new();
        for topic in response.results.iter().flat_map(|folder| &folder.topics) {
            let bytes: i64 = topic
                .partitions
                .iter()
                .map(|replica| replica.partition_size)
                .sum();
            *sizes.entry(topic.name.to_string()).or_default() += u64::try_from(bytes).unwrap_or(0);
        }
        Ok(sizes)
    }
}

#[async_trait]
impl GroupOffsets for MessagingClient {
    async fn ask_any_broker<R>(&self, request: &R, max_version: i16) -> Result<R::Response>
    where
        R: KafkaRequest<Response: Send> + Sync,
    {
        self.ask_any(|broker| self.send_to_broker(broker, request, max_version))
            .await
    }

    async fn ask_broker<R>(&self, broker: i32, request: &R, max_version: i16) -> Result<R::Response>
    where
        R: KafkaRequest<Response: Send> + Sync,
    {
        self.send_to_broker(broker, request, max_version).await
    }
}

/// Repeats `attempt` for `timeout` while it fails for a temporary reason. `what` names it in the
/// debug log.
pub(super) async fn retry_temporary_errors<T, F: Future<Output = Result<T>>>(
    what: &'static str,
    timeout: Duration,
    attempt: impl Fn() -> F,
) -> Result<T> {
    let retry = Retry::new(what, RETRY_PAUSE).within(timeout);
    retry.run(attempt, BrokerError::is_retriable).await
}
