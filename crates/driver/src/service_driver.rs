//! The driver trait with its optional capabilities, and the registry of drivers by name.

use std::collections::BTreeMap;
use std::sync::Arc;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

use crate::change_executor::ChangeExecutor;
use crate::client_proxy::ClientProxy;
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

/// A client for a service's own protocol. It runs probes, applies changes, and may have further
/// capabilities.
///
/// Each method returns one capability. `None` means that the service has nothing of the kind, or
/// that this program was built without it.
pub trait ServiceDriver: HealthProbe + ChangeExecutor {
    /// Lists, compares and deletes topics.
    fn topics(&self) -> Option<&dyn Topics> {
        None
    }

    /// Writes and reads messages, and manages consumer groups.
    fn messaging(&self) -> Option<&dyn Messaging> {
        None
    }

    /// Manages logins and their permissions.
    fn users(&self) -> Option<&dyn Users> {
        None
    }

    /// Plans moves of replicas.
    fn replica_placement(&self) -> Option<&dyn ReplicaPlacement> {
        None
    }

    /// Elects leaders that may lack messages.
    fn unclean_elections(&self) -> Option<&dyn UncleanElections> {
        None
    }

    /// Finds out which members have a vote.
    fn voters(&self) -> Option<&dyn Voters> {
        None
    }

    /// Compares the settings of a running service.
    fn dynamic_configuration(&self) -> Option<&dyn DynamicConfiguration> {
        None
    }

    /// Raises a cluster's feature levels.
    fn feature_upgrade(&self) -> Option<&dyn FeatureUpgrade> {
        None
    }

    /// Reads a fixed setting from a running service.
    fn value_discovery(&self) -> Option<&dyn ValueDiscovery> {
        None
    }

    /// Finds out what restarts make unavailable.
    fn restart_impact(&self) -> Option<&dyn RestartImpact> {
        None
    }

    /// Relays the connections of clients on the operator's machine.
    fn client_proxy(&self) -> Option<&dyn ClientProxy> {
        None
    }

    /// Tests the service under load.
    fn load_test(&self) -> Option<&dyn LoadTest> {
        None
    }
}

impl dyn ServiceDriver {
    /// Returns [`ServiceDriver::users`], or the problem `ActionUnsupported`.
    pub fn require_users(&self) -> Result<&dyn Users, Problem> {
        self.users().ok_or_else(|| unsupported_problem("users"))
    }

    /// Returns [`ServiceDriver::topics`], or the problem `ActionUnsupported`.
    pub fn require_topics(&self) -> Result<&dyn Topics, Problem> {
        self.topics().ok_or_else(|| unsupported_problem("topics"))
    }

    /// Returns [`ServiceDriver::messaging`], or the problem `ActionUnsupported`.
    pub fn require_messaging(&self) -> Result<&dyn Messaging, Problem> {
        self.messaging()
            .ok_or_else(|| unsupported_problem("messages"))
    }

    /// Returns [`ServiceDriver::unclean_elections`], or the problem `ActionUnsupported`.
    pub fn require_unclean_elections(&self) -> Result<&dyn UncleanElections, Problem> {
        self.unclean_elections()
            .ok_or_else(|| unsupported_problem("unclean elections"))
    }

    /// Returns [`ServiceDriver::load_test`], or the problem `ActionUnsupported`.
    pub fn require_load_test(&self) -> Result<&dyn LoadTest, Problem> {
        self.load_test()
            .ok_or_else(|| unsupported_problem("drills"))
    }
}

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
