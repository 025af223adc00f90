//! Exchanges reports with the dashboards on the other hosts. Each samples only its own host, and
//! needs no SSH.
//!
//! A host counts as down if a TCP connection attempt gets no response. If the host refuses or
//! accepts the connection but gives no report, only its dashboard is faulty.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::{Duration, Instant};

use indexmap::IndexMap;
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::task::JoinSet;

use sdtd_catalog::descriptor::HttpMethod;
use sdtd_model::dialer::BoxedStream;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_plan_model::InstanceView;

use sdtd_monitor::{
    HostReport, HostSnapshot, InstanceSnapshot, MissingSource, ProcessState, ProcessUsage, Silence,
};
use sdtd_run::verify::{HttpRequest, Prober};

use super::sender_state::SenderState;

/// The path of the route at which a dashboard serves its [`PeerReport`].
pub(super) const REPORT_PATH: &str = "/peer-report";
/// How long a host may take to accept a connection. TCP retransmits a lost SYN after one second.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1500);
/// How long a dashboard may take to respond.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(3);
/// The maximum size of a peer's response body.
const MAX_RESPONSE_BYTES: usize = 4 << 20;
/// How often the metrics that only Prometheus needs are fetched. They are ten times the size of the
/// rest of a report.
const EXPORT_INTERVAL: Duration = Duration::from_secs(10);

/// The report that a dashboard's peers poll each second.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub(super) struct PeerReport {
    pub samples: HostReport,
    /// Each instance's metrics that are exported to Prometheus by name; `None` unless they
    /// were requested.
    pub exported: Option<BTreeMap<InstanceId, IndexMap<String, f64>>>,
    /// The memory that was planned for the host's instances, in MiB.
    pub planned_memory_mb: BTreeMap<HostName, u64>,
    pub sender_state: SenderState,
}

/// Why a host's dashboard has given no report.
#[derive(Debug, Clone, PartialEq, Eq)]
enum PeerFailure {
    NotPolledYet,
    HostUnreachable(String),
    DashboardDown,
    DashboardFaulty(String),
}

/// The dashboard on another host, with that host's instances, and its last report or why there is
/// none.
struct PeerDashboard {
    instance: InstanceView,
    /// All instances on the peer's host.
    host_instances: Vec<InstanceId>,
    last_report: watch::Sender<Result<PeerReport, PeerFailure>>,
}

impl PeerDashboard {
    /// Fetches a report each second, and keeps it or the failure. Between two exports, each report
    /// reuses the last exported metrics.
    async fn poll_forever(self: Arc<Self>, prober: Prober, token: String) {
        let mut timer = tokio::time::interval(Duration::from_secs(1));
        timer.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut exported = BTreeMap::new();
        let mut export_due = Instant::now();
        loop {
            timer.tick().await;
            let path = format!("{REPORT_PATH}?exported={}", Instant::now() >= export_due);
            let mut response = self.fetch_report(&prober, &path, &token).await;
            if let Ok(report) = &mut response {
                if let Some(newest) = report.exported.take() {
                    exported = newest;
                    export_due = Instant::now() + EXPORT_INTERVAL;
                }
                for instance in report
                    .samples
                    .instances
                    .iter_mut()
                    .filter(|instance| instance.is_running())
                {
                    instance.exported = exported.get(&instance.id).cloned().unwrap_or_default();
                }
            }
            self.last_report.send_modify(|last| *last = response);
        }
    }

    /// Fetches the peer's report on a new connection; the error tells a dead host from a dead or
    /// faulty dashboard.
    async fn fetch_report(
        &self,
        prober: &Prober,
        path: &str,
        token: &str,
    ) -> Result<PeerReport, PeerFailure> {
        let InstanceView { id, address, .. } = &self.instance;
        let port = self.instance.client_port().unwrap_or_default();
        let connection = prober.connected_hosts[&id.host].dial(address, port);
        let stream = match tokio::time::timeout(CONNECT_TIMEOUT, connection).await {
            Ok(Ok(stream)) => stream,
            Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused => {
                return Err(PeerFailure::DashboardDown);
            }
            _ => {
                return Err(PeerFailure::HostUnreachable(format!(
                    "it is off or cut off, or a firewall blocks its port {port}"
                )));
            }
        };
        let request = HttpRequest {
            method: HttpMethod::Get,
            host: "localhost",
            path,
            bearer_token: Some(token),
            body_limit: MAX_RESPONSE_BYTES,
        };
        let report = tokio::time::timeout(RESPONSE_TIMEOUT, request_report(stream, request)).await;
        let report = report.unwrap_or_else(|_| Err(io::Error::other("it does not answer")));
        report.map_err(|error| PeerFailure::DashboardFaulty(error.to_string()))
    }

    /// Returns the samples in the peer's last report; without one, empty samples that show a dead
    /// host or dashboard.
    fn current_samples(&self) -> HostReport {
        let failure = match &*self.last_report.borrow() {
            Ok(report) => return report.samples.clone(),
            Err(failure) => failure.clone(),
        };

        let id = &self.instance.id;
        let (state, missing) = match failure {
            PeerFailure::NotPolledYet => (None, None),
            PeerFailure::HostUnreachable(cause) => (None, Some((id.host.to_string(), cause))),
            PeerFailure::DashboardDown => (Some(ProcessState::Down), None),
            PeerFailure::DashboardFaulty(cause) => {
                (Some(ProcessState::Running), Some((id.to_string(), cause)))
            }
        };

        let process = state.map(|state| ProcessUsage {
            state,
            ..ProcessUsage::default()
        });
        let instances = self.host_instances.iter().map(|instance| InstanceSnapshot {
            process: process.filter(|_| instance == id),
            ..InstanceSnapshot::unsampled(instance.clone())
        });
        HostReport {
            host: HostSnapshot {
                name: id.host.clone(),
                usage: None,
                cpu_history: Vec::new(),
                usage_age: Duration::ZERO,
            },
            instances: instances.collect(),
            missing: missing
                .into_iter()
                .map(|(source, cause)| MissingSource {
                    source,
                    cause,
                    silent_for_s: None,
                    silence: Silence::Outage,
                })
                .collect(),
        }
    }
}

async fn request_report(stream: BoxedStream, request: HttpRequest<'_>) -> io::Result<PeerReport> {
    let response = request.send(stream).await?;
    if response.status != 200 {
        let cause = format!("it answers `{}`", response.status_line);
        return Err(io::Error::other(cause));
    }
    Ok(serde_json::from_str(&response.body)?)
}

/// The dashboards on the other hosts, which are polled until this is dropped.
#[derive(Default)]
pub struct PeerDashboards {
    peers: Vec<Arc<PeerDashboard>>,
    /// How many peers come before this dashboard in the order of the instances.
    own_position: usize,
    tasks: JoinSet<()>,
}

impl PeerDashboards {
    /// Starts to poll the other instances of this dashboard's role; `token` is their shared secret.
    #[must_use]
    pub fn start_polling(prober: &Prober, own: &InstanceView, token: &str) -> Self {
        let mut dashboards = Self::default();
        for instance in prober.view.peers(own) {
            if instance.id == own.id {
                dashboards.own_position = dashboards.peers.len();
                continue;
            }

            let ids = prober.view.members.iter().map(|member| &member.id);
            let peer = Arc::new(PeerDashboard {
                instance: instance.clone(),
                host_instances: ids
                    .filter(|id| id.host == instance.id.host)
                    .cloned()
                    .collect(),
                last_report: watch::Sender::new(Err(PeerFailure::NotPolledYet)),
            });
            dashboards.peers.push(Arc::clone(&peer));
            dashboards
                .tasks
                .spawn(peer.poll_forever(prober.clone(), token.to_owned()));
        }
        dashboards
    }

    /// Returns the last samples of the other hosts, with this dashboard's own reports at their
    /// place among them.
    pub(super) fn merge_reports(&self, own: Vec<HostReport>) -> Vec<HostReport> {
        let mut reports: Vec<HostReport> = self
            .peers
            .iter()
            .map(|peer| peer.current_samples())
            .collect();
        reports.splice(self.own_position..self.own_position, own);
        reports
    }

    /// Returns the last report of each peer that responds.
    pub(super) fn current_reports(&self) -> impl Iterator<Item = PeerReport> {
        let peers = self.peers.iter();
        peers.filter_map(|peer| peer.last_report.borrow().clone().ok())
    }

    /// Whether a dashboard before this one is eligible to send alerts, or was not polled yet.
    pub(super) fn has_earlier_sender(&self) -> bool {
        self.peers[..self.own_position]
            .iter()
            .any(|peer| match &*peer.last_report.borrow() {
                Ok(report) => report.sender_state.is_willing,
                Err(failure) => *failure == PeerFailure::NotPolledYet,
            })
    }

    /// Whether there are peers, and none of their hosts responded to the last connection attempt,
    /// not even with a refusal.
    pub(super) fn are_all_hosts_unreachable(&self) -> bool {
        let mut peers = self.peers.iter();
        !self.peers.is_empty()
            && peers.all(|peer| {
                matches!(
                    *peer.last_report.borrow(),
                    Err(PeerFailure::HostUnreachable(_))
                )
            })
    }
}
