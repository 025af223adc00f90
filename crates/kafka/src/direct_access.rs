//! Connects to brokers directly from this machine, without an SSH tunnel, as a user's client would.

use std::io;
use std::time::Duration;

use futures_util::future::join_all;
use tracing::debug;

use sdtd_model::dialer::{BoxedStream, Dialer};
use sdtd_plan_model::InstanceView;

use crate::members::client_endpoint;
use crate::wire::BrokerEndpoint;

/// How long to wait for the lookup of a name and the connection. mDNS takes 5 s to give up on a name.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Connects to brokers directly from this machine, without an SSH tunnel.
pub(crate) struct DirectDialer;

#[async_trait::async_trait]
impl Dialer for DirectDialer {
    async fn dial(&self, host: &str, port: u16) -> io::Result<BoxedStream> {
        let stream = tokio::net::TcpStream::connect((host, port)).await?;
        stream.set_nodelay(true)?;
        Ok(Box::pin(stream))
    }
}

/// Tries to connect to all brokers from this machine, and returns the addresses where that fails.
pub async fn unreachable_endpoints<'a>(
    brokers: impl Iterator<Item = &'a InstanceView>,
) -> Vec<BrokerEndpoint> {
    let attempts = brokers.filter_map(client_endpoint).map(async |endpoint| {
        let attempt = DirectDialer.dial(&endpoint.host, endpoint.port);
        let result = tokio::time::timeout(CONNECT_TIMEOUT, attempt).await;
        let error = result.map_or_else(|elapsed| Some(elapsed.into()), Result::err)?;
        debug!(%endpoint, %error, "could not reach a broker directly");
        Some(endpoint)
    });
    join_all(attempts).await.into_iter().flatten().collect()
}
