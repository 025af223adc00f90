//! How a command ends if it does not succeed.

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;

/// The result of a whole command.
pub type CommandResult = Result<(), CommandError>;

/// Why a command has not succeeded, and whether the user has seen that yet.
#[derive(Debug)]
pub enum CommandError {
    /// A failure that is still to be printed.
    Failed(CommandFailure),
    /// The command's own output has said what is wrong.
    Reported(FailureKind),
    /// The user has answered a question with no.
    Declined,
    /// A user-supplied command has failed, and sdtd ends with its exit code.
    Exited(u8),
}

impl CommandError {
    /// Returns the kind of failure, which decides the exit code.
    pub fn kind(&self) -> FailureKind {
        match self {
            Self::Failed(failure) => failure.kind,
            Self::Reported(kind) => *kind,
            Self::Declined => FailureKind::Usage,
            Self::Exited(_) => FailureKind::Failed,
        }
    }

    /// Returns the result of a user-supplied command that has ended with this exit code.
    pub fn of_exit_code(code: u8) -> CommandResult {
        if code == 0 {
            Ok(())
        } else {
            Err(Self::Exited(code))
        }
    }
}

impl<T: Into<CommandFailure>> From<T> for CommandError {
    fn from(failure: T) -> Self {
        Self::Failed(failure.into())
    }
}

/// Creates the failure for an invalid argument. An empty `help` is left out.
pub fn usage_error(cause: impl Into<String>, help: &str) -> CommandFailure {
    let problem = Problem::new(ErrorCode::InvalidArgument, cause);
    let problem = if help.is_empty() {
        problem
    } else {
        problem.with_help(help)
    };
    CommandFailure::new(FailureKind::Usage, problem)
}
