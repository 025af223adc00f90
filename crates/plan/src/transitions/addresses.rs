//! Members whose address changed although other members store the old one in their data
//! (`stored_addresses`).
//!
//! If the role is a `dynamic_quorum`, the driver changes the address in the service's list of
//! voters first, and then the member restarts with it. Other members, and a majority of voters,
//! get new addresses while the cluster is stopped (`relocation.rs`).

use sdtd_facts::FixedKey;
use sdtd_inventory::HostConnection;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::InstanceId;
use sdtd_plan_model::RoleRef;

use crate::input::PlanInput;

use super::relocation::is_relocated;

/// A member whose address changed, while other members still store the old one in their data.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ChangedAddress {
    /// The member whose address changed.
    pub member: InstanceId,
    /// The stored address, as `address:port`.
    pub old: String,
    /// The new address, as `address:port`.
    pub new: String,
}

impl ChangedAddress {
    /// Creates the change from a fixed value's old and new text; `None` unless its key names a
    /// port from the role's `stored_addresses`.
    pub(crate) fn from_fixed_value(
        input: PlanInput<'_>,
        key: &FixedKey,
        old: &str,
        new: &str,
    ) -> Option<Self> {
        let FixedKey::Address(member, port) = key else {
            return None;
        };
        let role = input.catalog.role_spec(&member.service, &member.role)?;
        let is_port = role.stored_addresses.iter().any(|name| name == port);
        is_port.then(|| Self {
            member: member.clone(),
            old: old.to_owned(),
            new: new.to_owned(),
        })
    }

    /// Returns why the address must not change; `None` if the port stays, and the member is a voter
    /// on an SSH host or its cluster is relocated.
    pub(crate) fn address_change_refusal(&self, input: PlanInput<'_>) -> Option<Problem> {
        let host = input.cluster.hosts.get(&self.member.host);
        let role = input
            .catalog
            .role_spec(&self.member.service, &self.member.role)?;
        let moves = input.moves.get(&RoleRef::of_instance(&self.member));
        let is_dynamic_quorum = role.lifecycle.dynamic_quorum.is_some();
        let has_list = is_dynamic_quorum && !moves.is_some_and(|moves| moves.fixed);
        let is_ssh = host.is_some_and(|h| matches!(h.connection, HostConnection::Ssh { .. }));
        if (has_list && is_ssh || is_relocated(input))
            && port_part(&self.old) == port_part(&self.new)
        {
            return None;
        }

        let Self { old, new, .. } = self;
        let cause = format!(
            "{} can't change its address from {old} to {new}: the other members store it in their data",
            self.member
        );
        let help = if port_part(old) == port_part(new) {
            let old = address_part(old);
            format!(
                "write {old} into the inventory again; sdtd follows a new address once {} no longer \
                 has the old one",
                self.member.host
            )
        } else {
            format!("change the port back to {}", port_part(old))
        };
        Some(
            Problem::new(ErrorCode::MemberAddressChanged, cause)
                .about(&self.member.service)
                .with_help(help),
        )
    }
}

/// Returns the error that a role has no leader because its voters use each other's old addresses.
/// The old addresses are DNS names, or IP addresses that the hosts still have: otherwise the
/// cluster counts as relocated.
#[must_use]
pub fn lost_voters_problem(role: &RoleRef, changed: &[ChangedAddress]) -> Problem {
    let moved: Vec<String> = changed
        .iter()
        .map(|change| {
            format!(
                "{} (now {})",
                address_part(&change.old),
                address_part(&change.new)
            )
        })
        .collect();
    let cause = format!(
        "{role} has no leader: its members look for each other at old addresses, {}",
        moved.join(", ")
    );

    let help = "make the old addresses lead to the hosts until `sdtd deploy` has finished, names by \
                a line in each host's /etc/hosts; `sdtd status` shows whether they have a leader";
    Problem::new(ErrorCode::VotersDisconnected, cause).with_help(help)
}

/// Returns the address of `address:port`; the whole text if it has no port.
fn address_part(endpoint: &str) -> &str {
    endpoint.rsplit_once(':').map_or(endpoint, |(a, _)| a)
}

/// Returns the port of `address:port`, as text; empty if there is none.
fn port_part(endpoint: &str) -> &str {
    endpoint.rsplit_once(':').map_or("", |(_, port)| port)
}
