//! The errors that end a run or prevent it from starting.
//!
//! Each crate returns errors of its own, with their sources. [`RunError`] collects those of a run,
//! and converts them into problems. The command line turns it into a `CommandFailure`
//! (`src/failure.rs`), whose kind decides the exit code.

use std::error::Error;

use tokio::task::JoinError;

use sdtd_catalog::RenderError;
use sdtd_host::lock::LockError;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::{Problem, describe_problems};
use sdtd_packages::PackageError;
use sdtd_plan::PlanError;

/// An error of an [`Operator`](crate::apply::Operator). The engine passes it back unchanged.
pub type OperatorError = Box<dyn Error + Send + Sync>;

/// Why a run could not start or continue.
///
/// Checks of several hosts or services report all their findings, so most variants hold a list.
#[derive(Debug, thiserror::Error)]
pub enum RunError {
    /// The request names a host, instance or backup that does not exist.
    #[error("{}", describe_problems(std::slice::from_ref(.0)))]
    InvalidRequest(Problem),
    /// The change would risk data or availability.
    #[error("{}", describe_problems(.0))]
    Refused(Vec<Problem>),
    /// Required hosts did not respond, or rejected SSH authentication or sudo.
    #[error("{}", describe_problems(.0))]
    Unreachable(Vec<Problem>),
    /// Preflight checks, steps or requests to services failed.
    #[error("{}", describe_problems(.0))]
    Failed(Vec<Problem>),
    /// The stop signal was raised. The list is empty if there is nothing to explain.
    #[error("{}", describe_problems(.0))]
    Interrupted(Vec<Problem>),
    /// A template of the catalog could not be rendered.
    #[error(transparent)]
    Render(#[from] RenderError),
    /// A package in the local cache could not be read.
    #[error(transparent)]
    Package(#[from] PackageError),
    /// The cluster lock could not be acquired.
    #[error(transparent)]
    Lock(#[from] LockError),
    /// A blocking task panicked.
    #[error(transparent)]
    Task(#[from] JoinError),
    /// The operator could not be asked, or could not save the inventory or the secrets.
    #[error(transparent)]
    Operator(OperatorError),
}

impl RunError {
    /// Creates [`Self::Refused`] with a single problem.
    #[must_use]
    pub fn refused(problem: Problem) -> Self {
        Self::Refused(vec![problem])
    }

    /// Creates [`Self::Unreachable`] with a single problem.
    #[must_use]
    pub fn unreachable(problem: Problem) -> Self {
        Self::Unreachable(vec![problem])
    }

    /// Converts the error into problems with error codes and help texts.
    #[must_use]
    pub fn to_problems(&self) -> Vec<Problem> {
        let code = match self {
            Self::InvalidRequest(problem) => return vec![problem.clone()],
            Self::Refused(problems)
            | Self::Unreachable(problems)
            | Self::Failed(problems)
            | Self::Interrupted(problems) => return problems.clone(),
            Self::Lock(error) => return error.to_problems(),
            Self::Render(_) => ErrorCode::CatalogInvalid,
            Self::Package(error) => error.code(),
            Self::Task(_) | Self::Operator(_) => ErrorCode::InternalError,
        };
        vec![Problem::new(code, self.to_string())]
    }
}

impl From<Problem> for RunError {
    fn from(problem: Problem) -> Self {
        Self::Failed(vec![problem])
    }
}

impl From<PlanError> for RunError {
    fn from(error: PlanError) -> Self {
        match error {
            PlanError::Render(error) => Self::Render(error),
            PlanError::Refused(problems) => Self::Refused(problems),
            PlanError::Blocked(problems) => Self::Failed(problems),
        }
    }
}

/// Returns [`RunError::Refused`] unless `problems` is empty.
pub(crate) fn refuse_if_any(problems: Vec<Problem>) -> Result<(), RunError> {
    if problems.is_empty() {
        return Ok(());
    }
    Err(RunError::Refused(problems))
}

/// Returns [`RunError::Failed`] unless `problems` is empty.
pub(crate) fn fail_if_any(problems: Vec<Problem>) -> Result<(), RunError> {
    if problems.is_empty() {
        return Ok(());
    }
    Err(RunError::Failed(problems))
}
