//! Finds out what becomes unavailable while a plan restarts members, before anything changes.

use std::collections::BTreeSet;

use tracing::debug;

use sdtd_driver::{OutageImpact, PlannedStops};
use sdtd_facts::Facts;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_plan::is_relocation_plan;
use sdtd_plan_model::{Batch, InstanceView, Plan, ResourceChange, Step, UnitChange, Wave};

use crate::error::{RunError, refuse_if_any};
use crate::observed::Observed;
use crate::session::Session;
use crate::verify::Prober;

/// How many unavailable partitions, tables or files the message lists.
const MAX_LISTED_NAMES: usize = 40;
/// The option by which the user accepts the outage.
const ACCEPT_OPTION: &str = "--accept-unavailable";

/// What happens to a plan whose restarts would make data unavailable for a moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum OutagePolicy {
    /// A plan whose restarts would cause an outage is refused.
    Refuse,
    /// The user is warned: they agreed before, or are asked afterwards.
    Warn,
}

/// Asks the services what a plan's restarts make unavailable, and returns warnings.
///
/// # Errors
/// When a service forbids the restarts, or something would be unavailable and `policy` refuses
/// that.
pub async fn check_outage(
    session: &Session,
    plan: &Plan,
    observed: &Observed,
    policy: OutagePolicy,
) -> Result<Vec<Problem>, RunError> {
    let mut notes = Vec::new();
    // A relocation already warns that everything stops, and the services may not respond.
    if is_relocation_plan(session.plan_input(observed), plan) {
        return Ok(notes);
    }

    let mut refused = Vec::new();
    for (service, members) in stopped_instances(plan, &observed.facts) {
        let outage = assess_service_outage(session, plan, observed, &service, &members).await;
        let mut outage = outage.map_err(RunError::refused)?;
        let sole_copies = find_unavailable_data(session, plan, &observed.facts, &members).await;
        outage.unavailable.extend(sole_copies);
        refused.extend(outage.forbidden);
        notes.extend(outage.warnings);
        if outage.unavailable.is_empty() {
            continue;
        }

        let problem = unavailable_problem(&service, &outage.unavailable);
        match policy {
            OutagePolicy::Warn => {
                let help = "no data are lost, and all are available again afterwards";
                notes.push(problem.with_help(help));
            }
            OutagePolicy::Refuse => {
                let help = format!(
                    "continue with `{ACCEPT_OPTION}` (no data are lost, and all are available \
                     again afterwards), or add replicas first"
                );
                refused.push(problem.with_help(help));
            }
        }
    }

    refuse_if_any(refused)?;
    Ok(notes)
}

/// Checks the gates of roles with a member on a host that is off. Waiting would not open them.
///
/// # Errors
/// When clients would have to wait for a restart, unless that `is_accepted`. Then it is a warning.
pub(super) async fn check_restarts_beside_dead_hosts(
    session: &Session,
    plan: &Plan,
    is_accepted: bool,
) -> Result<Vec<Problem>, RunError> {
    let mut problems = Vec::new();
    for wave in &plan.waves {
        let (Some(role), Some(reachable)) = (&wave.role, &wave.members) else {
            continue;
        };
        let dead = plan
            .view
            .members_of_role(role)
            .filter(|member| !reachable.contains(&member.id));
        let dead = Vec::from_iter(dead.map(|member| member.id.host.as_str()));
        let prober = session.create_prober(plan.view.with_role_members(role, reachable));

        let (cause, help) = match find_closed_gate(&prober, wave, dead.len()).await {
            _ if is_accepted => (
                format!("clients of {role} may have to wait while a member restarts"),
                "no data are lost".to_owned(),
            ),
            Some(cause) => (
                cause,
                format!(
                    "switch the host on, or replace it. With `{ACCEPT_OPTION}` the restart goes ahead: clients wait meanwhile, and no data are lost"
                ),
            ),
            None => continue,
        };
        let cause = format!("with {} off, {cause}", dead.join(", "));
        let code = if is_accepted {
            ErrorCode::ServiceInterrupted
        } else {
            ErrorCode::GateClosed
        };
        problems.push(Problem::new(code, cause).with_help(help));
    }

    if is_accepted {
        return Ok(problems);
    }
    refuse_if_any(problems).map(|()| Vec::new())
}

/// Says why the first instance of a wave can't restart that can't. The prober's view lacks the
/// `dead` members.
async fn find_closed_gate(prober: &Prober, wave: &Wave, dead: usize) -> Option<String> {
    let view = &prober.view;
    for batch in &wave.batches {
        let member = view.find_instance(batch.instance.as_ref()?)?;
        let (id, others) = (&member.id, view.peers(member).count() - 1);
        let total = others + 1 + dead;
        if view.role_view(id)?.needs_majority && others <= total / 2 {
            return Some(format!(
                "a restart of {id} ends the majority (quorum): {others} of {total} members would run"
            ));
        }
        if others == 0 {
            return Some(format!("{id} is the last member that runs"));
        }
        for probe in &wave.before {
            if let Some(why) = prober.probe_instance(probe, member).await.reason() {
                return Some(format!("the others can't do without {id}: {why}"));
            }
        }
    }
    None
}

async fn assess_service_outage(
    session: &Session,
    plan: &Plan,
    observed: &Observed,
    service: &ServiceName,
    stops: &[&InstanceView],
) -> Result<OutageImpact, Problem> {
    let folder = session.config.catalog.service_folder(service);
    let action = folder.and_then(|folder| folder.descriptor.topics.as_ref());
    let driver = action.and_then(|action| session.config.drivers.get(&action.driver));
    let driver = driver.and_then(|driver| driver.restart_impact());
    let (Some(action), Some(driver)) = (action, driver) else {
        return Ok(OutageImpact::default());
    };

    let planned = plan.waves.iter().flat_map(|wave| &wave.resources);
    let planned: Vec<&ResourceChange> = planned.collect();
    let journal = observed.state.moves.clone();
    let begun = journal.values().flat_map(|begun| &begun.changes);
    let begun: Vec<&ResourceChange> = begun.collect();

    // If security changes, the instances can't be reached yet with the plan's final view.
    let first_view = plan.waves.iter().find_map(|wave| wave.view.as_deref());
    let prober = session.create_prober(first_view.unwrap_or(&plan.view).clone());
    let driver_request = prober.driver_request(&action.action, service, None);
    let stops = PlannedStops {
        members: stops,
        planned: &planned,
        begun: &begun,
    };
    driver.assess_outage(driver_request, stops).await
}

/// Returns the data with a single copy in the roles whose members restart. A role with one running
/// member is not asked: its users expect the pause.
async fn find_unavailable_data(
    session: &Session,
    plan: &Plan,
    facts: &Facts,
    stops: &[&InstanceView],
) -> Vec<String> {
    let prober = session.create_prober(plan.view.clone());
    let mut names = Vec::new();
    let mut asked = BTreeSet::new();
    for member in stops.iter().filter(|member| asked.insert(&member.id.role)) {
        let catalog = &session.config.catalog;
        let role = catalog.role_spec(&member.id.service, &member.id.role);
        let hook = role.and_then(|role| role.data.as_ref()?.sole_copies_hook.as_ref());
        let peers = plan.view.peers(member);
        let members: Vec<&InstanceView> = peers.filter(|peer| is_running(peer, facts)).collect();
        let Some(hook) = hook.filter(|_| members.len() > 1) else {
            continue;
        };

        // A restart loses nothing, and may be what repairs a service that does not respond.
        match prober.find_sole_copies(hook, &members, &[]).await {
            Ok(found) => names.extend(found),
            Err(problem) => debug!(?problem, "could not list data with a single copy"),
        }
    }
    names
}

/// Returns the running instances that a plan stops or restarts, by service.
fn stopped_instances<'a>(
    plan: &'a Plan,
    facts: &Facts,
) -> Vec<(ServiceName, Vec<&'a InstanceView>)> {
    let batches = plan.waves.iter().flat_map(|wave| &wave.batches);
    let ids: BTreeSet<&InstanceId> = batches
        .filter(|batch| stops_instance(batch))
        .filter_map(|batch| batch.instance.as_ref())
        .collect();

    let mut all: Vec<(ServiceName, Vec<&InstanceView>)> = Vec::new();
    for member in plan.view.members.iter().filter(|m| ids.contains(&m.id)) {
        if !is_running(member, facts) {
            continue;
        }
        match all
            .iter_mut()
            .find(|(service, _)| *service == member.id.service)
        {
            Some((_, members)) => members.push(member),
            None => all.push((member.id.service.clone(), vec![member])),
        }
    }
    all
}

fn is_running(member: &InstanceView, facts: &Facts) -> bool {
    let host = facts.get(&member.id.host);
    host.is_some_and(|host| host.is_unit_running(&member.unit))
}

fn stops_instance(batch: &Batch) -> bool {
    batch.steps.iter().any(|step| match step {
        Step::Unit { to, .. } => matches!(to, UnitChange::Restart | UnitChange::Stop),
        _ => false,
    })
}

fn unavailable_problem(service: &ServiceName, what: &[String]) -> Problem {
    let cause = format!(
        "{service}: data with a single replica are unavailable while its member restarts: {} in total",
        what.len()
    );
    let mut log: Vec<String> = what.iter().take(MAX_LISTED_NAMES).cloned().collect();
    let more = what.len().saturating_sub(MAX_LISTED_NAMES);
    log.extend((more > 0).then(|| format!("and {more} more")));
    Problem::new(ErrorCode::ServiceInterrupted, cause).with_log(log)
}
