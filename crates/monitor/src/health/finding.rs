//! A finding, and its texts.

use serde::{Deserialize, Serialize};

use sdtd_model::event::Problem;
use sdtd_model::format::shell::quote_if_needed;
use sdtd_model::id::{HostName, InstanceId};
use sdtd_model::text_for_people::group_digits;

use super::definition::{Effect, Severity, Text};
use super::kinds::FindingKind;

/// Something that is wrong with a cluster, or that could not be checked.
///
/// The fields that are serialized are stored with the open alerts.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Finding {
    /// The finding's kind.
    pub kind: FindingKind,
    /// How bad it is.
    #[serde(default)]
    pub severity: Severity,
    /// The name of the host, instance, role, job or group; empty for the whole cluster.
    pub subject: String,
    /// The affected host, if any.
    pub host: Option<HostName>,
    /// The number that replaces `{value}` in the sentence.
    pub value: u64,
    /// The cause, as the host or the service reports it; may be empty.
    pub cause: String,
    /// The Unix time since which the viewer has seen the condition.
    pub since: u64,
    /// The Unix time at which the condition began; `None` if that is unknown.
    #[serde(default)]
    pub began: Option<u64>,
    /// The lines of the instance's log that explain it.
    #[serde(skip)]
    pub log: Vec<String>,
    /// The details, each with a next step of its own.
    #[serde(skip)]
    pub notes: Vec<Problem>,
    #[serde(skip)]
    next_step: NextStep,
}

#[derive(Debug, Clone, Default, PartialEq)]
enum NextStep {
    #[default]
    Usual,
    /// The kind's `other_help`.
    Other,
    Own(String),
}

impl Finding {
    /// Creates a finding about a subject, with the usual severity and next step of its kind.
    #[must_use]
    pub fn new(kind: FindingKind, subject: impl ToString) -> Self {
        Self {
            kind,
            severity: kind.definition().severity,
            subject: subject.to_string(),
            host: None,
            value: 0,
            cause: String::new(),
            since: 0,
            began: None,
            log: Vec::new(),
            notes: Vec::new(),
            next_step: NextStep::Usual,
        }
    }

    pub(super) fn of_host(kind: FindingKind, host: &HostName) -> Self {
        Self::new(kind, host).on_host(host)
    }

    pub(super) fn of_instance(kind: FindingKind, id: &InstanceId) -> Self {
        Self::new(kind, id).on_host(&id.host)
    }

    /// Creates a finding that counts these notes; `None` without any.
    pub(super) fn of_notes(kind: FindingKind, notes: &[Problem]) -> Option<Self> {
        let finding = Self::new(kind, "").with_value(notes.len() as u64);
        (!notes.is_empty()).then(|| finding.with_notes(notes.to_vec()))
    }

    pub(super) fn on_host(mut self, host: &HostName) -> Self {
        self.host = Some(host.clone());
        self
    }

    pub(super) fn with_value(self, value: u64) -> Self {
        Self { value, ..self }
    }

    /// Sets the cause.
    #[must_use]
    pub fn with_cause(mut self, cause: impl Into<String>) -> Self {
        self.cause = cause.into();
        self
    }

    /// Sets the details. The first of them gives the cause and the next step.
    pub(super) fn with_notes(mut self, notes: Vec<Problem>) -> Self {
        if let Some(first) = notes.first() {
            self.cause.clone_from(&first.cause);
            self.log.clone_from(&first.log);
            if let Some(help) = &first.help {
                self = self.with_help(help);
            }
        }
        Self { notes, ..self }
    }

    /// Sets a next step of its own, which is a clause such as the help of a [`Problem`].
    pub(super) fn with_help(mut self, help: &str) -> Self {
        self.next_step = NextStep::Own(format!("{}.", capitalize(help.trim_end_matches('.'))));
        self
    }

    /// Replaces each next step that has this command.
    pub(super) fn replace_help(&mut self, command: &str, step: &str) {
        if self.help().contains(command) {
            self.next_step = NextStep::Own(step.to_owned());
        }
        let steps = self.notes.iter_mut().filter_map(|note| note.help.as_mut());
        for help in steps.filter(|help| help.contains(command)) {
            step.clone_into(help);
        }
    }

    pub(super) fn with_other_help_if(mut self, condition: bool) -> Self {
        if condition {
            self.next_step = NextStep::Other;
        }
        self
    }

    pub(super) fn with_fault_if(mut self, condition: bool) -> Self {
        if condition {
            self.severity = Severity::Fault;
        }
        self
    }

    /// Whether a host or an instance does not work.
    #[must_use]
    pub fn is_outage(&self) -> bool {
        self.kind.definition().effect == Effect::Outage
    }

    /// Returns the key that identifies the finding across snapshots. All outages count as one kind.
    #[must_use]
    pub fn key(&self) -> String {
        if self.is_outage() {
            format!("Outage {}", self.subject)
        } else {
            format!("{:?} {}", self.kind, self.subject)
        }
    }

    /// Returns what is wrong, in English.
    #[must_use]
    pub fn sentence(&self) -> String {
        self.fill_sentence(self.sentence_template().english, ",")
    }

    /// Returns the sentence's template in each language.
    #[must_use]
    pub fn sentence_template(&self) -> Text {
        let definition = self.kind.definition();
        let is_plural = self.subject.is_empty() && self.value != 1;
        let plural = definition.plural.filter(|_| is_plural);
        Text {
            english: plural.unwrap_or(definition.sentence.english),
            ..definition.sentence
        }
    }

    /// Fills a template of the sentence, with this separator between groups of digits.
    #[must_use]
    pub fn fill_sentence(&self, template: &str, separator: &str) -> String {
        let text = template.replace("{value}", &group_digits(self.value, separator));
        text.replace("{subject}", &self.subject)
    }

    /// Returns the next step, in English.
    #[must_use]
    pub fn help(&self) -> String {
        self.help_in(|text| text.english)
    }

    /// Returns the next step in the language that `choose` picks. A step that a service or the
    /// planner has worded is English in any case.
    #[must_use]
    pub fn help_in(&self, choose: impl Fn(Text) -> &'static str) -> String {
        let definition = self.kind.definition();
        let text = match &self.next_step {
            NextStep::Own(text) => return text.clone(),
            NextStep::Other => definition.other_help.unwrap_or(definition.help),
            NextStep::Usual => definition.help,
        };
        choose(text).replace("{subject}", &quote_if_needed(&self.subject))
    }

    /// Returns the finding as notes for a terminal.
    #[must_use]
    pub fn to_problems(&self) -> Vec<Problem> {
        if !self.notes.is_empty() {
            return self.notes.clone();
        }
        let text = match self.cause.as_str() {
            "" => self.sentence(),
            cause if self.value > 0 => format!("{}; {cause}", self.sentence()),
            cause => format!("{}: {cause}", self.sentence()),
        };
        let problem = Problem::new(self.kind.definition().code, text);
        vec![problem.with_log(self.log.clone()).with_help(self.help())]
    }
}

/// Returns a text with an upper-case first letter.
#[must_use]
pub fn capitalize(text: &str) -> String {
    let (first, rest) = text.split_at_checked(1).unwrap_or(("", text));
    first.to_uppercase() + rest
}
