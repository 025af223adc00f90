//! Finds instances that must start empty although they had data, and checks that nothing is lost by
//! it.

use std::collections::{BTreeMap, BTreeSet};

use tracing::debug;

use sdtd_catalog::descriptor::DataFolderSpec;
use sdtd_driver::ProbeAnswer;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId, ServiceName};
use sdtd_model::text_for_people::join_first;
use sdtd_plan::{
    PackageOffers, PlanInput, begins_anew, clients_of_store, instances_to_start_empty,
};
use sdtd_plan_model::{InstanceView, RoleRef};

use crate::error::{RunError, refuse_if_any};
use crate::verify::Prober;

use super::planner::RequestPlanner;
use super::request::RequestedAction;

type PartitionsByTopic = BTreeMap<String, Vec<i32>>;

/// How many of the lost tables or files a message names.
const MAX_LISTED_NAMES: usize = 20;

/// Adds the instances that must start empty to the planner's options.
///
/// # Errors
/// When the restored host is unreachable, or a template can't be rendered.
pub(super) fn mark_instances_to_reinitialize(
    planner: &mut RequestPlanner<'_>,
    packages: &PackageOffers,
) -> Result<(), RunError> {
    let restored = match &planner.request.action {
        RequestedAction::RestoreHost { host, .. } => Some(host),
        _ => None,
    };
    if let Some(host) = restored
        && !planner.observed.facts.contains_key(host)
    {
        let cause = format!("{host} is unreachable, so its instances can't be restored");
        let help = format!(
            "give it a new disk with the same name and address, and run the same command again; or \
             let another host take over with `sdtd replace {host} --with OTHER=ADDRESS`"
        );
        return Err(RunError::unreachable(
            Problem::new(ErrorCode::ReplacementUnreachable, cause).with_help(help),
        ));
    }

    let input = PlanInput {
        packages,
        ..planner.input()
    };
    planner.options.instances_to_reinitialize = instances_to_start_empty(input, restored)?;
    Ok(())
}

/// Checks that other members have the data of the instances that start empty, and returns a warning
/// for each loss that the user has accepted.
///
/// Transient problems are no reason to fail: each instance's gate waits for them to end.
///
/// # Errors
/// When data would be lost without the user's consent. The failure lists all such data.
pub(super) async fn check_may_reinitialize(
    planner: &RequestPlanner<'_>,
) -> Result<Vec<Problem>, RunError> {
    let mut warnings = Vec::new();
    if planner.options.instances_to_reinitialize.is_empty() {
        return Ok(warnings);
    }

    let prober = planner.create_prober();
    let mut problems = Vec::new();
    for id in &planner.options.instances_to_reinitialize {
        let role = planner.catalog().role_spec(&id.service, &id.role);
        let data = role.and_then(|role| role.data.as_ref());
        let (Some(data), Some(member)) = (data, prober.view.find_instance(id)) else {
            continue;
        };

        if is_healthy(planner, &prober, member).await {
            let cause = format!("--reinitialize {id}: this instance is healthy, and has its data");
            let help = "leave out `--reinitialize`; `sdtd status` shows all instances";
            problems.push(Problem::new(ErrorCode::InvalidArgument, cause).with_help(help));
            continue;
        }

        let accepted = &planner.options.accepted_losses;
        let members = prober.view.instances_of_service(&id.service);
        let is_alone = members.filter(|peer| peer.id.role == id.role).count() == 1;
        let role = RoleRef::of_instance(id);
        if begins_anew(planner.input(), &role) {
            let mut lost = planner.options.instances_to_reinitialize.iter();
            if lost.find(|other| role.includes(other)) == Some(id) {
                match check_loss_of_quorum(planner, &id.service) {
                    Ok(warning) => warnings.push(warning),
                    Err(refusal) => problems.push(refusal),
                }
            }
            continue;
        }
        if is_alone && (data.is_restored_by_peers(&id.role) || data.sole_copies_hook.is_some()) {
            match check_loss_of_only_copy(planner, id, data) {
                Ok(warning) => warnings.push(warning),
                Err(refusal) => problems.push(refusal),
            }
            continue;
        }

        if let Some(hook) = &data.sole_copies_hook {
            match check_sole_copies(planner, &prober, hook, member).await {
                Ok(warning) => warnings.extend(warning),
                Err(refusal) => {
                    problems.push(refusal);
                    continue;
                }
            }
        }

        let lost = match find_sole_replicas(&prober, data, member).await {
            Ok(lost) => lost,
            // The instance's gate finds a loss later, except an accepted one: that must be listed.
            Err(problem) if accepted.is_empty() => {
                debug!(cause = problem.cause, "could not list sole replicas");
                PartitionsByTopic::new()
            }
            Err(problem) => return Err(RunError::refused(problem)),
        };
        if !lost.is_empty() {
            let problem = loss_problem(planner, id, &lost);
            if lost.keys().any(|topic| !accepted.contains(topic)) {
                problems.push(problem.with_help(acceptance_help(&lost, accepted)));
                continue;
            }
            warnings.push(problem.with_help("these partitions start empty, as you have accepted"));
        }

        for probe in &data.may_reinitialize {
            if let ProbeAnswer::Broken(why) = prober.probe_instance(probe, member).await {
                let problem = Problem::new(ErrorCode::DataNotRecoverable, format!("{id}: {why}"));
                let help = "bring back a host that has the data, or its disk; nothing was changed. If \
                            no other way is named above and they are lost for good, begin anew: \
                            `sdtd destroy`, `sdtd deploy`, and `sdtd restore` of a backup";
                problems.push(problem.with_help(help));
            }
        }
    }
    refuse_if_any(problems)?;
    Ok(warnings)
}

async fn is_healthy(planner: &RequestPlanner<'_>, prober: &Prober, member: &InstanceView) -> bool {
    let facts = planner.observed.facts.get(&member.id.host);
    facts.is_some_and(|facts| facts.is_unit_running(&member.unit))
        && prober.probe_status(member).await.is_healthy
}

/// Returns a warning if a quorum may begin anew and the user has accepted that, and else the refusal.
fn check_loss_of_quorum(
    planner: &RequestPlanner<'_>,
    service: &ServiceName,
) -> Result<Problem, Problem> {
    let lost = format!("no member of {service} has its data any more");
    let owners = clients_of_store(planner.input(), service, true);
    if !owners.is_empty() {
        let owners = Vec::from_iter(owners.iter().map(ServiceName::as_str)).join(", ");
        let cause = format!("{lost}, and those of {owners} are of no use without them");
        return Err(
            Problem::new(ErrorCode::DataNotRecoverable, cause).with_help(
                "if a disk can be saved, bring it back. Otherwise begin anew: `sdtd destroy`, \
             `sdtd deploy`, and `sdtd restore` of a backup",
            ),
        );
    }

    let problem = Problem::new(ErrorCode::DataNotRecoverable, lost);
    let outcome = "the services that use it restart, and keep their data; only what your own programs stored there is lost";
    let accepted = &planner.options.accepted_losses;
    if accepted.contains(service.as_str()) {
        return Ok(problem.with_help(format!("it starts empty, as you have accepted: {outcome}")));
    }
    let names = Vec::from_iter(
        accepted
            .iter()
            .map(String::as_str)
            .chain([service.as_str()]),
    );
    Err(problem.with_help(format!(
        "if a disk can be saved, bring it back. Otherwise run the same command with `--accept-loss {}`: {outcome}",
        names.join(",")
    )))
}

/// Returns a warning if the user has accepted that the only instance of a role starts empty, and
/// else the refusal.
fn check_loss_of_only_copy(
    planner: &RequestPlanner<'_>,
    id: &InstanceId,
    data: &DataFolderSpec,
) -> Result<Problem, Problem> {
    let service = id.service.as_str();
    let host = find_former_host(planner, id);
    let cause = format!("{host} had the only copy of the data of {service}: they are lost");
    let problem = Problem::new(ErrorCode::DataNotRecoverable, cause);

    let accepted = &planner.options.accepted_losses;
    if !data.may_begin_anew {
        return Err(problem.with_help(
            "if its disk can be saved, bring it back. Otherwise begin anew: `sdtd destroy`, \
             `sdtd deploy`, and `sdtd restore` of a backup",
        ));
    }
    let restore = format!("`sdtd restore --only {service}` then loads a backup");
    if accepted.contains(service) {
        return Ok(problem.with_help(format!("it starts empty, as you have accepted; {restore}")));
    }
    let names: BTreeSet<&str> = accepted
        .iter()
        .map(String::as_str)
        .chain([service])
        .collect();
    Err(problem.with_help(format!(
        "if its disk can be saved, bring it back. Otherwise run the same command with \
         `--accept-loss {}`: {service} starts empty, and {restore}",
        names.into_iter().collect::<Vec<_>>().join(",")
    )))
}

/// Asks the other members what is lost with the instances of `member`'s role that start empty.
/// Returns a warning if the user has accepted that loss, and else the refusal. Only the first of
/// these instances gets either.
async fn check_sole_copies(
    planner: &RequestPlanner<'_>,
    prober: &Prober,
    hook: &str,
    member: &InstanceView,
) -> Result<Option<Problem>, Problem> {
    let members: Vec<&InstanceView> = prober.view.peers(member).collect();
    let mut lost = members.clone();
    lost.retain(|peer| planner.options.instances_to_reinitialize.contains(&peer.id));
    if lost.first().is_some_and(|first| first.id != member.id) {
        return Ok(None);
    }

    let service = member.id.service.as_str();
    let accepted = &planner.options.accepted_losses;
    let hosts: Vec<&str> = lost
        .iter()
        .map(|peer| find_former_host(planner, &peer.id).as_str())
        .collect();
    let hosts = hosts.join(" and ");
    let acceptance = |names: &[String]| {
        let names: BTreeSet<&str> = accepted.iter().chain(names).map(String::as_str).collect();
        format!(
            "`--accept-loss {}`",
            names.into_iter().collect::<Vec<_>>().join(",")
        )
    };
    let whole_service = [service.to_owned()];

    let names = match prober.find_sole_copies(hook, &members, &lost).await {
        Ok(names) if names.is_empty() => return Ok(None),
        Ok(names) => names,
        Err(mut problem) => {
            problem.cause = format!("{service} may lose data with {hosts}: {}", problem.cause);
            if accepted.contains(service) {
                return Ok(Some(problem.with_help("you have accepted that")));
            }
            return Err(problem.with_help(format!(
                "`sdtd status` shows what is down, and `sdtd plan` whether a hook is missing. {} \
                 goes on without knowing",
                acceptance(&whole_service)
            )));
        }
    };

    let cause = format!("{hosts} had the only copy of a part of these data of {service}");
    let problem = Problem::new(ErrorCode::DataNotRecoverable, cause).with_log(vec![join_first(
        names.clone(),
        MAX_LISTED_NAMES,
        ", ",
    )]);
    let restore = format!("`sdtd restore --only {service} --replace` loads a backup");
    if accepted.contains(service) || names.iter().all(|name| accepted.contains(name)) {
        let help = format!("that part is lost, as you have accepted; {restore}");
        return Ok(Some(problem.with_help(help)));
    }
    // Suggest the service's name, which accepts every loss, if the list of names could not be typed
    // as it is shown.
    let is_word = |name: &String| name.chars().all(|c| c.is_ascii_alphanumeric() || c == '_');
    let can_list = names.len() <= MAX_LISTED_NAMES && names.iter().all(is_word);
    Err(problem.with_help(format!(
        "if the disk can be saved, bring it back. Otherwise run the same command with {}: that \
         part is lost, and all other data stay. Afterwards, {restore}",
        acceptance(if can_list { &names } else { &whole_service })
    )))
}

/// Returns the host to name in messages. An instance's ID already has the replacement host, but the
/// lost data were on the dead host.
fn find_former_host<'a>(planner: &'a RequestPlanner<'_>, id: &'a InstanceId) -> &'a HostName {
    let mut replaced = planner.observed.cluster.replaced.iter();
    let predecessor = replaced.find(|(_, replacement)| replacement.by == id.host);
    predecessor.map_or(&id.host, |(host, _)| host)
}

async fn find_sole_replicas(
    prober: &Prober,
    data: &DataFolderSpec,
    member: &InstanceView,
) -> Result<PartitionsByTopic, Problem> {
    let action = data.refill.as_ref().map(|refill| &refill.action);
    let driver = action.and_then(|action| prober.drivers.get(&action.driver));
    let driver = driver.and_then(|driver| driver.replica_placement());
    let (Some(action), Some(driver)) = (action, driver) else {
        return Ok(PartitionsByTopic::new());
    };

    let request = prober.driver_request(&action.action, &member.id.service, Some(member));
    driver.find_sole_replicas(request).await
}

fn loss_problem(
    planner: &RequestPlanner<'_>,
    id: &InstanceId,
    lost: &PartitionsByTopic,
) -> Problem {
    let host = find_former_host(planner, id);
    let mut lines = Vec::new();
    for (topic, partitions) in lost {
        let indexes: Vec<String> = partitions.iter().map(ToString::to_string).collect();
        let noun = if indexes.len() == 1 {
            "partition"
        } else {
            "partitions"
        };
        lines.push(format!("topic {topic}: {noun} {}", indexes.join(", ")));
    }
    let cause = format!("{host} had the only replica of these partitions: their messages are lost");
    Problem::new(ErrorCode::DataNotRecoverable, cause).with_log(lines)
}

fn acceptance_help(lost: &PartitionsByTopic, accepted: &BTreeSet<String>) -> String {
    let topics: BTreeSet<&str> = lost.keys().chain(accepted).map(String::as_str).collect();
    format!(
        "if its disk can be saved, bring it back. Otherwise run the same command with \
         `--accept-loss {}`: these partitions start empty, and all others keep their messages",
        topics.into_iter().collect::<Vec<_>>().join(",")
    )
}
