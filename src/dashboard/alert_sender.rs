//! Elects the dashboard that sends alerts, through the same [`AlertSender`] as `sdtd watch`.
//!
//! 1. Every dashboard tracks all alerts. The first reachable dashboard that is eligible
//!    (`is_willing`) sends them, one per second.
//! 2. Every dashboard persists and shares the sent notifications, so after a failover the new
//!    sender neither repeats an alert nor misses its resolution.
//! 3. A dashboard is ineligible during startup and for a while after a failed delivery, so that the
//!    next dashboard takes over.
//! 4. A dashboard that reaches no peer may itself be partitioned, and would report all peers dead
//!    as soon as its link returns. So it is eligible only a while after reaching the webhook.
//! 5. The sender calls the heartbeat while no alert is waiting to be sent. Without a webhook, an
//!    alert waits until it is over, so the heartbeat's service reports it.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::{Duration, Instant};

use sdtd_model::unix_time_seconds;
use sdtd_monitor::{AlertChange, ClusterSnapshot, FindingKind, FindingTracker, OpenAlerts};

use crate::report::notification::{AlertNotification, AlertSender, call_heartbeat};
use crate::report::print_note;

use super::peers::PeerDashboards;
use super::sender_state::SenderState;
use super::shared_state::Dashboard;

/// How long a dashboard is ineligible to send alerts after startup or a failure. Until then, its
/// samples may be missing or stale.
const INELIGIBLE_PERIOD: Duration = Duration::from_secs(10);
/// How long a dashboard waits after becoming the sender, so that the previous sender can notice the
/// handover and report its last notifications.
const HANDOVER_DELAY: Duration = Duration::from_secs(3);
/// How many seconds of samples a dashboard needs before it may resolve an alert on a trend, such as
/// a filling disk or a growing consumer lag.
const TREND_WINDOW_S: u64 = 1800;
/// The time between two heartbeats.
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(60);

/// Where a dashboard sends alerts, when, and where it remembers them.
pub struct AlertSettings {
    /// The destination and the delay of alerts.
    pub sender: AlertSender,
    /// The URL that the sender calls every minute.
    pub heartbeat: Option<reqwest::Url>,
    /// The file with the messages that were sent.
    pub messages_file: PathBuf,
}

/// Sends one firing or resolved alert per second while this dashboard is the sender, and persists
/// the notifications that any dashboard has sent.
pub(crate) async fn send_alerts_forever(dashboard: Arc<Dashboard>, settings: AlertSettings) {
    let AlertSettings {
        sender,
        heartbeat,
        messages_file,
    } = settings;
    dashboard
        .sender_state
        .send_replace(SenderState::load_from(&messages_file));
    let mut saved_count = dashboard.sender_state.borrow().count_messages();
    let mut duty = AlertDuty::new(sender);

    loop {
        let state = dashboard.current_state();
        if let Some(connection) = &state.connection {
            let is_alone = connection.peers.are_all_hosts_unreachable();
            if let Err(cause) = duty.check_uplink(is_alone).await {
                dashboard
                    .sender_state
                    .send_modify(|state| state.failure = Some(format!("{cause:#}")));
            }

            let has_turn = duty.update_turn(&dashboard, &connection.peers);
            let open = if duty.sender.has_channel() {
                dashboard.sender_state.borrow().list_open_alerts()
            } else {
                // What an earlier webhook was sent can't be resolved any more.
                OpenAlerts::default()
            };
            match duty.find_next_alert_change(&state.snapshot, &open) {
                None => {
                    dashboard
                        .sender_state
                        .send_modify(|state| state.failure = None);
                    if let Some(url) = heartbeat.as_ref().filter(|_| has_turn) {
                        duty.send_heartbeat_if_due(url).await;
                    }
                }
                Some(change) if has_turn && duty.sender.has_channel() => {
                    duty.send_alert_change(&dashboard, change).await;
                }
                Some(_) => {}
            }
        }

        let sender_state = dashboard.sender_state.borrow().clone();
        if sender_state.count_messages() != saved_count {
            saved_count = sender_state.count_messages();
            if let Err(error) = sender_state.save_to(&messages_file) {
                print_note(&format!("{error:#}"));
            }
        }
        tokio::time::sleep(Duration::from_secs(1)).await;
    }
}

/// One dashboard's part in sending alerts.
struct AlertDuty {
    tracker: FindingTracker,
    sender: AlertSender,
    /// When this dashboard started, in Unix seconds.
    started: u64,
    paused_until: Instant,
    turn_began: Instant,
    next_heartbeat: Instant,
    /// Whether the webhook's server was reached since a peer last responded or a delivery failed.
    has_uplink: bool,
}

impl AlertDuty {
    fn new(sender: AlertSender) -> Self {
        Self {
            tracker: FindingTracker::default(),
            sender,
            started: unix_time_seconds(),
            paused_until: Instant::now() + INELIGIBLE_PERIOD,
            turn_began: Instant::now(),
            next_heartbeat: Instant::now(),
            has_uplink: false,
        }
    }

    /// Pauses a dashboard that reaches no peer, until it has reached the webhook's server.
    ///
    /// # Errors
    /// If the webhook's server is unreachable.
    async fn check_uplink(&mut self, is_alone: bool) -> anyhow::Result<()> {
        self.has_uplink &= is_alone;
        if !is_alone || self.has_uplink {
            return Ok(());
        }
        let result = self.sender.reach_webhook().await;
        self.has_uplink = result.is_ok();
        self.paused_until = Instant::now() + INELIGIBLE_PERIOD;
        result
    }

    /// Exchanges state with the peers, and returns whether this dashboard may send now.
    fn update_turn(&mut self, dashboard: &Dashboard, peers: &PeerDashboards) -> bool {
        let now = Instant::now();
        let is_willing = now >= self.paused_until;
        dashboard.sender_state.send_modify(|state| {
            state.is_willing = is_willing;
            for report in peers.current_reports() {
                state.merge_messages(report.sender_state);
            }
        });

        if !is_willing || peers.has_earlier_sender() {
            self.turn_began = now;
        }
        now >= self.turn_began + HANDOVER_DELAY
    }

    /// Returns the next firing or resolved alert to send. Alerts that runs cause are skipped during
    /// a run, and a trend alert is not resolved until this dashboard has sampled long enough.
    fn find_next_alert_change(
        &mut self,
        snapshot: &ClusterSnapshot,
        open: &OpenAlerts,
    ) -> Option<AlertChange> {
        let now = unix_time_seconds();
        self.tracker.add_snapshot_for_alerts(snapshot, now);
        let current = self.tracker.current_findings();
        let changes = open.list_changes(current, snapshot, self.sender.alert_after, now);
        changes.into_iter().find(|AlertChange { alert, is_over }| {
            let is_trend = matches!(
                alert.kind,
                FindingKind::DiskFilling | FindingKind::GroupFallsBehind
            );
            let is_too_early = *is_over
                && is_trend
                && alert.since < self.started
                && now < self.started + TREND_WINDOW_S;
            !is_too_early
        })
    }

    /// After a failure the next dashboard takes over, since it may have a working uplink.
    async fn send_heartbeat_if_due(&mut self, url: &reqwest::Url) {
        if Instant::now() < self.next_heartbeat {
            return;
        }
        self.next_heartbeat = Instant::now() + HEARTBEAT_INTERVAL;
        if let Err(problem) = call_heartbeat(url).await {
            print_note(&problem.cause);
            self.paused_until = Instant::now() + INELIGIBLE_PERIOD;
        }
    }

    async fn send_alert_change(&mut self, dashboard: &Dashboard, change: AlertChange) {
        let notification = AlertNotification::new(&dashboard.cluster, &change);
        let delivery = self.sender.send(notification).await;
        let text = delivery.notification.text;
        let failure = delivery.result.err().map(|problem| problem.cause);

        match &failure {
            None => {
                print_note(&format!("sent: {text}"));
                dashboard
                    .sender_state
                    .send_modify(|state| state.record_sent_change(change));
            }
            Some(cause) => {
                print_note(&format!("not sent, since {cause}: {text}"));
                self.paused_until = Instant::now() + INELIGIBLE_PERIOD;
                self.has_uplink = false;
            }
        }
        dashboard
            .sender_state
            .send_modify(|state| state.failure = failure);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Ends the pause, checks the uplink, and returns whether that began another pause.
    async fn is_paused_by_check(duty: &mut AlertDuty, is_alone: bool) -> bool {
        duty.paused_until = Instant::now();
        let _ = duty.check_uplink(is_alone).await;
        duty.paused_until > Instant::now()
    }

    #[tokio::test]
    async fn isolated_dashboard_pauses_until_webhook_is_reachable() {
        // Bound but not listening, the port refuses connections.
        let socket = tokio::net::TcpSocket::new_v4().unwrap();
        socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
        let url = format!("http://{}/secret", socket.local_addr().unwrap());
        let mut duty = AlertDuty::new(AlertSender {
            webhook: Some(url.parse().unwrap()),
            command: None,
            alert_after: None,
        });
        assert!(!is_paused_by_check(&mut duty, false).await);
        assert!(is_paused_by_check(&mut duty, true).await);
        assert!(is_paused_by_check(&mut duty, true).await);

        // Any HTTP response counts as reachable, even this server's 404.
        let server = axum::serve(socket.listen(8).unwrap(), axum::Router::new());
        tokio::spawn(server.into_future());
        assert!(is_paused_by_check(&mut duty, true).await);
        assert!(!is_paused_by_check(&mut duty, true).await);

        assert!(!is_paused_by_check(&mut duty, false).await);
        assert!(is_paused_by_check(&mut duty, true).await);
    }
}
