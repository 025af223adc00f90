//! Finds the machines that use a running cluster now, and that its first firewall would refuse.

use std::collections::{BTreeMap, BTreeSet};
use std::net::IpAddr;

use futures_util::future::join_all;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::ServiceName;
use sdtd_plan::{has_firewall, list_host_addresses};

use super::planner::RequestPlanner;
use crate::admission::is_own_address;
use crate::error::RunError;
use crate::observe::connected_clients::list_connected_clients;

type ClientsByService = BTreeMap<ServiceName, BTreeSet<IpAddr>>;

/// Returns a warning if a running cluster gets its firewall, with the clients that this cuts off.
///
/// # Errors
/// When it does, and the inventory has no `firewall:`: then nobody has decided that.
pub(super) async fn check_cut_off_clients(
    planner: &RequestPlanner<'_>,
) -> Result<Option<Problem>, RunError> {
    let input = planner.input();
    let Some(firewall) = &input.cluster.firewall else {
        return Ok(None);
    };
    let mut clients = find_other_machines(planner).await;
    if clients.is_empty() {
        return Ok(None);
    }
    clients.retain(|service, addresses| {
        let allowed = firewall.clients_of([service]);
        addresses.retain(|address| !allowed.iter().any(|network| network.contains(address)));
        !addresses.is_empty()
    });
    if clients.is_empty() {
        let cause = "from now on, the services refuse all machines but the hosts, those that have run sdtd lately, and those under `firewall.allow`";
        let help = "no other is connected now; name your other clients under `firewall.allow`";
        return Ok(Some(
            Problem::new(ErrorCode::ClientsCutOff, cause).with_help(help),
        ));
    }

    let cause = "the firewall would refuse machines that are connected now";
    let problem = Problem::new(ErrorCode::ClientsCutOff, cause);
    let allowed = format_allowed(&clients);
    if !firewall.is_default {
        let help = format!("to keep them, add this under `firewall.allow`: {allowed}");
        return Ok(Some(problem.with_help(help)));
    }
    let help =
        "to keep them, add the line above to the inventory. To refuse them, add `firewall: on`";
    let line = format!("firewall: {{ allow: {{ {allowed} }} }}");
    Err(RunError::refused(
        problem.with_log(vec![line]).with_help(help),
    ))
}

/// Returns the clients of each service that runs without a firewall, other than the hosts and this
/// machine.
async fn find_other_machines(planner: &RequestPlanner<'_>) -> ClientsByService {
    let input = planner.input();
    if input
        .facts
        .keys()
        .all(|host| has_firewall(input.cluster, input.facts, host))
    {
        return ClientsByService::new();
    }

    let view = planner.cluster_view();
    let members = view.members.iter();
    let open = members.filter(|member| {
        planner.is_running(member) && !has_firewall(input.cluster, input.facts, &member.id.host)
    });
    let listings = join_all(open.map(async |member| {
        let ports: Vec<u16> = member.ports.values().copied().collect();
        let found = list_connected_clients(planner.session, &view, member, &ports).await;
        (&member.id.service, found.unwrap_or_default())
    }));

    let hosts = list_host_addresses(input.cluster, input.facts, &input.state.addresses);
    let mut clients = ClientsByService::new();
    for (service, found) in listings.await {
        let others = found
            .into_iter()
            .map(|(address, _)| address)
            .filter(|address| {
                let is_host = matches!(address, IpAddr::V4(address) if hosts.contains(address));
                !is_host && !address.is_loopback() && !is_own_address(*address)
            });
        clients.entry(service.clone()).or_default().extend(others);
    }
    clients
}

/// Formats the entries of `allow:`. YAML needs quotes around an IPv6 address.
fn format_allowed(clients: &ClientsByService) -> String {
    let format_address = |address: &IpAddr| match address {
        IpAddr::V4(address) => address.to_string(),
        IpAddr::V6(address) => format!("\"{address}\""),
    };
    let entries = clients.iter().map(|(service, addresses)| {
        let list: Vec<String> = addresses.iter().map(format_address).collect();
        format!("{service}: [{}]", list.join(", "))
    });
    entries.collect::<Vec<_>>().join(", ")
}
