//! Connections to the brokers that the inventory names, used so that a frozen broker delays no other.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use futures_util::StreamExt;
use futures_util::stream::FuturesUnordered;
use kafka_protocol::messages::DescribeLogDirsRequest;
use kafka_protocol::protocol::Request;

use sdtd_driver::messaging::{BrokerAddress, TopicPartition};
use sdtd_model::dialer::Dialer;
use sdtd_model::error_code::ErrorCode;

use crate::client::{KafkaClient, metadata_request};
use crate::endpoint::BrokerEndpoint;
use crate::error::{BrokerError, Result};
use crate::metadata::ClusterMetadata;

/// The time limit of a request that a broker answers from memory.
const QUICK_REQUEST: Duration = Duration::from_secs(5);
/// How long a broker may take before the next one gets the same question ("hedged requests", Dean and Barroso 2013).
const HEDGE_DELAY: Duration = Duration::from_millis(200);
/// The pause before a failed request is sent again.
pub(super) const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// For each partition, its end offset and the offset after its newest message at that time.
pub(super) type MessageEnds = BTreeMap<TopicPartition, (i64, i64)>;

/// A pool with one lazily opened connection to each broker, for asking one broker or the first that answers.
/// Clones share the connections.
#[derive(Clone)]
pub(crate) struct BrokerPool {
    dialer: Arc<dyn Dialer>,
    endpoints: Arc<BTreeMap<i32, BrokerEndpoint>>,
    client: Arc<KafkaClient>,
    /// Rotates the broker that is asked first, so that one with outdated metadata is not asked for ever.
    turn: Arc<AtomicUsize>,
    /// What was last found in the partitions of each broker.
    message_ends: Arc<Mutex<BTreeMap<i32, MessageEnds>>>,
    /// The isolation level of offset lookups: with 1, a partition ends before its first open transaction.
    pub isolation_level: i8,
}

impl BrokerPool {
    /// Creates a pool for these brokers, with 5 s per request. It connects to each when it is first used.
    pub fn new(dialer: Arc<dyn Dialer>, brokers: &[BrokerAddress]) -> Self {
        let endpoints = brokers
            .iter()
            .map(|broker| (broker.id, BrokerEndpoint::new(&broker.address, broker.port)));
        Self {
            client: Arc::new(
                KafkaClient::new(Arc::clone(&dialer), Vec::new())
                    .with_timeout(QUICK_REQUEST * dialer.patience()),
            ),
            dialer,
            endpoints: Arc::new(endpoints.collect()),
            turn: Arc::default(),
            message_ends: Arc::default(),
            isolation_level: 0,
        }
    }

    /// Returns a copy of the pool with separate connections and another time limit, for long requests such as fetches.
    pub fn with_own_connections(&self, timeout: Duration) -> Self {
        let client = KafkaClient::new(Arc::clone(&self.dialer), Vec::new()).with_timeout(timeout);
        Self {
            client: Arc::new(client),
            ..self.clone()
        }
    }

    pub(super) fn known_message_ends(&self, broker: i32) -> MessageEnds {
        let all = self.message_ends.lock();
        let all = all.unwrap_or_else(PoisonError::into_inner);
        all.get(&broker).cloned().unwrap_or_default()
    }

    pub(super) fn remember_message_ends(&self, broker: i32, ends: MessageEnds) {
        let all = self.message_ends.lock();
        all.unwrap_or_else(PoisonError::into_inner)
            .insert(broker, ends);
    }

    /// Sends a request to one broker, in no version above `max_version`.
    pub async fn send_to_broker<R: Request>(
        &self,
        broker: i32,
        request: &R,
        max_version: i16,
    ) -> Result<R::Response> {
        let endpoint = self
            .endpoints
            .get(&broker)
            .ok_or(BrokerError::UnknownBroker(broker))?;
        self.client
            .send_to_endpoint(endpoint, request, max_version)
            .await
    }

    /// Calls `ask` for one more broker every 200 ms; returns the first success; fails if all fail or access is denied.
    pub async fn ask_any<T, F: Future<Output = Result<T>>>(
        &self,
        ask: impl Fn(i32) -> F,
    ) -> Result<T> {
        let first = self.turn.fetch_add(1, Ordering::Relaxed) % self.endpoints.len().max(1);
        let mut brokers: Vec<i32> = self.endpoints.keys().copied().collect();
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

    /// Repeats `attempt` while it fails for a temporary reason, but begins none after `timeout`.
    pub async fn retry_temporary_errors<T, F: Future<Output = Result<T>>>(
        timeout: Duration,
        attempt: impl Fn() -> F,
    ) -> Result<T> {
        let started = tokio::time::Instant::now();
        loop {
            match attempt().await {
                Err(error) if error.is_retriable() && started.elapsed() < timeout => {
                    tokio::time::sleep(RETRY_PAUSE).await
                }
                result => return result,
            }
        }
    }

    /// Fetches the metadata of these topics, or of all, from the first broker that answers.
    pub async fn fetch_metadata(&self, topics: Option<&[&str]>) -> Result<ClusterMetadata> {
        let request = metadata_request(topics);
        Ok(self
            .ask_any(|broker| self.send_to_broker(broker, &request, i16::MAX))
            .await?
            .into())
    }

    /// Finds a broker that answers, and returns a new client that has it as its bootstrap server.
    pub async fn admin_client(&self) -> Result<KafkaClient> {
        let request = &metadata_request(Some(&[]));
        let live = self
            .ask_any(|broker| async move {
                self.send_to_broker(broker, request, i16::MAX)
                    .await
                    .map(|_| broker)
            })
            .await?;
        Ok(KafkaClient::new(
            Arc::clone(&self.dialer),
            vec![self.endpoints[&live].clone()],
        ))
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
