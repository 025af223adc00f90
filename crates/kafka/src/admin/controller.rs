//! Sends requests to the controller, and retries them when the controller changes.

use std::time::Duration;

use kafka_protocol::ResponseError;

use sdtd_model::retry::Retry;

use super::client::KafkaClient;
use crate::wire::{BrokerError, KafkaRequest, Result};

/// How long to wait for a new controller. A dead one is replaced when its session expires, after
/// 18 s by default.
const FAILOVER: Duration = Duration::from_secs(30);
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);

impl KafkaClient {
    /// Sends the controller a request in no version above `cap`, and converts the response with
    /// `judge`.
    ///
    /// If the controller has moved, the request is repeated for up to 30 s. A former controller
    /// says so by an error code, so `judge` must return the refusals in the response.
    pub(crate) async fn send_to_controller<R: KafkaRequest, T>(
        &self,
        request: &R,
        cap: i16,
        judge: impl Fn(R::Response) -> Result<T>,
    ) -> Result<T> {
        let mut retry = Retry::new("reach the controller", FIRST_PAUSE)
            .doubling_up_to(LONGEST_PAUSE)
            .within(FAILOVER);
        loop {
            let failure = match self.find_controller().await? {
                Some(id) => match self
                    .send_to_broker_capped(id, request, cap)
                    .await
                    .and_then(&judge)
                {
                    Err(error) if may_have_moved(&error) => error,
                    result => return result,
                },
                None => BrokerError::NoController(FAILOVER),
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
/// A timeout of the request itself is no such sign, since the change may be under way. A timeout of
/// the version request before it is one: through a tunnel, a host that is off accepts connections
/// and stays silent.
fn may_have_moved(error: &BrokerError) -> bool {
    match error {
        BrokerError::Dial { .. } | BrokerError::Io { .. } | BrokerError::UnknownBroker(_) => true,
        BrokerError::Timeout { api, .. } => *api == "ApiVersions",
        refused => refused.is_refused_only_with(&[ResponseError::NotController]),
    }
}
