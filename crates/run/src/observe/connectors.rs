//! Asks the services that run connectors about them, and changes nothing.

use futures_util::future::join_all;

use sdtd_plan_model::connector_model::{ConnectorsByService, join_reports};

use crate::observed::Observed;
use crate::session::Session;

/// Fetches the connectors from all running workers of the deployed services.
pub async fn observe_connectors(session: &Session, observed: &Observed) -> ConnectorsByService {
    let mut all = ConnectorsByService::new();
    let services = observed.cluster.services.keys();
    for (service, folder) in session.config.catalog.folders_of(services) {
        let mut records = observed.facts.values().flat_map(|host| &host.record);
        if folder.descriptor.connectors.is_none()
            || !records.any(|record| record.has_deployed(service.as_str()))
        {
            continue;
        }

        let prober = session.create_prober(session.cluster_view(observed));
        let instances = prober.view.members.iter().chain(&prober.view.leaving);
        let workers = instances.filter(|worker| {
            let host = observed.facts.get(&worker.id.host);
            worker.id.service == *service
                && host.is_some_and(|one| one.is_unit_running(&worker.unit))
        });
        let questions = workers.map(async |worker| {
            let reports = prober.probe_connectors(worker).await?;
            Some((&worker.id.host, reports))
        });

        let answers = Vec::from_iter(join_all(questions).await.into_iter().flatten());
        let reports = answers
            .iter()
            .flat_map(|(host, reports)| reports.iter().map(|report| (*host, report)));
        let connectors = (!answers.is_empty()).then(|| join_reports(reports));
        all.insert(service.clone(), connectors);
    }
    all
}
