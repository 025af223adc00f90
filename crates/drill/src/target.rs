//! Chooses the instance that a fault targets.

use std::collections::BTreeMap;
use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::timeout;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_plan_model::{ClusterView, InstanceView, RoleRef};
use sdtd_run::verify::Prober;

use super::drill_context::DrillContext;
use super::drill_spec::{DrillSpec, FaultSpec, MemberSelector};
use super::topic_replicas::{fetch_partitions, replication_factors};

/// How long to wait until a member matches the drill's selector.
const SELECTION_TIMEOUT: Duration = Duration::from_secs(30);
/// How long a member may take to respond to a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Returns all members of the roles that a drill names as targets.
pub fn candidate_targets<'a>(view: &'a ClusterView, drill: &DrillSpec) -> Vec<&'a InstanceView> {
    let is_candidate =
        |m: &&InstanceView| drill.target.roles.iter().any(|role| role.0.includes(&m.id));
    view.members.iter().filter(is_candidate).collect()
}

/// Returns the members of the drill's roles; for a full disk, those with a disk of their own.
///
/// # Errors
/// `NoDrillTarget` when there are none; another code when a host can't be asked about its disks.
pub async fn suitable_targets<'a>(
    context: &'a DrillContext,
    drill: &DrillSpec,
) -> Result<Vec<&'a InstanceView>, Problem> {
    let all = candidate_targets(&context.prober.view, drill);
    let is_local = |m: &&InstanceView| {
        context
            .state_paths
            .get(&m.id.host)
            .is_none_or(|p| p.pidfiles)
    };
    if all.is_empty() {
        let why = "this cluster has no instance of these roles";
        return Err(Problem::new(ErrorCode::NoDrillTarget, why));
    }
    if drill.fault == FaultSpec::CutNetwork && all.iter().all(is_local) {
        let why = "the network of local hosts can't be cut";
        return Err(Problem::new(ErrorCode::NoDrillTarget, why));
    }
    if drill.fault == FaultSpec::KillMove {
        replication_factors(all.len())?;
    }
    if drill.fault != FaultSpec::DiskFull {
        return Ok(all);
    }

    let answers = join_all(all.iter().map(|member| has_own_disk(context, member))).await;
    let mut fit = Vec::new();
    for (member, answer) in all.into_iter().zip(answers) {
        if answer? {
            fit.push(member);
        }
    }
    if fit.is_empty() {
        let why = "no instance has its data on a separate disk, and other disks are never filled";
        return Err(Problem::new(ErrorCode::NoDrillTarget, why));
    }
    Ok(fit)
}

async fn has_own_disk(context: &DrillContext, member: &InstanceView) -> Result<bool, Problem> {
    let host = context.require_drill_host(&member.id.host)?;
    host.has_own_disk(&member.id.to_string()).await
}

/// Chooses the member that a drill targets, such as a leader.
///
/// # Errors
/// `NoDrillTarget` if no member is suitable, or none matches the selector within
/// [`SELECTION_TIMEOUT`].
pub async fn choose_target(
    context: &DrillContext,
    drill: &DrillSpec,
    topic: &str,
) -> Result<InstanceView, Problem> {
    let deadline = context.deadline(SELECTION_TIMEOUT);
    let all = suitable_targets(context, drill).await?;
    loop {
        let found = match &drill.target.which {
            MemberSelector::Any => all.first().copied(),
            MemberSelector::Leads => find_leader_of_most(context, &all, topic).await,
            MemberSelector::Is(_) | MemberSelector::IsNot(_) => {
                find_by_probe(&context.prober, &all, &drill.target.which).await
            }
        };
        if let Some(found) = found {
            return Ok(found.clone());
        }

        if deadline.pause(POLL_INTERVAL).await.is_err() {
            let roles: Vec<String> = drill.target.roles.iter().map(|r| r.0.to_string()).collect();
            let cause = format!(
                "no member of {} matches `which` of the drill",
                roles.join(", ")
            );
            return Err(Problem::new(ErrorCode::NoDrillTarget, cause)
                .with_help("`sdtd status` shows the members and their roles"));
        }
    }
}

async fn find_leader_of_most<'a>(
    context: &DrillContext,
    all: &[&'a InstanceView],
    topic: &str,
) -> Option<&'a InstanceView> {
    let partitions = fetch_partitions(context, &context.prober, topic).await?;
    let mut counts = BTreeMap::<i32, usize>::new();
    for leader in partitions.iter().filter_map(|partition| partition.leader) {
        *counts.entry(leader).or_default() += 1;
    }

    let count_of_instance = |m: &InstanceView| broker_id(m).and_then(|n| counts.get(&n)).copied();
    // On a tie take the last, since all clients contact the first member first.
    let best = all.iter().filter(|m| count_of_instance(m).is_some());
    best.max_by_key(|m| count_of_instance(m)).copied()
}

/// Returns the first member whose probe answers yes (`Is`) or anything else (`IsNot`) in time; else
/// `None`.
pub async fn find_by_probe<'a>(
    prober: &Prober,
    all: &[&'a InstanceView],
    which: &MemberSelector,
) -> Option<&'a InstanceView> {
    let (probe, wanted) = match which {
        MemberSelector::Is(probe) => (probe, true),
        MemberSelector::IsNot(probe) => (probe, false),
        MemberSelector::Any | MemberSelector::Leads => return None,
    };
    for member in all {
        let answer = timeout(PROBE_TIMEOUT, prober.probe_instance(probe, member)).await;
        if answer.is_ok_and(|answer| answer.is_yes() == wanted) {
            return Some(member);
        }
    }
    None
}

/// Returns the broker ID of a member; `None` if its role has no IDs.
pub fn broker_id(member: &InstanceView) -> Option<i32> {
    member.number.and_then(|n| i32::try_from(n).ok())
}

/// Returns a prober whose view of the cluster lacks the target, so that it asks the other members
/// of its role.
pub fn prober_without(context: &DrillContext, target: &InstanceView) -> Prober {
    let view = &context.prober.view;
    let peers = view.peers(target).filter(|m| m.id != target.id);
    let peers = peers.map(|m| m.id.clone()).collect();
    context
        .prober
        .with_view(view.with_role_members(&RoleRef::of_instance(&target.id), &peers))
}
