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
    /// See `topics/mod.rs`.
    fn topics(&self) -> Option<&dyn Topics> {
        Some(self)
    }

    /// See `messaging/mod.rs`.
    fn messaging(&self) -> Option<&dyn Messaging> {
        Some(self)
    }

    /// See `users/mod.rs`.
    fn users(&self) -> Option<&dyn Users> {
        Some(self)
    }

    /// See `replicas/reassignment/mod.rs`.
    fn replica_placement(&self) -> Option<&dyn ReplicaPlacement> {
        Some(self)
    }

    /// See `replicas/unclean_election.rs`.
    fn unclean_elections(&self) -> Option<&dyn UncleanElections> {
        Some(self)
    }

    /// See `kraft/voters.rs`.
    fn voters(&self) -> Option<&dyn Voters> {
        Some(self)
    }

    /// See `dynamic_config/mod.rs`.
    fn dynamic_configuration(&self) -> Option<&dyn DynamicConfiguration> {
        Some(self)
    }

    /// See `kraft/features.rs`.
    fn feature_upgrade(&self) -> Option<&dyn FeatureUpgrade> {
        Some(self)
    }

    /// See `cluster_id.rs`.
    fn value_discovery(&self) -> Option<&dyn ValueDiscovery> {
        Some(self)
    }

    /// See `replicas/outage.rs`.
    fn restart_impact(&self) -> Option<&dyn RestartImpact> {
        Some(self)
    }

    /// See `client_proxy.rs`.
    fn client_proxy(&self) -> Option<&dyn ClientProxy> {
        Some(self)
    }

    /// See `drill/load_test.rs`.
    fn load_test(&self) -> Option<&dyn LoadTest> {
        Some(self)
    }
}
