//! One check of `sdtd watch`: it samples until every new finding with a short delay has fired or
//! cleared, and compares the cluster with its inventory.

use std::sync::Arc;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use sdtd_model::unix_time_seconds;
use sdtd_run::observe::observe_reachable;
use sdtd_run::prepare::{DeployOptions, PackagePolicy, RequestedAction, prepare_plan};
use sdtd_run::{Observed, RunError, Session};

use crate::alerts::{FindingTracker, OpenAlerts};
use crate::cluster_snapshot::ClusterSnapshot;
use crate::collector::Collector;
use crate::deployment_state::{Drift, StateEvidence};
use crate::examination::create_deployed_prober;

/// The longest delay of an alert for which a check waits; longer ones span several checks.
const MAX_ALERT_WAIT_S: u64 = 60;

/// The findings and the open alerts that one check passes on to the next.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct WatchMemory {
    /// The findings of the last check.
    pub tracker: FindingTracker,
    /// The alerts that were sent.
    pub open: OpenAlerts,
}

impl WatchMemory {
    /// Checks the cluster, keeps the findings, and returns the evidence for them.
    pub async fn check_cluster(
        &mut self,
        session: &Session,
        observed: &Observed,
        alert_after: Option<Duration>,
    ) -> ClusterSnapshot {
        let mut collector = Collector::default();
        collector.watch_cluster(
            session,
            observed,
            &create_deployed_prober(session, observed),
        );
        tokio::join!(
            collector.snapshot_with_rates(),
            collector.read_state(session, observed)
        );
        let mut snapshot = self.wait_for_pending_alerts(&collector, alert_after).await;
        if snapshot.has_active_run() {
            return snapshot;
        }

        // What was down at the start may be back, and a run may have ended meanwhile.
        let observed = observe_reachable(&session.without_events()).await;
        let mut state = collector.fetch_state(session, &observed).await;
        if matches!(&state.drift, Drift::Compared(differences) if differences.is_empty()) {
            state.drift = plan_deploy(session).await;
        }
        collector.replace_state(StateEvidence::Known(Arc::new(state)));

        snapshot = collector.snapshot();
        (self.tracker).add_snapshot_for_alerts(&snapshot, unix_time_seconds());
        snapshot
    }

    async fn wait_for_pending_alerts(
        &mut self,
        collector: &Collector,
        alert_after: Option<Duration>,
    ) -> ClusterSnapshot {
        let deadline = unix_time_seconds() + 2 * MAX_ALERT_WAIT_S;
        loop {
            let (snapshot, now) = (collector.snapshot(), unix_time_seconds());
            self.tracker.add_snapshot_for_alerts(&snapshot, now);
            let is_pending = self.tracker.current_findings().iter().any(|finding| {
                let delay_s = finding.alert_delay_s(alert_after);
                delay_s.is_some_and(|delay_s| {
                    delay_s <= MAX_ALERT_WAIT_S && !finding.has_lasted(delay_s, now)
                })
            });
            let is_settled = !is_pending && !snapshot.has_undecided_consumer();
            if is_settled || snapshot.has_active_run() || now >= deadline {
                return snapshot;
            }
            tokio::time::sleep(Duration::from_secs(1)).await;
        }
    }
}

/// Returns what else a deploy would change, such as jobs, connectors and packages. A whole plan
/// starts programs on the hosts, which is too slow for `sdtd status`.
async fn plan_deploy(session: &Session) -> Drift {
    let request = RequestedAction::Deploy(DeployOptions::default()).into();
    let session = session.without_events();
    match Box::pin(prepare_plan(&session, &request, PackagePolicy::OnlyName)).await {
        Ok(prepared) if prepared.plan.is_empty() => Drift::Compared(Vec::new()),
        Ok(prepared) => Drift::Compared(
            prepared
                .plan
                .waves
                .into_iter()
                .map(|wave| wave.title)
                .collect(),
        ),
        Err(error @ RunError::Refused(_)) => Drift::Compared(vec![error.to_string()]),
        Err(error) => Drift::Unknown(error.to_string()),
    }
}
