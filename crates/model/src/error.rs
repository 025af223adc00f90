//! How a command ends: the only place that knows exit codes.

use std::fmt;

use crate::error_code::ErrorCode;
use crate::event::Problem;

/// Why a command failed: an error, wrong use, unreachable, unverified, locked, refused, changes pending or interrupted.
/// Each kind has its own exit code.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// Something failed.
    Failed,
    /// Wrong use, or a wrong inventory.
    Usage,
    /// A host could not be reached, or refused the login or sudo.
    Unreachable,
    /// What was built does not do what it should.
    Unverified,
    /// Another run holds the cluster's lock.
    Locked,
    /// It would not be safe.
    Refused,
    /// Changes are pending (`plan --check`).
    Pending,
    /// It was interrupted.
    Interrupted,
}

impl FailureKind {
    /// All kinds, in the order of their exit codes.
    pub const ALL: [Self; 8] = [
        Self::Failed,
        Self::Usage,
        Self::Unreachable,
        Self::Unverified,
        Self::Locked,
        Self::Refused,
        Self::Pending,
        Self::Interrupted,
    ];

    /// Returns what the exit code of this kind of failure means, for the reference.
    #[must_use]
    pub const fn meaning(self) -> &'static str {
        match self {
            Self::Failed => "something failed",
            Self::Usage => "wrong use, or a mistake in the inventory",
            Self::Unreachable => "a host could not be reached, or refused the login or sudo",
            Self::Unverified => "the cluster does not work as it should",
            Self::Locked => "another run holds the cluster's lock",
            Self::Refused => "refused, because it would not be safe",
            Self::Pending => "changes are pending (`plan --check`)",
            Self::Interrupted => "interrupted",
        }
    }

    /// Returns the exit code of this kind of failure.
    #[must_use]
    pub const fn exit_code(self) -> u8 {
        match self {
            Self::Failed => 1,
            Self::Usage => 2,
            Self::Unreachable => 3,
            Self::Unverified => 4,
            Self::Locked => 5,
            Self::Refused => 6,
            Self::Pending => 10,
            Self::Interrupted => 130,
        }
    }
}

/// The exit codes, as `--help` shows them.
pub const EXIT_CODES: &str = "\
Exit codes: 0 done, 1 failed, 2 wrong arguments or inventory, 3 host
unreachable, 4 not verified or unhealthy, 5 locked by another run, 6 refused as
unsafe, 10 changes pending (plan --check), 130 interrupted.";

/// A failed command: the kind of failure, which decides the exit code, and all problems.
#[derive(Debug, Clone)]
pub struct CommandFailure {
    /// What kind of failure.
    pub kind: FailureKind,
    /// All problems.
    pub problems: Vec<Problem>,
}

impl CommandFailure {
    /// Creates a failure with one problem.
    #[must_use]
    pub fn new(kind: FailureKind, problem: Problem) -> Self {
        Self {
            kind,
            problems: vec![problem],
        }
    }

    /// Creates a failure with one problem that has this code and cause.
    #[must_use]
    pub fn from_cause(kind: FailureKind, code: ErrorCode, cause: impl Into<String>) -> Self {
        Self::new(kind, Problem::new(code, cause))
    }
}

impl fmt::Display for CommandFailure {
    /// Writes the cause of each problem with its log lines and its help.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (n, problem) in self.problems.iter().enumerate() {
            if n > 0 {
                writeln!(f)?;
            }
            write!(f, "{}", problem.cause)?;
            for line in &problem.log {
                write!(f, "\n  | {line}")?;
            }
            if let Some(help) = &problem.help {
                write!(f, "\n  help: {help}")?;
            }
        }
        Ok(())
    }
}

impl std::error::Error for CommandFailure {}

impl From<Problem> for CommandFailure {
    /// Converts a problem into a failure with exit code 1.
    fn from(problem: Problem) -> Self {
        Self::new(FailureKind::Failed, problem)
    }
}

/// Converts an error of the machine that runs sdtd, with its context.
impl From<anyhow::Error> for CommandFailure {
    /// Creates a `Failed` failure with all causes: code `LocalFileFailed` if one is an I/O error, else `InternalError`.
    fn from(error: anyhow::Error) -> Self {
        let code = if error.chain().any(|cause| cause.is::<std::io::Error>()) {
            ErrorCode::LocalFileFailed
        } else {
            ErrorCode::InternalError
        };
        Self::from_cause(FailureKind::Failed, code, format!("{error:#}"))
    }
}
