//! Which brokers can be reached straight from this machine, as a user's client would, without a
//! forward.

use std::io;
use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use tracing::debug;

use sdtd_model::dialer::{BoxedStream, Dialer};
use sdtd_plan_model::InstanceView;

use super::exchange::MessageExchange;
use super::members::client_endpoint;
use super::{BrokerEndpoint, KafkaClient, Result};

/// How long to wait for a connection.
const DIRECT: Duration = Duration::from_millis(700);

/// Connects to brokers straight from this machine.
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
        TcpStream::connect_timeout(&address, DIRECT)
            .inspect_err(|error| debug!(%address, %error, "could not reach a broker directly"))
            .is_ok()
    })
}

/// Returns an exchange through librdkafka; `None` if a broker can't be reached directly.
///
/// On a cluster that has had no consumer yet, librdkafka only writes. As a reader it would ask for
/// a group coordinator that does not exist yet.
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
