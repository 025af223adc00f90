//! Drivers by name, and what each can do.

use std::collections::BTreeMap;
use std::sync::Arc;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use crate::change_executor::ChangeExecutor;
use crate::drill::LoadTest;
use crate::dynamic_configuration::DynamicConfiguration;
use crate::feature_upgrade::FeatureUpgrade;
use crate::health_probe::HealthProbe;
use crate::messaging::Messaging;
use crate::replica_placement::ReplicaPlacement;
use crate::restart_impact::RestartImpact;
use crate::topics::Topics;
use crate::unclean_elections::UncleanElections;
use crate::users::Users;
use crate::value_discovery::ValueDiscovery;
use crate::voters::Voters;

/// A client for a service's own protocol. It answers probes, makes changes, and may have optional capabilities.
///
/// `None` means that the service has nothing of the kind, or that this program was built without it.
pub trait ServiceDriver: HealthProbe + ChangeExecutor {
    /// Returns the capability to list, compare and delete topics; `None` if the driver lacks it.
    fn topics(&self) -> Option<&dyn Topics> {
        None
    }

    /// Returns the capability to write and read messages and to manage groups; `None` if the driver lacks it.
    fn messaging(&self) -> Option<&dyn Messaging> {
        None
    }

    /// Returns the capability to manage logins and their permissions; `None` if the driver lacks it.
    fn users(&self) -> Option<&dyn Users> {
        None
    }

    /// Returns the capability to plan replica moves; `None` if the driver lacks it.
    fn replica_placement(&self) -> Option<&dyn ReplicaPlacement> {
        None
    }

    /// Returns the capability to elect leaders that may lack messages; `None` if the driver lacks it.
    fn unclean_elections(&self) -> Option<&dyn UncleanElections> {
        None
    }

    /// Returns the capability to find out which members have a vote; `None` if the driver lacks it.
    fn voters(&self) -> Option<&dyn Voters> {
        None
    }

    /// Returns the capability to compare settings of a running service; `None` if the driver lacks it.
    fn dynamic_configuration(&self) -> Option<&dyn DynamicConfiguration> {
        None
    }

    /// Returns the capability to raise a cluster's feature levels; `None` if the driver lacks it.
    fn feature_upgrade(&self) -> Option<&dyn FeatureUpgrade> {
        None
    }

    /// Returns the capability to read a fixed setting from a running service; `None` if the driver lacks it.
    fn value_discovery(&self) -> Option<&dyn ValueDiscovery> {
        None
    }

    /// Returns the capability to find out what restarts make unavailable; `None` if the driver lacks it.
    fn restart_impact(&self) -> Option<&dyn RestartImpact> {
        None
    }

    /// Returns the capability to test a service under load; `None` if the driver lacks it.
    fn load_test(&self) -> Option<&dyn LoadTest> {
        None
    }
}

impl dyn ServiceDriver {
    /// Returns the capability to manage logins and their permissions, or an error if the driver lacks it.
    ///
    /// # Errors
    /// When the driver lacks it.
    pub fn require_users(&self) -> Result<&dyn Users, Problem> {
        self.users().ok_or_else(|| unsupported_problem("users"))
    }

    /// Returns the capability to list, compare and delete topics, or an error if the driver lacks it.
    ///
    /// # Errors
    /// When the driver lacks it.
    pub fn require_topics(&self) -> Result<&dyn Topics, Problem> {
        self.topics().ok_or_else(|| unsupported_problem("topics"))
    }

    /// Returns the capability to write and read messages, or an error if the driver lacks it.
    ///
    /// # Errors
    /// When the driver lacks it.
    pub fn require_messaging(&self) -> Result<&dyn Messaging, Problem> {
        self.messaging()
            .ok_or_else(|| unsupported_problem("messages"))
    }

    /// Returns the capability to elect leaders that may lack messages, or an error if the driver lacks it.
    ///
    /// # Errors
    /// When the driver lacks it.
    pub fn require_unclean_elections(&self) -> Result<&dyn UncleanElections, Problem> {
        self.unclean_elections()
            .ok_or_else(|| unsupported_problem("unclean elections"))
    }

    /// Returns the capability to test a service under load, or an error if the driver lacks it.
    ///
    /// # Errors
    /// When the driver lacks it.
    pub fn require_load_test(&self) -> Result<&dyn LoadTest, Problem> {
        self.load_test()
            .ok_or_else(|| unsupported_problem("drills"))
    }
}

/// Returns the problem of a driver that lacks a capability.
fn unsupported_problem(capability: &str) -> Problem {
    let cause = format!("the driver of this service does not support {capability}");
    Problem::new(ErrorCode::ActionUnsupported, cause)
}

/// All service drivers, by the name that service descriptors use.
#[derive(Clone, Default)]
pub struct DriverRegistry(BTreeMap<String, Arc<dyn ServiceDriver>>);

impl DriverRegistry {
    /// Returns the registry with a driver added under a name.
    #[must_use]
    pub fn with(mut self, name: &str, driver: Arc<dyn ServiceDriver>) -> Self {
        self.0.insert(name.to_owned(), driver);
        self
    }

    /// Returns the driver with this name; `None` if there is none.
    #[must_use]
    pub fn get(&self, name: &str) -> Option<&Arc<dyn ServiceDriver>> {
        self.0.get(name)
    }
}
