//! Checks that a host that is to be replaced is really dead, before anything changes.

use std::time::Duration;

use sdtd_facts::HostRecord;
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_plan::hosts::current_instances;
use sdtd_plan::transitions::host_replacement;
use sdtd_plan_model::InstanceView;

use crate::observed::Observed;
use crate::session::Session;

/// How long each host tries to connect to a host that may be dead.
const KNOCK: Duration = Duration::from_secs(3);

/// Fails if a host to be replaced is unknown or still alive, or its replacement is unreachable.
///
/// A host that this machine can't reach may still be reachable for others.
///
/// # Errors
/// When a host is unknown or alive, or its replacement is unreachable.
pub(super) async fn check_may_replace(
    session: &Session,
    observed: &Observed,
) -> Result<(), CommandFailure> {
    if let Some(problem) =
        host_replacement::unknown_host_refusal(&observed.cluster, &observed.facts)
    {
        return Err(CommandFailure::new(FailureKind::Usage, problem));
    }
    let under_way = host_replacement::hosts_being_replaced(&observed.cluster, &observed.facts);
    for host in &under_way {
        let by = &observed.cluster.replaced[host].by;
        if !observed.facts.contains_key(by) {
            let cause = format!("{by} is unreachable and can't replace {host}");
            let help = "set it up so that `ssh` reaches it, and run the same command again";
            let problem = Problem::new(ErrorCode::ReplacementUnreachable, cause).with_help(help);
            return Err(CommandFailure::new(FailureKind::Unreachable, problem));
        }
        if observed.is_lost(host) {
            check_is_dead(session, host, by, observed).await?;
        }
    }
    Ok(())
}

/// Lets the other hosts try to connect to `host` on its instances' ports; fails if one gets through.
async fn check_is_dead(
    session: &Session,
    host: &HostName,
    replacement: &HostName,
    observed: &Observed,
) -> Result<(), CommandFailure> {
    let mut records = current_instances::valid_records(&observed.cluster, &observed.facts);
    let Some(reach) = records.find_map(|record: &HostRecord| record.hosts.get(host)) else {
        return Ok(());
    };
    let view = session.cluster_view(observed);
    let there: Vec<&InstanceView> = view
        .members
        .iter()
        .filter(|m| &m.id.host == replacement)
        .collect();
    let ports = there
        .iter()
        .flat_map(|member| member.ports.values().copied());
    let ports: Vec<u16> = ports.collect();
    let hosts = session.fleet.hosts();
    let knocks = hosts
        .iter()
        .filter(|(from, _)| observed.facts.contains_key(*from));
    let knocks = knocks.map(async |(from, remote)| {
        let reached = remote
            .find_reachable_port(&reach.address, &ports, KNOCK)
            .await;
        reached.map(|port| (from, port))
    });
    let mut open = futures_util::future::join_all(knocks).await.into_iter();
    let Some((from, port)) = open.find_map(|open| open) else {
        return Ok(());
    };
    let is_there = |m: &&&InstanceView| m.ports.values().any(|p| *p == port);
    let id = there.iter().find(is_there).map(|member| &member.id);
    id.map_or(Ok(()), |id| Err(still_alive_error(host, from, port, id)))
}

/// Returns the error that a host can't be replaced because another host still reaches one of its ports.
fn still_alive_error(
    host: &HostName,
    witness: &HostName,
    port: u16,
    id: &InstanceId,
) -> CommandFailure {
    let cause = format!(
        "{host} is unreachable from this machine, but {witness} reaches its port {port}: {}.{} may still run there",
        id.service, id.role
    );
    let help = format!("switch {host} off permanently, or make `ssh` reach it again");
    CommandFailure::new(
        FailureKind::Refused,
        Problem::new(ErrorCode::ReplacedHostAlive, cause).with_help(help),
    )
}
