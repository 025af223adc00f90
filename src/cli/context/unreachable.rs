//! What hosts that do not answer, or that refuse sdtd, mean for a command.

use sdtd_host::{HostError, host_problems};
use sdtd_model::error::{CommandFailure, FailureKind};
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;

use crate::cli::args::global::GlobalArgs;
use crate::cli::error::{CommandError, CommandResult};

/// Which errors of hosts end a run before it begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnreachablePolicy {
    /// The run ends if any host can't be reached.
    Fatal,
    /// The run skips hosts that are off or unreachable. Other errors, such as a refused login, end it.
    OutOfReach,
    /// The run skips all hosts with errors. It only reads: it writes no log, and the first Ctrl-C ends it without a
    /// message.
    Ignore,
}

impl UnreachablePolicy {
    /// Whether a host with this error ends the run.
    pub(super) fn ends_run(self, error: &HostError) -> bool {
        match self {
            Self::Fatal => true,
            Self::OutOfReach => !error.is_out_of_reach(),
            Self::Ignore => false,
        }
    }
}

/// Fails if `failed` lists any host. The error names them, except with `--json`, whose document has
/// done so.
pub fn fail_if_unreachable(global: &GlobalArgs, failed: &[(HostName, HostError)]) -> CommandResult {
    if failed.is_empty() {
        return Ok(());
    }
    if global.json {
        return Err(CommandError::Reported(FailureKind::Unreachable));
    }
    Err(CommandFailure::of_problems(FailureKind::Unreachable, host_problems(failed)).into())
}

/// Returns the names of the hosts that do not answer, and the problems of those that refuse sdtd.
pub fn split_host_errors(failed: &[(HostName, HostError)]) -> (Vec<String>, Vec<Problem>) {
    let (silent, refusing): (Vec<_>, Vec<_>) = failed
        .iter()
        .cloned()
        .partition(|(_, error)| error.is_out_of_reach());
    let names = silent.iter().map(|(host, _)| host.to_string());
    (names.collect(), host_problems(&refusing))
}
