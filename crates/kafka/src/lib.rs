//! sdtd's driver for Kafka. It speaks the wire protocol of versions 2.7 to 4, with ZooKeeper or
//! with KRaft.
//!
//! The engine knows only [`KafkaDriver`], through the traits of `sdtd-driver`:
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
//! | `admin` | [`KafkaClient`]: routing to brokers, and one method for each request |
//! | `kraft` | the controllers: their health, the voter set, feature levels |
//! | `health` | the gates before and after the restart of a broker |
//! | `replicas` | replica assignment, reassignment, leader elections |
//! | `topics` | reconciling topics with the inventory |
//! | `dynamic_config` | dynamic broker configs |
//! | `users` | SCRAM credentials and ACLs |
//! | `messaging` | a producer, a consumer, consumer groups |
//! | `verify` | a message written to each broker and read back |
//! | `drill` | a load, and the proof that it lost nothing |
//!
//! `members.rs` turns the engine's view of the cluster into node IDs, addresses and clients for all
//! these folders. Every change is idempotent. Nothing here restarts a broker, or decides to.
//!
//! All exports but the driver are for tests and benchmarks.

mod admin;
mod change_executor;
mod client_proxy;
mod cluster_id;
mod direct_access;
mod drill;
mod driver;
mod dynamic_config;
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
pub use driver::KafkaDriver;
pub use dynamic_config::{BrokerSetting, DynamicConfigDecision, SettingAlteration, decide_changes};
pub use replicas::assignment;
pub use wire::{BrokerEndpoint, BrokerError, BrokerRefusal};

#[cfg(test)]
mod tests;
