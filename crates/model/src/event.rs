//! The events of a run: everything that the executor and the reporters share.
//!
//! Events are data: the same stream feeds the terminal, plain lines, JSON lines and the run's log
//! on disk, and an old run's output is replayed from its log. Events never contain secrets.

use serde::{Deserialize, Serialize};

use crate::error_code::ErrorCode;
use crate::id::{HostName, InstanceId, ServiceName};

/// The version of the event format. Increment it when a field changes its meaning.
pub const SCHEMA_VERSION: u32 = 1;

/// An event of a run, with the time since the run began.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Event {
    /// The version of the event format ([`SCHEMA_VERSION`]).
    pub v: u32,
    /// Milliseconds since the run began.
    pub at_ms: u64,
    /// The kind of event, with its data.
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
        /// The command line after the program's name, without secrets; empty in the logs of 1.0.0.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        arguments: Vec<String>,
        /// The cluster's name.
        cluster: String,
        /// The run's id, sortable by time.
        run: String,
        /// When the run began, as Unix time in seconds.
        time: u64,
        /// The version of sdtd that performs the run.
        version: String,
    },
    /// A phase of the run begins.
    Phase {
        /// The phase that begins.
        name: RunPhase,
    },
    /// A host's facts were collected.
    HostFacts {
        /// The host whose facts were collected.
        host: HostName,
        /// A one-line summary for users: operating system, architecture, memory.
        summary: String,
    },
    /// A host could not be reached, or refused access.
    HostFailed {
        /// The host that was unreachable or refused access.
        host: HostName,
        /// Why the host could not be accessed.
        error: Problem,
    },
    /// These archives are about to be downloaded to this machine.
    Downloads {
        /// The size in bytes of each, by its file name.
        files: std::collections::BTreeMap<String, u64>,
    },
    /// A package is being fetched or assembled on this machine.
    Package {
        /// The package's name and version.
        package: String,
        /// What is happening, such as `assembling with mvn`.
        doing: String,
        /// How many bytes of the package are done so far.
        done: u64,
        /// The total number of bytes, if known.
        total: Option<u64>,
    },
    /// A package is ready on this machine.
    PackageReady {
        /// The package's name and version.
        package: String,
        /// A description of the package's source.
        origin: String,
        /// The package's size in bytes.
        size: u64,
    },
    /// The plan is made.
    Planned {
        /// The plan as text for users, with secrets masked.
        text: String,
        /// How many steps change something.
        steps: usize,
        /// The number of items that were checked and need no change.
        unchanged: usize,
    },
    /// A wave of the plan begins.
    WaveStarted {
        /// The wave's title.
        wave: String,
        /// The number of batches in the wave.
        batches: usize,
        /// The titles of the waves that this wave depends on.
        #[serde(default, skip_serializing_if = "Vec::is_empty")]
        needs: Vec<String>,
    },
    /// A wave ended.
    WaveFinished {
        /// The wave's title.
        wave: String,
        /// The wave's outcome.
        outcome: Outcome,
    },
    /// A batch of steps begins on a host.
    BatchStarted {
        /// The wave's title.
        wave: String,
        /// The host on which the batch runs.
        host: HostName,
        /// The number of steps in the batch.
        steps: usize,
        /// The step that runs from now on, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        next: Option<String>,
    },
    /// A step ended (steps of a batch run in order).
    StepFinished {
        /// The wave's title.
        wave: String,
        /// The host on which the step ran.
        host: HostName,
        /// The step that runs from now on, if any.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        next: Option<String>,
        /// A one-line description of the step.
        step: String,
        /// The step's outcome.
        outcome: Outcome,
        /// The step's duration in milliseconds.
        took_ms: u64,
    },
    /// The progress of an upload to a host; may be dropped when the reader is slow.
    Transfer {
        /// The host that receives the upload.
        host: HostName,
        /// A description of what is uploaded.
        what: String,
        /// The number of bytes uploaded so far.
        done: u64,
        /// The upload's total size in bytes.
        total: u64,
        /// The host that relays the upload; `None` if this machine sends it.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        from: Option<HostName>,
    },
    /// The files of a store in a backup are being written or read; at most once a second.
    BackupProgress {
        /// The store's service.
        service: String,
        /// The compressed bytes of the store's files that were written or read so far.
        done: u64,
    },
    /// The run is waiting for a gate or a readiness check; repeated while the wait lasts.
    Waiting {
        /// The wave's title.
        wave: String,
        /// The subject of the gate or check, such as an instance.
        who: String,
        /// The awaited condition, and why it does not hold yet.
        why: String,
    },
    /// A check of `verify`.
    Checked {
        /// The subject of the check: an instance, a host or a service.
        who: String,
        /// A description of what the check tested.
        what: String,
        /// The check's outcome.
        outcome: Outcome,
    },
    /// A warning, which does not stop the run.
    Warning {
        /// The error code.
        code: ErrorCode,
        /// The warning's message.
        text: String,
        /// Advice on what to do about the warning.
        help: Option<String>,
    },
    /// A line of information.
    Note {
        /// The note's text.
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
    /// The step, batch or wave changed something.
    Changed,
    /// The desired state already held, so nothing was changed.
    Ok {
        /// Additional detail, such as a measured value.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        detail: Option<String>,
    },
    /// The step, batch, wave or check failed.
    Failed {
        /// The cause of the failure.
        error: Problem,
    },
    /// The step, batch, wave or check was not attempted.
    Skipped {
        /// The reason for skipping it.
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

/// A phase of a run.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RunPhase {
    /// The hosts are observed.
    Facts,
    /// Packages are fetched or built.
    Packages,
    /// A bundle of packages is written.
    Bundle,
    /// The plan is made.
    Plan,
    /// Drivers plan the data moves, as a part of planning.
    Moves,
    /// The plan is executed.
    Apply,
    /// Probes verify the cluster.
    Verify,
    /// The stores are dumped.
    Backup,
    /// A backup's files are compared with its manifest.
    Checksums,
    /// Dumps are loaded beside the live data.
    Rehearsal,
    /// The data that a restore overwrites are saved.
    Save,
    /// The stores' data are replaced.
    Restore,
    /// A phase that is repeated for each host or drill, with a title such as `maintain pi1`.
    #[serde(untagged)]
    Titled(String),
}

impl RunPhase {
    /// Returns the phase's name, as events have it in JSON.
    #[must_use]
    pub fn as_str(&self) -> &str {
        match self {
            Self::Facts => "facts",
            Self::Packages => "packages",
            Self::Bundle => "bundle",
            Self::Plan => "plan",
            Self::Moves => "moves",
            Self::Apply => "apply",
            Self::Verify => "verify",
            Self::Backup => "backup",
            Self::Checksums => "checksums",
            Self::Rehearsal => "rehearsal",
            Self::Save => "save",
            Self::Restore => "restore",
            Self::Titled(title) => title,
        }
    }
}

/// A problem for the user: its code, the cause, log lines, and what to do next.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// The error code.
    pub code: ErrorCode,
    /// The problem's cause, in one line.
    pub cause: String,
    /// The last lines of a log, or a command's error output.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub log: Vec<String>,
    /// Advice on what the user can do about the problem.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub help: Option<String>,
    /// The services whose entries in the inventory a refusal objects to. It serves decisions within
    /// a run, and is neither shown nor logged.
    #[serde(skip)]
    pub services: Vec<ServiceName>,
}

impl Problem {
    /// Creates a problem with a code and a cause.
    #[must_use]
    pub fn new(code: ErrorCode, cause: impl Into<String>) -> Self {
        Self {
            code,
            cause: cause.into(),
            log: Vec::new(),
            help: None,
            services: Vec::new(),
        }
    }

    /// Adds a service to those that the problem is about.
    #[must_use]
    pub fn about(mut self, service: &ServiceName) -> Self {
        self.services.push(service.clone());
        self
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

/// Formats problems as plain text: each cause, followed by its indented log lines and help.
#[must_use]
pub fn describe_problems(problems: &[Problem]) -> String {
    let mut lines = Vec::new();
    for problem in problems {
        lines.push(problem.cause.clone());
        lines.extend(problem.log.iter().map(|line| format!("  | {line}")));
        lines.extend(problem.help.iter().map(|help| format!("  help: {help}")));
    }
    lines.join("\n")
}

/// How a run has ended, and the state in which it leaves the hosts and instances.
#[derive(Debug, Clone, PartialEq, Default, Serialize, Deserialize)]
pub struct RunSummary {
    /// The exit code of the process.
    pub exit: u8,
    /// Whether the user has declined the plan.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cancelled: bool,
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
    /// The service that is reached at this address.
    pub service: ServiceName,
    /// The name by which clients know the address, such as `bootstrap`.
    pub name: String,
    /// The address for a client's settings or a browser. Equivalent URLs are separated by spaces.
    pub address: String,
    /// Whether the address is a web page.
    #[serde(rename = "page")]
    pub is_page: bool,
}

/// How many steps changed something on a host, and what failed there.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct HostSummary {
    /// The host whose steps are summarized.
    pub host: HostName,
    /// The number of steps that changed something on the host.
    pub changed: usize,
    /// The problems that occurred on the host.
    pub failed: Vec<Problem>,
}

/// The state of an instance at the end of a run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct InstanceSummary {
    /// The instance's ID.
    pub instance: InstanceId,
    /// The `address:port` at which clients reach the instance.
    pub address: String,
    /// The instance's role, such as `leader`; its health if it has no role or is not healthy.
    pub state: String,
    /// The service version that the instance runs.
    pub version: String,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_problem_round_trips_with_its_code() {
        let read = |text: &str| serde_json::from_str::<Problem>(text).expect("a problem");
        let problem = Problem::new(ErrorCode::LockHeld, "locked");
        let text = serde_json::to_string(&problem).expect("JSON");
        assert_eq!(text, r#"{"code":"SDTD-LOCK-01","cause":"locked"}"#);
        assert_eq!(read(&text), problem);
    }
}
