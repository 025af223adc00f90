//! Checks, before anything changes, whether hosts can get the packages of their Linux distribution.
//!
//! The order is that of the installation: first the host's own mirrors, then this machine.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;

use sdtd_host::RemoteHost;
use sdtd_packages::{AptSystem, DESCRIBE_HOST_SCRIPT, PackageCache, apt_errors, host_check_script};
use sdtd_plan::{HostCheck, PackageOffers, PlanInput, apt_package_check, missing_apt_packages};

use crate::session::Session;

/// The timeout of a host's check. A small board may have to download and read new package lists.
const CHECK_TIMEOUT: Duration = Duration::from_secs(300);
/// The exit code of the host's check if nothing can be installed there, not even an uploaded file.
const EXIT_CANNOT_INSTALL: i32 = 2;

/// Returns a check for each host that lacks packages of its distribution: whether it can get them.
pub async fn check_apt_packages(
    session: &Session,
    input: PlanInput<'_>,
    offers: &PackageOffers,
) -> Vec<HostCheck> {
    let mut tasks = JoinSet::new();
    for (host, missing) in missing_apt_packages(input, offers) {
        let hosts = session.fleet.hosts();
        let cache = Arc::clone(&session.config.package_cache);
        let within = CHECK_TIMEOUT * session.config.patience;
        tasks.spawn(async move {
            let names: Vec<String> = missing.values().flatten().cloned().collect();
            let result = ask_for_packages(hosts.get(&host)?, &cache, &names, within).await;
            Some((host, missing, result))
        });
    }

    let results = tasks.join_all().await.into_iter().flatten();
    let mut checks: Vec<HostCheck> = results
        .map(|(host, missing, result)| apt_package_check(input, &host, &missing, result))
        .collect();
    checks.sort_by(|a, b| a.host.cmp(&b.host));
    checks
}

/// Fails with the reason if neither the host nor this machine can download the packages.
async fn ask_for_packages(
    remote: &RemoteHost,
    cache: &PackageCache,
    names: &[String],
    within: Duration,
) -> Result<(), String> {
    let (code, lines) = run_script(remote, &host_check_script(names), within).await?;
    if code == Some(0) {
        return Ok(());
    }
    if code == Some(EXIT_CANNOT_INSTALL) {
        return Err(apt_errors(&lines.join("\n")));
    }

    // A host without a network knows no package at all, so this machine's error is more useful.
    let (_, description) = run_script(remote, DESCRIBE_HOST_SCRIPT, within).await?;
    let system = AptSystem::parse(&description)?;
    let result = cache.check_apt_packages(names, &system).await;
    result.map_err(|error| format!("neither itself nor through this machine: {error}"))
}

async fn run_script(
    remote: &RemoteHost,
    script: &str,
    within: Duration,
) -> Result<(Option<i32>, Vec<String>), String> {
    let mut lines = Vec::new();
    let code = remote
        .run_script(script, within, &mut |line| lines.push(line.to_owned()))
        .await
        .map_err(|error| error.to_string())?;
    Ok((code, lines))
}
