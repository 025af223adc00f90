//! Finds clients on ports that the security phase `closed` takes away, in the kernel's list of connections.

use std::collections::BTreeSet;
use std::net::Ipv4Addr;
use std::time::Duration;

use futures_util::future::join_all;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::security::SecurityPhase;
use sdtd_plan::{ClusterView, InstanceView};

use super::Session;

/// Prints the established connections twice: those in both lists are no health checks of a load balancer.
const LIST_TWICE: &str = "grep -h ' 01 ' /proc/net/tcp /proc/net/tcp6; sleep 0.2; grep -h ' 01 ' /proc/net/tcp /proc/net/tcp6";
/// How long a host may take for that.
const WITHIN: Duration = Duration::from_secs(10);

impl Session {
    /// Asks hosts for plaintext clients, and returns a warning; `None` if there are none, or the phase is not `moved`.
    /// Before that phase, the instances themselves use plaintext.
    pub(super) async fn find_plaintext_clients(&self, view: &ClusterView) -> Option<Problem> {
        if view.security.phase != SecurityPhase::Moved {
            return None;
        }
        let found = join_all(
            view.members
                .iter()
                .map(|member| self.plaintext_clients_of(view, member)),
        )
        .await;
        let clients: BTreeSet<String> = found.into_iter().flatten().flatten().collect();
        let list = Vec::from_iter(clients).join(", ");
        let cause = format!("clients still come in plaintext: {list}");
        let help =
            "the phase `closed` locks them out; `sdtd users show NAME` prints their new settings";
        (!list.is_empty()).then(|| Problem::new(ErrorCode::PlaintextClients, cause).with_help(help))
    }

    /// Asks the host for the clients on an instance's plaintext ports; `None` if TLS replaces no port, or on an error.
    async fn plaintext_clients_of(
        &self,
        view: &ClusterView,
        member: &InstanceView,
    ) -> Option<Vec<String>> {
        let role = self
            .catalog
            .role_spec(&member.id.service, &member.id.role)?;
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
        let (mut seen, mut clients) = (BTreeSet::new(), Vec::new());
        // Local hosts share one kernel, also with other clusters.
        let is_shared = view.roots.contains_key(&member.id.host);
        self.connected_hosts
            .get(&member.id.host)?
            .run_script(LIST_TWICE, WITHIN, &mut |line| {
                let mut ends = line.split_whitespace().filter_map(parse_socket);
                if let (Some((address, port)), Some(client)) = (ends.next(), ends.next())
                    && ports.contains(&port)
                    && (!is_shared || address.to_string() == member.address)
                    && !seen.insert(client)
                {
                    clients.push(format!("{} to {} port {port}", client.0, member.id.service));
                }
            })
            .await
            .ok()?;
        Some(clients)
    }
}

/// Parses an IPv4 address, also a mapped one, with its port as `/proc/net/tcp` has them, such as `0100007F:2384`.
fn parse_socket(field: &str) -> Option<(Ipv4Addr, u16)> {
    let (address, port) = field.split_once(':')?;
    let address = u32::from_str_radix(address.get(address.len().checked_sub(8)?..)?, 16).ok()?;
    Some((
        Ipv4Addr::from(address.to_le_bytes()),
        u16::from_str_radix(port, 16).ok()?,
    ))
}
