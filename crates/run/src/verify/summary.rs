//! The table of instances at the end of a run.

use futures_util::future::join_all;

use sdtd_model::event::InstanceSummary;
use sdtd_plan_model::{ClusterView, InstanceView};

use super::probe::Prober;

/// Probes all instances concurrently, each with a timeout. Returns their rows, and whether all are
/// healthy.
pub async fn instance_summaries(prober: &Prober) -> (Vec<InstanceSummary>, bool) {
    let prober = prober.with_shared_answers();
    let members = &prober.view.members;
    let statuses = join_all(members.iter().map(|member| prober.probe_status(member))).await;
    let are_healthy = statuses.iter().all(|status| status.is_healthy);

    let mut summaries = Vec::new();
    for (member, status) in members.iter().zip(statuses) {
        let state = if status.is_healthy && !status.role.is_empty() {
            status.role
        } else {
            status.health
        };
        summaries.push(InstanceSummary {
            instance: member.id.clone(),
            address: client_address(&prober.view, member),
            state,
            version: status.version.unwrap_or_else(|| member.version.clone()),
        });
    }
    (summaries, are_healthy)
}

/// Returns the address at which clients reach an instance, with its port if there is one.
#[must_use]
pub fn client_address(view: &ClusterView, member: &InstanceView) -> String {
    let named_port = view
        .role_view(&member.id)
        .and_then(|role| member.ports.get(role.client_port.as_ref()?).copied());
    named_port.or(member.client_port()).map_or_else(
        || member.address.clone(),
        |port| format!("{}:{port}", member.address),
    )
}
