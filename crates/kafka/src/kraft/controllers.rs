//! Probes of KRaft controllers: which one leads, and which are in sync with the leader.

use std::sync::Arc;

use futures_util::future::join_all;

use sdtd_driver::{DriverRequest, ProbeAnswer};
use sdtd_plan_model::InstanceView;

use crate::admin::ControllerQuorum;
use crate::members::{client_of_brokers, member_id, missing_node_id, node_ids};
use crate::wire::{BrokerEndpoint, BrokerError, Result};

/// The name of the controllers' port.
pub const CONTROLLER_PORT_NAME: &str = "controller";
/// The lag in milliseconds up to which a voter counts as in sync. To allow for slow hosts, it is
/// twice `controller.quorum.fetch.timeout.ms`, after which a voter starts an election.
pub const MAX_VOTER_LAG_MS: i64 = 4000;

/// Returns the members of the request's service that are KRaft controllers.
pub fn controllers_of(driver_request: DriverRequest<'_>) -> impl Iterator<Item = &InstanceView> {
    let all = driver_request
        .view
        .instances_of_service(driver_request.service);
    all.filter(|member| is_controller(member))
}

/// Whether an instance is a KRaft controller, that is, whether it has a controller port.
pub fn is_controller(member: &InstanceView) -> bool {
    member.port_for_probes(CONTROLLER_PORT_NAME).is_some()
}

/// Returns a controller's endpoint. The port is 0 if the instance is no controller.
pub fn controller_endpoint(member: &InstanceView) -> BrokerEndpoint {
    let port = member
        .port_for_probes(CONTROLLER_PORT_NAME)
        .unwrap_or_default();
    BrokerEndpoint::new(&member.address, port)
}

/// Asks the controllers for the state of the quorum, unless the request's cache has it.
///
/// # Errors
/// [`BrokerError::NoLeader`] if all controllers reject the request, or the error of a controller
/// that does not respond.
pub async fn describe_quorum(driver_request: DriverRequest<'_>) -> Result<ControllerQuorum> {
    let Some(shared) = driver_request.shared else {
        return request_quorum(driver_request).await;
    };
    let name = format!("{} quorum", driver_request.service);
    let answer = shared.get_or_ask(&name, async {
        request_quorum(driver_request).await.map_err(Arc::new)
    });
    answer.await.map_err(BrokerError::Shared)
}

async fn request_quorum(driver_request: DriverRequest<'_>) -> Result<ControllerQuorum> {
    let client = client_of_brokers(driver_request, std::iter::empty());

    // A leaving controller may be the leader as long as it is a voter.
    let leaving = driver_request.view.leaving.iter();
    let leaving = leaving.filter(|m| &m.id.service == driver_request.service && is_controller(m));
    let endpoints: Vec<BrokerEndpoint> = controllers_of(driver_request)
        .chain(leaving)
        .filter(|member| driver_request.view.is_host_reachable(member))
        .map(controller_endpoint)
        .collect();
    let responses = join_all(endpoints.iter().map(|node| client.describe_quorum_at(node))).await;

    let mut led = Vec::new();
    let mut failures = Vec::new();
    for response in responses {
        match response {
            Ok(quorum) if quorum.leader.is_some() => led.push(quorum),
            Ok(_) => {}
            Err(error) => failures.push(error),
        }
    }

    // Take the highest epoch: a leader that was partitioned from the others briefly still reports
    // itself as the leader.
    if let Some(newest) = led.into_iter().max_by_key(|quorum| quorum.epoch) {
        return Ok(newest);
    }

    // Followers always reject the request, so only other errors explain why no leader responded.
    match failures
        .into_iter()
        .find(|e| !matches!(e, BrokerError::Refused(_)))
    {
        Some(error) => Err(error),
        None => Err(BrokerError::NoLeader),
    }
}

/// Probes whether every controller has a vote and is in sync with the leader.
pub async fn all_controllers_in_sync(driver_request: DriverRequest<'_>) -> Result<ProbeAnswer> {
    let quorum = describe_quorum(driver_request).await?;
    let lagging = describe_lagging(&quorum, node_ids(controllers_of(driver_request)));
    Ok(if lagging.is_empty() {
        ProbeAnswer::Yes(Some(format!("{} voters", quorum.voters.len())))
    } else {
        ProbeAnswer::NotYet(lagging.join("; "))
    })
}

/// Probes whether the request's controller has a vote and is in sync with the leader.
pub async fn controller_in_sync(driver_request: DriverRequest<'_>) -> Result<ProbeAnswer> {
    let Some(id) = member_id(driver_request) else {
        return Ok(missing_node_id());
    };
    let lagging = describe_lagging(&describe_quorum(driver_request).await?, vec![id]);
    Ok(match lagging.into_iter().next() {
        None => ProbeAnswer::Yes(Some("in sync".to_owned())),
        Some(why) => ProbeAnswer::NotYet(why),
    })
}

/// Probes whether a controller may start with an empty disk: all other controllers must be in sync;
/// `Broken` if they are fewer than two. Otherwise the empty controller could help to elect a leader
/// that lacks committed records.
pub async fn can_reinitialize_controller(driver_request: DriverRequest<'_>) -> Result<ProbeAnswer> {
    let Some(id) = member_id(driver_request) else {
        return Ok(missing_node_id());
    };

    let other_ids: Vec<i32> = node_ids(controllers_of(driver_request))
        .into_iter()
        .filter(|n| *n != id)
        .collect();
    if other_ids.len() < 2 {
        let why = "the other controllers are no majority: starting this one empty would lose the cluster's metadata";
        return Ok(ProbeAnswer::Broken(why.to_owned()));
    }

    let lagging = describe_lagging(&describe_quorum(driver_request).await?, other_ids);
    Ok(if lagging.is_empty() {
        ProbeAnswer::Yes(None)
    } else {
        ProbeAnswer::NotYet(lagging.join("; "))
    })
}

/// Probes whether a controller may stop: the others are a majority, and all of them are in sync.
pub async fn can_stop_controller(driver_request: DriverRequest<'_>) -> Result<ProbeAnswer> {
    let Some(id) = member_id(driver_request) else {
        return Ok(missing_node_id());
    };

    let all = node_ids(controllers_of(driver_request));
    let other_ids: Vec<i32> = all.iter().copied().filter(|n| *n != id).collect();
    if other_ids.len() <= all.len() / 2 {
        return Ok(ProbeAnswer::NotYet(
            "the other controllers are no majority".to_owned(),
        ));
    }

    let lagging = describe_lagging(&describe_quorum(driver_request).await?, other_ids);
    Ok(if lagging.is_empty() {
        ProbeAnswer::Yes(None)
    } else {
        ProbeAnswer::NotYet(lagging.join("; "))
    })
}

/// Describes each of these controllers that has no vote, was never in sync, or is more than 4 s
/// behind the leader.
pub fn describe_lagging(quorum: &ControllerQuorum, ids: Vec<i32>) -> Vec<String> {
    let mut lagging = Vec::new();
    for id in ids {
        match quorum.voter_lag_ms(id) {
            Some(ms) if ms <= MAX_VOTER_LAG_MS => {}
            Some(ms) => lagging.push(format!("controller {id} lags by {} s", ms / 1000)),
            None => {
                let leader = quorum.leader.unwrap_or(-1);
                lagging.push(format!(
                    "controller {id} does not follow controller {leader}"
                ));
            }
        }
    }
    lagging
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;
    use crate::admin::QuorumMember as Voter;

    fn voter((id, last_caught_up): (i32, i64)) -> Voter {
        Voter {
            id,
            directory: None,
            log_end: 0,
            last_fetch: last_caught_up,
            last_caught_up,
        }
    }

    #[test]
    fn stale_voters_and_non_voters_count_as_lagging() {
        let voters = [(1, 10_000), (2, 9_500), (3, 5_000), (4, -1)];
        let quorum = ControllerQuorum {
            leader: Some(1),
            epoch: 7,
            high_watermark: 0,
            voters: voters.into_iter().map(voter).collect(),
            observers: vec![voter((5, 10_000))],
            endpoints: BTreeMap::new(),
        };
        assert_eq!(
            describe_lagging(&quorum, vec![1, 2, 3, 4, 5]),
            [
                "controller 3 lags by 5 s",
                "controller 4 does not follow controller 1",
                "controller 5 does not follow controller 1",
            ]
        );
    }
}
