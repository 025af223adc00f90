//! Finds the clients of an instance, in the kernel's list of connections.

use std::collections::BTreeSet;
use std::net::IpAddr;
use std::time::Duration;

use tracing::debug;

use sdtd_plan_model::{ClusterView, InstanceView};

use crate::session::Session;

/// Prints the established connections twice. A connection in both lists is long-lived, and so is
/// not a load balancer's health check.
const LIST_CONNECTIONS_TWICE: &str = "grep -h ' 01 ' /proc/net/tcp /proc/net/tcp6; sleep 0.2; grep -h ' 01 ' /proc/net/tcp /proc/net/tcp6";
/// How long a host may take to list its connections.
const LIST_TIMEOUT: Duration = Duration::from_secs(10);

/// Returns the address of each client on one of these ports of an instance, with that port; `None`
/// if its host does not respond.
pub(crate) async fn list_connected_clients(
    session: &Session,
    view: &ClusterView,
    member: &InstanceView,
    ports: &[u16],
) -> Option<Vec<(IpAddr, u16)>> {
    // Local hosts share one kernel, also with other clusters.
    let is_shared = view.roots.contains_key(&member.id.host);
    let mut seen = BTreeSet::new();
    let mut clients = Vec::new();
    let hosts = session.fleet.hosts();
    hosts
        .get(&member.id.host)?
        .run_script(LIST_CONNECTIONS_TWICE, LIST_TIMEOUT, &mut |line| {
            let mut ends = line.split_whitespace().filter_map(parse_socket);
            if let (Some((address, port)), Some(client)) = (ends.next(), ends.next())
                && ports.contains(&port)
                && (!is_shared || address.to_string() == member.address)
                && !seen.insert(client)
            {
                clients.push((client.0, port));
            }
        })
        .await
        .inspect_err(|error| debug!(instance = %member.id, %error, "could not list connections"))
        .ok()?;
    Some(clients)
}

/// Parses an address with its port as `/proc/net/tcp` and `tcp6` have them, such as
/// `0100007F:2384`. An IPv4-mapped address becomes an IPv4 address.
fn parse_socket(field: &str) -> Option<(IpAddr, u16)> {
    let (digits, port) = field.split_once(':')?;
    let address = match digits.len() {
        8 => IpAddr::from(u32::from_str_radix(digits, 16).ok()?.to_le_bytes()),
        32 => {
            // The kernel prints four little-endian words of 32 bits.
            let mut bytes = u128::from_str_radix(digits, 16).ok()?.to_be_bytes();
            for word in bytes.chunks_mut(4) {
                word.reverse();
            }
            IpAddr::from(bytes).to_canonical()
        }
        _ => return None,
    };
    Some((address, u16::from_str_radix(port, 16).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_mapped_ipv6_address_is_read_as_ipv4() {
        for (digits, expected) in [
            ("0100007F", "127.0.0.1"),
            ("0000000000000000FFFF00000500000A", "10.0.0.5"),
            ("00000000000000000000000001000000", "::1"),
            ("B80D012000000000000000000500000A", "2001:db8::a00:5"),
        ] {
            let (address, port) = parse_socket(&format!("{digits}:2384")).unwrap();
            assert_eq!(address.to_string(), expected);
            assert_eq!(port, 9092);
        }
        assert_eq!(parse_socket("12:"), None);
    }
}
