//! The alert delivery state that the dashboards on the hosts replicate among each other.

use std::collections::BTreeMap;
use std::path::Path;

use serde::{Deserialize, Serialize};

use sdtd_backup::{read_json_or_default, write_json_atomically};
use sdtd_monitor::{AlertChange, Finding, OpenAlerts};

/// A dashboard's alert delivery state, as it reports it to its peers.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub(super) struct SenderState {
    /// Whether the dashboard is eligible to send alerts. The first eligible dashboard sends them.
    pub is_willing: bool,
    /// Why the dashboard's last delivery failed; `None` once nothing is left to send.
    pub failure: Option<String>,
    /// The last message about each alert, by the alert's key.
    messages: BTreeMap<String, LastMessage>,
}

/// How many messages all dashboards have sent about an alert, and the alert unless the last one
/// ended it.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
struct LastMessage {
    /// How many messages about the alert were sent. In a merge, the higher count wins.
    count: u64,
    /// The firing alert; `None` if the last message resolved it.
    open: Option<Finding>,
}

impl SenderState {
    /// Loads the record of sent alerts. It is empty if the file is missing or damaged.
    pub fn load_from(path: &Path) -> Self {
        Self {
            messages: read_json_or_default(path),
            ..Self::default()
        }
    }

    /// Writes the record of sent alerts to a file as JSON, replacing it atomically.
    pub fn save_to(&self, path: &Path) -> anyhow::Result<()> {
        write_json_atomically(path, &self.messages)
    }

    /// Returns how many alert messages all dashboards have sent, as far as this one knows.
    pub fn count_messages(&self) -> u64 {
        self.messages.values().map(|message| message.count).sum()
    }

    /// Returns the alerts that were sent and are not over.
    pub fn list_open_alerts(&self) -> OpenAlerts {
        OpenAlerts(
            self.messages
                .values()
                .filter_map(|message| message.open.clone())
                .collect(),
        )
    }

    /// Counts a sent message about an alert, and records the alert as open or as over.
    pub fn record_sent_change(&mut self, change: AlertChange) {
        let message = self.messages.entry(change.alert.key()).or_default();
        message.count += 1;
        message.open = (!change.is_over).then_some(change.alert);
    }

    /// Takes over a peer's last message about each alert for which the peer has counted more
    /// messages.
    pub fn merge_messages(&mut self, peer: Self) {
        for (key, theirs) in peer.messages {
            let ours = self.messages.entry(key).or_default();
            if theirs.count > ours.count {
                *ours = theirs;
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use sdtd_monitor::FindingKind;

    use super::*;

    #[test]
    fn sent_alerts_converge_after_a_network_partition() {
        let change = |host, is_over| AlertChange {
            alert: Finding::new(FindingKind::HostDown, host),
            is_over,
        };
        let mut left = SenderState::default();
        left.record_sent_change(change("old", false));
        let mut right = left.clone();
        left.record_sent_change(change("right-1", false));
        left.record_sent_change(change("right-2", false));
        right.record_sent_change(change("old", true));
        right.record_sent_change(change("left", false));
        let earlier_left = left.clone();
        left.merge_messages(right.clone());
        right.merge_messages(earlier_left);
        for side in [left, right] {
            let subjects: Vec<_> = side
                .list_open_alerts()
                .0
                .into_iter()
                .map(|alert| alert.subject)
                .collect();
            assert_eq!(subjects, ["left", "right-1", "right-2"]);
        }
    }
}
