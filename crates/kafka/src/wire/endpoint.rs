//! A broker's host and port, formatted and parsed as `HOST:PORT`.

use std::fmt;
use std::str::FromStr;

/// The host and port at which a broker listens.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct BrokerEndpoint {
    /// The broker's host name or IP address.
    pub host: String,
    /// The TCP port on which the broker listens.
    pub port: u16,
}

impl BrokerEndpoint {
    /// Creates an endpoint from a host name or address and a port.
    pub fn new(host: impl Into<String>, port: u16) -> Self {
        Self {
            host: host.into(),
            port,
        }
    }
}

impl fmt::Display for BrokerEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

impl FromStr for BrokerEndpoint {
    type Err = String;

    fn from_str(text: &str) -> std::result::Result<Self, String> {
        if let Some((host, port)) = text.rsplit_once(':')
            && let Ok(port) = port.parse()
            && !host.is_empty()
        {
            return Ok(Self::new(host, port));
        }
        Err(format!("`{text}` is not host:port"))
    }
}
