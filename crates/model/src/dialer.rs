//! A byte stream to a port of a host, independent of the transport.

use std::io;
use std::pin::Pin;

use tokio::io::{AsyncRead, AsyncWrite};

/// A two-way byte stream, such as a TCP socket, a tunnel through SSH, or a test's pipe.
pub trait ByteStream: AsyncRead + AsyncWrite + Send + Unpin {}
impl<T: AsyncRead + AsyncWrite + Send + Unpin> ByteStream for T {}

/// A boxed [`ByteStream`].
pub type BoxedStream = Pin<Box<dyn ByteStream>>;

/// Opens streams to the addresses that the cluster's services advertise.
///
/// Over SSH this is a port forward through the host's own connection, so brokers behind NAT or with
/// private addresses are reachable too.
#[async_trait::async_trait]
pub trait Dialer: Send + Sync {
    /// Opens a stream to `port` of `host`, which is a name or address as services advertise it.
    ///
    /// # Errors
    /// When the host is unknown or unreachable, or nothing listens on the port.
    async fn dial(&self, host: &str, port: u16) -> io::Result<BoxedStream>;

    /// Whether `host` is probably off, so that a client should try other addresses first.
    fn is_probably_off(&self, _host: &str) -> bool {
        false
    }

    /// Returns the factor by which clients multiply their usual timeouts on these streams.
    fn patience(&self) -> u32 {
        1
    }
}
