//! Raises the feature levels of a KRaft cluster (KIP-584, KIP-778).
//!
//! Feature levels pin the protocol and format versions that the cluster uses, even if its binaries
//! support newer ones. No level is ever lowered.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use futures_util::future::join_all;
use kafka_protocol::messages::controller_registration_request::Feature;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::{
    ApiVersionsRequest, ApiVersionsResponse, ControllerRegistrationRequest, DescribeClusterRequest,
    UpdateFeaturesRequest, UpdateFeaturesResponse,
};
use kafka_protocol::protocol::StrBytes;
use tracing::debug;

use sdtd_driver::{DriverRequest, FeatureUpgrade};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan_model::{InstanceView, ResourceChange, ServiceChange};

use super::controllers::{self, controller_endpoint};
use super::voters;
use crate::admin::{ControllerQuorum, KafkaClient};
use crate::driver::KafkaDriver;
use crate::members::{
    brokers_of, client_endpoint, client_of_service, expected_broker_ids, node_id, node_ids,
};
use crate::resource_change::resource_change;
use crate::wire::{
    BrokerEndpoint, BrokerError, BrokerRefusal, Result, check_error_code, check_refusals,
    to_str_bytes,
};

/// The help text if the cluster rejects new feature levels.
pub const UPGRADE_BLOCKED_HELP: &str = "all registered brokers and controllers must run the new version; remove a broker that is gone for good with `kafka-cluster.sh unregister --id N` on a host";
/// The feature that enables a dynamic quorum. It is raised in a separate request, after the others.
const KRAFT_VERSION_FEATURE: &str = "kraft.version";
/// The `UpdateFeatures` upgrade type for raising a feature.
const FEATURE_UPGRADE_TYPE: i8 = 1;
/// After how many milliseconds without a fetch an observer counts as stopped.
const OBSERVER_TIMEOUT_MS: i64 = 60_000;
/// The `DescribeCluster` endpoint type that lists brokers rather than controllers.
const BROKER_ENDPOINT_TYPE: i8 = 1;

#[async_trait]
impl FeatureUpgrade for KafkaDriver {
    async fn plan_feature_raise(
        &self,
        request: DriverRequest<'_>,
        levels: &str,
    ) -> std::result::Result<Vec<ResourceChange>, Problem> {
        plan_raise(request, levels).await
    }
}

/// Levels of Kafka features, such as `metadata.version`, by name.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
struct FeatureLevels(BTreeMap<String, i16>);

impl FeatureLevels {
    /// Parses levels written as `NAME=LEVEL`, separated by commas; `None` if the text is invalid.
    fn parse(text: &str) -> Option<Self> {
        let mut levels = BTreeMap::new();
        for pair in text.split(',') {
            let (name, level) = pair.trim().split_once('=')?;
            levels.insert(name.to_owned(), level.parse().ok()?);
        }
        Some(Self(levels))
    }

    /// Returns the level of a feature, which is 0 if it is missing.
    fn level_of(&self, name: &str) -> i16 {
        self.0.get(name).copied().unwrap_or_default()
    }

    /// Returns those levels that are higher than in `now`.
    fn higher_than(&self, now: &Self) -> Self {
        let mut above = self.0.clone();
        above.retain(|name, to| *to > now.level_of(name));
        Self(above)
    }
}

/// The cluster's finalized feature levels, and the highest levels that one node supports.
#[derive(Debug, Clone, Default)]
struct ClusterFeatures {
    finalized: FeatureLevels,
    supported: FeatureLevels,
}

impl From<ApiVersionsResponse> for ClusterFeatures {
    fn from(response: ApiVersionsResponse) -> Self {
        let finalized = response.finalized_features.iter();
        let supported = response.supported_features.iter();
        Self {
            finalized: FeatureLevels(
                finalized
                    .map(|f| (f.name.to_string(), f.max_version_level))
                    .collect(),
            ),
            supported: FeatureLevels(
                supported
                    .map(|f| (f.name.to_string(), f.max_version))
                    .collect(),
            ),
        }
    }
}

fn versions_request() -> ApiVersionsRequest {
    ApiVersionsRequest::default()
        .with_client_software_name(StrBytes::from_static_str("sdtd"))
        .with_client_software_version(StrBytes::from_static_str(env!("CARGO_PKG_VERSION")))
}

/// Lists the changes that raise features to `to`. Fails with a list of all nodes that are not in
/// the inventory, do not respond, or are too old.
async fn plan_raise(
    driver_request: DriverRequest<'_>,
    to: &str,
) -> std::result::Result<Vec<ResourceChange>, Problem> {
    let wanted = FeatureLevels::parse(to).ok_or_else(|| {
        Problem::new(
            ErrorCode::CatalogInvalid,
            format!("`{to}` has no feature levels"),
        )
    })?;

    let client = client_of_service(driver_request);
    let now = ClusterFeatures::from(client.send_to_any(&versions_request()).await?).finalized;
    let above = wanted.higher_than(&now);
    if above.0.is_empty() {
        return Ok(Vec::new());
    }

    let mut behind = nodes_that_lack_levels(&client, driver_request, &above).await;
    behind.extend(unknown_brokers(&client, driver_request).await);
    if behind.is_empty() {
        behind.extend(controller_refusal(&client, driver_request, &above).await);
    }
    if !behind.is_empty() {
        let cause = format!(
            "{} can't be finalized: {}",
            driver_request.service,
            behind.join("; ")
        );
        return Err(Problem::new(ErrorCode::FinalizeRefused, cause).with_help(UPGRADE_BLOCKED_HELP));
    }

    let (voters, others): (BTreeMap<_, _>, BTreeMap<_, _>) = above
        .0
        .into_iter()
        .partition(|(name, _)| name == KRAFT_VERSION_FEATURE);
    Ok([others, voters]
        .into_iter()
        .filter(|part| !part.is_empty())
        .map(|part| raise_change(driver_request, &now, FeatureLevels(part)))
        .collect())
}

fn raise_change(
    driver_request: DriverRequest<'_>,
    now: &FeatureLevels,
    to: FeatureLevels,
) -> ResourceChange {
    let levels: Vec<String> =
        to.0.iter()
            .map(|(name, to)| format!("{name} {} -> {to}", now.level_of(name)))
            .collect();
    let text = format!("raise {}", levels.join(", "));
    resource_change(driver_request, text, ServiceChange::FeatureLevels(to.0))
}

async fn nodes_that_lack_levels(
    client: &KafkaClient,
    driver_request: DriverRequest<'_>,
    wanted: &FeatureLevels,
) -> Vec<String> {
    let mut brokers = Vec::new();
    for member in brokers_of(driver_request) {
        if let Some(endpoint) = client_endpoint(member) {
            brokers.push(check_node(client, "broker", member, endpoint, wanted));
        }
    }
    let mut answers = join_all(brokers).await;

    let mut controllers = Vec::new();
    for member in controllers::controllers_of(driver_request) {
        let endpoint = controller_endpoint(member);
        controllers.push(check_node(client, "controller", member, endpoint, wanted));
    }
    answers.extend(join_all(controllers).await);

    answers.into_iter().flatten().collect()
}

/// Describes a node that does not respond or lacks one of the levels; `None` if it supports all.
async fn check_node(
    client: &KafkaClient,
    role: &str,
    member: &InstanceView,
    endpoint: BrokerEndpoint,
    wanted: &FeatureLevels,
) -> Option<String> {
    let who = format!("{role} {}", member.number.unwrap_or_default());
    match client
        .send_to_endpoint(&endpoint, &versions_request(), i16::MAX)
        .await
    {
        Ok(response) => {
            describe_unsupported(&ClusterFeatures::from(response).supported, wanted, &who)
        }
        Err(error) => Some(format!("{who} does not answer: {error}")),
    }
}

fn describe_unsupported(
    supported: &FeatureLevels,
    wanted: &FeatureLevels,
    who: &str,
) -> Option<String> {
    let above = wanted.higher_than(supported);
    let (name, to) = above.0.first_key_value()?;
    let max = supported.level_of(name);
    Some(format!("{who} supports {name} only up to {max}, not {to}"))
}

/// Describes registered brokers, alive or dead, that are not in the inventory; empty if the request
/// fails. Kafka versions that do not list fenced brokers leave this check to the controllers, which
/// reject the new levels.
async fn unknown_brokers(client: &KafkaClient, driver_request: DriverRequest<'_>) -> Vec<String> {
    let request = DescribeClusterRequest::default()
        .with_endpoint_type(BROKER_ENDPOINT_TYPE)
        .with_include_fenced_brokers(true);
    let response = match client.send_to_any(&request).await {
        Ok(response) => response,
        Err(error) => {
            debug!(%error, "could not list the registered brokers");
            return Vec::new();
        }
    };

    let expected_ids = expected_broker_ids(driver_request);
    response
        .brokers
        .iter()
        .filter(|broker| !expected_ids.contains(&broker.broker_id.0))
        .map(|broker| {
            let how = if broker.is_fenced { ", dead" } else { "" };
            format!(
                "broker {} ({}:{}{how}) is registered but not in the inventory",
                broker.broker_id.0, broker.host, broker.port
            )
        })
        .collect()
}

/// Raises features to these levels, and waits until all brokers know them.
///
/// # Errors
/// The controllers' refusal, or [`BrokerError::NotYet`] if the brokers do not learn the levels in
/// time.
pub async fn apply_levels(
    driver_request: DriverRequest<'_>,
    levels: &BTreeMap<String, i16>,
) -> Result<()> {
    let levels = FeatureLevels(levels.clone());
    let client = client_of_service(driver_request);
    let now = ClusterFeatures::from(client.send_to_any(&versions_request()).await?).finalized;
    let above = levels.higher_than(&now);
    if above.0.is_empty() {
        return Ok(());
    }

    // A controller that is gone for good prevents the change until it is registered with the new
    // features. A refusal names only one controller.
    let request = update_request(&client, &above);
    let mut reregistered = BTreeSet::new();
    while let Err(error) = send_update(&client, &request).await {
        let quorum = controllers::describe_quorum(driver_request).await?;
        let departed = refused_for_controller(&error.to_string())
            .filter(|id| is_departed_controller(driver_request, &quorum, *id));
        match departed {
            Some(id) if reregistered.insert(id) => {
                debug!(controller = id, %error, "registering a departed controller again");
                reregister_departed_controller(driver_request, &quorum, id).await?
            }
            _ => return Err(error),
        }
    }

    // The brokers learn the new levels from the metadata log.
    let describe_timeout = || "some brokers do not know the new feature levels yet".to_owned();
    let ids = expected_broker_ids(driver_request);
    client
        .poll_until_found(client.timeout() * 3, describe_timeout, || async {
            for id in &ids {
                let response = client.send_to_broker(*id, &versions_request()).await?;
                let known = ClusterFeatures::from(response).finalized;
                if !levels.higher_than(&known).0.is_empty() {
                    return Ok(None);
                }
            }
            Ok(Some(()))
        })
        .await
}

fn update_request(client: &KafkaClient, levels: &FeatureLevels) -> UpdateFeaturesRequest {
    let updates = levels.0.iter().map(|(name, to)| {
        FeatureUpdateKey::default()
            .with_feature(to_str_bytes(name))
            .with_max_version_level(*to)
            .with_upgrade_type(FEATURE_UPGRADE_TYPE)
    });
    UpdateFeaturesRequest::default()
        .with_timeout_ms(client.change_timeout_ms())
        .with_feature_updates(updates.collect())
}

/// Returns why the controllers refuse the levels in a dry run, which leaves out `kraft.version`.
///
/// A rejection that names a departed controller is ignored, since [`apply_levels`] works around it.
/// So is any rejection while the state of the quorum is unavailable.
async fn controller_refusal(
    client: &KafkaClient,
    driver_request: DriverRequest<'_>,
    levels: &FeatureLevels,
) -> Option<String> {
    let mut remaining = levels.clone();
    remaining.0.remove(KRAFT_VERSION_FEATURE);
    if remaining.0.is_empty() {
        return None;
    }

    let request = update_request(client, &remaining).with_validate_only(true);
    let refused = send_update(client, &request).await.err()?.to_string();

    let quorum = controllers::describe_quorum(driver_request)
        .await
        .inspect_err(|error| debug!(%error, "could not judge a refusal of feature levels"))
        .ok()?;
    let gone = refused_for_controller(&refused)
        .is_some_and(|id| is_departed_controller(driver_request, &quorum, id));
    (!gone).then_some(refused)
}

async fn send_update(client: &KafkaClient, request: &UpdateFeaturesRequest) -> Result<()> {
    let check_response = |response: UpdateFeaturesResponse| {
        let message = response.error_message.as_deref();
        check_error_code("the features", response.error_code, message)?;
        check_refusals(response.results.iter().map(|result| {
            let message = result.error_message.as_deref();
            BrokerRefusal::from_code(result.feature.to_string(), result.error_code, message)
        }))
    };
    client
        .send_to_controller(request, i16::MAX, check_response)
        .await
}

/// Returns the ID of the controller that a refusal names as not supporting a feature; `None` if it
/// names none.
fn refused_for_controller(refusal: &str) -> Option<i32> {
    let (_, rest) = refusal.split_once("Controller ")?;
    let (id, rest) = rest.split_once(' ')?;
    rest.starts_with("does not support")
        .then(|| id.parse().ok())
        .flatten()
}

/// Whether a controller is gone for good: it is no instance of the service, is no voter, and has
/// not fetched for a minute.
fn is_departed_controller(
    driver_request: DriverRequest<'_>,
    quorum: &ControllerQuorum,
    id: i32,
) -> bool {
    let all = driver_request
        .view
        .members
        .iter()
        .chain(&driver_request.view.leaving)
        .filter(|member| &member.id.service == driver_request.service);

    // The leader's timestamp serves as the current time. A stopped node stays listed as an observer
    // for some minutes.
    let now = quorum.leader.and_then(|leader| quorum.voter(leader));
    let now = now.map_or(i64::MAX, |leader| leader.last_caught_up);
    let mut observers = quorum.observers.iter();
    let is_fetching = observers
        .any(|observer| observer.id == id && now - observer.last_fetch < OBSERVER_TIMEOUT_MS);
    !node_ids(all).contains(&id) && quorum.voter(id).is_none() && !is_fetching
}

/// Registers a controller that is gone for good as supporting the current features, so that it
/// blocks no upgrade. The other controllers keep its last registration, and can't remove it
/// (KIP-1312 adds that).
async fn reregister_departed_controller(
    driver_request: DriverRequest<'_>,
    quorum: &ControllerQuorum,
    id: i32,
) -> Result<()> {
    let active = controllers::controllers_of(driver_request)
        .find(|member| node_id(member) == quorum.leader)
        .ok_or(BrokerError::NoLeader)?;
    let at = controller_endpoint(active);
    let metadata = client_of_service(driver_request)
        .send_to_endpoint(&at, &versions_request(), i16::MAX)
        .await?;

    let features = metadata.supported_features.iter().map(|known| {
        Feature::default()
            .with_name(known.name.clone())
            .with_min_supported_version(known.min_version)
            .with_max_supported_version(known.max_version)
    });
    let request = ControllerRegistrationRequest::default()
        .with_controller_id(id)
        .with_incarnation_id(uuid::Uuid::new_v4())
        .with_features(features.collect());
    let response = voters::send_to_active_controller(driver_request, quorum, &request).await?;
    let what = format!("the registration of controller {id}, which is gone");
    check_error_code(what, response.error_code, response.error_message.as_deref())
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use sdtd_model::dialer::Dialer;

    use super::*;
    use crate::tests::driver::{call, service, view};

    fn levels(text: &str) -> FeatureLevels {
        FeatureLevels::parse(text).expect("levels")
    }

    #[test]
    fn levels_are_raised_where_they_are_lower() {
        let wanted = levels("metadata.version=27, group.version=1");
        assert_eq!(wanted.higher_than(&FeatureLevels::default()), wanted);
        assert_eq!(
            wanted.higher_than(&levels("metadata.version=27")),
            levels("group.version=1")
        );
        let newer = levels("metadata.version=29,group.version=1");
        assert_eq!(wanted.higher_than(&newer), FeatureLevels::default());
        assert_eq!(FeatureLevels::parse("metadata.version"), None);
        assert_eq!(FeatureLevels::parse("a=b"), None);
    }

    #[test]
    fn controller_id_is_parsed_from_rejection() {
        let named = "Invalid update version 1 for feature group.version. Controller 3002 does not support this feature.";
        assert_eq!(refused_for_controller(named), Some(3002));
        let range = "Controller 3002 does not support versions above 21";
        assert_eq!(refused_for_controller(range), Some(3002));
        assert_eq!(
            refused_for_controller("Broker 2 does not support this feature."),
            None
        );
        assert_eq!(
            refused_for_controller("Controller 3002 has not registered"),
            None
        );
    }

    #[test]
    fn an_instance_of_another_service_does_not_count_as_the_controller() {
        let (mut view, service) = (view(), service());
        let mut other = view.members[0].clone();
        other.id.service = "mill".parse().unwrap();
        other.number = Some(2);
        view.members.push(other);
        let dialer: Arc<dyn Dialer> = Arc::new(crate::direct_access::DirectDialer);
        let request = call(&view, &service, &dialer);
        let quorum = ControllerQuorum {
            leader: None,
            epoch: 0,
            high_watermark: 0,
            voters: Vec::new(),
            observers: Vec::new(),
            endpoints: BTreeMap::new(),
        };
        assert!(!is_departed_controller(request, &quorum, 1));
        assert!(is_departed_controller(request, &quorum, 2));
    }

    #[test]
    fn node_with_unsupported_level_is_reported() {
        let wanted = levels("metadata.version=27");
        let problem = describe_unsupported(&levels("metadata.version=21"), &wanted, "broker 3");
        let why = "broker 3 supports metadata.version only up to 21, not 27";
        assert_eq!(problem.as_deref(), Some(why));
        assert_eq!(
            describe_unsupported(&levels("metadata.version=28"), &wanted, "broker 3"),
            None
        );
    }
}
