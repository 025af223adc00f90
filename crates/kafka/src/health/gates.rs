//! The health gates before a broker is stopped, and after it has started.
//!
//! The metadata alone are not enough: a broker that has just died is still listed in the ISR. So a
//! gate also sends a request to each broker that it relies on.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use futures_util::future::join_all;
use tracing::debug;

use sdtd_driver::{DriverRequest, ProbeAnswer};
use sdtd_model::text_for_people::{count_noun, join_first};

use super::partitions::{self, BrokerReadiness};
use crate::admin::{ClusterMetadata, ConfigResource, KafkaClient};
use crate::kraft::controllers;
use crate::members::{
    CLIENT_PORT_NAME, MAX_LISTED_AT_RISK, MAX_LISTED_PARTITIONS, brokers_of, client_of_brokers,
    client_of_member, expected_broker_ids, is_broker, member_id, missing_node_id, node_id,
    node_ids,
};
use crate::wire::{BrokerEndpoint, Result};

const MAX_LISTED_LEADERS: usize = 3;
/// Short, so that a dead controller does not use up the time of another broker's health probe.
const CONTROLLER_TIMEOUT: Duration = Duration::from_secs(1);

/// Probes whether all expected brokers respond, and every partition has a leader and a full ISR.
/// Each broker is contacted, since the last ISR member stays listed after it has died.
pub async fn probe_all_in_sync(
    client: &KafkaClient,
    driver_request: DriverRequest<'_>,
) -> Result<ProbeAnswer> {
    let metadata = client.fetch_metadata().await?;
    if let Some(missing) = describe_missing_brokers(&metadata, driver_request) {
        return Ok(ProbeAnswer::NotYet(missing));
    }

    let blocked = partitions::stop_blockers(&metadata, member_id(driver_request).unwrap_or(-1));
    if let Some(why) = describe_out_of_sync(&blocked) {
        return Ok(ProbeAnswer::NotYet(why));
    }

    if let Some(why) = first_unresponsive_broker(client, expected_broker_ids(driver_request)).await
    {
        return Ok(ProbeAnswer::NotYet(why));
    }

    Ok(ProbeAnswer::Yes(Some(format!(
        "{} partitions in sync",
        metadata.partitions().count()
    ))))
}

fn describe_out_of_sync(blocked: &[partitions::StopBlocker]) -> Option<String> {
    list_blockers(blocked).map(|named| format!("not in sync: {named}"))
}

fn list_blockers(blocked: &[partitions::StopBlocker]) -> Option<String> {
    let names = blocked.iter().map(ToString::to_string);
    (!blocked.is_empty()).then(|| join_first(names, MAX_LISTED_PARTITIONS, "; "))
}

async fn first_unresponsive_broker(
    client: &KafkaClient,
    ids: impl IntoIterator<Item = i32>,
) -> Option<String> {
    let checks = ids.into_iter().map(async |id| {
        let error = client.fetch_metadata_from(id, Some(&[])).await.err()?;
        Some(format!("broker {id} does not answer: {error}"))
    });
    join_all(checks).await.into_iter().flatten().next()
}

/// Probes whether the broker responds, is registered, and advertises its current address or another
/// address that reaches it.
pub async fn probe_serves_clients(driver_request: DriverRequest<'_>) -> Result<ProbeAnswer> {
    let (Some(id), Some(member)) = (member_id(driver_request), driver_request.member) else {
        return Ok(missing_node_id());
    };
    let metadata = client_of_member(driver_request)
        .fetch_metadata_of(&[])
        .await?;
    let Some(broker) = metadata.broker(id) else {
        return Ok(ProbeAnswer::NotYet("it is not registered".to_owned()));
    };

    let advertised = BrokerEndpoint::new(&broker.host, broker.port);
    let is_expected = member.address == broker.host
        && member.port_for_probes(CLIENT_PORT_NAME) == Some(broker.port);
    if is_expected || is_broker_at(driver_request, id, &advertised).await {
        return Ok(ProbeAnswer::Yes(None));
    }
    Ok(ProbeAnswer::NotYet(format!(
        "the other brokers still use its old address {advertised}"
    )))
}

/// Whether the broker with this ID listens at `endpoint`. Requests the broker's configs, which no
/// other broker can serve.
async fn is_broker_at(
    driver_request: DriverRequest<'_>,
    id: i32,
    endpoint: &BrokerEndpoint,
) -> bool {
    let client = KafkaClient::new(Arc::clone(driver_request.dialer), vec![endpoint.clone()]);
    client
        .describe_configs(&[ConfigResource::Broker(id)], &[])
        .await
        .inspect_err(|error| debug!(broker = id, %endpoint, %error, "it does not answer there"))
        .is_ok()
}

/// Probes whether partitions keep `min.insync.replicas` on live brokers if this broker and those
/// stopping with it stop. Partitions without a replica to spare do not block a broker that stops
/// alone.
pub async fn probe_min_isr(
    client: &KafkaClient,
    driver_request: DriverRequest<'_>,
) -> Result<ProbeAnswer> {
    let Some(id) = member_id(driver_request) else {
        return Ok(missing_node_id());
    };
    let companion_ids = node_ids(driver_request.companions.iter().copied());
    let metadata = client.fetch_metadata().await?;

    // The replicas of a broker that just died are still listed as in sync.
    let checks = metadata
        .brokers
        .iter()
        .map(|broker| broker.id)
        .filter(|broker| *broker != id && !companion_ids.contains(broker))
        .map(async |broker| {
            let response = client.fetch_metadata_from(broker, Some(&[])).await;
            response
                .inspect_err(|error| debug!(broker, %error, "a broker does not count as live"))
                .is_ok()
                .then_some(broker)
        });
    let live = join_all(checks).await.into_iter().flatten().collect();

    let min_isr = client.effective_min_isr(&metadata).await?;
    let short = partitions::partitions_below_min_isr_without(
        &metadata,
        &min_isr,
        id,
        &companion_ids,
        &live,
    );
    Ok(match list_blockers(&short) {
        Some(why) => ProbeAnswer::NotYet(format!(
            "too few replicas would be in sync without it: {why}"
        )),
        None => ProbeAnswer::Yes(None),
    })
}

/// Probes whether an unhealthy broker may stop: the partitions of which it is an in-sync follower
/// are healthy, and their other brokers respond.
pub async fn probe_stop_of_unhealthy_broker(
    client: &KafkaClient,
    driver_request: DriverRequest<'_>,
) -> Result<ProbeAnswer> {
    let Some(id) = member_id(driver_request) else {
        return Ok(missing_node_id());
    };
    let metadata = client.fetch_metadata().await?;

    let (blocked, counted_on) = partitions::stop_blockers_of_unhealthy_broker(&metadata, id);
    let why = match describe_out_of_sync(&blocked) {
        Some(why) => Some(why),
        None => first_unresponsive_broker(client, counted_on).await,
    };
    Ok(why.map_or(ProbeAnswer::Yes(None), ProbeAnswer::NotYet))
}

fn describe_missing_brokers(
    metadata: &ClusterMetadata,
    driver_request: DriverRequest<'_>,
) -> Option<String> {
    let gone: Vec<String> = expected_broker_ids(driver_request)
        .into_iter()
        .filter(|id| metadata.broker(*id).is_none())
        .map(|id| id.to_string())
        .collect();
    (!gone.is_empty()).then(|| format!("not registered: broker {}", gone.join(", ")))
}

/// Probes whether a member is in sync: as a broker, with all its replicas; as a controller, with
/// the active controller.
pub async fn probe_in_sync(driver_request: DriverRequest<'_>) -> Result<ProbeAnswer> {
    let Some(id) = member_id(driver_request) else {
        return Ok(missing_node_id());
    };

    if driver_request
        .member
        .is_some_and(controllers::is_controller)
    {
        let voter = controllers::controller_in_sync(driver_request).await?;
        if !voter.is_yes() || !driver_request.member.is_some_and(is_broker) {
            return Ok(voter);
        }
    }

    // Fetch the metadata from the broker itself, which also checks that it responds.
    let metadata = client_of_member(driver_request).fetch_metadata().await?;
    Ok(match partitions::broker_readiness(&metadata, id) {
        BrokerReadiness::Ready => ProbeAnswer::Yes(None),
        BrokerReadiness::Unregistered => ProbeAnswer::NotYet("it is not registered".to_owned()),
        BrokerReadiness::CatchingUp(behind) => {
            let hosts = brokers_of(driver_request)
                .filter_map(|broker| Some((node_id(broker)?, broker.id.host.as_str())))
                .collect();
            ProbeAnswer::NotYet(describe_backlog(&behind, &hosts))
        }
    })
}

/// Whether the controller holds a broker to be out of sync, whatever the broker says. With ZooKeeper
/// the controller pushes the metadata, so a broker that it can't reach keeps its old ones.
/// False if either does not respond.
pub async fn is_cut_off_from_controller(driver_request: DriverRequest<'_>) -> bool {
    if controllers::controllers_of(driver_request).next().is_some() {
        return false;
    }
    let disagree = async {
        let id = member_id(driver_request)?;
        let own_client = client_of_member(driver_request);
        let controller = own_client.fetch_metadata().await.ok()?.controller?;
        let brokers =
            brokers_of(driver_request).filter(|broker| node_id(broker) == Some(controller));
        let theirs = client_of_brokers(driver_request, brokers)
            .fetch_metadata()
            .await
            .ok()?;
        let readiness = partitions::broker_readiness(&theirs, id);
        Some(matches!(readiness, BrokerReadiness::CatchingUp(_)))
    };
    let outcome = tokio::time::timeout(CONTROLLER_TIMEOUT, disagree).await;
    outcome == Ok(Some(true))
}

/// Describes the partitions that a broker has not caught up with. Leaderless ones get their own
/// text: there is no leader to replicate from, so waiting does not help.
///
/// `hosts` has each broker's host by node ID. The leaders' hosts are named, since a stuck leader can
/// be the cause.
pub(crate) fn describe_backlog(
    behind: &[partitions::PartitionState],
    hosts: &BTreeMap<i32, &str>,
) -> String {
    let (led, leaderless): (Vec<_>, Vec<_>) = behind
        .iter()
        .partition(|state| state.partition.leader.is_some());
    match (led.first(), leaderless.first()) {
        (Some(first), _) => {
            let leaders: BTreeSet<i32> = led
                .iter()
                .filter_map(|state| state.partition.leader)
                .collect();
            let names = leaders.iter().map(|id| {
                hosts
                    .get(id)
                    .map_or_else(|| format!("broker {id}"), |host| host.to_string())
            });
            format!(
                "catching up with {} led by {}: {first}",
                count_noun(led.len(), "partition"),
                join_first(names, MAX_LISTED_LEADERS, ", ")
            )
        }
        (None, Some(first)) => format!(
            "it waits for a broker that is down and has the last messages of {}: {first}",
            count_noun(leaderless.len(), "partition")
        ),
        (None, None) => String::new(),
    }
}

/// Probes whether a broker or controller may start with an empty disk: other nodes have its data,
/// and it is in no ISR. Otherwise the empty node could be elected leader, and its followers would
/// truncate their logs.
pub async fn probe_can_reinitialize(
    client: &KafkaClient,
    driver_request: DriverRequest<'_>,
) -> Result<ProbeAnswer> {
    let Some(id) = member_id(driver_request) else {
        return Ok(missing_node_id());
    };

    if driver_request
        .member
        .is_some_and(controllers::is_controller)
    {
        let voter = controllers::can_reinitialize_controller(driver_request).await?;
        if !voter.is_yes() || !driver_request.member.is_some_and(is_broker) {
            return Ok(voter);
        }
    }

    // A loss can only be accepted where no other replica exists: another one would be truncated.
    let mut metadata = client.fetch_metadata().await?;
    for topic in &mut metadata.topics {
        if driver_request.view.accepted_losses.contains(&topic.name) {
            topic
                .partitions
                .retain(|partition| partition.replicas != [id]);
        }
    }

    let alone = partitions::partitions_only_in_sync_on(&metadata, id);
    if let Some(first) = alone.first() {
        return Ok(ProbeAnswer::Broken(format!(
            "no other live broker is in sync with {}: broker {id} may have had the only complete \
             replica, and starting it empty could lose data. `sdtd topics elect {} --unclean` \
             continues from what another replica has",
            list_partitions(&alone),
            first.topic
        )));
    }

    // A broker that just died is still listed as in sync, and could be elected when it comes back
    // empty.
    let mut listed = metadata.partitions().filter(|(_, p)| p.isr.contains(&id));
    Ok(match listed.next() {
        None => ProbeAnswer::Yes(None),
        Some((topic, p)) => ProbeAnswer::NotYet(format!(
            "broker {id} is still listed as in sync with {topic}-{}",
            p.index
        )),
    })
}

fn list_partitions(partitions: &[partitions::PartitionState]) -> String {
    let names = partitions
        .iter()
        .map(|state| format!("{}-{}", state.topic, state.partition.index));
    join_first(names, MAX_LISTED_AT_RISK, ", ")
}
