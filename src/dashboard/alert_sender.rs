//! Sends alerts from the dashboards on the hosts, as `sdtd watch` does from the operator's machine.
//!
//! 1. Every dashboard tracks all alerts, but only the first one that answers sends them.
//! 2. Their reports carry the list of open alerts, so one that takes over neither repeats an alert nor forgets its end.
//! 3. What can't be sent is tried again, and all pages say so.
//! 4. Hosts that can't reach each other each send what they see.

use std::sync::Arc;
use std::time::Duration;

use sdtd_model::unix_time_seconds;
use sdtd_monitor::alerts::{AlertChange, AlertTracker};

use crate::report::notification::{AlertChannels, AlertNotification};
use crate::report::print_note;

use super::peers::PeerDashboards;
use super::shared_state::Dashboard;

/// How long a new dashboard only looks, since it would take alerts for over that it has not sampled yet.
const WARM_UP: Duration = Duration::from_secs(15);
/// The pause after a message that could not be sent.
const RETRY_AFTER: Duration = Duration::from_secs(10);

/// Sends the alerts that begin or end for ever, whenever no earlier dashboard answers; `alert_after` replaces all delays.
pub async fn send_alerts_forever(
    dashboard: Arc<Dashboard>,
    channels: AlertChannels,
    alert_after: Option<Duration>,
) {
    tokio::time::sleep(WARM_UP).await;
    let mut tracker = AlertTracker::default();
    loop {
        tokio::time::sleep(Duration::from_secs(1)).await;
        let state = dashboard.current_state();
        let Some(connection) = &state.connection else {
            continue;
        };
        tracker.add_snapshot(&state.snapshot, unix_time_seconds());
        let has_active_run = state.snapshot.has_active_run();
        if has_active_run {
            tracker.forget_alerts_caused_by_runs();
        }
        adopt_newest_alerts(&dashboard, &connection.peers);
        let mut changes = Vec::new();
        if connection.peers.is_first_that_answers() {
            let open = &dashboard.sent_alerts.borrow().open;
            changes = open.list_changes(tracker.current_alerts(), &state.snapshot, alert_after);
        }
        changes.retain(|change| !(has_active_run && change.alert.kind.is_expected_during_runs()));
        let failure = send_changes(&dashboard, &channels, changes).await.err();
        dashboard.delivery_failure.send_replace(failure.clone());
        if let Some(cause) = failure {
            print_note(&format!("an alert was not sent: {cause}"));
            tokio::time::sleep(RETRY_AFTER).await;
        }
    }
}

/// Sends these changes in order and records each; stops at the first that fails, and returns the cause.
async fn send_changes(
    dashboard: &Dashboard,
    channels: &AlertChannels,
    changes: Vec<AlertChange>,
) -> Result<(), String> {
    for change in changes {
        let notification = AlertNotification::new(&dashboard.cluster, &change);
        let results = channels.send_notification(&notification).await;
        results
            .into_iter()
            .collect::<Result<(), _>>()
            .map_err(|problem| problem.cause)?;
        print_note(&format!("sent: {}", notification.text));
        dashboard.sent_alerts.send_modify(|sent| {
            sent.revision += 1;
            sent.open.record_change(change);
        });
    }
    Ok(())
}

/// Replaces a dashboard's list of open alerts by that of another one, if it has a higher revision.
fn adopt_newest_alerts(dashboard: &Dashboard, peers: &PeerDashboards) {
    for report in peers.current_reports() {
        if report.sent_alerts.revision > dashboard.sent_alerts.borrow().revision {
            dashboard.sent_alerts.send_replace(report.sent_alerts);
        }
    }
}
