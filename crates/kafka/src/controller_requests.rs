//! Sends requests to the controller, and retries them when the controller changes.

use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::protocol::Request;
use tokio::time::{Instant, sleep};

use super::client::KafkaClient;
use super::error::{BrokerError, Result};

/// How long to wait for a new controller. A dead one is replaced when its session expires, after 18 s by default.
const FAILOVER: Duration = Duration::from_secs(30);
const FIRST_PAUSE: Duration = Duration::from_millis(100);
const LONGEST_PAUSE: Duration = Duration::from_secs(2);

impl KafkaClient {
    /// Sends the controller a request and converts the response with `judge`. Retries for 30 s if the controller moves.
    /// `judge` may return the refusals in the response. No version of the request above `cap` is used.
    pub(crate) async fn send_to_controller<R: Request, T>(
        &self,
        request: &R,
        cap: i16,
        judge: impl Fn(R::Response) -> Result<T>,
    ) -> Result<T> {
        let start = Instant::now();
        let mut pause = FIRST_PAUSE;
        loop {
            let failure = match self.find_controller().await? {
                Some(id) => match self
                    .send_to_broker_capped(id, request, cap)
                    .await
                    .and_then(&judge)
                {
                    Err(e) if may_have_moved(&e) => e,
                    done => return done,
                },
                None => BrokerError::NoController(FAILOVER),
            };
            if start.elapsed() >= FAILOVER {
                return Err(failure);
            }
            self.clear_cached_controller();
            sleep(pause).await;
            pause = (pause * 2).min(LONGEST_PAUSE);
        }
    }

    /// Returns the cached controller, or looks it up in the cluster's metadata; `None` if there is none.
    async fn find_controller(&self) -> Result<Option<i32>> {
        match self.cached_controller() {
            Some(id) => Ok(Some(id)),
            None => Ok(self.fetch_metadata_of(&[]).await?.controller),
        }
    }
}

/// Whether the controller may have changed, so a retry is due: `NOT_CONTROLLER`, no connection, or an unknown broker.
/// A timeout of the request itself does not, since the change may be under way. One of the version request before it
/// does, since a host that is off accepts connections through a tunnel and stays silent.
fn may_have_moved(error: &BrokerError) -> bool {
    match error {
        BrokerError::Dial { .. } | BrokerError::Io { .. } | BrokerError::UnknownBroker(_) => true,
        BrokerError::Timeout { api, .. } => *api == "ApiVersions",
        refused => refused.is_refused_only_with(&[ResponseError::NotController]),
    }
}
