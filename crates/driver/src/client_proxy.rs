//! Relays a client's connection to a service whose members advertise each other's addresses.

use std::io;
use std::net::SocketAddr;

use async_trait::async_trait;

use sdtd_model::dialer::BoxedStream;

/// Gives the members of a service addresses on the client's machine.
pub trait LocalAddresses: Send + Sync {
    /// Returns the local address that leads to the member `number` at an advertised `host` and
    /// `port`. The same member always gets the same address.
    ///
    /// # Errors
    /// When no port can be opened.
    fn local_address(&self, number: u32, host: &str, port: u16) -> io::Result<SocketAddr>;
}

/// A proxy for a service's protocol, which replaces the addresses in responses.
#[async_trait]
pub trait ClientProxy: Send + Sync {
    /// Relays requests and responses until one side closes its stream. Both streams are plaintext.
    ///
    /// # Errors
    /// When a stream fails, or does not carry the service's protocol.
    async fn relay(
        &self,
        client: BoxedStream,
        server: BoxedStream,
        addresses: &dyn LocalAddresses,
    ) -> io::Result<()>;
}
