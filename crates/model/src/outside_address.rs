//! The address by which clients outside the cluster's network reach a host.

use std::fmt;

use serde::{Deserialize, Serialize};

/// The address at which clients outside the cluster's network reach a host.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct OutsideAddress {
    /// A name or an IPv4 address.
    pub address: String,
    /// The port for the host's first instance; `None` for the port that the service listens on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub port: Option<u16>,
}

impl OutsideAddress {
    /// Returns the outside `address:port` of a host's nth instance, counted from 1.
    ///
    /// Instances use consecutive ports from [`Self::port`], or `listen_port` if that is not set.
    #[must_use]
    pub fn endpoint_of_instance(&self, listen_port: u16, nth: u16) -> String {
        let given = self.port.map(|first| first.saturating_add(nth.max(1) - 1));
        format!("{}:{}", self.address, given.unwrap_or(listen_port))
    }
}

impl fmt::Display for OutsideAddress {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.port {
            Some(port) => write!(f, "{}:{port}", self.address),
            None => f.write_str(&self.address),
        }
    }
}
