//! The columns of the table of kinds.

use serde::{Deserialize, Serialize};

use sdtd_model::error_code::ErrorCode;

/// How bad a finding is, the worst first.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Severity {
    /// Something does not work, or data are lost or skipped.
    Fault,
    /// Everything works, but may not for long.
    #[default]
    Warning,
    /// Something could not be checked.
    Unknown,
    /// A reminder, with which the cluster still counts as well.
    Notice,
}

impl Severity {
    /// Returns the severity's name, as in JSON.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            Self::Fault => "fault",
            Self::Warning => "warning",
            Self::Unknown => "unknown",
            Self::Notice => "notice",
        }
    }

    /// Whether a cluster with such a finding is not known to work, which is exit code 4.
    #[must_use]
    pub fn is_unhealthy(self) -> bool {
        matches!(self, Self::Fault | Self::Unknown)
    }
}

/// A text for people, with the placeholders `{subject}` and `{value}`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Text {
    /// The text in English.
    pub english: &'static str,
    /// The text in French, for the dashboard.
    pub french: &'static str,
}

impl Text {
    pub(super) const fn new(english: &'static str, french: &'static str) -> Self {
        Self { english, french }
    }
}

/// What a kind of finding means for the cluster's services.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Effect {
    /// A host or an instance does not work. A subject's outages are one alert, however it fails.
    Outage,
    /// Clients notice it, or another outage would not be survived.
    Clients,
    /// The services run as they should.
    None,
}

/// When a view that keeps running shows a condition.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Onset {
    /// As soon as it is found.
    AtOnce,
    /// After a few seconds, since normal work causes it briefly, as a new topic has no leader.
    Settled,
    /// After the delay of its alert. It is a trend, which a single look does not show.
    AfterDelay,
}

/// The evidence from which a kind is found. Without it, an open alert is not resolved.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Source {
    /// The sample of the finding's host.
    Host,
    /// The same, for a condition that no run of sdtd causes.
    Board,
    /// The samples of more than half of the hosts.
    MostHosts,
    /// The probes of the instance.
    Instance,
    /// The metrics of the instance.
    Metrics,
    /// The sample of any broker.
    Topics,
    /// The report of any worker.
    Connectors,
    /// The report of any engine.
    Jobs,
    /// The samples of all hosts and brokers.
    Cluster,
    /// The hosts' records and files.
    State,
    /// The comparison of the cluster with its inventory.
    Comparison,
}

/// All that views know of a kind of finding.
#[derive(Debug, Clone, Copy)]
pub struct KindDefinition {
    /// The usual severity. The judge may raise it, as for a disk that is full.
    pub severity: Severity,
    /// The code of the finding's note.
    pub code: ErrorCode,
    /// The evidence that shows the kind.
    pub source: Source,
    /// The seconds for which the condition must hold before an alert is sent; `None` for no alert.
    pub delay_s: Option<u64>,
    /// What the kind means for the services.
    pub effect: Effect,
    /// When views show the kind.
    pub onset: Onset,
    /// Whether a run of sdtd can cause the kind, whose alerts are then held back during runs.
    pub is_expected_during_runs: bool,
    /// What is wrong.
    pub sentence: Text,
    /// The English sentence for several subjects, or for a value other than 1.
    pub plural: Option<&'static str>,
    /// The next step.
    pub help: Text,
    /// The next step in the states in which `help` does not work.
    pub other_help: Option<Text>,
}

impl KindDefinition {
    pub(super) const fn new(
        severity: Severity,
        code: ErrorCode,
        source: Source,
        delay_s: Option<u64>,
    ) -> Self {
        Self {
            severity,
            code,
            source,
            delay_s,
            effect: Effect::None,
            onset: Onset::AtOnce,
            is_expected_during_runs: !matches!(source, Source::Board),
            sentence: Text::new("", ""),
            plural: None,
            help: Text::new("", ""),
            other_help: None,
        }
    }

    pub(super) const fn with_effect(self, effect: Effect) -> Self {
        Self { effect, ..self }
    }

    pub(super) const fn with_onset(self, onset: Onset) -> Self {
        Self { onset, ..self }
    }

    pub(super) const fn also_during_runs(mut self) -> Self {
        self.is_expected_during_runs = false;
        self
    }

    pub(super) const fn says(mut self, english: &'static str, french: &'static str) -> Self {
        self.sentence = Text::new(english, french);
        self
    }

    pub(super) const fn of_several(mut self, english: &'static str) -> Self {
        self.plural = Some(english);
        self
    }

    pub(super) const fn advises(self, english: &'static str, french: &'static str) -> Self {
        self.advises_with(Text::new(english, french))
    }

    pub(super) const fn advises_with(self, help: Text) -> Self {
        Self { help, ..self }
    }

    pub(super) const fn or_else(mut self, help: Text) -> Self {
        self.other_help = Some(help);
        self
    }
}
