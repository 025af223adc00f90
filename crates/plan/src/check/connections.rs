//! Connections between hosts: which ones the services need, and what it means that some can't be
//! made.
//!
//! An instance connects to the addresses that its configuration files name, to its peers if it
//! stores data, and to the services that its service depends on. Only these connections are tested,
//! so a firewall may refuse all others.

use std::collections::{BTreeMap, BTreeSet};

use regex_lite::Regex;

use sdtd_catalog::Catalog;
use sdtd_catalog::descriptor::FileChangeAction;
use sdtd_inventory::{Cluster, HostConnection as Reached};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_plan_model::{ClusterView, InstanceView};

use crate::desired::DesiredFile;

use super::{CheckKind, HostCheck};

/// The maximum number of hosts from which one port is tested.
const MAX_SOURCE_HOSTS: usize = 8;

/// A connection that an instance needs to an instance on another host.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct RequiredConnection {
    /// The host that listens.
    pub to: HostName,
    /// The address of the listening host.
    pub address: String,
    /// The listening port.
    pub port: u16,
    /// The instance that listens on the port.
    pub server: InstanceId,
    /// The host that connects.
    pub from: HostName,
}

/// Why a connection could not be made: its packets were dropped, or it was refused.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum ConnectionFailure {
    /// The connection attempt got no response: a firewall drops the packets.
    Dropped,
    /// The connection was refused although something listens there.
    Refused,
}

/// Returns the connections to test between reachable SSH hosts, at most eight to each port.
///
/// `concerns` selects instances; a connection is included if either of its ends is selected.
#[must_use]
pub(crate) fn required_connections(
    cluster: &Cluster,
    catalog: &Catalog,
    view: &ClusterView,
    files: &[(InstanceId, Vec<DesiredFile>)],
    concerns: impl Fn(&InstanceView) -> bool,
) -> Vec<RequiredConnection> {
    let mut members: Vec<&InstanceView> = view.members.iter().collect();
    members.retain(|member| {
        let host = cluster.hosts.get(&member.id.host);
        let over_ssh = host.is_some_and(|host| matches!(host.connection, Reached::Ssh { .. }));
        over_ssh && view.is_host_reachable(member)
    });
    let named = AddressIndex::new(&members);

    let mut all = BTreeSet::new();
    for client in &members {
        let mut servers = named.find_in_files(&client.id, files);
        let names_peer = servers.iter().any(|(server, _)| are_peers(client, server));
        if !names_peer && stores_data(catalog, client) {
            let peers = members.iter().filter(|server| are_peers(client, server));
            servers.extend(peers.filter_map(|peer| Some((*peer, peer.client_port()?))));
        }
        servers.extend(needed_servers(cluster, &members, client));

        for (server, port) in servers {
            if server.id.host != client.id.host && (concerns(client) || concerns(server)) {
                all.insert(RequiredConnection {
                    to: server.id.host.clone(),
                    address: server.address.clone(),
                    port,
                    server: server.id.clone(),
                    from: client.id.host.clone(),
                });
            }
        }
    }
    sample_sources(cluster, all)
}

fn are_peers(a: &InstanceView, other: &InstanceView) -> bool {
    a.id != other.id && (&a.id.service, &a.id.role) == (&other.id.service, &other.id.role)
}

fn stores_data(catalog: &Catalog, member: &InstanceView) -> bool {
    let role = catalog.role_spec(&member.id.service, &member.id.role);
    role.is_some_and(|role| role.data.is_some())
}

/// Returns the instances, with their client ports, of the single-role services on which a client's
/// service depends. If a service has several roles, only the client's files tell which one it
/// connects to.
fn needed_servers<'a>(
    cluster: &'a Cluster,
    members: &'a [&'a InstanceView],
    client: &InstanceView,
) -> Vec<(&'a InstanceView, u16)> {
    let mut servers = Vec::new();
    let service = cluster.services.get(&client.id.service);
    for need in service.into_iter().flat_map(|service| &service.needs) {
        let mut of_need = members.to_vec();
        of_need.retain(|member| &member.id.service == need);
        let roles: BTreeSet<_> = of_need.iter().map(|member| &member.id.role).collect();
        if roles.len() == 1 {
            servers.extend(
                of_need
                    .into_iter()
                    .filter_map(|server| Some((server, server.client_port()?))),
            );
        }
    }
    servers
}

/// Finds instances by the `ADDRESS:PORT` with which configuration files name them.
struct AddressIndex<'a> {
    by_address: BTreeMap<(&'a str, u16), &'a InstanceView>,
    pattern: Regex,
}

impl<'a> AddressIndex<'a> {
    fn new(members: &[&'a InstanceView]) -> Self {
        let mut by_address = BTreeMap::new();
        for &member in members {
            for port in member.ports.values() {
                by_address.insert((member.address.as_str(), *port), member);
            }
        }
        Self {
            by_address,
            // Several ports may follow one address, as in `host:2888:3888`.
            pattern: Regex::new(r"([A-Za-z0-9_.-]+)((?::[0-9]{1,5})+)").expect("a valid pattern"),
        }
    }

    /// Returns the instances that a client's configuration files name, each with the port.
    /// Files that only tools read don't count.
    fn find_in_files(
        &self,
        client: &InstanceId,
        files: &[(InstanceId, Vec<DesiredFile>)],
    ) -> Vec<(&'a InstanceView, u16)> {
        let of_client = files.iter().filter(|(id, _)| id == client);
        let files = of_client.flat_map(|(_, files)| files);
        let mut found = Vec::new();
        for file in files.filter(|file| file.on_change != FileChangeAction::Nothing) {
            for captures in self.pattern.captures_iter(&file.text) {
                let (_, [address, ports]) = captures.extract();
                for port in ports.split(':').filter_map(|port| port.parse().ok()) {
                    if let Some(server) = self.by_address.get(&(address, port)) {
                        found.push((*server, port));
                    }
                }
            }
        }
        found
    }
}

/// Keeps at most [`MAX_SOURCE_HOSTS`] connections to each port: those from the hosts that follow
/// the listening host in the inventory. This spreads the tests over all hosts.
fn sample_sources(cluster: &Cluster, all: BTreeSet<RequiredConnection>) -> Vec<RequiredConnection> {
    let host_index = |host: &HostName| cluster.hosts.get_index_of(host).unwrap_or_default();
    let hosts = cluster.hosts.len();
    let mut by_port: BTreeMap<(HostName, u16), Vec<RequiredConnection>> = BTreeMap::new();
    for connection in all {
        let key = (connection.to.clone(), connection.port);
        by_port.entry(key).or_default().push(connection);
    }

    let mut sample = Vec::new();
    for (_, mut connections) in by_port {
        connections.sort_by_key(|connection| {
            (host_index(&connection.from) + hosts - host_index(&connection.to)) % hosts
        });
        connections.truncate(MAX_SOURCE_HOSTS);
        sample.append(&mut connections);
    }
    sample
}

/// Turns the results of connection tests into checks of the listening hosts. There is one failed
/// check for each group of hosts that are blocked.
#[must_use]
pub fn connection_checks(
    cluster: &Cluster,
    tried: &BTreeMap<RequiredConnection, Option<ConnectionFailure>>,
) -> Vec<HostCheck> {
    let mut by_host: BTreeMap<&HostName, BTreeMap<u16, Vec<&RequiredConnection>>> = BTreeMap::new();
    for connection in tried.keys() {
        let ports = by_host.entry(&connection.to).or_default();
        ports.entry(connection.port).or_default().push(connection);
    }

    let mut checks = Vec::new();
    for (host, ports) in by_host {
        let mut groups: BTreeMap<String, Vec<&RequiredConnection>> = BTreeMap::new();
        for connections in ports.values() {
            let blocked = connections.iter().copied();
            let blocked: Vec<&RequiredConnection> =
                blocked.filter(|c| tried[*c].is_some()).collect();
            let names: Vec<&str> = blocked.iter().map(|c| c.from.as_str()).collect();
            if !blocked.is_empty() {
                let who = if blocked.len() == connections.len() {
                    "other hosts".to_owned()
                } else {
                    names.join(", ")
                };
                groups.entry(who).or_default().extend(blocked);
            }
        }

        if groups.is_empty() {
            let found = format!(
                "other hosts reach {}",
                describe_ports(ports.values().flatten())
            );
            checks.push(HostCheck::pass(CheckKind::Connections, host, found));
        }
        let blocked = groups.into_iter();
        checks.extend(
            blocked.map(|(who, blocked)| blocked_connections_check(cluster, host, &who, &blocked)),
        );
    }
    checks
}

/// Returns the failed check of connections that `who` can't make to a host, with the firewall rule
/// to add.
fn blocked_connections_check(
    cluster: &Cluster,
    host: &HostName,
    who: &str,
    blocked: &[&RequiredConnection],
) -> HostCheck {
    let numbers: BTreeSet<u16> = blocked.iter().map(|connection| connection.port).collect();
    let numbers: Vec<String> = numbers.iter().map(u16::to_string).collect();
    let found = format!("{who} can't connect to {}", describe_ports(blocked.iter()));
    HostCheck::pass(CheckKind::Connections, host, found).fail(ErrorCode::ConnectionBlocked, format!(
        "a firewall blocks them: allow these TCP ports for the hosts of the cluster, such as `ufw allow proto tcp from {} to any port {}`",
        common_network(cluster),
        numbers.join(",")
    ))
}

/// Returns the warning that no connections from a host were tested, since it has no Perl.
#[must_use]
pub fn missing_perl_check(host: &HostName) -> HostCheck {
    let found = "its connections to other hosts were not tested, since it has no `perl`";
    HostCheck::pass(CheckKind::Connections, host, found).warn(
        ErrorCode::ConnectionBlocked,
        "install perl there, or check yourself that firewalls allow the cluster's ports",
    )
}

/// Lists ports with the services that listen there, such as `ring 7000, 7001, lamp 80`.
fn describe_ports<'a>(connections: impl Iterator<Item = &'a &'a RequiredConnection>) -> String {
    let mut services: BTreeMap<&str, BTreeSet<u16>> = BTreeMap::new();
    for connection in connections {
        let ports = services
            .entry(connection.server.service.as_str())
            .or_default();
        ports.insert(connection.port);
    }
    let described = services.iter().map(|(service, ports)| {
        let ports: Vec<String> = ports.iter().map(u16::to_string).collect();
        format!("{service} {}", ports.join(", "))
    });
    described.collect::<Vec<_>>().join(", ")
}

/// Returns the /24 network of all hosts, or the placeholder `ADDRESS` if they share none.
fn common_network(cluster: &Cluster) -> String {
    let mut prefixes = BTreeSet::new();
    for (_, host) in cluster.listed_hosts() {
        let address: Result<std::net::Ipv4Addr, _> = host.address.parse();
        prefixes.insert(address.ok().map(|address| {
            let [a, b, c, _] = address.octets();
            format!("{a}.{b}.{c}.0/24")
        }));
    }
    let only = prefixes.pop_first().flatten();
    only.filter(|_| prefixes.is_empty())
        .unwrap_or_else(|| "ADDRESS".to_owned())
}
