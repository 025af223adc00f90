//! A thin client for the cluster's own wire protocol, and what is concluded from its answers.
//!
//! Everything that `sdtd` asks of a broker or tells it goes through here: metadata, topics, configuration,
//! elections, reassignments, and a message written and read back on every broker. Connections are opened
//! through [`Dialer`](sdtd_model::dialer::Dialer), so they work through SSH forwards, and brokers of 2.7, 3.9
//! (both modes) and 4.x are spoken to, each at the highest version both sides know.
//!
//! [`health`], [`assignment`], [`topics::compare_topics`] and the types of [`metadata`] are pure; the rest is requests,
//! one function each. Nothing decides to restart anything; moves are planned by [`assignment`] and made by
//! [`reassignment`].
//!
//! What the engine can ask for is listed in [`driver`], with the file that does it. Changes are proposed by these files
//! and come back to `change_executor.rs`, which hands each to the file that makes it.

mod admin;
pub mod assignment;
mod change_executor;
pub mod client;
mod cluster_id;
pub mod config;
pub mod connection;
mod controller_probes;
mod controller_requests;
pub mod direct_access;
pub mod drill;
pub mod driver;
pub mod dynamic_config;
mod endpoint;
pub mod error;
mod exchange;
mod features;
mod gates;
mod groups;
pub mod health;
mod health_probe;
pub mod log_dirs;
mod members;
pub mod message_probe;
mod messaging;
pub mod metadata;
mod outage;
mod outside_address;
mod pool;
pub mod quorum;
#[cfg(feature = "rdkafka")]
pub mod rdkafka_exchange;
pub mod reassign;
pub mod reassignment;
mod request;
mod resource_change;
mod round_trip;
pub mod topics;
mod unclean_election;
mod users;
mod voters;

pub use admin::NewTopic;
pub use client::KafkaClient;
pub use endpoint::BrokerEndpoint;
pub use error::{BrokerError, BrokerRefusal, Result};
pub use exchange::{MessageExchange, OutgoingMessage, OwnExchange};
pub use metadata::{BrokerMetadata, ClusterMetadata, PartitionMetadata, TopicMetadata};
#[cfg(test)]
mod tests;
