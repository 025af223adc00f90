//! Asks drivers how data and votes must move when members join, leave or start empty.
//!
//! Hosts record the moves that a run has begun, so those of an interrupted run are continued, or
//! canceled if the user asks for that.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tracing::debug;

use sdtd_catalog::descriptor::ScalingSpec;
use sdtd_driver::{DriverRequest, RefillGoal, ReplicaPlacementGoal, VoterStatus, Voters};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, RunPhase};
use sdtd_model::id::InstanceId;
use sdtd_model::retry::Retry;
use sdtd_plan::{InterruptedMoves, Placement, changed_addresses, free_bytes, lost_voters_problem};
use sdtd_plan_model::{ClusterView, InstanceView, MovesByRole, ResourceChange, RoleMoves, RoleRef};

use super::planner::RequestPlanner;
use super::request::RequestedAction;
use crate::error::RunError;

/// How long voters may take to elect another leader after theirs was lost.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// The pause between two checks whether the voters have a leader.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The number of replicas of a service's internal data, if the service has enough members.
pub(super) const DEFAULT_REPLICAS: usize = 3;

/// Plans the data moves of each role: for members that start empty, join or leave, for a rebalance,
/// and those of an interrupted run.
///
/// # Errors
/// When a service does not respond, or there is no room for its data.
pub(super) async fn plan_moves(
    planner: &RequestPlanner<'_>,
    placement: &Placement,
) -> Result<MovesByRole, RunError> {
    let journal = planner.observed.state.moves.clone();
    if matches!(planner.request.action, RequestedAction::CancelMoves) {
        return plan_move_cancellation(planner, placement, &journal);
    }

    let mut moves = MovesByRole::new();
    let keeps_members = planner.options.instances_to_reinitialize.is_empty()
        && placement.joining.is_empty()
        && placement.leaving.is_empty();
    if keeps_members && journal.is_empty() && !planner.request.action.is_rebalance() {
        return Ok(moves);
    }

    // Leaving members still have their data, so drivers must see them as members.
    let mut view = planner.cluster_view();
    let leaving = std::mem::take(&mut view.leaving);
    view.members.extend(leaving);

    for role_view in &view.roles {
        let role = &role_view.role;
        let interrupted = journal.get(role);

        let refill = plan_refill(planner, placement, &view, role, interrupted).await;
        if let Some(refill) = refill.map_err(refusal)? {
            moves.insert(role.clone(), refill);
        }

        let scaling = plan_scaling(planner, placement, &view, role, interrupted).await;
        if let Some(scaling) = scaling.map_err(refusal)? {
            let of_role = moves.entry(role.clone()).or_default();
            of_role.changes = scaling.changes;
            of_role.after_removal = scaling.after_removal;
        }
    }
    Ok(moves)
}

/// Fails if members join or leave: the interrupted moves are part of that change.
fn plan_move_cancellation(
    planner: &RequestPlanner<'_>,
    placement: &Placement,
    journal: &BTreeMap<RoleRef, InterruptedMoves>,
) -> Result<MovesByRole, RunError> {
    let view = planner.cluster_view();
    let mut moves = MovesByRole::new();
    for (role, begun) in journal {
        if begun.changes.is_empty() {
            continue;
        }
        let Some(role_spec) = planner.role_spec(role) else {
            continue;
        };
        let Some(scale) = role_spec.scale.as_ref() else {
            continue;
        };

        if !ScalingRole::of_role(role, placement).is_unchanged() {
            let cause =
                format!("the moves can't be canceled, since they add or remove members of {role}");
            let help = format!(
                "to undo the change, run `sdtd scale --{} N` with the earlier number",
                scale.option
            );
            let problem = Problem::new(ErrorCode::OneChangeAtATime, cause).with_help(help);
            return Err(refusal(problem));
        }

        let action = role_spec.data_moves();
        let driver = action.and_then(|action| planner.drivers().get(&action.driver));
        let driver = driver.and_then(|driver| driver.replica_placement());
        if let (Some(action), Some(driver)) = (action, driver) {
            let prober = planner.session.create_prober(view.clone());
            let driver_request = prober.driver_request(&action.action, &role.service, None);
            let cancellation = driver.plan_cancellation(driver_request, &begun.changes);
            let of_role = moves.entry(role.clone()).or_default();
            of_role.changes.extend(cancellation);
        }
    }
    Ok(moves)
}

/// Plans how the members that start empty, in this run or an interrupted one, get their data back.
/// Returns `None` if the role has no such members.
async fn plan_refill(
    planner: &RequestPlanner<'_>,
    placement: &Placement,
    view: &ClusterView,
    role: &RoleRef,
    interrupted: Option<&InterruptedMoves>,
) -> Result<Option<RoleMoves>, Problem> {
    let mut reinitialized: BTreeSet<InstanceId> = BTreeSet::new();
    reinitialized.extend(planner.options.instances_to_reinitialize.iter().cloned());
    if let Some(interrupted) = interrupted {
        reinitialized.extend(interrupted.instances_to_reinitialize.iter().cloned());
    }
    reinitialized.retain(|id| role.includes(id));
    if reinitialized.is_empty() {
        return Ok(None);
    }
    let mut moves = RoleMoves {
        reinitialized,
        ..RoleMoves::default()
    };

    let role_spec = planner.role_spec(role);
    let refill_spec = role_spec.and_then(|spec| spec.data.as_ref()?.refill.as_ref());
    let driver = refill_spec.and_then(|spec| planner.drivers().get(&spec.action.driver));
    let driver = driver.and_then(|driver| driver.replica_placement());
    let (Some(spec), Some(driver)) = (refill_spec, driver) else {
        return Ok(Some(moves));
    };

    let prober = planner.session.create_prober(view.clone());
    let driver_request = prober.driver_request(&spec.action.action, &role.service, None);
    let members: Vec<_> = moves
        .reinitialized
        .iter()
        .filter_map(|id| view.find_instance(id))
        .collect();
    let free = free_bytes(planner.input(), role, placement);
    let goal = RefillGoal {
        members: &members,
        free: &free,
        throttle: planner.request.action.data_moves().throttle,
    };
    let refill = driver.plan_refill(driver_request, goal).await?;

    let throttle_removal =
        interrupted.and_then(|begun| driver.plan_throttle_removal(driver_request, &begun.refill));
    moves.first.extend(throttle_removal);
    moves.first.extend(refill.before_start);
    moves.refill = refill.after_start;
    Ok(Some(moves))
}

/// The moves of a role that is scaled or rebalanced.
struct ScalingMoves {
    changes: Vec<ResourceChange>,
    /// The changes to apply once the leaving members have stopped.
    after_removal: Vec<ResourceChange>,
}

/// Plans the moves that drain a role's leaving members, or else balance its data. Returns `None` if
/// there is no reason to move any, or the role has no driver for that.
async fn plan_scaling(
    planner: &RequestPlanner<'_>,
    placement: &Placement,
    view: &ClusterView,
    role: &RoleRef,
    interrupted: Option<&InterruptedMoves>,
) -> Result<Option<ScalingMoves>, Problem> {
    let change = ScalingRole::of_role(role, placement);
    let begun: &[ResourceChange] = match interrupted {
        Some(interrupted) => interrupted.changes.as_slice(),
        None => &[],
    };
    if change.is_unchanged() && begun.is_empty() && !planner.request.action.is_rebalance() {
        return Ok(None);
    }

    let role_spec = planner.role_spec(role);
    let scale = role_spec.and_then(|spec| spec.scale.as_ref());
    let action = role_spec.and_then(|spec| spec.data_moves());
    let driver = action.and_then(|action| planner.drivers().get(&action.driver));
    let driver = driver.and_then(|driver| driver.replica_placement());
    let (Some(scale), Some(action), Some(driver)) = (scale, action, driver) else {
        return Ok(None);
    };

    planner.session.events.emit_phase(RunPhase::Moves);
    let is_running = view.members_of_role(role).any(|m| planner.is_running(m));
    if !is_running {
        return Err(not_running_problem(role, scale));
    }

    let prober = planner.session.create_prober(view.clone());
    let driver_request = prober.driver_request(&action.action, &role.service, None);
    let goal = placement_goal(planner, placement, view, role, begun);
    let replica_moves = driver.plan_replica_moves(driver_request, &goal).await?;

    // Leftover throttles are removed first: they would slow down the new moves.
    let mut changes: Vec<ResourceChange> = Vec::new();
    if !begun.is_empty() {
        changes.extend(driver.plan_throttle_removal(driver_request, begun));
    }
    changes.extend(replica_moves);

    let after_removal = change
        .leaving
        .iter()
        .filter_map(|id| view.find_instance(id))
        .filter_map(|member| driver.plan_unregistration(driver_request, member))
        .collect();
    Ok(Some(ScalingMoves {
        changes,
        after_removal,
    }))
}

fn not_running_problem(role: &RoleRef, scale: &ScalingSpec) -> Problem {
    let cause = format!("no {role} is running, so it is unknown which data they have");
    let help = format!(
        "run `sdtd start` first. If you have changed the number of {} in the inventory, write \
         the earlier one before that",
        scale.option
    );
    Problem::new(ErrorCode::ServiceUnreachable, cause).with_help(help)
}

fn placement_goal(
    planner: &RequestPlanner<'_>,
    placement: &Placement,
    view: &ClusterView,
    role: &RoleRef,
    begun: &[ResourceChange],
) -> ReplicaPlacementGoal {
    let cluster = &planner.observed.cluster;
    let options = planner.request.action.data_moves();
    let ScalingRole { joining, leaving } = ScalingRole::of_role(role, placement);

    let staying = view
        .members_of_role(role)
        .filter(|member| !leaving.contains(&member.id))
        .count();
    let internal_replicas = u16::try_from(staying.min(DEFAULT_REPLICAS)).unwrap_or(1);
    let members_before = count_members_before(view, role, &joining);
    let replication = cluster
        .topics
        .iter()
        .filter_map(|(name, topic)| Some((name.clone(), u16::try_from(topic.replication).ok()?)));
    let racks = view.members_of_role(role).filter_map(|member| {
        let host = cluster.hosts.get(&member.id.host)?;
        Some((member.id.clone(), host.rack.clone()?))
    });

    ReplicaPlacementGoal {
        even: leaving.is_empty(),
        leaving,
        joining,
        replication: replication.collect(),
        internal: Some(internal_replicas),
        config: cluster.services[&role.service].config.clone(),
        racks: racks.collect(),
        at_least: options.min_replication,
        members_before: members_before.and_then(|count| u16::try_from(count).ok()),
        free: free_bytes(planner.input(), role, placement),
        throttle: options.throttle,
        begun: begun.to_vec(),
    }
}

/// Returns how many members a role had before these join; `None` if none does.
pub(super) fn count_members_before(
    view: &ClusterView,
    role: &RoleRef,
    joining: &BTreeSet<InstanceId>,
) -> Option<usize> {
    let earlier = view
        .members_of_role(role)
        .filter(|member| !joining.contains(&member.id));
    (!joining.is_empty()).then(|| earlier.count())
}

/// Asks each quorum for members that lack a vote or are listed with an old address, and adds the
/// repairs to `moves`.
///
/// # Errors
/// When members join or leave a quorum whose voters are fixed, or a quorum does not respond after
/// addresses have changed.
pub(super) async fn add_vote_repairs(
    planner: &RequestPlanner<'_>,
    placement: &Placement,
    moves: &mut MovesByRole,
) -> Result<(), RunError> {
    let mut view = planner.cluster_view();
    let leaving = view.leaving.clone();
    view.members.extend(leaving);

    for role_view in &view.roles {
        let role = &role_view.role;
        let role_spec = planner.role_spec(role);
        let Some(quorum) = role_spec.and_then(|spec| spec.lifecycle.dynamic_quorum.as_ref()) else {
            continue;
        };
        let driver = planner.drivers().get(&quorum.voters.driver);
        let Some(driver) = driver.and_then(|driver| driver.voters()) else {
            continue;
        };

        let change = ScalingRole::of_role(role, placement);
        let members: Vec<&InstanceView> = view
            .members_of_role(role)
            .filter(|member| planner.is_running(member) && change.keeps(&member.id))
            .collect();
        if members.is_empty() {
            continue;
        }

        let prober = planner.session.create_prober(view.clone());
        let request = prober.driver_request(&quorum.voters.action, &role.service, None);
        match fetch_voter_status(planner, placement, role, driver, request, &members).await? {
            None => {}
            Some(VoterStatus::Dynamic { lacking, moved })
                if lacking.is_empty() && moved.is_empty() => {}
            Some(VoterStatus::Dynamic { lacking, moved }) => {
                let updates = moved
                    .iter()
                    .map(|id| ResourceChange::update_voter_address(quorum, id));
                let additions = lacking
                    .iter()
                    .map(|id| ResourceChange::add_voter(quorum, id));
                moves.entry(role.clone()).or_default().votes = updates.chain(additions).collect();
            }
            Some(VoterStatus::Fixed(problem)) if !change.is_unchanged() => {
                return Err(refusal(problem));
            }
            Some(VoterStatus::Fixed(_)) => moves.entry(role.clone()).or_default().fixed = true,
        }
    }
    Ok(())
}

/// Returns `None` if the quorum does not respond. If members have new addresses, that is an error.
async fn fetch_voter_status(
    planner: &RequestPlanner<'_>,
    placement: &Placement,
    role: &RoleRef,
    driver: &dyn Voters,
    request: DriverRequest<'_>,
    members: &[&InstanceView],
) -> Result<Option<VoterStatus>, RunError> {
    let mut problem = match driver.voter_status(request, members).await {
        Ok(status) => return Ok(Some(status)),
        Err(problem) => problem,
    };
    debug!(%role, cause = problem.cause, "could not ask the voters");

    let mut changed = changed_addresses(planner.input(), placement);
    changed.retain(|change| role.includes(&change.member));
    if changed.is_empty() {
        // A step that changes voters reports the error itself; other plans do not need the status.
        return Ok(None);
    }

    // If a majority has kept its addresses, it will soon elect a leader again.
    if 2 * changed.len() < members.len() {
        let mut retry = Retry::new("ask for the voters", POLL_INTERVAL).within(ELECTION_TIMEOUT);
        while retry.pause_after(&problem.cause).await {
            problem = match driver.voter_status(request, members).await {
                Ok(status) => return Ok(Some(status)),
                Err(next) => next,
            };
        }
    }
    Err(refusal(lost_voters_problem(role, &changed)))
}

fn refusal(problem: Problem) -> RunError {
    RunError::refused(problem)
}

/// The joining and leaving members of a role.
pub(super) struct ScalingRole {
    pub(super) joining: BTreeSet<InstanceId>,
    leaving: BTreeSet<InstanceId>,
}

impl ScalingRole {
    pub(super) fn of_role(role: &RoleRef, placement: &Placement) -> Self {
        let leaving = placement.leaving.iter().map(|(id, _)| id);
        Self {
            joining: placement
                .joining
                .iter()
                .filter(|id| role.includes(id))
                .cloned()
                .collect(),
            leaving: leaving.filter(|id| role.includes(id)).cloned().collect(),
        }
    }

    /// Whether a member neither joins nor leaves.
    fn keeps(&self, id: &InstanceId) -> bool {
        !self.joining.contains(id) && !self.leaving.contains(id)
    }

    fn is_unchanged(&self) -> bool {
        self.joining.is_empty() && self.leaving.is_empty()
    }
}
