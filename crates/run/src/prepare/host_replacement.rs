//! Checks that a host that is to be replaced is really dead, before anything changes.

use std::collections::BTreeSet;
use std::time::Duration;

use sdtd_host::host_problem;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_plan::{hosts_being_replaced, unknown_host_refusal};
use sdtd_plan_model::InstanceView;

use crate::error::RunError;
use crate::observed::Observed;
use crate::session::Session;

/// How long each host tries to connect to a host that may be dead.
const DIAL_TIMEOUT: Duration = Duration::from_secs(3);

/// Fails if a host to be replaced is unknown or still alive, or its replacement is unreachable.
pub(super) async fn check_may_replace(
    session: &Session,
    observed: &Observed,
) -> Result<(), RunError> {
    if let Some(problem) = unknown_host_refusal(&observed.cluster, &observed.state) {
        return Err(RunError::InvalidRequest(problem));
    }

    let under_way = hosts_being_replaced(&observed.cluster, &observed.state);
    for host in &under_way {
        // A replacement may have died, too. The bound keeps damaged records from looping.
        let replaced = &observed.cluster.replaced;
        let chain = std::iter::successors(Some(host), |old| Some(&replaced.get(*old)?.by));
        let by = chain.take(replaced.len() + 1).last().unwrap_or(host);
        if !observed.facts.contains_key(by) {
            let cause = format!("{by} is unreachable and can't replace {host}");
            let help = format!(
                "set it up so that `ssh` reaches it, and run the same command again; if it has died during the replacement, run `sdtd replace {by} --with OTHER`"
            );
            let problem = Problem::new(ErrorCode::ReplacementUnreachable, cause).with_help(help);
            return Err(RunError::unreachable(problem));
        }
        if observed.is_lost(host) {
            check_is_dead(session, host, by, observed).await?;
        }
    }
    Ok(())
}

/// Treats these replaced hosts as if they were clean, so that the plan drops them from all records.
///
/// # Errors
/// When one of the hosts was not replaced.
pub(super) fn forget_replaced_hosts(
    observed: &mut Observed,
    hosts: &BTreeSet<HostName>,
) -> Result<(), RunError> {
    for host in hosts {
        // A reachable host is not marked as gone, so that this run really cleans it.
        let is_lost = observed.is_lost(host);
        if let Some(replacement) = observed.cluster.replaced.get_mut(host) {
            replacement.gone |= is_lost;
            observed.lost.retain(|(lost, _)| lost != host);
            continue;
        }

        let cause = format!("--forget {host}: no record names it as a replaced host");
        let help = if observed.cluster.is_listed(host) || is_lost {
            format!("if it is dead, run `sdtd replace {host} --with OTHER` first")
        } else {
            "leave out `--forget`: it is forgotten already, or has another name".to_owned()
        };
        let problem = Problem::new(ErrorCode::UnknownHost, cause).with_help(help);
        return Err(RunError::InvalidRequest(problem));
    }
    Ok(())
}

/// A host that this machine can't reach may still be reachable for other hosts. So those try to
/// connect to the ports of its instances.
async fn check_is_dead(
    session: &Session,
    host: &HostName,
    replacement: &HostName,
    observed: &Observed,
) -> Result<(), RunError> {
    let record = observed.state.shared.as_ref();
    let Some(reach) = record.and_then(|record| record.hosts.get(host)) else {
        return Ok(());
    };

    // The view has the instances on the replacement already.
    let view = session.cluster_view(observed);
    let members: Vec<&InstanceView> = view
        .members
        .iter()
        .filter(|member| &member.id.host == replacement)
        .collect();
    let ports: Vec<u16> = members
        .iter()
        .flat_map(|member| member.ports.values().copied())
        .collect();

    let hosts = session.fleet.hosts();
    let dials = hosts
        .iter()
        .filter(|(from, _)| observed.facts.contains_key(*from));
    let dials = dials.map(async |(from, remote)| {
        let reached = remote
            .find_reachable_port(&reach.address, &ports, DIAL_TIMEOUT)
            .await;
        let reached = reached.map_err(|error| RunError::unreachable(host_problem(from, &error)))?;
        Ok::<_, RunError>(reached.map(|port| (from, port)))
    });
    let open = futures_util::future::try_join_all(dials).await?;
    let Some((from, port)) = open.into_iter().flatten().next() else {
        return Ok(());
    };

    for member in members {
        if member.ports.values().any(|own| *own == port) {
            return Err(still_alive_error(host, from, port, &member.id));
        }
    }
    Ok(())
}

fn still_alive_error(host: &HostName, witness: &HostName, port: u16, id: &InstanceId) -> RunError {
    let cause = format!(
        "{host} is unreachable from this machine, but {witness} reaches its port {port}: {}.{} may still run there",
        id.service, id.role
    );
    let help = format!("switch {host} off permanently, or make `ssh` reach it again");
    RunError::refused(Problem::new(ErrorCode::ReplacedHostAlive, cause).with_help(help))
}
