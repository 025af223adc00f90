//! Queries services for the state of their connectors. Read-only.

use futures_util::future::join_all;

use sdtd_plan_model::{ConnectorsByService, join_reports};

use crate::observed::Observed;
use crate::session::Session;

/// Fetches the connectors from all running workers of the deployed services.
pub async fn observe_connectors(session: &Session, observed: &Observed) -> ConnectorsByService {
    let mut all = ConnectorsByService::new();
    let services = observed.cluster.services.keys();
    for (service, folder) in session.config.catalog.folders_of(services) {
        if folder.descriptor.connectors.is_none() || observed.lacks_service(service) {
            continue;
        }

        let prober = session.create_prober(session.cluster_view(observed));
        let instances = prober.view.members.iter().chain(&prober.view.leaving);
        let workers = instances.filter(|worker| {
            let host = observed.facts.get(&worker.id.host);
            worker.id.service == *service
                && host.is_some_and(|facts| facts.is_unit_running(&worker.unit))
        });
        let queries = workers.map(async |worker| {
            let reports = prober.probe_connectors(worker).await?;
            Some((&worker.id.host, reports))
        });

        let responses: Vec<_> = join_all(queries).await.into_iter().flatten().collect();
        let reports = responses
            .iter()
            .flat_map(|(host, reports)| reports.iter().map(|report| (*host, report)));
        let connectors = (!responses.is_empty()).then(|| join_reports(reports));
        all.insert(service.clone(), connectors);
    }
    all
}
