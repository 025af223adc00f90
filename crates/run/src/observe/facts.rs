//! Sends the script that collects facts to several hosts concurrently.

use std::collections::BTreeMap;
use std::sync::Arc;

use tokio::sync::Semaphore;
use tokio::task::JoinSet;
use tracing::{Instrument, debug};

use sdtd_facts::{Facts, FactsRequest};
use sdtd_host::host_span;
use sdtd_inventory::Host;
use sdtd_model::event::EventKind;
use sdtd_model::id::HostName;

use crate::fleet::HostErrors;
use crate::session::Session;

/// The files, units and so on that each host is asked about.
pub(crate) type FactsRequests = BTreeMap<HostName, FactsRequest>;

/// Returns the facts of the hosts that respond, and the errors of the others. A host that is not
/// connected is in neither.
pub(crate) async fn collect_facts(
    session: &Session,
    requests: FactsRequests,
) -> (Facts, HostErrors) {
    let forks = Arc::new(Semaphore::new(session.config.forks.max(1)));
    let mut tasks = JoinSet::new();
    for (name, request) in requests {
        let hosts = session.fleet.hosts();
        let forks = Arc::clone(&forks);
        tasks.spawn(async move {
            let _permit = forks.acquire().await;
            let result = hosts
                .get(&name)?
                .collect_facts(&request)
                .instrument(host_span(&name))
                .await;
            Some((name, result))
        });
    }

    let mut facts = Facts::new();
    let mut failed = HostErrors::new();
    for (host, result) in tasks.join_all().await.into_iter().flatten() {
        match result {
            Ok(found) => {
                session.events.emit(EventKind::HostFacts {
                    host: host.clone(),
                    summary: format!("{}, {}, {} MiB", found.os, found.arch, found.memory_mb),
                });
                facts.insert(host, found);
            }
            Err(error) => {
                debug!(%host, %error, "could not collect the facts");
                failed.push((host, error));
            }
        }
    }
    (facts, failed)
}

/// Returns the facts of those hosts that respond, over temporary connections that no plan can use.
pub(super) async fn collect_facts_outside_fleet(
    session: &Session,
    requests: Vec<(Host, FactsRequest)>,
) -> Facts {
    let hosts: Vec<Host> = requests.iter().map(|(host, _)| host.clone()).collect();
    let (connected, _) = session.fleet.connector().connect(hosts).await;

    let mut answers = Facts::new();
    for (name, remote) in connected {
        if let Some((_, request)) = requests.iter().find(|(host, _)| host.name == name) {
            match remote.collect_facts(request).await {
                Ok(facts) => {
                    answers.insert(name, facts);
                }
                Err(error) => debug!(host = %name, %error, "no answer at a host's old address"),
            }
        }
        remote.close().await;
    }
    answers
}
