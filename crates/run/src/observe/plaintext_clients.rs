//! Finds clients on ports that the security phase `closed` takes away.

use std::collections::BTreeSet;

use futures_util::future::join_all;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::security::SecurityPhase;
use sdtd_plan_model::{ClusterView, InstanceView};

use crate::session::Session;

use super::connected_clients::list_connected_clients;

/// Returns a warning if clients still connect in plaintext. Only in the phase `moved`: before it,
/// the instances themselves use plaintext.
pub(crate) async fn find_plaintext_clients(
    session: &Session,
    view: &ClusterView,
) -> Option<Problem> {
    if view.security.phase != SecurityPhase::Moved {
        return None;
    }

    let found = join_all(
        view.members
            .iter()
            .map(|member| plaintext_clients_of(session, view, member)),
    )
    .await;
    let clients: BTreeSet<String> = found.into_iter().flatten().flatten().collect();

    let list = clients.into_iter().collect::<Vec<_>>().join(", ");
    let cause = format!("clients still come in plaintext: {list}");
    let help =
        "the phase `closed` locks them out; `sdtd users show NAME` prints their new settings";
    (!list.is_empty()).then(|| Problem::new(ErrorCode::PlaintextClients, cause).with_help(help))
}

/// Returns `None` if TLS replaces none of the instance's ports, or its host does not respond.
async fn plaintext_clients_of(
    session: &Session,
    view: &ClusterView,
    member: &InstanceView,
) -> Option<Vec<String>> {
    let catalog = &session.config.catalog;
    let role = catalog.role_spec(&member.id.service, &member.id.role)?;
    let replaced = role
        .tls
        .as_ref()
        .map(|tls| &tls.replaced_ports)
        .filter(|ports| !ports.is_empty())?;
    let names = replaced
        .keys()
        .chain(role.outside.iter().map(|outside| &outside.port));
    let ports: Vec<u16> = names
        .filter_map(|name| member.ports.get(name).copied())
        .collect();

    let clients = list_connected_clients(session, view, member, &ports).await?;
    let describe = |(client, port)| format!("{client} to {} port {port}", member.id.service);
    Some(clients.into_iter().map(describe).collect())
}
