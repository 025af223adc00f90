//! How a command fails: its problems, and the kind of failure that decides the exit code.
//!
//! The errors of runs, plans and restores are converted here. An error that only one command can
//! meet is converted in that command.

use std::error::Error;
use std::fmt;
use std::sync::Arc;

use crate::report::OutputError;
use sdtd_backup::RestoreError;
use sdtd_host::lock::LockError;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, describe_problems};
use sdtd_plan::PlanError;
use sdtd_run::RunError;

/// The kinds of failure that a caller may want to tell apart.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum FailureKind {
    /// A general failure that fits no other kind.
    Failed,
    /// Wrong use, or a wrong inventory.
    Usage,
    /// A host could not be reached, or refused the login or sudo.
    Unreachable,
    /// The cluster does not work as it should, for example after a deploy or a restore.
    Unverified,
    /// Another run holds the cluster's lock.
    Locked,
    /// The command was refused because it would not be safe.
    Refused,
    /// Changes are pending (`plan --check`).
    Pending,
    /// The command was interrupted.
    Interrupted,
}

/// A failed command, with everything that the user should know about it.
#[derive(Debug, Clone)]
pub struct CommandFailure {
    /// The category of the command's failure.
    pub kind: FailureKind,
    /// All problems that made the command fail.
    pub problems: Vec<Problem>,
    source: Option<Arc<dyn Error + Send + Sync>>,
}

impl CommandFailure {
    /// Creates a failure with one problem.
    #[must_use]
    pub fn new(kind: FailureKind, problem: Problem) -> Self {
        Self::of_problems(kind, vec![problem])
    }

    /// Creates a failure with several problems.
    #[must_use]
    pub fn of_problems(kind: FailureKind, problems: Vec<Problem>) -> Self {
        Self {
            kind,
            problems,
            source: None,
        }
    }

    /// Creates a failure with one problem that has this code and cause.
    #[must_use]
    pub fn from_cause(kind: FailureKind, code: ErrorCode, cause: impl Into<String>) -> Self {
        Self::new(kind, Problem::new(code, cause))
    }

    /// Creates a failure whose problem has the message of `error`, which is kept as the source.
    #[must_use]
    pub fn from_error(
        kind: FailureKind,
        code: ErrorCode,
        error: impl Error + Send + Sync + 'static,
    ) -> Self {
        let mut failure = Self::from_cause(kind, code, error.to_string());
        failure.source = Some(Arc::new(error));
        failure
    }

    /// Fails if there are any problems.
    ///
    /// # Errors
    /// A failure of this kind, with all of them.
    pub fn if_any(kind: FailureKind, problems: Vec<Problem>) -> Result<(), Self> {
        if problems.is_empty() {
            return Ok(());
        }
        Err(Self::of_problems(kind, problems))
    }

    /// Returns the same failure as one of another kind.
    #[must_use]
    pub fn with_kind(self, kind: FailureKind) -> Self {
        Self { kind, ..self }
    }
}

impl fmt::Display for CommandFailure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&describe_problems(&self.problems))
    }
}

impl Error for CommandFailure {
    fn source(&self) -> Option<&(dyn Error + 'static)> {
        Some(self.source.as_deref()?)
    }
}

impl From<OutputError> for CommandFailure {
    fn from(error: OutputError) -> Self {
        Self::from_error(FailureKind::Failed, ErrorCode::OutputFailed, error)
    }
}

impl From<Problem> for CommandFailure {
    fn from(problem: Problem) -> Self {
        Self::new(FailureKind::Failed, problem)
    }
}

/// Converts an error of the machine that runs sdtd. The problem names all of its causes.
impl From<anyhow::Error> for CommandFailure {
    fn from(error: anyhow::Error) -> Self {
        let code = if error.chain().any(|cause| cause.is::<std::io::Error>()) {
            ErrorCode::LocalFileFailed
        } else {
            ErrorCode::InternalError
        };
        let mut failure = Self::from_cause(FailureKind::Failed, code, format!("{error:#}"));
        failure.source = Some(error.into_boxed_dyn_error().into());
        failure
    }
}

impl From<RunError> for CommandFailure {
    fn from(error: RunError) -> Self {
        let error = match error {
            // The command line's operator fails with this type.
            RunError::Operator(error) => match error.downcast::<Self>() {
                Ok(failure) => return *failure,
                Err(error) => RunError::Operator(error),
            },
            error => error,
        };

        let kind = match &error {
            RunError::InvalidRequest(_) | RunError::Render(_) => FailureKind::Usage,
            RunError::Refused(_) => FailureKind::Refused,
            RunError::Lock(LockError::Held(_)) => FailureKind::Locked,
            RunError::Unreachable(_) | RunError::Lock(LockError::Unreachable(_)) => {
                FailureKind::Unreachable
            }
            RunError::Interrupted(_) | RunError::Lock(LockError::Interrupted) => {
                FailureKind::Interrupted
            }
            RunError::Failed(_)
            | RunError::Package(_)
            | RunError::Task(_)
            | RunError::Operator(_) => FailureKind::Failed,
        };
        Self {
            kind,
            problems: error.to_problems(),
            source: Some(Arc::new(error)),
        }
    }
}

impl From<PlanError> for CommandFailure {
    fn from(error: PlanError) -> Self {
        RunError::from(error).into()
    }
}

impl From<RestoreError> for CommandFailure {
    fn from(error: RestoreError) -> Self {
        match error {
            RestoreError::Run(error) => error.into(),
            RestoreError::Unverified(problems) => {
                Self::of_problems(FailureKind::Unverified, problems)
            }
        }
    }
}
