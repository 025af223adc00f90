//! Turns the collector's snapshots into the state that pages show: alerts with their causes,
//! charts, and runs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use tracing::trace;

use sdtd_catalog::descriptor::DriverAction;
use sdtd_drill::DrillSpec;
use sdtd_driver::messaging::MessageClient;
use sdtd_model::ChartSpec;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_monitor::{
    Alert, AlertKind, AlertTracker, ClusterSnapshot, ClusterTimeline, Collector, ExitDiagnosis,
    diagnose_exit,
};
use sdtd_plan::{Diagram, Exposure};

use sdtd_run::verify::Prober;

use crate::report::{PastRun, SecretMask, list_logs, summarize_run};

use super::peers::PeerDashboards;

/// The number of runs that are listed.
const MAX_LISTED_RUNS: usize = 50;
/// The seconds after which a condition that also occurs in normal work is shown, such as a new
/// topic without a leader.
const DEBOUNCE_S: u64 = 6;

/// A dashboard's connections to a cluster, and everything about the cluster that only a run of sdtd
/// changes.
pub struct ClusterConnection {
    /// The collector. It samples all brokers, and all hosts or only the one on which it runs.
    pub collector: Collector,
    /// The dashboards that sample the other hosts; none on the operator's machine.
    pub peers: PeerDashboards,
    /// The instances, and the connections to their hosts.
    pub prober: Prober,
    /// The client for messages; `None` if no service has topics.
    pub client: Option<Arc<dyn MessageClient>>,
    /// The hosts whose facts could not be read.
    pub absent_hosts: Vec<HostName>,
    /// The memory that was planned for the instances of each host that the collector samples, in
    /// MiB.
    pub planned_memory_mb: BTreeMap<HostName, u64>,
    /// The diagram of the cluster's services, hosts and connections.
    pub diagram: Diagram,
    /// The access that is possible without authentication.
    pub exposures: Vec<Exposure>,
    /// The roles that can be scaled, as `service.role`.
    pub scalable_roles: Vec<String>,
    /// The drills that may be run; none unless the inventory allows them.
    pub drills: Vec<DrillSpec>,
    /// The service with topics and its driver action; `None` if there is none.
    pub topic_service: Option<(ServiceName, DriverAction)>,
    /// The inventory's charts.
    pub charts: Vec<ChartSpec>,
}

/// The cluster at one moment, as pages show it.
#[derive(Default)]
pub(super) struct ClusterState {
    /// `None` until the hosts have been queried for the first time.
    pub connection: Option<Arc<ClusterConnection>>,
    pub snapshot: ClusterSnapshot,
    /// The active alerts, root causes first.
    pub alerts: Vec<Alert>,
    /// Why instances are down, by the key of their alert.
    pub diagnoses: BTreeMap<String, ExitDiagnosis>,
    /// The subset of `diagnoses` that this dashboard made itself.
    pub own_diagnoses: BTreeMap<String, ExitDiagnosis>,
    /// The memory that was planned for the instances of each host, in MiB.
    pub planned_memory_mb: BTreeMap<HostName, u64>,
    /// The runs from this machine, the newest first.
    pub runs: Vec<PastRun>,
}

impl ClusterState {
    /// Returns the inventory's charts; none before the dashboard is connected.
    pub fn charts(&self) -> &[ChartSpec] {
        self.connection
            .as_ref()
            .map_or(&[], |connection| &connection.charts)
    }
}

/// Builds the states that pages show, and remembers alerts, diagnoses and summaries of runs from
/// one to the next.
#[derive(Default)]
pub(super) struct StateBuilder {
    /// Whether diagnoses have lines of logs.
    pub reads_logs: bool,
    tracker: AlertTracker,
    /// The cell of each diagnosis is empty while the host is being queried.
    diagnoses: BTreeMap<String, Arc<OnceLock<ExitDiagnosis>>>,
    /// The summary of each log, with the length of the file that it was read from.
    runs: BTreeMap<PathBuf, (u64, Option<PastRun>)>,
}

impl StateBuilder {
    /// Takes a snapshot, adds it to the timeline, and returns the state for pages. It waits for no
    /// host.
    pub fn build_state(
        &mut self,
        connection: &Arc<ClusterConnection>,
        timeline: &mut ClusterTimeline,
    ) -> ClusterState {
        let ClusterConnection {
            collector, peers, ..
        } = &**connection;
        let snapshot =
            collector.snapshot_with_reports(peers.merge_reports(collector.report_hosts()));
        let now = sdtd_model::unix_time_seconds();
        timeline.add_snapshot(&snapshot, now);
        self.tracker.add_snapshot(&snapshot, now);

        // An outage and its effects are shown immediately. Other alerts are debounced.
        let mut alerts = self.tracker.current_alerts().to_vec();
        let has_outage = alerts.iter().any(|alert| alert.kind.is_outage());
        alerts.retain(|alert| {
            let delay_s = match alert.kind {
                kind if kind.is_outage() => 0,
                AlertKind::PartitionsOffline | AlertKind::ReplicasMissing if has_outage => 0,
                AlertKind::ConnectorRejects => 0,
                kind @ (AlertKind::GroupFallsBehind | AlertKind::HostOverloaded) => {
                    kind.definition().delay_s
                }
                _ => DEBOUNCE_S,
            };
            alert.has_lasted(delay_s, now)
        });

        let runs = self.runs.values().rev().filter_map(|(_, run)| run.clone());
        let runs = runs.collect();
        let own_diagnoses = self.collect_diagnoses(connection, &alerts);
        let mut diagnoses = own_diagnoses.clone();
        let mut planned_memory_mb = connection.planned_memory_mb.clone();
        for report in peers.current_reports() {
            diagnoses.extend(report.diagnoses);
            planned_memory_mb.extend(report.planned_memory_mb);
        }

        ClusterState {
            planned_memory_mb,
            runs,
            diagnoses,
            own_diagnoses,
            connection: Some(Arc::clone(connection)),
            snapshot,
            alerts,
        }
    }

    /// Keeps summaries of the 50 newest runs in a state folder, reading only the logs whose length
    /// has changed.
    pub fn refresh_runs(&mut self, state_folder: &Path) {
        let mut previous = std::mem::take(&mut self.runs);
        let logs = list_logs(state_folder)
            .inspect_err(|error| trace!(%error, "could not list the logs of runs"))
            .unwrap_or_default();
        for log in logs.into_iter().rev().take(MAX_LISTED_RUNS) {
            let length = log.metadata().map_or(0, |metadata| metadata.len());
            let known = previous.remove(&log).filter(|(known, _)| *known == length);
            let summary = known.unwrap_or_else(|| (length, summarize_run(log.clone())));
            self.runs.insert(log, summary);
        }
    }

    /// Starts to diagnose newly down instances, forgets recovered ones, and returns the results so
    /// far by alert key.
    fn collect_diagnoses(
        &mut self,
        connection: &ClusterConnection,
        alerts: &[Alert],
    ) -> BTreeMap<String, ExitDiagnosis> {
        let down = alerts
            .iter()
            .filter(|alert| alert.kind == AlertKind::InstanceDown);
        self.diagnoses
            .retain(|key, _| down.clone().any(|alert| alert.key() == *key));
        for alert in down {
            self.diagnoses
                .entry(alert.key())
                .or_insert_with(|| start_diagnosis(&connection.prober, &alert.subject));
        }

        let mut diagnoses = BTreeMap::new();
        for (key, cell) in &self.diagnoses {
            let mut diagnosis = cell.get().cloned().unwrap_or_default();
            diagnosis.log.retain(|_| self.reads_logs);
            if diagnosis.cause.is_some() || !diagnosis.log.is_empty() {
                diagnoses.insert(key.clone(), diagnosis);
            }
        }
        diagnoses
    }
}

/// Starts a task that diagnoses why an instance is down, and returns the cell for its result, in
/// which secrets are masked.
fn start_diagnosis(prober: &Prober, instance: &str) -> Arc<OnceLock<ExitDiagnosis>> {
    let cell = Arc::new(OnceLock::new());
    let instance = prober
        .view
        .members
        .iter()
        .find(|member| member.id.to_string() == instance);
    if let Some(instance) = instance.cloned() {
        let prober = prober.clone();
        let cell = Arc::clone(&cell);
        tokio::spawn(async move {
            let mut diagnosis = diagnose_exit(&prober, &instance).await;
            for line in &mut diagnosis.log {
                *line = SecretMask::default().mask_text(line);
            }
            cell.set(diagnosis)
        });
    }
    cell
}
