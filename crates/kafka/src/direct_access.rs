//! Which brokers can be reached straight from this machine, as a user's client would, without a forward.

use std::io;
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use tracing::debug;

use sdtd_model::dialer::{BoxedStream, Dialer};
use sdtd_plan_model::InstanceView;

use super::exchange::MessageExchange;
use super::members::CLIENT;
use super::{BrokerEndpoint, KafkaClient, Result};

/// How long to wait for a connection.
const DIRECT: Duration = Duration::from_millis(700);

/// Connects to brokers straight from this machine.
pub(crate) struct DirectDialer;

#[async_trait::async_trait]
impl Dialer for DirectDialer {
    /// Opens a TCP connection from this machine, without a tunnel.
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
    let client_endpoint =
        |m: &InstanceView| Some(BrokerEndpoint::new(&m.address, m.port_for_probes(CLIENT)?));
    let all: Vec<BrokerEndpoint> = brokers.filter_map(client_endpoint).collect();
    let tried = all.clone();
    let closed_endpoints = move || {
        tried
            .into_iter()
            .filter(|at| !accepts_connection(at))
            .collect::<Vec<_>>()
    };
    tokio::task::spawn_blocking(closed_endpoints)
        .await
        .unwrap_or(all)
}

fn accepts_connection(endpoint: &BrokerEndpoint) -> bool {
    let addresses = (endpoint.host.as_str(), endpoint.port)
        .to_socket_addrs()
        .inspect_err(|error| debug!(%endpoint, %error, "could not resolve a broker's name"));
    addresses.into_iter().flatten().any(|address| {
        TcpStream::connect_timeout(&address, DIRECT)
            .inspect_err(|error| debug!(%address, %error, "could not reach a broker directly"))
            .is_ok()
    })
}

/// Returns an exchange that writes, and usually reads, through librdkafka; `None` if a broker isn't directly reachable.
/// On a cluster without any consumer yet, librdkafka only writes: as a reader it would ask for a group coordinator that
/// does not exist yet ([`super::rdkafka_exchange`]).
#[cfg(feature = "rdkafka")]
pub async fn direct_exchange<'a>(
    client: &'a KafkaClient,
    brokers: impl Iterator<Item = &InstanceView>,
) -> Result<Option<Box<dyn MessageExchange + 'a>>> {
    if !unreachable_endpoints(brokers).await.is_empty() {
        return Ok(None);
    }
    let write = super::rdkafka_exchange::RdkafkaExchange::new(client);
    let had_consumers = client
        .fetch_metadata()
        .await?
        .topic(super::rdkafka_exchange::OFFSETS)
        .is_some();
    Ok(Some(if had_consumers {
        Box::new(write)
    } else {
        let read = super::OwnExchange(client);
        Box::new(super::exchange::MixedExchange { write, read })
    }))
}

/// Returns `None`, since this build has no librdkafka.
#[cfg(not(feature = "rdkafka"))]
pub async fn direct_exchange<'a>(
    _client: &'a KafkaClient,
    _brokers: impl Iterator<Item = &InstanceView>,
) -> Result<Option<Box<dyn MessageExchange + 'a>>> {
    Ok(None)
}
