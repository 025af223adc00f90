//! Reads the state of the hosts. Changes neither the hosts nor the session.
//!
//! [`Observation`] decides what the hosts are asked; this module executes its queries. The usual
//! cluster takes one round trip to each host.
//!
//! `jobs` and `security` ask the running services for what the facts do not show.

pub(crate) mod connected_clients;
pub(crate) mod connectors;
pub(crate) mod facts;
pub(crate) mod jobs;
pub(crate) mod plaintext_clients;
pub(crate) mod security;

pub use connectors::observe_connectors;
pub use jobs::{observe_jobs, read_job_log, read_job_positions};
pub use security::{check_certificates, security_notes};

use sdtd_facts::Facts;
use sdtd_host::{HostError, host_problem, host_problems};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem, RunPhase};
use sdtd_model::event_sink::EventSink;
use sdtd_model::id::HostName;
use sdtd_model::unix_time_seconds;
use sdtd_plan::{HostQuery, Observation, secrets_to_mask};

use crate::error::RunError;
use crate::fleet::HostErrors;
use crate::observed::Observed;
use crate::session::Session;

use facts::{collect_facts, collect_facts_outside_fleet};

/// Observes the hosts that respond, however few they are.
pub async fn observe_reachable(session: &Session) -> Observed {
    let mut cluster = session
        .choices
        .complete(&session.inventory, &session.config.catalog);
    cluster.security.secret_values = security::secret_values(session);

    let mut observation = Observation::new(cluster, &session.config.catalog);
    let mut failures = HostFailures::default();
    while let Some(query) = observation.next_query() {
        let (answers, failed) = run_query(session, query, &mut failures).await;
        observation.add_answers(answers, &failed);
    }
    let (cluster, facts, state) = observation.finish();

    let HostFailures { mut missing, lost } = failures;
    missing.extend_from_slice(session.fleet.missing());
    missing.sort_by(|a, b| a.0.cmp(&b.0));
    let observed = Observed {
        cluster,
        facts,
        state,
        missing,
        lost,
        now: session.choices.now.unwrap_or_else(unix_time_seconds),
    };
    (session.config.hide_secrets)(secrets_to_mask(session.plan_input(&observed)));
    observed
}

/// Observes all hosts of the inventory.
///
/// # Errors
/// When any host can't be queried, or has another cluster with the same names.
pub async fn observe_all(session: &Session) -> Result<Observed, RunError> {
    session.events.emit_phase(RunPhase::Facts);
    let observed = observe_reachable(session).await;
    if !observed.missing.is_empty() {
        return Err(report_unreachable_hosts(&session.events, &observed.missing));
    }
    observed.refuse_taken_hosts()?;
    Ok(observed)
}

/// Observes the hosts of the inventory, of which a minority may be off.
///
/// # Errors
/// When half of the hosts are unreachable, a reachable host refuses sdtd, or a host has another
/// cluster with the same names.
pub async fn observe_majority(session: &Session) -> Result<Observed, RunError> {
    session.events.emit_phase(RunPhase::Facts);
    let observed = observe_reachable(session).await;

    // Report each missing host, even if the run continues without it.
    let mut failure = report_unreachable_hosts(&session.events, &observed.missing);

    let cluster = &observed.cluster;
    let answered = observed.facts.keys().filter(|host| cluster.is_listed(host));
    let has_majority = answered.count() * 2 > cluster.listed_hosts().count();
    let is_refused = observed.missing.iter().any(|(_, e)| !e.is_out_of_reach());
    if is_refused {
        return Err(failure);
    }
    if !has_majority {
        if observed.facts.values().any(|facts| facts.record.is_some())
            && let RunError::Unreachable(problems) = &mut failure
        {
            let rule = "more than half of the hosts must answer";
            problems.extend(dead_host_advice(rule, &observed.missing));
        }
        return Err(failure);
    }
    observed.refuse_taken_hosts()?;
    Ok(observed)
}

/// Returns advice for replacing a dead host that `rule` requires; `None` if no host is unreachable.
#[must_use]
pub fn dead_host_advice(rule: &str, missing: &[(HostName, HostError)]) -> Option<Problem> {
    let (host, _) = missing.iter().find(|(_, error)| error.is_out_of_reach())?;
    let help = format!(
        "if {host} is dead, give it a new disk and run `sdtd replace {host}`, or let another host \
         take over with `sdtd replace {host} --with OTHER=ADDRESS`"
    );
    Some(Problem::new(ErrorCode::AllHostsNeeded, rule).with_help(help))
}

/// Emits an event for each host, and returns their errors as one failure. That is a refusal if all
/// of them only need another version of sdtd.
#[must_use]
pub fn report_unreachable_hosts(events: &EventSink, failed: &[(HostName, HostError)]) -> RunError {
    for (host, error) in failed {
        events.emit(EventKind::HostFailed {
            host: host.clone(),
            error: host_problem(host, error),
        });
    }

    let needs_other_version = failed
        .iter()
        .all(|(_, error)| error.code() == ErrorCode::HostRecordFormat);
    if needs_other_version {
        RunError::Refused(host_problems(failed))
    } else {
        RunError::Unreachable(host_problems(failed))
    }
}

/// The errors of the hosts that did not respond, as [`Observed`] has them.
#[derive(Default)]
struct HostFailures {
    missing: HostErrors,
    lost: HostErrors,
}

/// Returns the facts that a query yields and the hosts that fail, whose errors go to `failures`.
async fn run_query(
    session: &Session,
    query: HostQuery,
    failures: &mut HostFailures,
) -> (Facts, Vec<HostName>) {
    let ((answers, failed), errors) = match query {
        HostQuery::Listed(requests) => (
            collect_facts(session, requests).await,
            &mut failures.missing,
        ),
        HostQuery::Repeat(requests) => {
            let missing = &mut failures.missing;
            missing.retain(|(host, _)| !requests.contains_key(host));
            (
                collect_facts(&session.without_events(), requests).await,
                missing,
            )
        }
        HostQuery::OldAddresses(requests) => {
            return (
                collect_facts_outside_fleet(session, requests).await,
                Vec::new(),
            );
        }
        HostQuery::Connect(hosts) => {
            let limit = session.config.straggler_wait;
            let failed = session.fleet.connect_more(&hosts, limit).await;
            ((Facts::new(), failed), &mut failures.lost)
        }
        HostQuery::Leaving(requests) => {
            (collect_facts(session, requests).await, &mut failures.lost)
        }
    };

    let names = failed.iter().map(|(host, _)| host.clone()).collect();
    errors.extend(failed);
    (answers, names)
}
