//! Raises the feature levels of a KRaft cluster (KIP-584, KIP-778).
//!
//! They fix the protocol and format versions that the cluster uses, even if its programs support
//! newer ones. No level is ever lowered.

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

/// The advice if the cluster refuses new feature levels.
pub const BLOCKED: &str = "all registered brokers and controllers must run the new version; remove a broker that is gone for good with `kafka-cluster.sh unregister --id N` on a host";
/// The feature that lets voters change. It is raised in a request of its own, after the others.
const VOTERS: &str = "kraft.version";
/// The protocol's number for raising a feature.
const UPGRADE: i8 = 1;
/// After how many milliseconds without a fetch an observer counts as stopped.
const STOPPED: i64 = 60_000;
/// The protocol's number for the endpoints of brokers, not of controllers.
const BROKERS: i8 = 1;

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

/// The feature levels that are in force in the cluster, and the highest that one node supports.
#[derive(Debug, Clone, Default)]
struct ClusterFeatures {
    finalized: FeatureLevels,
    supported: FeatureLevels,
}

impl From<ApiVersionsResponse> for ClusterFeatures {
    fn from(answer: ApiVersionsResponse) -> Self {
        let finalized = answer.finalized_features.iter();
        let supported = answer.supported_features.iter();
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

/// Lists the changes that raise features to `to`. Fails, and names all such nodes, if one is
/// unknown, silent or too old.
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
        return Err(Problem::new(ErrorCode::FinalizeRefused, cause).with_help(BLOCKED));
    }

    let (voters, others): (BTreeMap<_, _>, BTreeMap<_, _>) =
        above.0.into_iter().partition(|(name, _)| name == VOTERS);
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

/// Describes a node that does not answer or lacks one of the levels; `None` if it supports all.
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
        Ok(answer) => describe_unsupported(&ClusterFeatures::from(answer).supported, wanted, &who),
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
    let most = supported.level_of(name);
    Some(format!("{who} supports {name} only up to {most}, not {to}"))
}

/// Describes registered brokers, alive or dead, that are not in the inventory; none if the cluster
/// can't say. Versions that do not list dead brokers leave that to the controllers, which refuse
/// the new levels.
async fn unknown_brokers(client: &KafkaClient, driver_request: DriverRequest<'_>) -> Vec<String> {
    let request = DescribeClusterRequest::default()
        .with_endpoint_type(BROKERS)
        .with_include_fenced_brokers(true);
    let answer = match client.send_to_any(&request).await {
        Ok(answer) => answer,
        Err(error) => {
            debug!(%error, "could not list the registered brokers");
            return Vec::new();
        }
    };

    let expected_ids = expected_broker_ids(driver_request);
    answer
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

    // The brokers hear of it from the controllers' log.
    let describe_timeout = || "some brokers do not know the new feature levels yet".to_owned();
    let ids = expected_broker_ids(driver_request);
    client
        .poll_until_found(client.timeout() * 3, describe_timeout, || async {
            for id in &ids {
                let answer = client.send_to_broker(*id, &versions_request()).await?;
                let known = ClusterFeatures::from(answer).finalized;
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
            .with_upgrade_type(UPGRADE)
    });
    UpdateFeaturesRequest::default()
        .with_timeout_ms(client.change_timeout_ms())
        .with_feature_updates(updates.collect())
}

/// Returns why the controllers refuse the levels in a dry run, which leaves out `kraft.version`.
///
/// A refusal that blames a departed controller does not count, since [`apply_levels`] gets past it.
/// Nor does one that can't be judged without the state of the quorum.
async fn controller_refusal(
    client: &KafkaClient,
    driver_request: DriverRequest<'_>,
    levels: &FeatureLevels,
) -> Option<String> {
    let mut remaining = levels.clone();
    remaining.0.remove(VOTERS);
    if remaining.0.is_empty() {
        return None;
    }

    let asked = update_request(client, &remaining).with_validate_only(true);
    let refused = send_update(client, &asked).await.err()?.to_string();

    let quorum = controllers::describe_quorum(driver_request)
        .await
        .inspect_err(|error| debug!(%error, "could not judge a refusal of feature levels"))
        .ok()?;
    let gone = refused_for_controller(&refused)
        .is_some_and(|id| is_departed_controller(driver_request, &quorum, id));
    (!gone).then_some(refused)
}

async fn send_update(client: &KafkaClient, request: &UpdateFeaturesRequest) -> Result<()> {
    let check_answer = |answer: UpdateFeaturesResponse| {
        let message = answer.error_message.as_deref();
        check_error_code("the features", answer.error_code, message)?;
        check_refusals(answer.results.iter().map(|one| {
            let message = one.error_message.as_deref();
            BrokerRefusal::from_code(one.feature.to_string(), one.error_code, message)
        }))
    };
    client
        .send_to_controller(request, i16::MAX, check_answer)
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

/// Whether a controller is gone for good: no instance of the service, without a vote, and silent
/// for a minute.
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
    let mut readers = quorum.observers.iter();
    let reads = readers.any(|reader| reader.id == id && now - reader.last_fetch < STOPPED);

    !node_ids(all).contains(&id) && quorum.voter(id).is_none() && !reads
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
    let answer = voters::send_to_active_controller(driver_request, quorum, &request).await?;
    let what = format!("the registration of controller {id}, which is gone");
    check_error_code(what, answer.error_code, answer.error_message.as_deref())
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
    fn a_controller_that_is_named_in_a_refusal_is_found() {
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
    fn a_node_that_can_t_follow_is_named() {
        let wanted = levels("metadata.version=27");
        let told = describe_unsupported(&levels("metadata.version=21"), &wanted, "broker 3");
        let why = "broker 3 supports metadata.version only up to 21, not 27";
        assert_eq!(told.as_deref(), Some(why));
        assert_eq!(
            describe_unsupported(&levels("metadata.version=28"), &wanted, "broker 3"),
            None
        );
    }
}
