//! What an inventory says under `firewall:`.

use std::collections::BTreeMap;

use ipnet::IpNet;
use serde::{Deserialize, Serialize};

use sdtd_model::id::ServiceName;

/// The networks from which clients may connect. The cluster's own hosts always may, and so may
/// the machines that have run sdtd lately.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Firewall {
    /// The networks that may reach every service.
    pub all: Vec<IpNet>,
    /// The networks that may reach a particular service or app.
    pub by_service: BTreeMap<ServiceName, Vec<IpNet>>,
    /// Whether the inventory has no `firewall:`, so that nobody has decided who is refused.
    #[serde(skip)]
    pub is_default: bool,
}

impl Firewall {
    /// Returns the networks that may reach any of these services, sorted and without overlaps.
    #[must_use]
    pub fn clients_of<'a>(
        &self,
        services: impl IntoIterator<Item = &'a ServiceName>,
    ) -> Vec<IpNet> {
        let mut networks = self.all.clone();
        for service in services {
            networks.extend(self.by_service.get(service).into_iter().flatten());
        }
        IpNet::aggregate(&networks)
    }
}
