//! The capabilities of sdtd's Kafka driver. Each method's comment names the implementing file.

use sdtd_driver::drill::LoadTest;
use sdtd_driver::messaging::Messaging;
use sdtd_driver::{
    ClientProxy, DynamicConfiguration, FeatureUpgrade, ReplicaPlacement, RestartImpact,
    ServiceDriver, Topics, UncleanElections, Users, ValueDiscovery, Voters,
};

/// The driver for Kafka. It has no state: each request says which cluster it is for.
///
/// Probes are implemented in `health_probe.rs`, and changes in `change_executor.rs`.
#[derive(Debug, Clone, Copy, Default)]
pub struct KafkaDriver;

impl ServiceDriver for KafkaDriver {
    /// Lists, compares and deletes Kafka topics; see `topics/mod.rs`.
    fn topics(&self) -> Option<&dyn Topics> {
        Some(self)
    }

    /// Produces and consumes messages, and manages consumer groups; see `messaging/mod.rs`.
    fn messaging(&self) -> Option<&dyn Messaging> {
        Some(self)
    }

    /// Manages Kafka's users and their permissions; see `users/mod.rs`.
    fn users(&self) -> Option<&dyn Users> {
        Some(self)
    }

    /// Plans partition reassignments; see `replicas/reassignment/mod.rs`.
    fn replica_placement(&self) -> Option<&dyn ReplicaPlacement> {
        Some(self)
    }

    /// Elects out-of-sync replicas as leaders; see `replicas/unclean_election.rs`.
    fn unclean_elections(&self) -> Option<&dyn UncleanElections> {
        Some(self)
    }

    /// Finds out which controllers are voters of the quorum; see `kraft/voters.rs`.
    fn voters(&self) -> Option<&dyn Voters> {
        Some(self)
    }

    /// Compares the dynamic configs of running brokers; see `dynamic_config/mod.rs`.
    fn dynamic_configuration(&self) -> Option<&dyn DynamicConfiguration> {
        Some(self)
    }

    /// Raises the cluster's feature levels; see `kraft/features.rs`.
    fn feature_upgrade(&self) -> Option<&dyn FeatureUpgrade> {
        Some(self)
    }

    /// Reads the cluster ID from a running cluster; see `cluster_id.rs`.
    fn value_discovery(&self) -> Option<&dyn ValueDiscovery> {
        Some(self)
    }

    /// Finds out which partitions a restart makes unavailable; see `replicas/outage.rs`.
    fn restart_impact(&self) -> Option<&dyn RestartImpact> {
        Some(self)
    }

    /// Proxies Kafka clients that run on the operator's machine; see `client_proxy.rs`.
    fn client_proxy(&self) -> Option<&dyn ClientProxy> {
        Some(self)
    }

    /// Tests the cluster under load during drills; see `drill/load_test.rs`.
    fn load_test(&self) -> Option<&dyn LoadTest> {
        Some(self)
    }
}
