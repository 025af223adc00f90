//! Checks that all quorums, instances and services are healthy, with the probes that their
//! descriptors name.

use std::time::Duration;

use futures_util::future::join_all;
use tokio::time::{Instant, sleep, timeout};

use sdtd_catalog::Probe;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_run::verify::Prober;

use super::drill_context::DrillContext;

/// How long one probe may take before it counts as failed.
const PROBE_TIMEOUT: Duration = Duration::from_secs(30);
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How many failed probes an error message lists.
const MAX_LISTED_FAILURES: usize = 3;

/// Waits until all instances, quorums and services are healthy.
///
/// # Errors
/// `ClusterNotHealthy`, with the failed probes, after `within`; or `Interrupted`.
pub async fn wait_until_healthy(context: &DrillContext, within: Duration) -> Result<(), Problem> {
    let began = Instant::now();
    loop {
        let wrong = find_unhealthy(&context.prober).await;
        if wrong.is_empty() {
            return Ok(());
        }

        context.check_not_interrupted()?;
        if began.elapsed() > within {
            let named: Vec<String> = wrong.into_iter().take(MAX_LISTED_FAILURES).collect();
            let cause = format!(
                "the cluster is not healthy after {} s: {}",
                within.as_secs(),
                named.join("; ")
            );
            return Err(Problem::new(ErrorCode::ClusterNotHealthy, cause)
                .with_help("`sdtd status` and `sdtd verify` show what is wrong"));
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Describes each failure. Services are only probed once all instances and quorums are healthy.
async fn find_unhealthy(prober: &Prober) -> Vec<String> {
    // Probes of whole services are expensive, so they run only once all instances are healthy.
    let wrong = unhealthy_instances(prober).await;
    if wrong.is_empty() {
        unhealthy_services(prober).await
    } else {
        wrong
    }
}

async fn unhealthy_instances(prober: &Prober) -> Vec<String> {
    let prober = prober.with_shared_answers();
    let mut probes = Vec::new();
    for role in &prober.view.roles {
        for (n, member) in prober.view.members_of_role(&role.role).enumerate() {
            // A quorum is checked once, through its first member.
            let quorum = (n == 0 && role.quorum.is_some()).then_some(&Probe::Quorum);
            probes.extend(role.ready.iter().chain(quorum).map(|probe| (probe, member)));
        }
    }

    let asked = probes.into_iter().map(|(probe, member)| {
        let prober = &prober;
        async move {
            let answer = timeout(PROBE_TIMEOUT, prober.probe_instance(probe, member)).await;
            let why = match &answer {
                Ok(answer) => answer.reason()?.to_owned(),
                Err(_) => "it does not answer".to_owned(),
            };
            Some(format!("{}: {probe}: {why}", member.id))
        }
    });
    join_all(asked).await.into_iter().flatten().collect()
}

async fn unhealthy_services(prober: &Prober) -> Vec<String> {
    let mut wrong = Vec::new();
    for (service, probes) in &prober.view.verify {
        if prober.view.instances_of_service(service).next().is_none() {
            continue;
        }
        for probe in probes {
            let answer = timeout(PROBE_TIMEOUT, prober.probe_service(probe, service)).await;
            let why = match answer {
                Ok(answer) => answer.reason().map(str::to_owned),
                Err(_) => Some("it does not answer".to_owned()),
            };
            wrong.extend(why.map(|why| format!("{service}: {probe}: {why}")));
        }
    }
    wrong
}
