//! Reads the state of the hosts. Changes neither the hosts nor the session.
//!
//! The usual cluster takes one round trip to each host. The hosts' records can make more round
//! trips necessary, in this order:
//!
//! 1. The recorded versions differ from the defaults, and have different files.
//! 2. A host has a new name (`renamed_hosts`), or the records list hosts that have left the
//!    inventory (`leaving_hosts`).
//! 3. A setting is migrating, or files, services or DNS names have left the inventory.
//!
//! `jobs` and `security` ask the running services for what the facts do not show.

pub(crate) mod connectors;
pub(crate) mod facts;
pub(crate) mod jobs;
mod leaving_hosts;
pub(crate) mod plaintext_clients;
mod renamed_hosts;
pub(crate) mod security;

pub use connectors::observe_connectors;
pub use jobs::{observe_jobs, read_job_log};
pub use security::{check_certificates, security_notes};

use tracing::debug;

use sdtd_facts::FactsError;
use sdtd_host::{HostError, host_problem, host_problems};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{EventKind, Problem, RunPhase};
use sdtd_model::event_sink::EventSink;
use sdtd_model::id::HostName;
use sdtd_plan::{
    add_recorded_replacements, choose_versions, clusters_to_ask_about, derive_missing_ledgers,
    earlier_names, facts_requests, rebuild_damaged_records, removal_facts_requests,
    secrets_to_mask, unqueried_config_files,
};

use crate::error::RunError;
use crate::observed::Observed;
use crate::session::Session;

use facts::{collect_facts, merge_requests};

/// Observes the hosts that respond, however few they are.
pub async fn observe_reachable(session: &Session) -> Observed {
    let catalog = &session.config.catalog;
    let mut observed = observe_listed_hosts(session).await;
    rebuild_damaged_records(&observed.cluster, catalog, &mut observed.facts);

    renamed_hosts::follow_renamed_hosts(session, &mut observed).await;
    add_recorded_replacements(&mut observed.cluster, &observed.facts);
    leaving_hosts::add_leaving_hosts(session, &mut observed).await;
    security::adopt_recorded_security(session, &mut observed);
    add_facts_of_transitions(session, &mut observed).await;

    // Again, for the facts that were collected since.
    rebuild_damaged_records(&observed.cluster, catalog, &mut observed.facts);
    derive_missing_ledgers(&observed.cluster, catalog, &mut observed.facts);
    (session.config.hide_secrets)(secrets_to_mask(session.plan_input(&observed)));

    observed.missing.extend_from_slice(session.fleet.missing());
    observed.missing.sort_by(|a, b| a.0.cmp(&b.0));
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
        "if {host} is dead, give it a new disk and run `sdtd replace {host}`, or add a host to the \
         inventory and run `sdtd replace {host} --with OTHER`"
    );
    Some(Problem::new(ErrorCode::AllHostsNeeded, rule).with_help(help))
}

/// Emits an event for each host, and returns their errors as one failure. That is a refusal if all
/// of them only need a newer sdtd.
#[must_use]
pub fn report_unreachable_hosts(events: &EventSink, failed: &[(HostName, HostError)]) -> RunError {
    for (host, error) in failed {
        events.emit(EventKind::HostFailed {
            host: host.clone(),
            error: host_problem(host, error),
        });
    }

    let needs_newer_sdtd = failed
        .iter()
        .all(|(_, error)| matches!(error, HostError::Facts(FactsError::Newer(_))));
    if needs_newer_sdtd {
        RunError::Refused(host_problems(failed))
    } else {
        RunError::Unreachable(host_problems(failed))
    }
}

/// Collects the facts of the inventory's hosts, and resolves the versions that are not pinned.
async fn observe_listed_hosts(session: &Session) -> Observed {
    let catalog = &session.config.catalog;
    let mut cluster = session.inventory.clone();
    let asked = facts_requests(&cluster, catalog);
    let (mut facts, mut missing) = collect_facts(session, asked.clone()).await;

    if choose_versions(&mut cluster, catalog, &facts) {
        let needed = facts_requests(&cluster, catalog);
        let mut all = asked.clone();
        merge_requests(&mut all, needed.clone());
        if all != asked {
            debug!("asking the hosts again: their versions have other files than the defaults");
            (facts, missing) = collect_facts(&session.without_events(), needed).await;
        }
    }

    Observed {
        cluster,
        facts,
        missing,
        lost: Vec::new(),
    }
}

/// Collects facts again if the hosts may have things that the inventory does not describe: the
/// files of a migration's intermediate values, and files, units and DNS names that were removed.
async fn add_facts_of_transitions(session: &Session, observed: &mut Observed) {
    let catalog = &session.config.catalog;
    let variants = clusters_to_ask_about(&observed.cluster, catalog, &observed.facts);
    let removed_files = unqueried_config_files(&observed.cluster, catalog, &observed.facts);
    let removed_services = removal_facts_requests(session.plan_input(observed));
    let names = earlier_names(session.plan_input(observed));
    // The usual case: return before the requests are computed again.
    if variants.is_empty()
        && removed_files.is_empty()
        && removed_services.is_empty()
        && names.is_empty()
    {
        return;
    }

    let asked = facts_requests(&observed.cluster, catalog);
    let mut all = asked.clone();
    for cluster in variants {
        merge_requests(&mut all, facts_requests(&cluster, catalog));
    }
    for (host, paths) in removed_files {
        all.entry(host).or_default().paths.extend(paths);
    }
    merge_requests(&mut all, removed_services);
    for request in all.values_mut() {
        request.names.extend(names.iter().cloned());
    }
    if all == asked {
        return;
    }

    debug!("asking the hosts again: a setting migrates, or something has left the inventory");
    all.retain(|host, _| observed.facts.contains_key(host));
    let (facts, failed) = collect_facts(&session.without_events(), all).await;
    observed.facts = facts;
    observed.missing.extend(failed);
}
