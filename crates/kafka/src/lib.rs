//! sdtd's driver for Kafka. It speaks the wire protocol of versions 2.7 to 4, with ZooKeeper or
//! with KRaft.
//!
//! The engine knows only [`driver::KafkaDriver`], through the traits of `sdtd-driver`:
//!
//! ```text
//! a probe       ─▶ health_probe.rs    ─▶ yes, not yet, or broken
//! a capability  ─▶ see driver.rs      ─▶ changes, which become part of the plan
//! a change      ─▶ change_executor.rs ─▶ the folder that proposed it, which applies it
//! ```
//!
//! Each folder uses only those above it:
//!
//! | folder | contains |
//! |---|---|
//! | `wire` | connections and their pool, errors, the debug log of requests |
//! | `admin` | [`KafkaClient`]: which broker is asked, and one method for each request |
//! | `kraft` | the controllers: their health, their votes, feature levels |
//! | `health` | the gates before and after the restart of a broker |
//! | `replicas` | where replicas belong, moving them there, elections |
//! | `topics` | topics as the inventory wants them |
//! | `dynamic_config` | settings that change while a broker runs |
//! | `users` | logins and their permissions |
//! | `messaging` | a producer, a consumer, consumer groups |
//! | `verify` | a message written to each broker and read back |
//! | `drill` | a load, and the proof that it lost nothing |
//!
//! `members.rs` turns the engine's view of the cluster into node IDs, addresses and clients for all
//! of them. Every change is safe to apply twice. Nothing here restarts a broker, or decides to.
//!
//! All exports but the driver are for tests and benchmarks.

mod admin;
mod change_executor;
mod client_proxy;
mod cluster_id;
mod direct_access;
mod drill;
pub mod driver;
pub mod dynamic_config;
#[doc(hidden)]
pub mod fuzzing;
mod health;
mod health_probe;
mod kraft;
mod members;
mod messaging;
mod replicas;
mod resource_change;
mod topics;
mod users;
mod verify;
mod wire;

pub use admin::{
    BrokerMetadata, ClusterMetadata, ConfigEntry, ConfigResource, ConfigSource, KafkaClient,
    NewTopic, PartitionMetadata, TopicMetadata,
};
pub use replicas::assignment;
pub use wire::{BrokerEndpoint, BrokerError, BrokerRefusal};

#[cfg(test)]
mod tests;
