//! Sends requests to the controller, and retries them when the controller changes.

use std::time::Duration;

use kafka_protocol::ResponseError;

use sdtd_model::retry::Retry;

use super::client::KafkaClient;
use crate::wire::{BrokerError, KafkaRequest, Result};

/// How long to wait for a controller failover. A dead controller is replaced when its session
/// expires, after 18 s by default.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);
const MIN_BACKOFF: Duration = Duration::from_millis(100);
const MAX_BACKOFF: Duration = Duration::from_secs(2);

impl KafkaClient {
    /// Sends the controller a request in no version above `cap`, and converts the response with
    /// `check_response`.
    ///
    /// If the controller has moved, the request is retried for up to 30 s. A former controller
    /// responds with `NOT_CONTROLLER`, so `check_response` must return the response's error codes
    /// as errors.
    pub(crate) async fn send_to_controller<R: KafkaRequest, T>(
        &self,
        request: &R,
        cap: i16,
        check_response: impl Fn(R::Response) -> Result<T>,
    ) -> Result<T> {
        let mut retry = Retry::new("reach the controller", MIN_BACKOFF)
            .doubling_up_to(MAX_BACKOFF)
            .within(FAILOVER_TIMEOUT);
        loop {
            let failure = match self.find_controller().await? {
                Some(id) => match self
                    .send_to_broker_capped(id, request, cap)
                    .await
                    .and_then(&check_response)
                {
                    Err(error) if may_have_moved(&error) => error,
                    result => return result,
                },
                None => BrokerError::NoController(FAILOVER_TIMEOUT),
            };

            let pause = retry.next_pause(&failure).ok_or(failure)?;
            self.clear_cached_controller();
            tokio::time::sleep(pause).await;
        }
    }

    async fn find_controller(&self) -> Result<Option<i32>> {
        match self.cached_controller() {
            Some(id) => Ok(Some(id)),
            None => Ok(self.fetch_metadata_of(&[]).await?.controller),
        }
    }
}

/// Whether the controller may have changed, so that the request is sent again.
///
/// A timeout of the request itself does not count, since the change may be in progress. A timeout
/// of the preceding `ApiVersions` request does: through a tunnel, connecting to a powered-off host
/// succeeds, but no response arrives.
fn may_have_moved(error: &BrokerError) -> bool {
    match error {
        BrokerError::Dial { .. } | BrokerError::Io { .. } | BrokerError::UnknownBroker(_) => true,
        BrokerError::Timeout { api, .. } => *api == "ApiVersions",
        refused => refused.is_refused_only_with(&[ResponseError::NotController]),
    }
}
