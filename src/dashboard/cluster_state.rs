//! Turns the collector's snapshots into the state that pages show: findings, charts, and runs.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tracing::trace;

use sdtd_catalog::descriptor::DriverAction;
use sdtd_drill::DrillSpec;
use sdtd_driver::messaging::MessageClient;
use sdtd_model::ChartSpec;
use sdtd_model::id::{HostName, ServiceName};
use sdtd_monitor::{ClusterSnapshot, ClusterTimeline, Collector, Finding, FindingTracker};
use sdtd_plan::{Diagram, Exposure};

use sdtd_run::verify::Prober;

use crate::report::{PastRun, RunState, list_logs, summarize_run};

use super::peers::PeerDashboards;

/// The number of runs that are listed.
const MAX_LISTED_RUNS: usize = 50;
/// How long pages wait for the first samples: a frozen instance never responds to its probe.
pub(super) const FIRST_SAMPLES_TIMEOUT: Duration = Duration::from_secs(2);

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
    /// The findings that are shown, the worst first.
    pub findings: Vec<Finding>,
    /// The same with those that are too young to be shown, for the metrics.
    pub all_findings: Vec<Finding>,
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

/// Builds the states that pages show, and remembers findings and summaries of runs from
/// one to the next.
#[derive(Default)]
pub(super) struct StateBuilder {
    tracker: FindingTracker,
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

        let runs = self.runs.values().rev().filter_map(|(_, run)| run.clone());
        let runs = runs.collect();
        let mut planned_memory_mb = connection.planned_memory_mb.clone();
        for report in peers.current_reports() {
            planned_memory_mb.extend(report.planned_memory_mb);
        }

        ClusterState {
            planned_memory_mb,
            runs,
            connection: Some(Arc::clone(connection)),
            snapshot,
            findings: self.tracker.list_shown_findings(now),
            all_findings: self.tracker.current_findings().to_vec(),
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
            let known = previous.remove(&log).filter(|(known, run)| {
                // A kill leaves the length as it is.
                *known == length
                    && run
                        .as_ref()
                        .is_none_or(|run| run.state != RunState::Running)
            });
            let summary = known.unwrap_or_else(|| (length, summarize_run(log.clone())));
            self.runs.insert(log, summary);
        }
    }
}
