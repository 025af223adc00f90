//! Lists, adds and removes the voters of the controller quorum (KIP-853).
//!
//! The active controller adds or removes one voter at a time, once all other voters are in sync. So
//! the majorities before and after have a member in common. Repeating a change does nothing.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use kafka_protocol::ResponseError;
use kafka_protocol::messages::add_raft_voter_request::Listener;
use kafka_protocol::messages::update_raft_voter_request::{
    KRaftVersionFeature, Listener as UpdatedListener,
};
use kafka_protocol::messages::{
    AddRaftVoterRequest, RemoveRaftVoterRequest, UpdateRaftVoterRequest,
};
use tracing::debug;

use sdtd_driver::{DriverRequest, ProbeAnswer, VoterStatus, Voters};
use sdtd_model::Deadline;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan_model::{InstanceView, VoterChange};

use super::controllers::{
    CONTROLLER_PORT_NAME, MAX_VOTER_LAG_MS, controller_endpoint, describe_lagging, describe_quorum,
    is_controller,
};
use crate::admin::{ControllerQuorum, QuorumMember as Voter};
use crate::driver::KafkaDriver;
use crate::members::{member_id, missing_node_id, node_id};
use crate::wire::{
    BrokerEndpoint, BrokerError, ConnectionPool, KafkaRequest, Result, check_error_code,
    to_str_bytes,
};

/// The timeout for a change of voters. Another change may be in progress, or a new voter may still
/// be catching up.
const VOTER_CHANGE_TIMEOUT: Duration = Duration::from_secs(120);
/// The timeout of one request to the active controller, which responds once the new voter set is
/// committed.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(30);
/// Errors which mean that the change was made already, or that the quorum has changed in the
/// meantime.
const STALE_QUORUM_ERRORS: [ResponseError; 3] = [
    ResponseError::DuplicateVoter,
    ResponseError::VoterNotFound,
    ResponseError::InvalidVoterKey,
];
/// The interval between polls of the quorum's state.
const POLL_INTERVAL: Duration = Duration::from_millis(250);

#[async_trait]
impl Voters for KafkaDriver {
    async fn voter_status(
        &self,
        request: DriverRequest<'_>,
        members: &[&InstanceView],
    ) -> std::result::Result<VoterStatus, Problem> {
        Ok(voter_status(request, members).await?)
    }
}

/// The next step of a change of voters.
#[derive(Debug, PartialEq)]
enum VoterChangeStep {
    /// The change of voters is complete.
    Done,
    /// The next request has to wait, for this reason.
    Wait(String),
    /// Add a voter with this node ID and directory ID.
    Add(i32, [u8; 16]),
    /// Remove the voter with this node ID and directory ID.
    Remove(i32, [u8; 16]),
    /// The change is impossible, for this reason.
    Never(String),
}

async fn voter_status(
    driver_request: DriverRequest<'_>,
    controllers: &[&InstanceView],
) -> Result<VoterStatus> {
    let quorum = describe_quorum(driver_request).await?;
    if has_static_voters(&quorum) {
        let cause = format!(
            "the voters of {} are fixed: they are listed in its files, not in its metadata (kraft.version is 0)",
            driver_request.service
        );
        let help = "write the earlier number of controllers; voters can only change with kraft.version=1, which Kafka 4.1 and newer support";
        return Ok(VoterStatus::Fixed(
            Problem::new(ErrorCode::VotersFixed, cause).with_help(help),
        ));
    }

    let mut lacking = Vec::new();
    let mut moved = Vec::new();
    for member in controllers {
        if node_id(member).is_some_and(|id| !has_vote(&quorum, id)) {
            lacking.push(member.id.clone());
        }
        let port = controller_endpoint(member).port;
        if find_directory_of_moved_voter(&quorum, member, [port]).is_some() {
            moved.push(member.id.clone());
        }
    }
    Ok(VoterStatus::Dynamic { lacking, moved })
}

/// Returns a voter's directory ID if the quorum lists it, but not at its present address with all
/// `ports`; else `None`.
fn find_directory_of_moved_voter(
    quorum: &ControllerQuorum,
    member: &InstanceView,
    ports: impl IntoIterator<Item = u16>,
) -> Option<[u8; 16]> {
    let id = node_id(member)?;
    let known = quorum.endpoints.get(&id)?;
    let is_complete = ports
        .into_iter()
        .all(|port| known.contains(&BrokerEndpoint::new(&member.address, port).to_string()));
    let voter = quorum.voter(id).filter(|_| has_vote(quorum, id))?;
    voter.directory.filter(|_| !is_complete)
}

/// Whether a voter's address may be updated by a request.
///
/// Since Kafka 4.1, the active controller crashes on a request that names itself
/// (`UpdateVoterHandler`). No request is needed: these versions update their own address at
/// startup.
fn can_be_updated(quorum: &ControllerQuorum, member: &InstanceView) -> bool {
    node_id(member) != quorum.leader || member.version.starts_with("3.")
}

/// Whether the voters are fixed in the nodes' files (`controller.quorum.voters`), so that they
/// can't change.
/// Such voters have no directory IDs.
fn has_static_voters(quorum: &ControllerQuorum) -> bool {
    quorum.voters.iter().all(|voter| voter.directory.is_none())
}

/// Whether a controller is a voter with its current directory ID, rather than with the ID of a
/// directory that has since been wiped.
fn has_vote(quorum: &ControllerQuorum, id: i32) -> bool {
    let voter = quorum.voter(id);
    voter.is_some_and(|voter| observer_in_place_of(quorum, voter).is_none())
}

/// Returns the newer observer with a voter's node ID but another directory ID, as after a disk
/// wipe; else `None`.
fn observer_in_place_of<'a>(quorum: &'a ControllerQuorum, voter: &Voter) -> Option<&'a Voter> {
    let (other, _) = quorum.observer(voter.id)?;
    let newer = other.last_fetch > voter.last_fetch && Some(voter.id) != quorum.leader;
    (newer && other.directory != voter.directory).then_some(other)
}

/// Probes whether the controller is in sync with the active one, with or without a vote.
pub async fn probe_follows_leader(driver_request: DriverRequest<'_>) -> Result<ProbeAnswer> {
    let Some(id) = member_id(driver_request) else {
        return Ok(missing_node_id());
    };

    let quorum = describe_quorum(driver_request).await?;
    if describe_lagging(&quorum, vec![id]).is_empty() {
        return Ok(ProbeAnswer::Yes(Some("it is a voter".to_owned())));
    }

    Ok(match quorum.observer(id) {
        Some((_, Some(behind))) if behind <= MAX_VOTER_LAG_MS => {
            ProbeAnswer::Yes(Some("it is a follower".to_owned()))
        }
        Some(_) => ProbeAnswer::NotYet(format!("controller {id} has not caught up yet")),
        None => ProbeAnswer::NotYet(format!(
            "controller {id} does not follow controller {}",
            quorum.leader.unwrap_or(-1)
        )),
    })
}

/// Adds or removes a controller's vote, or corrects its address, and waits until the change is in
/// force.
///
/// # Errors
/// [`BrokerError::Unsafe`] if the change is impossible, a lasting refusal, or
/// [`BrokerError::NotYet`] after two minutes.
pub async fn apply_voter_change(
    driver_request: DriverRequest<'_>,
    change: &VoterChange,
) -> Result<()> {
    let (instance, goal) = match change {
        VoterChange::Add(instance) => (instance, VoteGoal::Voter),
        VoterChange::Remove(instance) => (instance, VoteGoal::NoVote),
    };
    let member = driver_request.view.find_instance(instance);
    let Some((member, id)) = member.and_then(|member| Some((member, node_id(member)?))) else {
        return Err(BrokerError::Unsafe(format!("{instance} has no node id")));
    };

    let deadline = Deadline::after(VOTER_CHANGE_TIMEOUT);
    let mut why = String::new();
    loop {
        let done = match describe_quorum(driver_request).await {
            Ok(quorum) => match next_voter_step(&quorum, id, goal) {
                VoterChangeStep::Done => {
                    let ports = controller_listeners(member).map(|(_, port)| port);
                    match find_directory_of_moved_voter(&quorum, member, ports)
                        .filter(|_| goal == VoteGoal::Voter && can_be_updated(&quorum, member))
                    {
                        None => return Ok(()),
                        Some(directory) => {
                            why = format!(
                                "the other controllers still use the old address of controller {id}"
                            );
                            update_voter(driver_request, &quorum, member, id, directory).await
                        }
                    }
                }
                VoterChangeStep::Never(why) => return Err(BrokerError::Unsafe(why)),
                VoterChangeStep::Wait(what) => {
                    why = what;
                    Ok(())
                }
                VoterChangeStep::Add(id, directory) => {
                    add_voter(driver_request, &quorum, member, id, directory).await
                }
                VoterChangeStep::Remove(id, directory) => {
                    remove_voter(driver_request, &quorum, id, directory).await
                }
            },
            Err(error) => Err(error),
        };

        // The leader may have changed, or the change may be complete: the next round finds out.
        match done {
            Ok(()) => {}
            Err(error)
                if error.is_retriable() || error.is_refused_only_with(&STALE_QUORUM_ERRORS) =>
            {
                debug!(controller = id, %error, "trying the change of voters again");
                why = error.to_string();
            }
            Err(error) => return Err(error),
        }
        if deadline.pause(POLL_INTERVAL).await.is_err() {
            break;
        }
    }
    Err(BrokerError::NotYet {
        what: why,
        after: VOTER_CHANGE_TIMEOUT,
    })
}

/// Whether a controller should be a voter.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum VoteGoal {
    /// The controller should be a voter.
    Voter,
    /// The controller should not be a voter.
    NoVote,
}

/// Decides the next step towards a controller's `goal`, from the state of the quorum alone.
fn next_voter_step(quorum: &ControllerQuorum, id: i32, goal: VoteGoal) -> VoterChangeStep {
    let present_vote = quorum.voter(id);
    if has_static_voters(quorum) {
        return VoterChangeStep::Never("the voters are fixed (kraft.version is 0)".to_owned());
    }

    let done = match goal {
        VoteGoal::Voter => has_vote(quorum, id),
        VoteGoal::NoVote => present_vote.is_none(),
    };
    if done {
        return VoterChangeStep::Done;
    }

    // The other voters must be in sync, since they commit the change.
    let other_ids: Vec<i32> = quorum
        .voters
        .iter()
        .map(|voter| voter.id)
        .filter(|other| *other != id)
        .collect();
    if other_ids.is_empty() {
        return VoterChangeStep::Never(format!("controller {id} is the only voter"));
    }
    if let Some(first) = describe_lagging(quorum, other_ids).into_iter().next() {
        return VoterChangeStep::Wait(first);
    }

    // A reinitialized controller must lose its old vote before it gets a new one.
    if let Some(old) = present_vote {
        let gone = VoterChangeStep::Wait(format!("the directory id of controller {id} is unknown"));
        return old
            .directory
            .map_or(gone, |directory| VoterChangeStep::Remove(id, directory));
    }

    match quorum.observer(id) {
        Some((new, Some(behind))) if behind <= MAX_VOTER_LAG_MS => match new.directory {
            Some(directory) => VoterChangeStep::Add(id, directory),
            None => {
                VoterChangeStep::Wait(format!("the directory id of controller {id} is unknown"))
            }
        },
        Some(_) => VoterChangeStep::Wait(format!("controller {id} has not caught up yet")),
        None => VoterChangeStep::Wait(format!("controller {id} does not follow the leader")),
    }
}

async fn add_voter(
    driver_request: DriverRequest<'_>,
    quorum: &ControllerQuorum,
    member: &InstanceView,
    id: i32,
    directory: [u8; 16],
) -> Result<()> {
    let listeners = controller_listeners(member).map(|(name, port)| {
        Listener::default()
            .with_name(to_str_bytes(name))
            .with_host(to_str_bytes(&member.address))
            .with_port(port)
    });
    let request = AddRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_timeout_ms(to_millis(COMMIT_TIMEOUT))
        .with_voter_id(id)
        .with_voter_directory_id(uuid::Uuid::from_bytes(directory))
        .with_listeners(listeners.collect());

    let response = send_to_active_controller(driver_request, quorum, &request).await?;
    let what = format!("the vote of controller {id}");
    check_error_code(what, response.error_code, response.error_message.as_deref())
}

/// Updates a voter's address in the quorum. Kafka 4.1 does so itself when the voter starts; 3.9
/// does not.
async fn update_voter(
    driver_request: DriverRequest<'_>,
    quorum: &ControllerQuorum,
    member: &InstanceView,
    id: i32,
    directory: [u8; 16],
) -> Result<()> {
    let listeners = controller_listeners(member).map(|(name, port)| {
        UpdatedListener::default()
            .with_name(to_str_bytes(name))
            .with_host(to_str_bytes(&member.address))
            .with_port(port)
    });
    let versions = KRaftVersionFeature::default()
        .with_min_supported_version(0)
        .with_max_supported_version(1);
    let request = UpdateRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_current_leader_epoch(quorum.epoch)
        .with_voter_id(id)
        .with_voter_directory_id(uuid::Uuid::from_bytes(directory))
        .with_listeners(listeners.collect())
        .with_k_raft_version_feature(versions);

    let response = send_to_active_controller(driver_request, quorum, &request).await?;
    let what = format!("the address of controller {id}");
    check_error_code(what, response.error_code, None)
}

async fn remove_voter(
    driver_request: DriverRequest<'_>,
    quorum: &ControllerQuorum,
    id: i32,
    directory: [u8; 16],
) -> Result<()> {
    let request = RemoveRaftVoterRequest::default()
        .with_cluster_id(None)
        .with_voter_id(id)
        .with_voter_directory_id(uuid::Uuid::from_bytes(directory));

    let response = send_to_active_controller(driver_request, quorum, &request).await?;
    let what = format!("the removal of voter {id}");
    check_error_code(what, response.error_code, response.error_message.as_deref())
}

/// Sends a request to the active controller, even if that is a leaving member.
pub(crate) async fn send_to_active_controller<R: KafkaRequest>(
    driver_request: DriverRequest<'_>,
    quorum: &ControllerQuorum,
    request: &R,
) -> Result<R::Response> {
    let all = driver_request
        .view
        .members
        .iter()
        .chain(&driver_request.view.leaving);
    let mut all = all.filter(|m| &m.id.service == driver_request.service && is_controller(m));
    let number = quorum.leader.and_then(|id| u32::try_from(id).ok());
    let leader = all
        .find(|m| m.number == number)
        .ok_or(BrokerError::NoLeader)?;

    let pool = ConnectionPool::new(Arc::clone(driver_request.dialer), COMMIT_TIMEOUT * 2);
    pool.send(&controller_endpoint(leader), request, i16::MAX)
        .await
}

/// Returns the listeners of a controller, each with its name in the configuration files and its
/// port.
fn controller_listeners(member: &InstanceView) -> impl Iterator<Item = (&'static str, u16)> {
    let listeners = [
        ("CONTROLLER", member.ports.get(CONTROLLER_PORT_NAME)),
        ("CONTROLLERS", member.tls_ports.get(CONTROLLER_PORT_NAME)),
    ];
    listeners
        .into_iter()
        .filter_map(|(name, port)| Some((name, *port?)))
}

fn to_millis(limit: Duration) -> i32 {
    i32::try_from(limit.as_millis()).unwrap_or(i32::MAX)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    /// Builds a quorum member from its ID, its directory, and when it last caught up. The leader's
    /// time is 10,000.
    fn quorum_member((id, directory, caught_up): (i32, u8, i64)) -> Voter {
        Voter {
            id,
            directory: (directory > 0).then_some([directory; 16]),
            log_end: 0,
            last_fetch: caught_up,
            last_caught_up: caught_up,
        }
    }

    fn quorum(voters: &[(i32, u8, i64)], observers: &[(i32, u8, i64)]) -> ControllerQuorum {
        ControllerQuorum {
            leader: Some(1),
            epoch: 7,
            high_watermark: 0,
            voters: voters.iter().copied().map(quorum_member).collect(),
            observers: observers.iter().copied().map(quorum_member).collect(),
            endpoints: BTreeMap::new(),
        }
    }

    #[test]
    fn voter_is_added_once_all_have_caught_up() {
        let one = [(1, 1, 10_000)];
        let joins = |observers: &[_]| next_voter_step(&quorum(&one, observers), 2, VoteGoal::Voter);
        assert_eq!(joins(&[(2, 2, 9_900)]), VoterChangeStep::Add(2, [2; 16]));
        assert!(
            matches!(joins(&[(2, 2, 1_000)]), VoterChangeStep::Wait(_)),
            "it lags"
        );
        assert!(
            matches!(joins(&[(2, 2, -1)]), VoterChangeStep::Wait(_)),
            "it never had all"
        );
        assert!(
            matches!(joins(&[(3, 3, 10_000)]), VoterChangeStep::Wait(_)),
            "it is not there"
        );
        let lags = quorum(&[(1, 1, 10_000), (3, 3, 1_000)], &[(2, 2, 10_000)]);
        assert!(
            matches!(next_voter_step(&lags, 2, VoteGoal::Voter), VoterChangeStep::Wait(why) if why.contains("controller 3"))
        );
        let there = quorum(&[(1, 1, 10_000), (2, 2, 9_000)], &[]);
        assert_eq!(
            next_voter_step(&there, 2, VoteGoal::Voter),
            VoterChangeStep::Done
        );
    }

    #[test]
    fn voter_is_removed_only_if_others_exist_and_are_in_sync() {
        let three = quorum(&[(1, 1, 10_000), (2, 2, 9_900), (3, 3, 9_900)], &[]);
        assert_eq!(
            next_voter_step(&three, 3, VoteGoal::NoVote),
            VoterChangeStep::Remove(3, [3; 16])
        );
        assert_eq!(
            next_voter_step(&three, 1, VoteGoal::NoVote),
            VoterChangeStep::Remove(1, [1; 16]),
            "the leader"
        );
        assert_eq!(
            next_voter_step(&three, 4, VoteGoal::NoVote),
            VoterChangeStep::Done
        );
        let dead = quorum(&[(1, 1, 10_000), (2, 2, 1_000), (3, 3, 9_900)], &[]);
        assert_eq!(
            next_voter_step(&dead, 2, VoteGoal::NoVote),
            VoterChangeStep::Remove(2, [2; 16]),
            "the dead one"
        );
        assert!(
            matches!(next_voter_step(&dead, 3, VoteGoal::NoVote), VoterChangeStep::Wait(why) if why.contains("controller 2"))
        );
        let one = quorum(&[(1, 1, 10_000)], &[]);
        assert!(matches!(
            next_voter_step(&one, 1, VoteGoal::NoVote),
            VoterChangeStep::Never(_)
        ));
    }

    #[test]
    fn wiped_voter_is_removed_before_it_is_added_again() {
        let voters = [(1, 1, 10_000), (2, 2, 2_000), (3, 3, 9_900)];
        let emptied = quorum(&voters, &[(2, 9, 9_900)]);
        assert!(!has_vote(&emptied, 2));
        assert_eq!(
            next_voter_step(&emptied, 2, VoteGoal::Voter),
            VoterChangeStep::Remove(2, [2; 16])
        );
        let after = quorum(&[voters[0], voters[2]], &[(2, 9, 9_900)]);
        assert_eq!(
            next_voter_step(&after, 2, VoteGoal::Voter),
            VoterChangeStep::Add(2, [9; 16])
        );
        // A stale observer with the same node ID is ignored.
        let old = quorum(&[(1, 1, 10_000), (2, 2, 9_900)], &[(2, 9, 5_000)]);
        assert_eq!(
            next_voter_step(&old, 2, VoteGoal::Voter),
            VoterChangeStep::Done
        );
    }

    /// Returns the controller with ID 2, at `address`.
    fn member(address: &str) -> InstanceView {
        InstanceView {
            tls_ports: BTreeMap::new(),
            id: "x.y@h".parse().unwrap(),
            number: Some(2),
            address: address.to_owned(),
            local_address: String::new(),
            outside: None,
            ports: [(CONTROLLER_PORT_NAME.to_owned(), 9093)].into(),
            version: String::new(),
            unit: String::new(),
            user: None,
            log: String::new(),
            hooks: String::new(),
            env: BTreeMap::new(),
        }
    }

    #[test]
    fn the_active_controller_of_kafka_4_is_never_asked_to_update_itself() {
        let mut quorum = quorum(&[(1, 1, 10_000), (2, 2, 9_900)], &[]);
        for (leader, version, is_asked) in
            [(1, "4.1.1", true), (2, "4.1.1", false), (2, "3.9.1", true)]
        {
            quorum.leader = Some(leader);
            let voter = InstanceView {
                version: version.to_owned(),
                ..member("a")
            };
            assert_eq!(
                can_be_updated(&quorum, &voter),
                is_asked,
                "{leader} {version}"
            );
        }
    }

    #[test]
    fn a_voter_with_a_new_address_is_found() {
        let mut quorum = quorum(&[(1, 1, 10_000), (2, 2, 9_900)], &[]);
        assert_eq!(
            find_directory_of_moved_voter(&quorum, &member("b"), [9093]),
            None,
            "an old broker does not tell"
        );
        quorum.endpoints.insert(2, vec!["a:9093".to_owned()]);
        assert_eq!(
            find_directory_of_moved_voter(&quorum, &member("a"), [9093]),
            None
        );
        assert!(find_directory_of_moved_voter(&quorum, &member("a"), [9093, 9394]).is_some());
        assert_eq!(
            find_directory_of_moved_voter(&quorum, &member("b"), [9093]),
            Some([2; 16])
        );
    }

    #[test]
    fn static_quorum_cannot_change() {
        let quorum = quorum(&[(1, 0, 10_000), (2, 0, 9_900)], &[(3, 3, 10_000)]);
        assert!(has_static_voters(&quorum));
        assert!(matches!(
            next_voter_step(&quorum, 3, VoteGoal::Voter),
            VoterChangeStep::Never(_)
        ));
    }
}
