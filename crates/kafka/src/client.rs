//! Which broker a request goes to, over which connection, and when it is asked again.

use std::collections::BTreeMap;
use std::future::Future;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use kafka_protocol::messages::metadata_request::MetadataRequestTopic;
use kafka_protocol::messages::{MetadataRequest, TopicName};
use kafka_protocol::protocol::{Request, StrBytes};
use tokio::time::{Instant, sleep};

use sdtd_model::dialer::Dialer;
use sdtd_security::ClientIdentity;

use super::connection::BrokerConnection;
use super::endpoint::BrokerEndpoint;
use super::error::{BrokerError, Result};
use super::metadata::ClusterMetadata;

/// The default time limit of one request.
const REQUEST: Duration = Duration::from_secs(10);
/// The first and the longest pause between two calls while polling.
const PAUSES: (Duration, Duration) = (Duration::from_millis(20), Duration::from_millis(250));

/// A shared slot for the connection to one broker; it is locked during a request, and empty until the first one.
type PooledConnection = Arc<tokio::sync::Mutex<Option<BrokerConnection>>>;

/// The brokers, controller and open connections that a client knows.
#[derive(Default)]
struct ClientState {
    brokers: BTreeMap<i32, BrokerEndpoint>,
    controller: Option<i32>,
    connections: BTreeMap<BrokerEndpoint, PooledConnection>,
}

/// A client for a Kafka cluster, which keeps one connection to each broker open.
pub struct KafkaClient {
    dialer: Arc<dyn Dialer>,
    bootstrap: Vec<BrokerEndpoint>,
    identity: Option<ClientIdentity>,
    limit: Duration,
    state: Mutex<ClientState>,
}

impl KafkaClient {
    /// Creates a client with these bootstrap brokers. It connects when the first request is sent.
    pub fn new(dialer: Arc<dyn Dialer>, bootstrap: Vec<BrokerEndpoint>) -> Self {
        Self {
            limit: REQUEST * dialer.patience(),
            dialer,
            bootstrap,
            identity: None,
            state: Mutex::default(),
        }
    }

    /// Sets the time limit of a single request, which by default is 10 s times the dialer's patience.
    #[must_use]
    pub fn with_timeout(mut self, limit: Duration) -> Self {
        self.limit = limit;
        self
    }

    /// Sets the certificate for [`Self::librdkafka_settings`]. The client's own connections get TLS from its dialer.
    #[must_use]
    pub fn with_identity(self, identity: Option<ClientIdentity>) -> Self {
        Self { identity, ..self }
    }

    /// Returns librdkafka's settings for this cluster: bootstrap servers and, with TLS, certificates and private key.
    pub fn librdkafka_settings(&self) -> Vec<(String, String)> {
        let bootstrap = self.bootstrap_servers();
        let mut settings = vec![("bootstrap.servers", bootstrap.as_str())];
        if let Some(ClientIdentity { own, trust }) = &self.identity {
            settings.extend([
                ("security.protocol", "ssl"),
                ("ssl.ca.pem", trust),
                ("ssl.certificate.pem", &own.certificate),
                ("ssl.key.pem", &own.key),
            ]);
        }
        settings
            .into_iter()
            .map(|(key, value)| (key.to_owned(), value.to_owned()))
            .collect()
    }

    /// Returns the time limit of a single request.
    pub fn timeout(&self) -> Duration {
        self.limit
    }

    /// Returns the bootstrap brokers as `HOST:PORT,HOST:PORT`.
    pub fn bootstrap_servers(&self) -> String {
        self.bootstrap
            .iter()
            .map(BrokerEndpoint::to_string)
            .collect::<Vec<_>>()
            .join(",")
    }

    /// Fetches the metadata of the whole cluster: brokers, controller, all topics. Caches the brokers' addresses.
    ///
    /// # Errors
    /// When no broker answers.
    pub async fn fetch_metadata(&self) -> Result<ClusterMetadata> {
        self.request_metadata(None).await
    }

    /// Fetches the metadata of brokers, controller and only these topics. A missing topic has its error set.
    ///
    /// # Errors
    /// When no broker answers.
    pub async fn fetch_metadata_of(&self, topics: &[&str]) -> Result<ClusterMetadata> {
        self.request_metadata(Some(topics)).await
    }

    /// Requests metadata from any broker, and caches the brokers' addresses and the controller.
    async fn request_metadata(&self, topics: Option<&[&str]>) -> Result<ClusterMetadata> {
        let request = metadata_request(topics);
        let metadata = ClusterMetadata::from(self.send_to_any(&request).await?);
        self.cache_brokers_and_controller(&metadata);
        Ok(metadata)
    }

    /// Fetches the metadata that one particular broker has, of these topics or of all.
    ///
    /// # Errors
    /// When that broker is unknown or does not answer.
    pub async fn fetch_metadata_from(
        &self,
        broker: i32,
        topics: Option<&[&str]>,
    ) -> Result<ClusterMetadata> {
        Ok(self
            .send_to_broker(broker, &metadata_request(topics))
            .await?
            .into())
    }

    /// Sends a request that any broker can answer, trying one broker after the other until one does.
    ///
    /// # Errors
    /// When no broker answers, or the first that answers does not support the request.
    pub async fn send_to_any<R: Request>(&self, request: &R) -> Result<R::Response> {
        self.send_to_any_capped(request, i16::MAX).await
    }

    /// Like [`KafkaClient::send_to_any`], but uses no version of the request above `cap`.
    ///
    /// # Errors
    /// As [`KafkaClient::send_to_any`].
    pub(crate) async fn send_to_any_capped<R: Request>(
        &self,
        request: &R,
        cap: i16,
    ) -> Result<R::Response> {
        let mut failures = Vec::new();
        for endpoint in self.endpoints_to_try() {
            match self.send_to_endpoint(&endpoint, request, cap).await {
                Err(e) if e.is_transport_error() => failures.push(e),
                done => return done,
            }
        }
        Err(BrokerError::NoBroker(failures))
    }

    /// Sends a request to a broker by ID; looks up its address if needed, and forgets it on a transport error.
    ///
    /// # Errors
    /// When the cluster does not know that broker, or it does not answer.
    pub async fn send_to_broker<R: Request>(
        &self,
        broker: i32,
        request: &R,
    ) -> Result<R::Response> {
        self.send_to_broker_capped(broker, request, i16::MAX).await
    }

    /// Like [`KafkaClient::send_to_broker`], but uses no version of the request above `cap`.
    ///
    /// # Errors
    /// As [`KafkaClient::send_to_broker`].
    pub async fn send_to_broker_capped<R: Request>(
        &self,
        broker: i32,
        request: &R,
        cap: i16,
    ) -> Result<R::Response> {
        let endpoint = match self.endpoint_of(broker) {
            Some(endpoint) => endpoint,
            None => {
                self.fetch_metadata_of(&[]).await?;
                self.endpoint_of(broker)
                    .ok_or(BrokerError::UnknownBroker(broker))?
            }
        };
        let sent = self.send_to_endpoint(&endpoint, request, cap).await;
        if matches!(&sent, Err(e) if e.is_transport_error()) {
            // It may come back at another address.
            self.lock_state().brokers.remove(&broker);
        }
        sent
    }

    /// Sends a request to an address in a version up to `cap`, on a pooled connection; reconnects once if that broke.
    pub(crate) async fn send_to_endpoint<R: Request>(
        &self,
        at: &BrokerEndpoint,
        request: &R,
        cap: i16,
    ) -> Result<R::Response> {
        let pooled = Arc::clone(self.lock_state().connections.entry(at.clone()).or_default());
        let mut slot = pooled.lock().await;
        if let Some(mut connection) = slot.take().filter(|c| !c.is_broken()) {
            match connection.send_capped(request, cap, self.limit).await {
                // Closed by the other side, most likely while idle. Every request made here may be sent
                // twice; at worst the second is refused since the first was done.
                Err(BrokerError::Io { .. }) => {}
                done => {
                    *slot = Some(connection);
                    return done;
                }
            }
        }
        let mut fresh =
            BrokerConnection::open(&*self.dialer, &at.host, at.port, self.limit).await?;
        let done = fresh.send_capped(request, cap, self.limit).await;
        *slot = Some(fresh);
        done
    }

    /// Polls `look` until it returns `Some`; fails on a non-retriable error, or after `limit` with the text of `what`.
    pub(crate) async fn poll_until_found<T, F>(
        &self,
        limit: Duration,
        what: impl Fn() -> String,
        mut look: impl FnMut() -> F,
    ) -> Result<T>
    where
        F: Future<Output = Result<Option<T>>>,
    {
        let start = Instant::now();
        let (mut pause, longest) = PAUSES;
        loop {
            let seen = look().await;
            let late = start.elapsed() >= limit;
            match seen {
                Ok(Some(found)) => return Ok(found),
                Err(e) if late || !e.is_retriable() => return Err(e),
                Ok(None) if late => {
                    return Err(BrokerError::NotYet {
                        what: what(),
                        after: limit,
                    });
                }
                Ok(None) | Err(_) => sleep(pause).await,
            }
            pause = longest.min(pause * 3 / 2);
        }
    }

    /// Returns all known addresses in the order to try them: open connections, then bootstrap brokers, then others.
    fn endpoints_to_try(&self) -> Vec<BrokerEndpoint> {
        let state = self.lock_state();
        let has_open_connection = |e: &&BrokerEndpoint| {
            let slot = state.connections.get(*e).and_then(|k| k.try_lock().ok());
            slot.is_some_and(|s| s.as_ref().is_some_and(|c| !c.is_broken()))
        };
        let known_endpoints = || self.bootstrap.iter().chain(state.brokers.values());
        let mut order: Vec<BrokerEndpoint> = Vec::new();
        for endpoint in known_endpoints()
            .filter(has_open_connection)
            .chain(known_endpoints())
        {
            if !order.contains(endpoint) {
                order.push(endpoint.clone());
            }
        }
        order
    }

    /// Replaces the cached broker addresses and controller by those in the metadata.
    fn cache_brokers_and_controller(&self, metadata: &ClusterMetadata) {
        let mut state = self.lock_state();
        state.controller = metadata.controller;
        state.brokers = metadata
            .brokers
            .iter()
            .map(|b| (b.id, BrokerEndpoint::new(&b.host, b.port)))
            .collect();
    }

    /// Returns the cached address of a broker; `None` if there is none.
    fn endpoint_of(&self, broker: i32) -> Option<BrokerEndpoint> {
        self.lock_state().brokers.get(&broker).cloned()
    }

    /// Returns the controller that the last metadata named; `None` if it is unknown.
    pub(crate) fn cached_controller(&self) -> Option<i32> {
        self.lock_state().controller
    }

    /// Clears the cached controller, so that the next request to the controller looks it up again.
    pub(crate) fn clear_cached_controller(&self) {
        self.lock_state().controller = None;
    }

    /// Locks the client's state, also after a panic in another thread.
    fn lock_state(&self) -> MutexGuard<'_, ClientState> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Creates a request for the metadata of these topics, or of all. It never creates missing topics.
pub(crate) fn metadata_request(topics: Option<&[&str]>) -> MetadataRequest {
    let topics = topics.map(|names| {
        let to_request_topic =
            |n: &&str| MetadataRequestTopic::default().with_name(Some(topic_name(n)));
        names.iter().map(to_request_topic).collect()
    });
    MetadataRequest::default()
        .with_topics(topics)
        .with_allow_auto_topic_creation(false)
}

/// Converts a topic name to the type that the protocol uses.
pub(crate) fn topic_name(name: &str) -> TopicName {
    TopicName(to_str_bytes(name))
}

/// Converts a string to the type that the protocol uses.
pub(crate) fn to_str_bytes(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}
