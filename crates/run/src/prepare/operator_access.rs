//! Asks the hosts for the source address of the operator's machine. Only the hosts know it: the
//! machine may have several addresses, or be behind NAT, as in WSL.

use std::net::Ipv4Addr;
use std::time::Duration;

use tokio::task::JoinSet;
use tracing::debug;

use sdtd_host::RemoteHost;
use sdtd_plan::{HostCheck, PlanInput, operator_access_check};

use crate::session::Session;

const RESPONSE_TIMEOUT: Duration = Duration::from_secs(15);

/// Checks whether the inventory's firewall admits this machine.
///
/// Hosts that SSH reaches over IPv6 are left out: that says nothing about the clients' IPv4 address.
pub async fn check_operator_access(session: &Session, input: PlanInput<'_>) -> Vec<HostCheck> {
    let Some(firewall) = &input.cluster.firewall else {
        return Vec::new();
    };

    let mut asking = JoinSet::new();
    for host in input.facts.keys().cloned() {
        let hosts = session.fleet.hosts();
        asking.spawn(async move { Some((ask_ssh_source(hosts.get(&host)?).await?, host)) });
    }
    let sources = asking.join_all().await.into_iter().flatten();
    let mut checks: Vec<HostCheck> = sources
        .map(|(source, host)| operator_access_check(firewall, input.facts, &host, source))
        .collect();
    checks.sort_by_key(|check| input.cluster.hosts.get_index_of(&check.host));
    checks
}

async fn ask_ssh_source(host: &RemoteHost) -> Option<Ipv4Addr> {
    // The argument is `$SSH_CONNECTION`, which begins with the client's address.
    let mut script = host
        .start_interactive_script(r#"echo "${1%% *}""#, RESPONSE_TIMEOUT)
        .await
        .inspect_err(|error| debug!(%error, "could not ask for this machine's address"))
        .ok()??;

    let mut source = None;
    // The login shell may print a greeting first.
    while let Ok(Ok(Some(line))) = tokio::time::timeout(RESPONSE_TIMEOUT, script.read_line()).await
    {
        source = line.parse().ok();
    }
    script.close().await;
    source
}
