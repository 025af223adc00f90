//! Maps the members of a Kafka service in a `DriverRequest` to node IDs, endpoints and clients.

use std::sync::Arc;
use std::time::Duration;

use sdtd_driver::{DriverRequest, ProbeAnswer};
use sdtd_model::event::Problem;
use sdtd_plan_model::InstanceView;

use crate::admin::KafkaClient;
use crate::wire::{BrokerEndpoint, BrokerError};

/// How long to wait until running brokers are registered.
pub(super) const REGISTRATION_TIMEOUT: Duration = Duration::from_secs(60);
/// The name of the brokers' port for clients.
pub(super) const CLIENT_PORT_NAME: &str = "client";
/// How many partitions are listed in one line.
pub(super) const MAX_LISTED_PARTITIONS: usize = 3;
/// How many partitions are listed in a message about possible data loss.
pub(super) const MAX_LISTED_AT_RISK: usize = 50;

/// Creates a client that has all brokers of the request's service as bootstrap servers.
#[must_use]
pub fn client_of_service(driver_request: DriverRequest<'_>) -> KafkaClient {
    client_of_brokers(driver_request, brokers_of(driver_request))
}

/// Returns the members of the request's service that are brokers.
pub(super) fn brokers_of(driver_request: DriverRequest<'_>) -> impl Iterator<Item = &InstanceView> {
    let all = driver_request
        .view
        .instances_of_service(driver_request.service);
    all.filter(|member| is_broker(member))
}

/// Whether an instance is a Kafka broker, that is, whether it has a client port.
pub(super) fn is_broker(member: &InstanceView) -> bool {
    member.port_for_probes(CLIENT_PORT_NAME).is_some()
}

/// Creates a client that has only the request's broker as a bootstrap server.
pub(super) fn client_of_member(driver_request: DriverRequest<'_>) -> KafkaClient {
    client_of_brokers(driver_request, driver_request.member.into_iter())
}

/// Creates a client with these brokers as bootstrap servers, and sdtd's certificate if it has one.
pub(super) fn client_of_brokers<'a>(
    driver_request: DriverRequest<'_>,
    brokers: impl Iterator<Item = &'a InstanceView>,
) -> KafkaClient {
    let bootstrap = brokers.filter_map(client_endpoint).collect();
    // If sdtd has no certificate, the dialer reports the cause.
    let identity = driver_request.credentials.identity().unwrap_or_default();
    KafkaClient::new(Arc::clone(driver_request.dialer), bootstrap).with_identity(identity.cloned())
}

/// Returns a broker's client endpoint; `None` if the instance is no broker.
pub(super) fn client_endpoint(member: &InstanceView) -> Option<BrokerEndpoint> {
    let port = member.port_for_probes(CLIENT_PORT_NAME)?;
    Some(BrokerEndpoint::new(&member.address, port))
}

/// Returns the node IDs of the service's brokers according to the request, without asking the
/// cluster.
pub(super) fn expected_broker_ids(driver_request: DriverRequest<'_>) -> Vec<i32> {
    node_ids(brokers_of(driver_request))
}

/// Returns the Kafka node IDs of these members, without those that have none.
pub(super) fn node_ids<'a>(members: impl Iterator<Item = &'a InstanceView>) -> Vec<i32> {
    members.filter_map(node_id).collect()
}

/// Returns the Kafka node ID of an instance; `None` if it has none.
pub(super) fn node_id(member: &InstanceView) -> Option<i32> {
    i32::try_from(member.number?).ok()
}

/// Returns the Kafka node ID of the request's member; `None` if it has none.
pub(super) fn member_id(driver_request: DriverRequest<'_>) -> Option<i32> {
    driver_request.member.and_then(node_id)
}

/// Returns the answer of a probe for a member without a node ID, which is `Broken`.
pub(super) fn missing_node_id() -> ProbeAnswer {
    ProbeAnswer::Broken("it has no node id".to_owned())
}

impl From<BrokerError> for Problem {
    fn from(error: BrokerError) -> Self {
        Self::new(error.code(), error.to_string())
    }
}
