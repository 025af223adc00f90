//! The endpoints at which clients reach services through a load balancer.

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::LoadBalancedEndpoint;
use sdtd_model::id::RoleName;

use super::cluster::{Cluster, Service};

/// A port at which clients reach a service through the load balancer.
#[derive(Debug, Clone, Copy)]
pub struct PlacedEndpoint<'a> {
    /// The service that the endpoint belongs to.
    pub service: &'a Service,
    /// The role whose instances are behind the load balancer.
    pub role: &'a RoleName,
    /// The endpoint's name in the descriptor.
    pub name: &'a str,
    /// The endpoint's definition in the descriptor.
    pub spec: &'a LoadBalancedEndpoint,
}

impl PlacedEndpoint<'_> {
    /// Returns the port on which the load balancer listens: the inventory's or the default.
    #[must_use]
    pub fn listen_port(&self) -> u16 {
        let given = self.service.ports.get(self.name);
        given.copied().unwrap_or(self.spec.balancer_port)
    }

    /// Returns the port of the instances behind the load balancer: the inventory's, else the
    /// default, else `None`.
    #[must_use]
    pub fn backend_port(&self, catalog: &Catalog) -> Option<u16> {
        if let Some(given) = self.service.ports.get(&self.spec.port) {
            return Some(*given);
        }
        let descriptor = &catalog.service_folder(&self.service.name)?.descriptor;
        descriptor
            .roles
            .get(self.role)?
            .ports
            .get(&self.spec.port)
            .copied()
    }

    /// Returns the name `SERVICE-ENDPOINT`, which is unique in the cluster.
    #[must_use]
    pub fn title(&self) -> String {
        format!("{}-{}", self.service.name, self.name)
    }
}

impl Cluster {
    /// Lists all services' load-balanced endpoints whose port is open in the security phase, even
    /// without a balancer.
    #[must_use]
    pub fn balanced_endpoints<'a>(&'a self, catalog: &'a Catalog) -> Vec<PlacedEndpoint<'a>> {
        let mut all = Vec::new();
        for service in self.services.values() {
            let Some(folder) = catalog.service_folder(&service.name) else {
                continue;
            };
            for (role, role_spec) in folder.descriptor.roles_with(&service.settings) {
                let endpoints = role_spec.endpoints.iter().filter(|(_, spec)| {
                    role_spec.has_port_in(&spec.port, self.security.state.phase)
                });
                all.extend(endpoints.map(|(name, spec)| PlacedEndpoint {
                    service,
                    role,
                    name,
                    spec,
                }));
            }
        }
        all
    }
}
