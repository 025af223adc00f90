//! Proves that a whole cluster works, by the probes that its descriptors name.

use std::time::Duration;

use futures_util::{StreamExt as _, stream};

use sdtd_catalog::Probe;
use sdtd_driver::ProbeAnswer;
use sdtd_model::Deadline;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Outcome, Problem};
use sdtd_model::event_sink::EventSink;
use sdtd_model::id::{InstanceId, ServiceName};
use sdtd_plan_model::{ClusterView, InstanceView};

use super::probe::Prober;

/// How long a check is retried before it fails: a leader may just be moving.
const RETRY_TIME: Duration = Duration::from_secs(30);
/// The retry time if a host is unreachable, since some checks are then certain to fail.
const RETRY_TIME_WITH_ABSENT_HOST: Duration = Duration::from_secs(3);
/// How many checks run concurrently.
const MAX_CONCURRENT_CHECKS: usize = 64;
/// The pause between two attempts of a check.
const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// A check that has not passed.
#[derive(Debug, Clone)]
pub struct FailedCheck {
    /// The instance, role or service that was checked.
    pub who: String,
    /// The probe, and why it has failed.
    pub cause: String,
}

/// Checks all instances, quorums and services concurrently, reports each result, and returns the
/// checks that failed.
///
/// Checks that do not pass yet are retried for up to 30 seconds, multiplied by `--patience`.
pub async fn verify_cluster(prober: &Prober, events: &EventSink) -> Vec<FailedCheck> {
    let within = if prober.view.absent.is_empty() {
        RETRY_TIME * prober.patience
    } else {
        RETRY_TIME_WITH_ABSENT_HOST
    };
    run_checks(prober, events, within).await
}

/// Like [`verify_cluster`], and retries each check for this long.
pub async fn run_checks(prober: &Prober, events: &EventSink, within: Duration) -> Vec<FailedCheck> {
    let asked = cluster_checks(&prober.view)
        .into_iter()
        .map(|check| async move {
            let answer = retry_while_not_yet(within, || run_check(prober, &check)).await;
            (check, answer)
        });
    let mut answers = stream::iter(asked).buffered(MAX_CONCURRENT_CHECKS);
    let mut failed = Vec::new();
    while let Some((check, answer)) = answers.next().await {
        failed.extend(answer.reason().map(|reason| FailedCheck {
            who: check.who.clone(),
            cause: format!("{}: {reason}", check.probe),
        }));
        report_check(events, &check, answer);
    }
    failed
}

/// A probe of an instance, quorum or service that must succeed.
#[derive(Debug, Clone)]
struct VerifyCheck {
    /// The name of the instance, role or service in messages.
    who: String,
    probe: Probe,
    about: CheckSubject,
}

/// The instance or service that a check is about.
#[derive(Debug, Clone)]
enum CheckSubject {
    Instance(InstanceId),
    Service(ServiceName),
}

impl VerifyCheck {
    fn of_instance(who: String, probe: &Probe, member: &InstanceView) -> Self {
        Self {
            who,
            probe: probe.clone(),
            about: CheckSubject::Instance(member.id.clone()),
        }
    }
}

/// Lists the checks of each instance on a reachable host, of each quorum, and of each service that
/// has instances.
fn cluster_checks(view: &ClusterView) -> Vec<VerifyCheck> {
    let mut checks = Vec::new();
    for role in &view.roles {
        for member in view.members_of_role(&role.role) {
            if !view.is_host_reachable(member) {
                continue;
            }
            let from_outside = role.verify_outside.iter();
            let from_outside = from_outside.filter(|_| member.outside.is_some());
            for probe in role.verify.iter().chain(from_outside) {
                let who = member.id.to_string();
                checks.push(VerifyCheck::of_instance(who, probe, member));
            }
        }

        if role.quorum.is_some()
            && let Some(first) = view.members_of_role(&role.role).next()
        {
            let who = role.role.to_string();
            checks.push(VerifyCheck::of_instance(who, &Probe::Quorum, first));
        }
    }

    for (service, probes) in &view.verify {
        if view.instances_of_service(service).next().is_some() {
            checks.extend(probes.iter().map(|probe| VerifyCheck {
                who: service.to_string(),
                probe: probe.clone(),
                about: CheckSubject::Service(service.clone()),
            }));
        }
    }
    checks
}

async fn run_check(prober: &Prober, check: &VerifyCheck) -> ProbeAnswer {
    match &check.about {
        CheckSubject::Service(service) => prober.probe_service(&check.probe, service).await,
        CheckSubject::Instance(id) => match prober.view.find_instance(id) {
            Some(member) => prober.probe_instance(&check.probe, member).await,
            None => ProbeAnswer::Broken(format!("{id} is not part of the cluster")),
        },
    }
}

async fn retry_while_not_yet<F, T>(within: Duration, ask: F) -> ProbeAnswer
where
    F: Fn() -> T,
    T: Future<Output = ProbeAnswer>,
{
    let is_final = |answer: &ProbeAnswer| !matches!(answer, ProbeAnswer::NotYet(_));
    Deadline::after(within)
        .poll_until(RETRY_INTERVAL, ask, is_final)
        .await
}

/// "Not yet" counts as failed.
fn report_check(events: &EventSink, check: &VerifyCheck, answer: ProbeAnswer) {
    let what = if answer.is_yes() {
        check.probe.describe_success()
    } else {
        check.probe.to_string()
    };
    // What a pattern has captured is no sentence.
    let is_captured =
        check.probe.port_name().is_some() || matches!(check.probe, Probe::AnyOfRole { .. });
    let outcome = match answer {
        ProbeAnswer::Yes(detail) => Outcome::Ok {
            detail: detail.filter(|_| !is_captured),
        },
        ProbeAnswer::NotYet(why) | ProbeAnswer::Broken(why) => Outcome::Failed {
            error: Problem::new(ErrorCode::VerificationFailed, why),
        },
    };
    events.emit(EventKind::Checked {
        who: check.who.clone(),
        what,
        outcome,
    });
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use serde_json::json;

    use tokio::time::Instant;

    use super::*;
    use sdtd_driver::DriverRegistry;
    use sdtd_host::ConnectedHosts;
    use sdtd_security::ClusterSecrets;

    #[tokio::test(start_paused = true)]
    async fn patience_multiplies_the_retry_time() {
        let member = json!({ "id": "log.broker@a", "address": "", "local_address": "", "ports": {},
            "version": "", "unit": "", "log": "", "hooks": "", "env": {} });
        let role = json!({ "role": { "service": "log", "role": "broker" }, "status": {},
            "verify": [], "ready": [], "ready_within": 20, "stop_within": 10 });
        let view = json!({ "cluster": "c", "members": [member], "roles": [role], "roots": {},
            "verify": [] });
        let mut view: ClusterView = serde_json::from_value(view).unwrap();
        // The instance has no such port, so the answer is always "not yet".
        view.roles[0].verify = vec![Probe::Tcp("client".to_owned())];
        let prober = Prober::new(
            Arc::new(view),
            ConnectedHosts::default(),
            DriverRegistry::default(),
            ClusterSecrets::default(),
        );

        for (patience, seconds) in [(1, 30), (3, 90)] {
            let prober = prober.clone().with_patience(patience);
            let began = Instant::now();
            let failed = verify_cluster(&prober, &EventSink::discarding()).await;
            assert_eq!(failed.len(), 1);
            assert_eq!(began.elapsed().as_secs(), seconds);
        }
    }
}
