//! Tests the connections between hosts before anything is installed: each host listens on its
//! planned ports for a moment, and the others connect to them.
//!
//! Both ends are small Perl programs, since Debian and its relatives always have `perl-base`. Hosts
//! without it are reported.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use tokio::task::JoinSet;
use tracing::debug;

use sdtd_host::{ConnectedHosts, InteractiveScript, RemoteHost};
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;
use sdtd_plan::{
    CheckVerdict, ConnectionFailure, HostCheck, PlanInput, RequiredConnection, cluster_view,
    connection_checks, connections_to_test, missing_perl_check, problems_with_verdict,
};
use sdtd_plan_model::InstanceView;

use crate::error::{RunError, fail_if_any};
use crate::session::Session;

const LISTEN_SCRIPT: &str = include_str!("listen.pl");
const DIAL_SCRIPT: &str = include_str!("dial.pl");
/// The time after which a test listener is killed.
const MAX_LISTENER_LIFETIME: Duration = Duration::from_secs(25);
/// How long a test listener may take to bind its ports.
const LISTENER_START_TIMEOUT: Duration = Duration::from_secs(8);
/// How long a host may take to connect to all other hosts.
const DIAL_TIMEOUT: Duration = Duration::from_secs(15);
/// The line that a host without Perl prints.
const NO_PERL_MARK: &str = "no-perl";

/// The results of connection tests between hosts.
#[derive(Debug, Default)]
pub struct ConnectionTestResults {
    /// The connections that were tested, each with what blocked it, if anything.
    pub results: BTreeMap<RequiredConnection, Option<ConnectionFailure>>,
    /// Hosts without Perl, which could not test connections.
    pub without_perl: BTreeSet<HostName>,
}

/// A host that listens on ports for a test, until this value is dropped.
struct ListeningHost {
    script: InteractiveScript,
    ports: BTreeSet<u16>,
}

/// Tests the connections from or to the instances that `concerns` selects, and returns the results
/// as checks.
///
/// # Errors
/// When a template can't be rendered.
pub async fn check_connections(
    session: &Session,
    input: PlanInput<'_>,
    concerns: impl Fn(&InstanceView) -> bool,
) -> Result<Vec<HostCheck>, RunError> {
    let connections = connections_to_test(input, concerns)?;
    let tried = test_connections(&session.fleet.hosts(), connections).await;
    let mut checks = connection_checks(input.cluster, &tried.results);
    checks.extend(tried.without_perl.iter().map(missing_perl_check));
    Ok(checks)
}

/// Fails if a firewall blocks a connection of an instance that does not run yet. Nothing is tested
/// with fewer than two hosts over SSH.
pub(super) async fn require_connections(
    session: &Session,
    input: PlanInput<'_>,
) -> Result<(), RunError> {
    let facts = input.facts;
    let hosts = session.fleet.hosts();
    let over_ssh = |host: &HostName| {
        let remote = hosts.get(host);
        matches!(remote, Some(RemoteHost::Shell(shell)) if shell.is_remote())
    };
    if facts.keys().filter(|host| over_ssh(host)).count() < 2 {
        return Ok(());
    }

    let is_new = |member: &InstanceView| {
        let host = facts.get(&member.id.host);
        host.is_some_and(|host| !host.is_unit_running(&member.unit))
    };
    if !cluster_view(input).members.iter().any(is_new) {
        return Ok(());
    }

    let checks = check_connections(session, input, is_new).await?;
    let problems = problems_with_verdict(&checks, CheckVerdict::Fail);
    fail_if_any(problems)
}

/// Tests all connections concurrently. Those with an inconclusive result are left out.
pub async fn test_connections(
    connected_hosts: &ConnectedHosts,
    connections: Vec<RequiredConnection>,
) -> ConnectionTestResults {
    let listeners = start_listeners(connected_hosts, &connections).await;

    let mut by_source: BTreeMap<HostName, Vec<RequiredConnection>> = BTreeMap::new();
    for connection in connections {
        let source = by_source.entry(connection.from.clone()).or_default();
        source.push(connection);
    }
    let mut dialling = JoinSet::new();
    for (host, connections) in by_source {
        let connected_hosts = connected_hosts.clone();
        dialling.spawn(async move {
            let results = connect_to_targets(connected_hosts.get(&host), &connections).await;
            (host, connections, results)
        });
    }

    let mut tried = ConnectionTestResults::default();
    for (host, connections, results) in dialling.join_all().await {
        let Some(results) = results else {
            tried.without_perl.insert(host);
            continue;
        };
        for connection in connections {
            let listener = listeners.get(&connection.to).and_then(Option::as_ref);
            let listens =
                listener.is_some_and(|listener| listener.ports.contains(&connection.port));
            let target = format!("{}:{}", connection.address, connection.port);
            let blocked = match results.get(&target).map(String::as_str) {
                Some("open") => None,
                Some("dropped") => Some(ConnectionFailure::Dropped),
                // Without a test listener on the port, a refusal says nothing about firewalls.
                Some("refused") if listens => Some(ConnectionFailure::Refused),
                _ => continue,
            };
            tried.results.insert(connection, blocked);
        }
    }

    let mut closing = JoinSet::new();
    for listener in listeners.into_values().flatten() {
        closing.spawn(listener.script.close());
    }
    closing.join_all().await;
    tried
}

async fn start_listeners(
    connected_hosts: &ConnectedHosts,
    connections: &[RequiredConnection],
) -> BTreeMap<HostName, Option<ListeningHost>> {
    let mut ports: BTreeMap<(HostName, String), BTreeSet<u16>> = BTreeMap::new();
    for connection in connections {
        let server = (connection.to.clone(), connection.address.clone());
        ports.entry(server).or_default().insert(connection.port);
    }

    let mut listening = JoinSet::new();
    for ((host, address), ports) in ports {
        let connected_hosts = connected_hosts.clone();
        listening.spawn(async move {
            let listener = listen_on_free_ports(connected_hosts.get(&host), &address, &ports).await;
            (host, listener)
        });
    }
    listening.join_all().await.into_iter().collect()
}

/// Returns the command that runs a Perl program, and prints `no-perl` on a host without Perl.
fn perl_command(program: &str, arguments: impl Iterator<Item = String>) -> String {
    let arguments: Vec<String> = arguments.map(|argument| quote(&argument)).collect();
    format!(
        "command -v perl >/dev/null || {{ echo {NO_PERL_MARK}; exit; }}\nexec perl -e {} -- {}",
        quote(program),
        arguments.join(" ")
    )
}

/// Lets a host listen on those of the ports that are free; `None` if it can't listen in time.
async fn listen_on_free_ports(
    remote: Option<&RemoteHost>,
    address: &str,
    ports: &BTreeSet<u16>,
) -> Option<ListeningHost> {
    let arguments = std::iter::once(address.to_owned()).chain(ports.iter().map(u16::to_string));
    let script = perl_command(LISTEN_SCRIPT, arguments);
    let mut script = remote?
        .start_interactive_script(&script, MAX_LISTENER_LIFETIME)
        .await
        .inspect_err(|error| debug!(%address, %error, "could not start a test listener"))
        .ok()??;

    let bound_ports = async {
        let mut free = BTreeSet::new();
        while let Some(line) = script.read_line().await.ok()? {
            match line.strip_prefix("listening ") {
                Some(port) => free.extend(port.parse::<u16>()),
                None if line == "ready" => return Some(free),
                None => {}
            }
        }
        None
    };
    let Ok(Some(ports)) = tokio::time::timeout(LISTENER_START_TIMEOUT, bound_ports).await else {
        debug!(%address, "a test listener ended, or did not get ready in time");
        return None;
    };
    Some(ListeningHost { script, ports })
}

/// Lets a host connect to others. Returns `open`, `refused` or `dropped` by `ADDRESS:PORT`, or
/// `None` if the host has no Perl.
async fn connect_to_targets(
    remote: Option<&RemoteHost>,
    connections: &[RequiredConnection],
) -> Option<BTreeMap<String, String>> {
    let targets: BTreeSet<String> = connections
        .iter()
        .map(|connection| format!("{}:{}", connection.address, connection.port))
        .collect();

    let mut results = BTreeMap::new();
    let mut has_perl = true;
    let mut parse_result_line = |line: &str| match line.split_once(' ') {
        Some((result, target)) => _ = results.insert(target.to_owned(), result.to_owned()),
        None => has_perl &= line != NO_PERL_MARK,
    };
    let script = format!("(\n{}\n)", perl_command(DIAL_SCRIPT, targets.into_iter()));
    let ended = remote?
        .run_script(&script, DIAL_TIMEOUT, &mut parse_result_line)
        .await;

    // If the host is lost meanwhile, the next request to it reports that.
    if let Err(error) = ended {
        debug!(%error, "could not test a host's connections");
    }
    has_perl.then_some(results)
}
