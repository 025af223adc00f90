//! Everything that sdtd's Kafka driver can do. Each capability is implemented in the file that its line names.

use sdtd_driver::drill::LoadTest;
use sdtd_driver::messaging::Messaging;
use sdtd_driver::{
    DynamicConfiguration, FeatureUpgrade, ReplicaPlacement, RestartImpact, ServiceDriver, Topics,
    UncleanElections, Users, ValueDiscovery, Voters,
};

/// The stateless Kafka driver: it probes health, and manages topics, users, replicas, voters, settings and messages.
/// It answers probes in `health_probe.rs` and makes changes in `change_executor.rs`.
#[derive(Debug, Clone, Copy, Default)]
pub struct KafkaDriver;

impl ServiceDriver for KafkaDriver {
    /// Returns the capability to list, compare and delete topics: see `topics/mod.rs`.
    fn topics(&self) -> Option<&dyn Topics> {
        Some(self)
    }

    /// Returns the capability to write and read messages and to manage groups: see `messaging/mod.rs`.
    fn messaging(&self) -> Option<&dyn Messaging> {
        Some(self)
    }

    /// Returns the capability to manage logins and their permissions: see `users/mod.rs`.
    fn users(&self) -> Option<&dyn Users> {
        Some(self)
    }

    /// Returns the capability to plan replica moves: see `reassignment/mod.rs`.
    fn replica_placement(&self) -> Option<&dyn ReplicaPlacement> {
        Some(self)
    }

    /// Returns the capability to elect leaders that may lack messages: see `unclean_election.rs`.
    fn unclean_elections(&self) -> Option<&dyn UncleanElections> {
        Some(self)
    }

    /// Returns the capability to find out which controllers have a vote: see `voters.rs`.
    fn voters(&self) -> Option<&dyn Voters> {
        Some(self)
    }

    /// Returns the capability to compare settings of running brokers: see `dynamic_config/mod.rs`.
    fn dynamic_configuration(&self) -> Option<&dyn DynamicConfiguration> {
        Some(self)
    }

    /// Returns the capability to raise the cluster's feature levels: see `features.rs`.
    fn feature_upgrade(&self) -> Option<&dyn FeatureUpgrade> {
        Some(self)
    }

    /// Returns the capability to read the cluster ID: see `cluster_id.rs`.
    fn value_discovery(&self) -> Option<&dyn ValueDiscovery> {
        Some(self)
    }

    /// Returns the capability to find out what restarts make unavailable: see `outage.rs`.
    fn restart_impact(&self) -> Option<&dyn RestartImpact> {
        Some(self)
    }

    /// Returns the capability to test the cluster under load: see `drill/load_test.rs`.
    fn load_test(&self) -> Option<&dyn LoadTest> {
        Some(self)
    }
}
