//! Follows findings over time, and turns them into alerts.
//!
//! [`FindingTracker`] has the current findings, and [`OpenAlerts`] those that were already sent.
//! The difference between the two is the notifications to send. An alert is resolved only by a
//! snapshot that has the evidence to find it.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::cluster_snapshot::ClusterSnapshot;
use crate::deployment_state::Drift;
use crate::health::{Evidence, Finding, FindingKind, Onset, Source, Trends, assess};

/// The seconds after which a condition with [`Onset::Settled`] is shown.
const SETTLING_TIME_S: u64 = 6;
/// The seconds in which a new viewer gets its first samples. What it finds meanwhile may be old.
const STARTUP_TIME_S: u64 = 15;

impl Finding {
    /// Whether the viewer has seen the condition for `delay_s` seconds at the time `now`.
    #[must_use]
    pub fn has_lasted(&self, delay_s: u64, now: u64) -> bool {
        now >= self.since + delay_s
    }

    /// Returns the seconds for which the condition must hold before it is sent: `alert_after`, or
    /// else the delay of its kind; `None` if it is never sent.
    #[must_use]
    pub fn alert_delay_s(&self, alert_after: Option<Duration>) -> Option<u64> {
        let usual = self.kind.definition().delay_s?;
        Some(alert_after.map_or(usual, |delay| delay.as_secs()))
    }

    /// Whether a snapshot lacks the evidence to decide that the finding is over.
    #[must_use]
    pub fn is_undecidable_in(&self, snapshot: &ClusterSnapshot) -> bool {
        let mut instances = snapshot.instances.iter();
        let instance = instances.find(|instance| instance.id.to_string() == self.subject);
        let mut silent_hosts = snapshot.hosts.iter().filter(|host| host.usage.is_none());
        let mut statuses = snapshot
            .instances
            .iter()
            .flat_map(|instance| &instance.status);
        let state = snapshot.state.known();

        match self.kind.definition().source {
            Source::Host | Source::Board => {
                silent_hosts.any(|host| self.host.as_ref() == Some(&host.name))
            }
            Source::MostHosts => silent_hosts.count() * 2 >= snapshot.hosts.len(),
            // Failed probes are no finding while a peer is down, so only a healthy status counts.
            Source::Instance => instance.is_some_and(|instance| {
                (instance.status.as_ref()).is_none_or(|status| !status.is_healthy)
            }),
            Source::Metrics => instance.is_some_and(|instance| instance.metrics.is_empty()),
            Source::Topics => snapshot.topics.is_empty() && !snapshot.missing.is_empty(),
            Source::Connectors => statuses.all(|status| status.connectors.is_none()),
            Source::Jobs => statuses.all(|status| status.jobs.is_none()),
            Source::Cluster => !snapshot.missing.is_empty(),
            Source::State if self.kind == FindingKind::NotChecked => false,
            Source::State => state.is_none_or(|state| !state.is_complete),
            Source::Comparison => match state.map(|state| &state.drift) {
                Some(Drift::Compared(differences)) => {
                    self.kind == FindingKind::ClusterDrifted && !differences.is_empty()
                }
                _ => true,
            },
        }
    }
}

/// A notification that an alert has fired or is resolved.
#[derive(Debug, Clone, PartialEq)]
pub struct AlertChange {
    /// The finding that has fired or is resolved.
    pub alert: Finding,
    /// Whether the alert is resolved.
    pub is_over: bool,
}

/// The alerts that were sent and are not resolved yet.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct OpenAlerts(pub Vec<Finding>);

impl OpenAlerts {
    /// Lists the notifications to send: unsent findings whose delay has passed, and resolved alerts.
    /// During a run of sdtd, those that a run can cause are held back.
    ///
    /// `alert_after` replaces the delays of all alerts.
    #[must_use]
    pub fn list_changes(
        &self,
        current: &[Finding],
        snapshot: &ClusterSnapshot,
        alert_after: Option<Duration>,
        now: u64,
    ) -> Vec<AlertChange> {
        let has = |findings: &[Finding], wanted: &Finding| {
            findings.iter().any(|other| other.key() == wanted.key())
        };
        let firing = current.iter().filter(|finding| {
            let delay_s = finding.alert_delay_s(alert_after);
            !has(&self.0, finding)
                && delay_s.is_some_and(|delay_s| finding.has_lasted(delay_s, now))
        });
        let over = self
            .0
            .iter()
            .filter(|open| !has(current, open) && !open.is_undecidable_in(snapshot));

        let changes = firing
            .map(|alert| (alert, false))
            .chain(over.map(|alert| (alert, true)));
        let has_active_run = snapshot.has_active_run();
        changes
            .filter(|(alert, _)| {
                !(has_active_run && alert.kind.definition().is_expected_during_runs)
            })
            .map(|(alert, is_over)| AlertChange {
                alert: alert.clone(),
                is_over,
            })
            .collect()
    }

    /// Records that a change was sent, so that it is not listed again.
    pub fn record_sent_change(&mut self, change: AlertChange) {
        self.0.retain(|open| open.key() != change.alert.key());
        if !change.is_over {
            self.0.push(change.alert);
        }
    }
}

/// The current findings with the times at which they began, and the history that shows trends.
#[derive(Debug, Default, Serialize, Deserialize)]
pub struct FindingTracker {
    #[serde(rename = "alerts")]
    findings: Vec<Finding>,
    #[serde(flatten)]
    trends: Trends,
    /// The Unix time of this process's first snapshot.
    #[serde(skip)]
    started: Option<u64>,
}

impl FindingTracker {
    /// Returns all findings of the last snapshot, also those that are too young to be shown.
    #[must_use]
    pub fn current_findings(&self) -> &[Finding] {
        &self.findings
    }

    /// Returns the findings that have lasted long enough to be shown at the time `now`.
    #[must_use]
    pub fn list_shown_findings(&self, now: u64) -> Vec<Finding> {
        let has_outage = self.findings.iter().any(Finding::is_outage);
        let shown = self.findings.iter().filter(|finding| {
            let definition = finding.kind.definition();
            match definition.onset {
                Onset::AtOnce => true,
                Onset::Settled => {
                    has_outage
                        || finding.began.is_none()
                        || finding.has_lasted(SETTLING_TIME_S, now)
                }
                Onset::AfterDelay => finding.has_lasted(definition.delay_s.unwrap_or(0), now),
            }
        });
        shown.cloned().collect()
    }

    /// Replaces the findings by those of a snapshot. A finding that continues keeps its times.
    pub fn add_snapshot(&mut self, snapshot: &ClusterSnapshot, now: u64) {
        self.trends.add_snapshot(snapshot, now);
        let trends = Some(&self.trends);
        let mut findings = assess(Evidence {
            snapshot,
            trends,
            now,
        });

        let has_watched = now >= *self.started.get_or_insert(now) + STARTUP_TIME_S;
        for finding in &mut findings {
            let key = finding.key();
            let earlier = self.findings.iter().find(|earlier| earlier.key() == key);
            // The judge knows the start of a trend.
            if finding.since == 0 {
                finding.since = earlier.map_or(now, |earlier| earlier.since);
            }
            let seen_beginning = match earlier {
                Some(earlier) => earlier.began,
                None => has_watched.then_some(finding.since),
            };
            finding.began = seen_beginning.or(finding.began);
        }
        self.findings = findings;
    }

    /// Like [`Self::add_snapshot`], for a sender of alerts: during a run of sdtd, the delays of the
    /// findings that it can cause begin anew.
    pub fn add_snapshot_for_alerts(&mut self, snapshot: &ClusterSnapshot, now: u64) {
        self.add_snapshot(snapshot, now);
        if snapshot.has_active_run() {
            (self.findings).retain(|finding| !finding.kind.definition().is_expected_during_runs);
            self.trends.forget_groups();
        }
    }
}
