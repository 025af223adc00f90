//! The events of a run: everything that the executor and the reporters share.
//!
//! Events are data: the same stream feeds the terminal, plain lines, JSON lines and the run's log
//! on disk, and an old run's screen is made again from its log. Nothing secret is ever put into an
//! event.

use serde::{Deserialize, Serialize};

use crate::error_code::{ErrorCode, deserialize_known_code};
use crate::id::{HostName, InstanceId, ServiceName};

/// The version of the event format; it grows when a field changes its meaning.
pub const SCHEMA: u32 = 1;

/// An event of a run, with the time since the run began.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// Format version ([`SCHEMA`]).
    pub v: u32,
    /// Milliseconds since the run began.
    pub at_ms: u64,
    /// What happened.
    #[serde(flatten)]
    pub kind: EventKind,
}

/// What has happened in a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "event", rename_all = "kebab-case")]
pub enum EventKind {
    /// A run begins.
    RunStarted {
        /// The command, such as `deploy`.
        command: String,
        /// The cluster's name.
        cluster: String,
        /// The run's id, sortable by time.
        run: String,
        /// Unix time in seconds.
        time: u64,
        /// The program's version.
        version: String,
    },
    /// A phase of the run begins: `facts`, `packages`, `plan`, `apply`, `verify`, `bundle`.
    Phase {
        /// The phase's name.
        name: String,
    },
    /// A host answered with its facts.
    HostFacts {
        /// The host.
        host: HostName,
        /// One line for people: system, architecture, memory.
        summary: String,
    },
    /// A host could not be reached or refused.
    HostFailed {
        /// The host.
        host: HostName,
        /// Why.
        error: Problem,
    },
    /// A package is being fetched or assembled on this machine.
    Package {
        /// Name and version.
        package: String,
        /// What is happening, such as `assembling with mvn`.
        doing: String,
        /// Bytes done.
        done: u64,
        /// Bytes in all, where known.
        total: Option<u64>,
    },
    /// A package is ready on this machine.
    PackageReady {
        /// Name and version.
        package: String,
        /// Where it came from.
        origin: String,
        /// Its size in bytes.
        size: u64,
    },
    /// The plan is made.
    Planned {
        /// The plan as people read it, line by line, secrets masked.
        text: String,
        /// How many steps change something.
        steps: usize,
        /// How many things were looked at and need nothing.
        unchanged: usize,
    },
    /// A wave of the plan begins.
    WaveStarted {
        /// The wave's title.
        wave: String,
        /// How many batches it has.
        batches: usize,
        /// The titles of the waves that it waited for.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        needs: Vec<String>,
    },
    /// A wave ended.
    WaveFinished {
        /// The wave's title.
        wave: String,
        /// How it ended.
        outcome: Outcome,
    },
    /// A batch of steps begins on a host.
    BatchStarted {
        /// The wave's title.
        wave: String,
        /// The host.
        host: HostName,
        /// How many steps.
        steps: usize,
    },
    /// A step ended (steps of a batch run in order).
    StepFinished {
        /// The wave's title.
        wave: String,
        /// The host.
        host: HostName,
        /// The step as one line.
        step: String,
        /// How it ended.
        outcome: Outcome,
        /// How long it took in milliseconds.
        took_ms: u64,
    },
    /// Bytes on their way to a host; may be dropped when the reader is slow.
    Transfer {
        /// The host.
        host: HostName,
        /// What is sent.
        what: String,
        /// Bytes sent.
        done: u64,
        /// Bytes in all.
        total: u64,
        /// The host that passes it on; none: this machine sends it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<HostName>,
    },
    /// The files of a store in a backup are being written or read; at most once a second.
    BackupProgress {
        /// The store's service.
        service: String,
        /// Compressed bytes so far.
        done: u64,
    },
    /// A gate or a readiness check is waited for; repeated while it lasts.
    Waiting {
        /// The wave's title.
        wave: String,
        /// Whom it concerns.
        who: String,
        /// What is waited for and why it does not hold yet.
        why: String,
    },
    /// A check of `verify`.
    Checked {
        /// Whom it concerns: an instance, a host or a service.
        who: String,
        /// What was checked.
        what: String,
        /// How it ended.
        outcome: Outcome,
    },
    /// A warning that stops nothing.
    Warning {
        /// What kind of problem; none in logs of earlier versions.
        #[serde(
            default,
            deserialize_with = "deserialize_known_code",
            skip_serializing_if = "Option::is_none"
        )]
        code: Option<ErrorCode>,
        /// What.
        text: String,
        /// What to do.
        help: Option<String>,
    },
    /// A line of information.
    Note {
        /// What.
        text: String,
    },
    /// The run ended.
    RunFinished(RunSummary),
}

impl EventKind {
    /// Creates a warning from a problem, without its log lines.
    #[must_use]
    pub fn warning(problem: Problem) -> Self {
        Self::Warning {
            code: problem.code,
            text: problem.cause,
            help: problem.help,
        }
    }
}

/// How a step, batch, wave or check ended: changed, OK without a change, failed, or skipped.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(tag = "outcome", rename_all = "kebab-case")]
pub enum Outcome {
    /// Something was changed.
    Changed,
    /// It holds, nothing had to be done.
    Ok {
        /// More to say, such as a measured value.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        detail: Option<String>,
    },
    /// It failed.
    Failed {
        /// Why.
        error: Problem,
    },
    /// It was not tried.
    Skipped {
        /// Why not.
        reason: String,
    },
}

impl Outcome {
    /// Whether the outcome is a failure.
    #[must_use]
    pub fn is_failed(&self) -> bool {
        matches!(self, Self::Failed { .. })
    }

    /// Returns [`Outcome::Ok`] without further details.
    #[must_use]
    pub fn unchanged_ok() -> Self {
        Self::Ok { detail: None }
    }
}

/// A problem for the user: its code, the cause, log lines, and what to do next.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// What kind of problem; none in logs of earlier versions.
    #[serde(
        default,
        deserialize_with = "deserialize_known_code",
        skip_serializing_if = "Option::is_none"
    )]
    pub code: Option<ErrorCode>,
    /// The cause in one line.
    pub cause: String,
    /// Last lines of a log, a command's complaint.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<String>,
    /// What to do next.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub help: Option<String>,
}

impl Problem {
    /// Creates a problem with a code and a cause.
    #[must_use]
    pub fn new(code: ErrorCode, cause: impl Into<String>) -> Self {
        Self {
            code: Some(code),
            cause: cause.into(),
            log: Vec::new(),
            help: None,
        }
    }

    /// Sets the help text, which says what to do next.
    #[must_use]
    pub fn with_help(mut self, help: impl Into<String>) -> Self {
        self.help = Some(help.into());
        self
    }

    /// Sets the help text, which says what to do next; `None` removes it.
    #[must_use]
    pub fn with_optional_help(mut self, help: Option<String>) -> Self {
        self.help = help;
        self
    }

    /// Sets the lines that are shown with the problem: the end of a log, or a command's output.
    #[must_use]
    pub fn with_log(mut self, log: Vec<String>) -> Self {
        self.log = log;
        self
    }
}

/// How a run has ended, and the state in which it leaves the hosts and instances.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct RunSummary {
    /// The exit code that follows.
    pub exit: u8,
    /// The result in one line; empty if the command has printed its result itself.
    pub headline: String,
    /// For each host, how many steps changed something, and what failed.
    pub hosts: Vec<HostSummary>,
    /// Problems that belong to no particular host.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<Problem>,
    /// The instances in the table at the end of the report.
    pub instances: Vec<InstanceSummary>,
    /// The addresses for clients and of web pages, after a deployment.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub addresses: Vec<ClientAddress>,
    /// The next useful command, or what to do about the failure.
    pub next: Vec<String>,
    /// How long the run took in milliseconds.
    pub took_ms: u64,
}

/// An address at which programs or people reach a service.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct ClientAddress {
    /// The service.
    pub service: ServiceName,
    /// What clients call it, such as `bootstrap`.
    pub name: String,
    /// The text for a client's settings or for a browser. Equivalent URLs have spaces between them.
    pub address: String,
    /// Whether it is a web page.
    #[serde(rename = "page")]
    pub is_page: bool,
}

/// How many steps changed something on a host, and what failed there.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HostSummary {
    /// The host.
    pub host: HostName,
    /// Steps that changed something.
    pub changed: usize,
    /// What failed there.
    pub failed: Vec<Problem>,
}

/// The state of an instance at the end of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct InstanceSummary {
    /// Which instance.
    pub instance: InstanceId,
    /// Where its clients reach it: `address:port`.
    pub address: String,
    /// Its role in the service, such as `leader`; its health if it has no role or is not healthy.
    pub state: String,
    /// The version that runs.
    pub version: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn problems_of_other_versions_are_read() {
        let read = |text: &str| serde_json::from_str::<Problem>(text).expect("a problem");
        let problem = Problem::new(ErrorCode::LockHeld, "locked");
        let text = serde_json::to_string(&problem).expect("JSON");
        assert_eq!(text, r#"{"code":"SDTD-LOCK-01","cause":"locked"}"#);
        assert_eq!(read(&text), problem);
        let without_code = Problem {
            code: None,
            ..problem
        };
        assert_eq!(read(r#"{"cause":"locked"}"#), without_code);
        let later = r#"{"code":"SDTD-LATER-01","cause":"locked"}"#;
        assert_eq!(read(later), without_code);
    }
}
