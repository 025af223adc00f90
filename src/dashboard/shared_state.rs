//! The state that all requests share, and the loop that keeps it current.

use std::path::PathBuf;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use tokio::sync::{Notify, Semaphore, watch};

use sdtd_drill::SelfInvocation;
use sdtd_driver::messaging::MessageClient;
use sdtd_monitor::{ClusterTimeline, Finding};

use super::access::AccessGuard;
use super::action_runner::ActionRunner;
use super::chart_feeds::ChartFeeds;
use super::cluster_state::{ClusterConnection, ClusterState, StateBuilder};
use super::sender_state::SenderState;

/// How often a snapshot is taken. Pages get every second one, and any in which the findings have
/// changed.
const SNAPSHOT_INTERVAL: Duration = Duration::from_millis(500);
/// The maximum number of concurrent message searches; each buffers one fetch response per broker.
const MAX_SEARCHES: usize = 4;

/// How a dashboard on the operator's machine starts sdtd for actions, and the folder with the logs
/// of runs.
pub struct OperatorFiles {
    /// The program, inventory and options of actions.
    pub invocation: SelfInvocation,
    /// The folder with the logs of the cluster's runs.
    pub state_folder: PathBuf,
}

/// The state that all requests to a dashboard share.
pub struct Dashboard {
    /// Applies the dashboard's access rules to each request.
    pub guard: AccessGuard,
    pub(super) cluster: String,
    pub(super) actions: ActionRunner,
    pub(super) state: watch::Sender<Arc<ClusterState>>,
    pub(super) search_slots: Arc<Semaphore>,
    pub(super) chart_feeds: ChartFeeds,
    /// How to run actions and where the run logs are; `None` if the dashboard runs on a host.
    pub(super) operator: Option<OperatorFiles>,
    pub(super) sender_state: watch::Sender<SenderState>,
    timeline: Mutex<ClusterTimeline>,
    connection: watch::Sender<Option<Arc<ClusterConnection>>>,
    outdated: Notify,
}

impl Dashboard {
    /// Creates a dashboard that is not connected yet; without `operator`, as on a host, it has no
    /// actions and no runs.
    #[must_use]
    pub fn new(cluster: String, guard: AccessGuard, operator: Option<OperatorFiles>) -> Self {
        Self {
            guard,
            cluster,
            actions: ActionRunner::default(),
            state: watch::Sender::default(),
            search_slots: Arc::new(Semaphore::new(MAX_SEARCHES)),
            chart_feeds: ChartFeeds::default(),
            timeline: Mutex::default(),
            operator,
            sender_state: watch::Sender::default(),
            connection: watch::Sender::default(),
            outdated: Notify::new(),
        }
    }

    /// Makes pages show the cluster through this connection, and closes the previous one.
    pub(super) fn replace_connection(&self, connection: Arc<ClusterConnection>) {
        self.connection.send_replace(Some(connection));
    }

    /// Waits until a new connection is needed: a run of sdtd has ended, or a host that was absent
    /// responds again.
    pub(crate) async fn wait_until_outdated(&self) {
        self.outdated.notified().await;
    }

    /// Whether an action from the page was confirmed, and has not ended yet.
    #[must_use]
    pub fn has_confirmed_action(&self) -> bool {
        let progress = self.actions.current_progress();
        progress.is_some_and(|action| {
            action.exit.is_none() && action.is_answered && action.question.is_none()
        })
    }

    /// Takes two snapshots a second for ever, updates the open pages, and signals when a new
    /// connection is needed.
    pub(crate) async fn refresh_forever(self: Arc<Self>) {
        let mut builder = StateBuilder::default();
        let mut timer = tokio::time::interval(SNAPSHOT_INTERVAL);
        timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Skip);

        let mut returned_hosts = Vec::new();
        for is_due in [true, false].into_iter().cycle() {
            timer.tick().await;
            let Some(connection) = self.connection.borrow().clone() else {
                continue;
            };

            if let Some(operator) = self.operator.as_ref().filter(|_| is_due) {
                tokio::task::block_in_place(|| builder.refresh_runs(&operator.state_folder));
            }
            let state = builder.build_state(&connection, &mut self.lock_timeline());
            let previous = self.current_state();

            let has_run_ended =
                previous.snapshot.has_active_run() && !state.snapshot.has_active_run();
            let responding = state
                .snapshot
                .hosts
                .iter()
                .filter(|host| host.usage.is_some());
            let mut returned: Vec<_> = responding.map(|host| host.name.clone()).collect();
            returned.retain(|host| connection.absent_hosts.contains(host));
            // Reconnect only once per returning host: if its facts can't be read, it stays in
            // `absent_hosts` and would trigger a reconnect on every tick.
            let has_host_returned = returned.iter().any(|host| !returned_hosts.contains(host));
            returned_hosts = returned;
            if has_run_ended || has_host_returned {
                self.outdated.notify_one();
            }

            let are_findings_same = previous
                .findings
                .iter()
                .map(Finding::key)
                .eq(state.findings.iter().map(Finding::key));
            self.state.send_if_modified(|current| {
                *current = Arc::new(state);
                is_due || !are_findings_same
            });
        }
    }

    /// Returns why this dashboard or one of its peers can't send an alert; `None` if none has such
    /// a failure.
    pub(super) fn find_delivery_failure(&self, state: &ClusterState) -> Option<String> {
        let mut reports = state
            .connection
            .iter()
            .flat_map(|connection| connection.peers.current_reports());
        let own_failure = self.sender_state.borrow().failure.clone();
        own_failure.or_else(|| reports.find_map(|report| report.sender_state.failure))
    }

    /// Returns the cluster's state as of the last refresh, without asking any host.
    pub(super) fn current_state(&self) -> Arc<ClusterState> {
        Arc::clone(&self.state.borrow())
    }

    /// Returns the connected client for reading messages, or an error text if there is none.
    pub(super) fn message_client(&self) -> Result<Arc<dyn MessageClient>, String> {
        let connection = self.current_state().connection.clone();
        let client = connection.and_then(|connection| connection.client.clone());
        client.ok_or_else(|| "no service with topics is connected".to_owned())
    }

    /// Locks and returns the cluster's timeline: the points of the charts, and the instances'
    /// changes of state.
    pub(super) fn lock_timeline(&self) -> MutexGuard<'_, ClusterTimeline> {
        self.timeline.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
