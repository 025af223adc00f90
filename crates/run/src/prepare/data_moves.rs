//! Plans how drivers move data and votes when members of roles join or leave, or an interrupted run must be continued.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tracing::debug;

use sdtd_catalog::descriptor::ScalingSpec;
use sdtd_driver::{DriverRequest, RefillGoal, ReplicaPlacement, ReplicaPlacementGoal, VoterStatus};
use sdtd_model::DesiredTopic;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::InstanceId;
use sdtd_model::retry::Retry;
use sdtd_plan::check::free_space;
use sdtd_plan::hosts::role_moves::{InterruptedMoves, interrupted_moves};
use sdtd_plan::placement::Placement;
use sdtd_plan::records::host_records::changed_addresses;
use sdtd_plan::transitions::addresses::lost_voters_problem;
use sdtd_plan_model::move_records::{MovesByRole, RoleMoves};
use sdtd_plan_model::{ClusterView, InstanceView, ResourceChange, RoleRef};

use super::planner::RequestPlanner;
use super::request::RequestedAction;

/// How long voters may take to elect another leader after theirs was lost.
const ELECTION: Duration = Duration::from_secs(30);
/// The pause between two checks whether they have one.
const TRY_EVERY: Duration = Duration::from_secs(1);
/// The number of replicas of a service's internal data, if it has so many members.
pub(super) const DEFAULT_REPLICAS: usize = 3;

/// The free bytes on the disks of instances.
type FreeBytes = BTreeMap<InstanceId, u64>;

/// Asks drivers for each role's data moves (scaling, refill, rebalance, resumed), or plans their cancellation.
///
/// It asks the running services, and also continues the moves of an interrupted run.
///
/// # Errors
/// When a service does not answer, or there is no place for its data.
pub(super) async fn plan_moves(
    planner: &RequestPlanner<'_>,
    placement: &Placement,
) -> Result<MovesByRole, CommandFailure> {
    let session = planner.session;
    let journal = interrupted_moves(&planner.observed.cluster, &planner.observed.facts);
    let mut moves = MovesByRole::new();
    if matches!(planner.request.action, RequestedAction::CancelMoves) {
        return plan_move_cancellation(planner, placement, &journal);
    }
    let is_rebalance = planner.request.action.is_rebalance();
    let is_unchanged_cluster = planner.options.instances_to_reinitialize.is_empty()
        && ScalingRole::has_no_changes(placement);
    if !is_rebalance && journal.is_empty() && is_unchanged_cluster {
        return Ok(moves);
    }
    let mut view = planner.cluster_view();
    let leaving = std::mem::take(&mut view.leaving);
    view.members.extend(leaving);
    for role in view.roles.iter().map(|role| &role.role) {
        let free_bytes = || free_space::free_bytes(planner.input(), role, placement);
        let refilled = plan_role_refill(planner, role, &view, &free_bytes, journal.get(role)).await;
        let refilled =
            refilled.map_err(|problem| CommandFailure::new(FailureKind::Refused, problem))?;
        moves.extend(refilled.map(|refilled| (role.clone(), refilled)));
        let role_spec = planner
            .session
            .config
            .catalog
            .role_spec(&role.service, &role.role);
        let scale = role_spec.and_then(|spec| spec.scale.as_ref());
        let action = role_spec.and_then(|spec| spec.data_moves());
        let (Some(scale), Some(action)) = (scale, action) else {
            continue;
        };
        let change = ScalingRole::of_role(role, placement);
        let begun = journal.get(role).map(|begun| &begun.changes);
        let begun = begun.filter(|changes| !changes.is_empty());
        if change.is_unchanged() && begun.is_none() && !is_rebalance {
            continue;
        }
        let driver = planner.session.config.drivers.get(&action.driver);
        let Some(placement_driver) = driver.and_then(|driver| driver.replica_placement()) else {
            continue;
        };
        session.events.emit_phase("moves");
        let prober = session.create_prober(view.clone());
        let driver_request = prober.driver_request(&action.action, &role.service, None);
        let query = PlacementQuery {
            role,
            scale,
            change: &change,
            begun: begun.map_or(&[], Vec::as_slice),
            free: free_bytes(),
        };
        let found = plan_replica_placement(planner, query, placement_driver, driver_request).await;
        let mut changes =
            found.map_err(|problem| CommandFailure::new(FailureKind::Refused, problem))?;
        // Remove leftover throttles first: they would slow down the new moves.
        let left =
            begun.and_then(|begun| placement_driver.plan_throttle_removal(driver_request, begun));
        changes.splice(0..0, left);
        let gone = change
            .leaving
            .iter()
            .filter_map(|id| view.find_instance(id));
        let unregistrations = gone
            .filter_map(|member| placement_driver.plan_unregistration(driver_request, member))
            .collect();
        let of_role = moves.entry(role.clone()).or_default();
        (of_role.changes, of_role.after_removal) = (changes, unregistrations);
    }
    Ok(moves)
}

/// Returns the changes that cancel the data moves of an interrupted run. Fails if members are joining or leaving.
///
/// # Errors
/// When members join or leave: the interrupted moves are part of that change.
fn plan_move_cancellation(
    planner: &RequestPlanner<'_>,
    placement: &Placement,
    journal: &BTreeMap<RoleRef, InterruptedMoves>,
) -> Result<MovesByRole, CommandFailure> {
    let view = planner.cluster_view();
    let mut moves = MovesByRole::new();
    for (role, begun) in journal
        .iter()
        .filter(|(_, begun)| !begun.changes.is_empty())
    {
        let role_spec = planner
            .session
            .config
            .catalog
            .role_spec(&role.service, &role.role);
        let Some((role_spec, scale)) = role_spec.and_then(|s| Some((s, s.scale.as_ref()?))) else {
            continue;
        };
        if !ScalingRole::of_role(role, placement).is_unchanged() {
            let cause =
                format!("the moves can't be canceled, since they add or remove members of {role}");
            let help = format!(
                "to undo the change, run `sdtd scale --{} N` with the earlier number",
                scale.option
            );
            return Err(CommandFailure::new(
                FailureKind::Refused,
                Problem::new(ErrorCode::OneChangeAtATime, cause).with_help(help),
            ));
        }
        let action = role_spec.data_moves();
        let driver = action.and_then(|action| planner.session.config.drivers.get(&action.driver));
        let driver = driver.and_then(|driver| driver.replica_placement());
        if let (Some(action), Some(driver)) = (action, driver) {
            let prober = planner.session.create_prober(view.clone());
            let driver_request = prober.driver_request(&action.action, &role.service, None);
            let off = driver.plan_cancellation(driver_request, &begun.changes);
            moves.entry(role.clone()).or_default().changes.extend(off);
        }
    }
    Ok(moves)
}

/// Asks a role's driver how to restore the data of members that start empty; `None` if no member starts empty.
///
/// This includes the members of an interrupted run.
async fn plan_role_refill(
    planner: &RequestPlanner<'_>,
    role: &RoleRef,
    view: &ClusterView,
    free: &(dyn Fn() -> FreeBytes + Sync),
    begun: Option<&InterruptedMoves>,
) -> Result<Option<RoleMoves>, Problem> {
    let before = begun
        .into_iter()
        .flat_map(|begun| &begun.instances_to_reinitialize);
    let selected = planner
        .options
        .instances_to_reinitialize
        .iter()
        .chain(before)
        .filter(|id| role.includes(id));
    let instances_to_reinitialize: BTreeSet<InstanceId> = selected.cloned().collect();
    if instances_to_reinitialize.is_empty() {
        return Ok(None);
    }
    let throttle = planner.request.action.data_moves().throttle;
    let mut moves = RoleMoves {
        reinitialized: instances_to_reinitialize,
        ..RoleMoves::default()
    };
    let role_spec = planner
        .session
        .config
        .catalog
        .role_spec(&role.service, &role.role);
    let refill_spec = role_spec.and_then(|spec| spec.data.as_ref()?.refill.as_ref());
    let driver =
        refill_spec.and_then(|spec| planner.session.config.drivers.get(&spec.action.driver));
    let driver = driver.and_then(|driver| driver.replica_placement());
    if let (Some(spec), Some(driver)) = (refill_spec, driver) {
        let prober = planner.session.create_prober(view.clone());
        let driver_request = prober.driver_request(&spec.action.action, &role.service, None);
        let members: Vec<_> = moves
            .reinitialized
            .iter()
            .filter_map(|id| view.find_instance(id))
            .collect();
        let goal = RefillGoal {
            members: &members,
            free: &free(),
            throttle,
        };
        let found = driver.plan_refill(driver_request, goal).await?;
        let left =
            begun.and_then(|begun| driver.plan_throttle_removal(driver_request, &begun.refill));
        moves.first = left.into_iter().chain(found.before_start).collect();
        moves.refill = found.after_start;
    }
    Ok(Some(moves))
}

/// Asks quorums for missing votes and old addresses, and adds fixes to `moves`; fails if fixed voters would change.
///
/// If members have new addresses, it waits up to 30 seconds until the others have elected a leader.
///
/// # Errors
/// When voters are to come or go where they can't.
pub(super) async fn add_vote_repairs(
    planner: &RequestPlanner<'_>,
    placement: &Placement,
    moves: &mut MovesByRole,
) -> Result<(), CommandFailure> {
    let mut view = planner.cluster_view();
    let leaving = view.leaving.clone();
    view.members.extend(leaving);
    for role in view.roles.iter().map(|role| &role.role) {
        let role_spec = planner
            .session
            .config
            .catalog
            .role_spec(&role.service, &role.role);
        let quorum = role_spec.and_then(|spec| spec.lifecycle.dynamic_quorum.as_ref());
        let Some(quorum) = quorum else {
            continue;
        };
        let change = ScalingRole::of_role(role, placement);
        let running_members = view.members_of_role(role).filter(|m| planner.is_running(m));
        let is_staying =
            |m: &&InstanceView| !change.leaving.contains(&m.id) && !change.joining.contains(&m.id);
        let running_members: Vec<&InstanceView> = running_members.filter(is_staying).collect();
        let driver = planner.session.config.drivers.get(&quorum.voters.driver);
        let Some(driver) = driver.and_then(|driver| driver.voters()) else {
            continue;
        };
        if running_members.is_empty() {
            continue;
        }
        let prober = planner.session.create_prober(view.clone());
        let driver_request = prober.driver_request(&quorum.voters.action, &role.service, None);
        let to_voter_addition = |id: &InstanceId| ResourceChange::add_voter(quorum, id);
        let mut answer = driver.voter_status(driver_request, &running_members).await;
        if answer.is_err() {
            let mut changed = changed_addresses(planner.input(), placement);
            changed.retain(|one| role.includes(&one.member));
            // A majority kept its addresses, so it will soon elect a leader again.
            let can_elect = !changed.is_empty() && 2 * changed.len() < running_members.len();
            let mut retry = Retry::new("ask for the voters", TRY_EVERY).within(ELECTION);
            while can_elect
                && let Err(problem) = &answer
                && retry.pause_after(&problem.cause).await
            {
                answer = driver.voter_status(driver_request, &running_members).await;
            }
            if answer.is_err() && !changed.is_empty() {
                let problem = lost_voters_problem(role, &changed);
                return Err(CommandFailure::new(FailureKind::Refused, problem));
            }
        }
        match answer {
            Ok(VoterStatus::Dynamic { lacking, moved })
                if lacking.is_empty() && moved.is_empty() => {}
            Ok(VoterStatus::Dynamic { lacking, moved }) => {
                let of_role = moves.entry(role.clone()).or_default();
                let to_address_update = |id| ResourceChange::update_voter_address(quorum, id);
                of_role.votes = moved.iter().map(to_address_update).collect();
                of_role.votes.extend(lacking.iter().map(to_voter_addition));
            }
            Ok(VoterStatus::Fixed(problem)) if !change.is_unchanged() => {
                return Err(CommandFailure::new(FailureKind::Refused, problem));
            }
            Ok(VoterStatus::Fixed(_)) => moves.entry(role.clone()).or_default().fixed = true,
            // A step that changes voters reports the error itself; other plans do not need the answer.
            Err(problem) => debug!(%role, cause = problem.cause, "could not ask the voters"),
        }
    }
    Ok(())
}

/// Asks a role's driver for moves that drain leaving members, or else balance the data; fails if no member runs.
async fn plan_replica_placement(
    planner: &RequestPlanner<'_>,
    query: PlacementQuery<'_>,
    driver: &dyn ReplicaPlacement,
    driver_request: DriverRequest<'_>,
) -> Result<Vec<ResourceChange>, Problem> {
    let PlacementQuery {
        role,
        scale,
        change,
        begun,
        free,
    } = query;
    let view: &ClusterView = driver_request.view;
    if view
        .members_of_role(role)
        .filter(|m| planner.is_running(m))
        .count()
        == 0
    {
        let cause = format!("no {role} is running, so it is unknown which data they have");
        return Err(
            Problem::new(ErrorCode::ServiceUnreachable, cause).with_help(format!(
                "run `sdtd start` first, with the earlier number in the inventory (`--{}`)",
                scale.option
            )),
        );
    }
    let stay = view
        .members_of_role(role)
        .filter(|m| !change.leaving.contains(&m.id))
        .count();
    let rack_of_instance = |m: &InstanceView| {
        let host = planner.observed.cluster.hosts.get(&m.id.host)?;
        Some((m.id.clone(), host.rack.clone()?))
    };
    let replicas = u16::try_from(stay.min(DEFAULT_REPLICAS)).unwrap_or(1);
    let replicas_of = |(name, topic): (&String, &DesiredTopic)| {
        Some((name.clone(), u16::try_from(topic.replication).ok()?))
    };
    let options = planner.request.action.data_moves();
    let topics = planner.observed.cluster.topics.iter();
    let wanted = ReplicaPlacementGoal {
        leaving: change.leaving.clone(),
        joining: change.joining.clone(),
        even: change.leaving.is_empty(),
        replication: topics.filter_map(replicas_of).collect(),
        internal: Some(replicas),
        racks: view
            .members_of_role(role)
            .filter_map(rack_of_instance)
            .collect(),
        at_least: options.min_replication,
        free,
        throttle: options.throttle,
        begun: begun.to_vec(),
    };
    driver.plan_replica_moves(driver_request, &wanted).await
}

/// The input for planning a role's replica moves: joining and leaving members, interrupted moves, and free disk space.
struct PlacementQuery<'a> {
    role: &'a RoleRef,
    scale: &'a ScalingSpec,
    change: &'a ScalingRole,
    begun: &'a [ResourceChange],
    free: FreeBytes,
}

/// The joining and leaving members of a role.
pub(super) struct ScalingRole {
    pub(super) joining: BTreeSet<InstanceId>,
    leaving: BTreeSet<InstanceId>,
}

impl ScalingRole {
    /// Returns the joining and leaving members of a role.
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

    /// Whether no role of the cluster has joining or leaving members.
    fn has_no_changes(placement: &Placement) -> bool {
        placement.joining.is_empty() && placement.leaving.is_empty()
    }

    /// Whether the role has neither joining nor leaving members.
    fn is_unchanged(&self) -> bool {
        self.joining.is_empty() && self.leaving.is_empty()
    }
}
