//! The client of producers, consumers and the collector. A frozen broker does not delay requests to
//! other brokers.
//!
//! Unlike a [`KafkaClient`], this client does not wait for one broker to time out before it tries
//! the next. It also keeps the inventory's addresses as long as they work, and uses advertised
//! addresses only for brokers that were added since, or that have moved to another host.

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

/// The timeout of a request that a broker serves from memory.
const QUICK_REQUEST_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for a broker before the same request goes to the next one too ("hedged
/// requests", Dean and Barroso 2013).
const HEDGE_DELAY: Duration = Duration::from_millis(200);
/// The backoff before a failed request is retried.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// For each partition, its end offset and the offset after its newest message at that time.
pub(super) type MessageEnds = BTreeMap<TopicPartition, (i64, i64)>;

/// A broker's address, and whether the broker responds there.
struct KnownBroker {
    endpoint: BrokerEndpoint,
    /// Whether the last request to this address failed with a transport error.
    is_unresponsive: bool,
}

impl KnownBroker {
    fn new(host: &str, port: u16) -> Self {
        Self {
            endpoint: BrokerEndpoint::new(host, port),
            is_unresponsive: false,
        }
    }
}

/// A client that sends to one broker, or hedges across all. Clones share the connections.
#[derive(Clone)]
pub(crate) struct MessagingClient {
    pool: Arc<ConnectionPool>,
    brokers: Arc<Mutex<BTreeMap<i32, KnownBroker>>>,
    /// Rotates the broker that is tried first, so that a broker with stale metadata is not used
    /// forever.
    turn: Arc<AtomicUsize>,
    /// The cached message ends of each broker's partitions, by broker ID.
    message_ends: Arc<Mutex<BTreeMap<i32, MessageEnds>>>,
    /// The isolation level of offset lookups. With `READ_COMMITTED`, a partition ends before its
    /// first open transaction.
    pub isolation_level: i8,
}

impl MessagingClient {
    /// Creates a client for these brokers, with a 5 s request timeout. Connections are opened
    /// lazily.
    pub fn new(dialer: Arc<dyn Dialer>, brokers: &[BrokerAddress]) -> Self {
        let timeout = QUICK_REQUEST_TIMEOUT * dialer.patience();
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

    /// Returns a copy with separate connections and another timeout, for long requests such as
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
            known.is_unresponsive = sent.as_ref().is_err_and(BrokerError::is_transport_error);
        }
        sent
    }

    /// Calls `ask` for one more broker every 200 ms, and returns the first success.
    ///
    /// # Errors
    /// [`BrokerError::NoBroker`] if all brokers fail, or the first authorization error.
    pub async fn ask_any<T, F: Future<Output = Result<T>>>(
        &self,
        ask: impl Fn(i32) -> F,
    ) -> Result<T> {
        let mut brokers: Vec<i32> = self.lock_brokers().keys().copied().collect();
        let first = self.turn.fetch_add(1, Ordering::Relaxed) % brokers.len().max(1);
        brokers.rotate_left(first);

        let mut attempts = FuturesUnordered::new();
        for (index, broker) in (0..).zip(brokers) {
            let response = ask(broker);
            attempts.push(async move {
                tokio::time::sleep(HEDGE_DELAY * index).await;
                response.await
            });
        }

        let mut failures = Vec::new();
        while let Some(response) = attempts.next().await {
            match response {
                Ok(response) => return Ok(response),
                // All brokers enforce the same ACLs, so trying another one is pointless.
                Err(error) if error.code() == ErrorCode::ClientRefused => return Err(error),
                Err(error) => failures.push(error),
            }
        }
        Err(BrokerError::NoBroker(failures))
    }

    /// Fetches the metadata of these topics, or of all, from the first broker that responds. New
    /// and unresponsive brokers are from now on contacted at their advertised addresses.
    pub async fn fetch_metadata(&self, topics: Option<&[&str]>) -> Result<ClusterMetadata> {
        let request = metadata_request(topics);
        let metadata = ClusterMetadata::from(self.ask_any_broker(&request, i16::MAX).await?);

        let mut brokers = self.lock_brokers();
        for listed in &metadata.brokers {
            if brokers
                .get(&listed.id)
                .is_none_or(|known| known.is_unresponsive)
            {
                brokers.insert(listed.id, KnownBroker::new(&listed.host, listed.port));
            }
        }
        Ok(metadata)
    }

    /// Finds a broker that responds, and returns a new client that has it as its bootstrap server.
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

    /// Fetches the size in bytes of each topic on a broker's disks.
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

/// Retries `attempt` for up to `timeout` while it fails with a retriable error. `what` names the
/// operation in the debug log.
pub(super) async fn retry_temporary_errors<T, F: Future<Output = Result<T>>>(
    what: &'static str,
    timeout: Duration,
    attempt: impl Fn() -> F,
) -> Result<T> {
    let retry = Retry::new(what, RETRY_PAUSE).within(timeout);
    retry.run(attempt, BrokerError::is_retriable).await
}
