//! Connects to brokers directly from this machine, without an SSH tunnel, as a user's client would.

use std::io;
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use tracing::debug;

use sdtd_model::dialer::{BoxedStream, Dialer};
use sdtd_plan_model::InstanceView;

use crate::members::client_endpoint;
use crate::wire::BrokerEndpoint;

/// How long to wait for a connection.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(700);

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
    let all: Vec<BrokerEndpoint> = brokers.filter_map(client_endpoint).collect();
    let mut tried = all.clone();
    let unreachable = tokio::task::spawn_blocking(move || {
        tried.retain(|endpoint| !accepts_connection(endpoint));
        tried
    });
    unreachable.await.unwrap_or(all)
}

fn accepts_connection(endpoint: &BrokerEndpoint) -> bool {
    let addresses = (endpoint.host.as_str(), endpoint.port)
        .to_socket_addrs()
        .inspect_err(|error| debug!(%endpoint, %error, "could not resolve a broker's name"));
    addresses.into_iter().flatten().any(|address| {
        TcpStream::connect_timeout(&address, CONNECT_TIMEOUT)
            .inspect_err(|error| debug!(%address, %error, "could not reach a broker directly"))
            .is_ok()
    })
}
