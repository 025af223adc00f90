//! Connects a dashboard on the operator's machine to its cluster, and keeps that connection current.

use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, SystemTime};

use tracing::debug;

use sdtd_drill::{DrillSpec, FaultSpec};
use sdtd_monitor::{Collector, create_deployed_prober};
use sdtd_plan::{Diagram, current_exposures, find_topic_service, planned_memory_budgets};
use sdtd_run::{Observed, Session};

use super::cluster_state::{ClusterConnection, FIRST_SAMPLES_TIMEOUT};
use super::peers::PeerDashboards;
use super::shared_state::Dashboard;

impl Dashboard {
    /// Shows the cluster through this session, until the dashboard is outdated, or the inventory is
    /// saved after `saved_at`.
    pub(crate) async fn show_until_outdated(
        &self,
        session: &Session,
        observed: &Observed,
        inventory: &Path,
        saved_at: Option<SystemTime>,
    ) {
        let connection = Arc::new(open_connection(session, observed));
        let collector = &connection.collector;
        let is_first = self.current_state().connection.is_none();

        let reading = async {
            collector.read_state(session, observed).await;
            collector.refresh_state_forever(session).await
        };
        let showing = async {
            if !is_first {
                // The previous connection serves until this one knows its rates, so that the charts
                // have no gap.
                collector.snapshot_with_rates().await;
            } else if tokio::time::timeout(FIRST_SAMPLES_TIMEOUT, collector.first_snapshot())
                .await
                .is_err()
            {
                debug!("the first samples are late");
            }
            self.replace_connection(Arc::clone(&connection));

            tokio::select! {
                () = self.wait_until_outdated() => {}
                () = wait_until_saved(inventory, saved_at) => {}
            }
        };
        tokio::select! {
            never = reading => never,
            () = showing => {}
        }
    }
}

/// Returns when a file was last written.
pub(crate) fn modification_time(path: &Path) -> Option<SystemTime> {
    path.metadata().and_then(|data| data.modified()).ok()
}

async fn wait_until_saved(path: &Path, earlier: Option<SystemTime>) {
    // Some editors remove the file for a moment.
    while modification_time(path).is_none_or(|time| Some(time) == earlier) {
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

fn open_connection(session: &Session, observed: &Observed) -> ClusterConnection {
    let catalog = &session.config.catalog;
    let prober = create_deployed_prober(session, observed);
    let mut collector = Collector::default();
    collector.watch_cluster(session, observed, &prober);

    let roles = prober.view.roles.iter().map(|role| &role.role);
    let scalable = roles.filter(|role| {
        let spec = catalog.role_spec(&role.service, &role.role);
        spec.is_some_and(|spec| spec.scale.is_some())
    });

    let mut drills = DrillSpec::load_all(catalog)
        .inspect_err(|problem| debug!(?problem, "could not load the drills"))
        .unwrap_or_default();
    drills.retain(|drill| session.inventory.drills && drill.fault != FaultSpec::Lose);

    let budgets = planned_memory_budgets(session.plan_input(observed)).into_iter();
    ClusterConnection {
        client: collector.message_client(),
        collector,
        peers: PeerDashboards::default(),
        absent_hosts: observed
            .missing
            .iter()
            .map(|(host, _)| host.clone())
            .collect(),
        planned_memory_mb: budgets
            .map(|budget| (budget.host, budget.planned_mb))
            .collect(),
        diagram: Diagram::new(&observed.cluster, catalog, &prober.view),
        exposures: current_exposures(session.plan_input(observed))
            .inspect_err(|error| debug!(%error, "could not tell what is open"))
            .unwrap_or_default(),
        scalable_roles: scalable.map(ToString::to_string).collect(),
        drills,
        topic_service: find_topic_service(&observed.cluster, catalog),
        charts: observed.cluster.charts.clone(),
        prober,
    }
}
