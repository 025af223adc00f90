//! The connections to brokers and controllers. Every client of this crate sends through a pool.
//!
//! 1. There is one connection to each address. It is opened for the first request.
//! 2. A connection carries one request at a time. So a request that may take long, such as a fetch,
//!    needs a pool of its own.
//! 3. A connection on which a request failed or was abandoned is replaced for the next request.
//! 4. If a reused connection breaks during a request, the request is retried once on a new
//!    connection. Nothing else is retried here.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tracing::debug;

use sdtd_model::dialer::Dialer;

use super::connection::BrokerConnection;
use super::endpoint::BrokerEndpoint;
use super::error::{BrokerError, Result};
use super::request::KafkaRequest;

/// The slot for one address's connection. It is locked during a request.
type ConnectionSlot = Arc<tokio::sync::Mutex<Option<BrokerConnection>>>;

/// Open connections by address, with one timeout for all their requests.
pub struct ConnectionPool {
    dialer: Arc<dyn Dialer>,
    timeout: Duration,
    slots: Mutex<BTreeMap<BrokerEndpoint, ConnectionSlot>>,
}

impl ConnectionPool {
    /// Creates an empty pool. Connecting, and each request, may take as long as `timeout`.
    pub fn new(dialer: Arc<dyn Dialer>, timeout: Duration) -> Self {
        Self {
            dialer,
            timeout,
            slots: Mutex::default(),
        }
    }

    /// Returns the dialer, with which another pool reaches the same brokers.
    pub fn dialer(&self) -> Arc<dyn Dialer> {
        Arc::clone(&self.dialer)
    }

    /// Returns the request timeout.
    pub fn timeout(&self) -> Duration {
        self.timeout
    }

    /// Sets the request timeout.
    pub fn set_timeout(&mut self, timeout: Duration) {
        self.timeout = timeout;
    }

    /// Sends a request to an address, in no version above `max_version`.
    pub async fn send<R: KafkaRequest>(
        &self,
        endpoint: &BrokerEndpoint,
        request: &R,
        max_version: i16,
    ) -> Result<R::Response> {
        let slot = Arc::clone(self.lock_slots().entry(endpoint.clone()).or_default());
        let mut slot = slot.lock().await;

        if let Some(mut connection) = slot.take().filter(|open| !open.is_broken()) {
            match connection
                .send_capped(request, max_version, self.timeout)
                .await
            {
                // The peer closed the connection, most likely while it was idle. Every request of
                // this crate is safe to send twice: at worst the retry is rejected because the
                // first attempt succeeded.
                Err(error @ BrokerError::Io { .. }) => {
                    debug!(%error, "sending the request again on a new connection");
                }
                result => {
                    *slot = Some(connection);
                    return result;
                }
            }
        }

        let BrokerEndpoint { host, port } = endpoint;
        let mut connection =
            BrokerConnection::open(&*self.dialer, host, *port, self.timeout).await?;
        let result = connection
            .send_capped(request, max_version, self.timeout)
            .await;
        *slot = Some(connection);
        result
    }

    /// Whether the host of an address is probably powered off.
    pub fn is_probably_off(&self, endpoint: &BrokerEndpoint) -> bool {
        self.dialer.is_probably_off(&endpoint.host)
    }

    /// Whether a request to this address could be sent immediately, without connecting or waiting.
    pub fn has_idle_connection(&self, endpoint: &BrokerEndpoint) -> bool {
        let slots = self.lock_slots();
        let Some(Ok(slot)) = slots.get(endpoint).map(|slot| slot.try_lock()) else {
            return false;
        };
        slot.as_ref().is_some_and(|open| !open.is_broken())
    }

    fn lock_slots(&self) -> MutexGuard<'_, BTreeMap<BrokerEndpoint, ConnectionSlot>> {
        self.slots.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
