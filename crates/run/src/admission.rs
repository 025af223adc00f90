//! Lets the operator's machine through the hosts' firewall, for some hours.
//!
//! 1. A host is only contacted if its facts show no fresh entry for this machine.
//! 2. Only the machine's own address is admitted, and only if the SSH connection comes from that
//!    machine. The address of a NAT or a jump host would admit all who are behind it.
//! 3. No plan has this step, so that a plan is the same from any machine.

use std::net::{IpAddr, Ipv4Addr, UdpSocket};
use std::time::Duration;

use futures_util::future::join_all;
use tracing::debug;

use sdtd_host::{HostError, InteractiveScript};
use sdtd_model::event::Problem;
use sdtd_model::format::shell::quote;
use sdtd_plan::{
    AdmissionTarget, CheckVerdict, HostCheck, list_admission_targets, problems_with_verdict,
};

use crate::observed::Observed;
use crate::session::Session;

const SCRIPT: &str = include_str!("admission.sh");
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(15);
/// The port of the discard protocol (RFC 863).
const DISCARD_PORT: u16 = 9;

#[derive(Clone, Copy, PartialEq, Eq)]
enum Effect {
    Admit,
    OnlyCheck,
}

/// Adds or renews this machine's entry on the hosts. Returns warnings where it is not admitted.
pub async fn admit_operator(session: &Session, observed: &Observed) -> Vec<Problem> {
    let checks = visit_hosts(session, observed, Effect::Admit).await;
    problems_with_verdict(&checks, CheckVerdict::Warn)
}

/// Checks whether the firewall can admit this machine, and changes nothing.
pub async fn check_operator_access(session: &Session, observed: &Observed) -> Vec<HostCheck> {
    visit_hosts(session, observed, Effect::OnlyCheck).await
}

/// Whether an address is one of this machine's IPv4 addresses, the only ones that get admitted.
pub(crate) fn is_own_address(address: IpAddr) -> bool {
    address.is_ipv4() && UdpSocket::bind((address, 0)).is_ok()
}

async fn visit_hosts(session: &Session, observed: &Observed, effect: Effect) -> Vec<HostCheck> {
    let targets = list_admission_targets(session.plan_input(observed));
    let visits = targets
        .iter()
        .map(|target| visit_host(session, target, effect));
    join_all(visits).await.into_iter().flatten().collect()
}

/// Returns `None` for a host without a shell.
async fn visit_host(
    session: &Session,
    target: &AdmissionTarget<'_>,
    effect: Effect,
) -> Option<HostCheck> {
    let route = find_route(target.address);
    // Without a route, as behind a jump host, the script only reports the connection's source.
    let own = route
        .as_ref()
        .map_or(Ipv4Addr::UNSPECIFIED, |(_, own)| *own);
    if target.admits(own) {
        return Some(target.pass(own));
    }

    let file = quote(if effect == Effect::Admit {
        &target.file
    } else {
        ""
    });
    let text = format!(
        "own={own} file={file} script={}\n{SCRIPT}",
        quote(&target.script)
    );
    let timeout = SCRIPT_TIMEOUT * session.config.patience;
    let hosts = session.fleet.hosts();
    let mut script = match hosts
        .get(target.host)?
        .start_interactive_script(&text, timeout)
        .await
    {
        Ok(script) => script?,
        Err(error) => return Some(target.warn(&error.to_string())),
    };

    let socket = route.as_ref().map(|(socket, _)| socket);
    let response = tokio::time::timeout(timeout, read_response(&mut script, socket)).await;
    script.close().await;
    Some(
        match response.unwrap_or(Err(HostError::TimedOut(timeout))) {
            Ok(Response::Admitted) => target.pass(own),
            Ok(Response::ForeignSource(source)) => target.check_foreign_source(source),
            Ok(Response::Failed) => target.warn("the host could not write or load its entry"),
            Err(error) => target.warn(&error.to_string()),
        },
    )
}

/// Returns a socket for a host, and this machine's address on the route there. It sends nothing.
fn find_route(host: Ipv4Addr) -> Option<(UdpSocket, Ipv4Addr)> {
    let socket = UdpSocket::bind((Ipv4Addr::UNSPECIFIED, 0)).ok()?;
    let connected = socket.connect((host, DISCARD_PORT));
    connected
        .inspect_err(|error| debug!(%host, %error, "no route to a host"))
        .ok()?;
    match socket.local_addr().ok()?.ip() {
        IpAddr::V4(own) => Some((socket, own)),
        IpAddr::V6(_) => None,
    }
}

enum Response {
    Admitted,
    ForeignSource(IpAddr),
    Failed,
}

async fn read_response(
    script: &mut InteractiveScript,
    socket: Option<&UdpSocket>,
) -> Result<Response, HostError> {
    // The login shell may print a greeting first.
    while let Some(line) = script.read_line().await? {
        let Some((_, response)) = line.rsplit_once("@sdtd ") else {
            continue;
        };
        if response == "admitted" {
            return Ok(Response::Admitted);
        }
        if let Some(source) = response.strip_prefix("source ") {
            return Ok(source
                .parse()
                .map_or(Response::Failed, Response::ForeignSource));
        }
        if let Some(Err(error)) = socket.map(|socket| socket.send(&[])) {
            debug!(%error, "could not send a datagram to a host");
        }
        script.send_lines("\n").await?;
    }
    Ok(Response::Failed)
}
