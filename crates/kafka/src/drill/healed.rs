//! Checks that a cluster is healthy again: leaders, in-sync replicas, one controller, and no
//! leftovers.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tracing::debug;

use sdtd_driver::DriverRequest;

use crate::admin::{
    ClusterMetadata, ConfigResource, ConfigsByResource, KafkaClient, OngoingReassignment,
};
use crate::health::partitions;
use crate::kraft::controllers;
use crate::members::expected_broker_ids;
use crate::replicas::reassignment::{
    FOLLOWER_THROTTLED_REPLICAS, LEADER_THROTTLED_REPLICAS, THROTTLE_RATE_KEYS,
};
use crate::verify::message_probe;
use crate::wire::Result;
use sdtd_model::Deadline;

/// The interval between health checks.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// How many out-of-sync partitions are listed for each broker.
const MAX_LISTED_PARTITIONS: usize = 3;

/// The settings that throttle replication. They must only be set while replicas are being moved.
const THROTTLES: [&str; 5] = [
    THROTTLE_RATE_KEYS[0],
    THROTTLE_RATE_KEYS[1],
    "replica.alter.log.dirs.io.max.bytes.per.second",
    LEADER_THROTTLED_REPLICAS,
    FOLLOWER_THROTTLED_REPLICAS,
];

/// The cluster state that a health check evaluates.
#[derive(Debug, Clone, Default)]
pub struct ClusterSnapshot {
    /// The IDs of the brokers that should be registered.
    pub expected: Vec<i32>,
    /// The metadata that each broker has, by the broker's ID.
    pub views: BTreeMap<i32, ClusterMetadata>,
    /// The controllers that the brokers report: exactly one if they agree.
    pub controllers: BTreeSet<Option<i32>>,
    /// The problem with the KRaft controllers; `None` if they are in sync or there are none.
    pub quorum: Option<String>,
    /// The ongoing reassignments.
    pub moves: Vec<OngoingReassignment>,
    /// The settings of topics and brokers.
    pub configs: ConfigsByResource,
    /// When the snapshot was taken, in Unix seconds.
    pub now: u64,
}

/// Lists a snapshot's problems with brokers, partitions and controllers, ongoing moves, and
/// leftover throttles.
#[must_use]
pub fn find_cluster_problems(state: &ClusterSnapshot) -> Vec<String> {
    let mut problems = Vec::new();
    for id in &state.expected {
        match state.views.get(id) {
            None => problems.push(format!("broker {id} does not answer")),
            Some(view) => problems.extend(problems_seen_by(*id, view, &state.expected)),
        }
    }

    problems.extend(controller_disagreement(state));
    problems.extend(state.quorum.clone());
    for moving in &state.moves {
        problems.push(format!(
            "{}-{} is still being moved",
            moving.topic, moving.partition
        ));
    }
    problems.extend(find_leftovers(state));
    problems
}

/// Lists the problems that do not heal by themselves.
pub(super) fn find_leftovers(state: &ClusterSnapshot) -> Vec<String> {
    [
        leftover_throttles(&state.configs),
        leftover_probe_topics(state),
    ]
    .concat()
}

/// Lists the brokers missing in one broker's metadata, and sums up its unhealthy partitions in one
/// more line.
fn problems_seen_by(id: i32, view: &ClusterMetadata, expected: &[i32]) -> Vec<String> {
    let mut problems: Vec<String> = expected
        .iter()
        .filter(|other| view.broker(**other).is_none())
        .map(|other| format!("broker {id} reports that broker {other} is not registered"))
        .collect();

    let blocked = partitions::stop_blockers(view, id);
    if !blocked.is_empty() {
        let first: Vec<String> = blocked
            .iter()
            .take(MAX_LISTED_PARTITIONS)
            .map(ToString::to_string)
            .collect();
        problems.push(format!(
            "{} partitions are not in sync according to broker {id}: {}",
            blocked.len(),
            first.join("; ")
        ));
    }
    problems
}

/// Returns a problem if the brokers report different controllers, or none.
fn controller_disagreement(state: &ClusterSnapshot) -> Option<String> {
    let all: Vec<String> = state
        .controllers
        .iter()
        .map(|id| id.map_or_else(|| "none".to_owned(), |id| id.to_string()))
        .collect();
    let agree = state.controllers.len() == 1 && !state.controllers.contains(&None);
    (!agree).then(|| {
        format!(
            "the brokers do not agree on one controller: {}",
            all.join(", ")
        )
    })
}

/// Lists replication throttles that are set on topics or brokers, except those in the brokers'
/// files.
fn leftover_throttles(configs: &ConfigsByResource) -> Vec<String> {
    let mut problems = Vec::new();
    for (resource, entries) in configs {
        for entry in entries {
            let value = entry.value.as_deref().unwrap_or_default();
            let is_throttle = THROTTLES.contains(&entry.name.as_str());
            if is_throttle && entry.source.is_dynamic() && !value.is_empty() {
                problems.push(format!(
                    "a throttle was not removed: {resource}: {} = {value} ({})",
                    entry.name, entry.source
                ));
            }
        }
    }
    problems
}

/// Lists the temporary topics of message probes that are older than 20 minutes. A newer topic may
/// still be in use, or is deleted by the next probe.
fn leftover_probe_topics(state: &ClusterSnapshot) -> Vec<String> {
    let views = state.views.values();
    let names: BTreeSet<&str> = views
        .flat_map(|view| {
            message_probe::old_probe_topics(view, state.now, 2 * message_probe::LEFTOVER_AGE)
        })
        .collect();
    let left = names.into_iter();
    left.map(|name| format!("the probe topic {name} was not removed"))
        .collect()
}

/// Takes a snapshot of the cluster. A broker that does not respond is left out of `views`.
pub async fn take_snapshot(
    driver_request: DriverRequest<'_>,
    client: &KafkaClient,
) -> Result<ClusterSnapshot> {
    let metadata = client.fetch_metadata().await?;
    let mut state = ClusterSnapshot {
        expected: expected_broker_ids(driver_request),
        moves: client.list_reassignments().await?,
        now: sdtd_model::unix_time_seconds(),
        ..ClusterSnapshot::default()
    };
    for broker in &metadata.brokers {
        match client.fetch_metadata_from(broker.id, None).await {
            Ok(view) => _ = state.views.insert(broker.id, view),
            Err(error) => debug!(broker = broker.id, %error, "a broker does not answer"),
        }
    }

    if controllers::controllers_of(driver_request).next().is_some() {
        let leader = controllers::describe_quorum(driver_request).await?.leader;
        state.controllers.insert(leader);
        let quorum_health = controllers::all_controllers_in_sync(driver_request).await?;
        state.quorum = quorum_health.reason().map(str::to_owned);
    } else {
        state.controllers = state.views.values().map(|view| view.controller).collect();
    }

    let topics = metadata
        .topics
        .iter()
        .map(|t| ConfigResource::Topic(t.name.clone()));
    // Describe only the brokers that responded: the others are reported separately.
    let answering = state.views.keys().map(|id| ConfigResource::Broker(*id));
    let all: Vec<ConfigResource> = topics.chain(answering).collect();
    state.configs = client.describe_configs(&all, &[]).await?;
    Ok(state)
}

/// Waits until the cluster has no problems and returns how long that took. After `within`, returns
/// the problems.
pub async fn wait_until_healthy(
    driver_request: DriverRequest<'_>,
    client: &KafkaClient,
    within: Duration,
) -> std::result::Result<Duration, Vec<String>> {
    let deadline = Deadline::after(within);
    loop {
        let problems = match take_snapshot(driver_request, client).await {
            Ok(state) => find_cluster_problems(&state),
            Err(error) => vec![format!("the cluster does not answer: {error}")],
        };

        if problems.is_empty() {
            return Ok(deadline.elapsed());
        }
        if deadline.pause(POLL_INTERVAL).await.is_err() {
            return Err(problems
                .iter()
                .map(|why| format!("not healthy: {why}"))
                .collect());
        }
    }
}
