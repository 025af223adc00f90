//! Kafka's wire protocol: connections, requests, and errors.
//!
//! Nothing here chooses the broker for a request. Connections are opened by a `Dialer`, so they
//! work through SSH tunnels and with TLS. Each request is sent in the highest version that both
//! sides support.

mod connection;
mod endpoint;
mod error;
mod pool;
mod request;
pub(crate) mod response_body;

pub use connection::BrokerConnection;
#[cfg(test)]
pub(crate) use connection::read_frame;
pub use endpoint::BrokerEndpoint;
pub use error::{BrokerError, BrokerRefusal, Result};
pub(crate) use error::{check_error_code, check_refusals};
pub use pool::ConnectionPool;
pub use request::{KafkaRequest, to_str_bytes, topic_name};
