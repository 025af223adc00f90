//! How commands handle hosts that are unreachable, or that reject authentication or sudo.

use crate::failure::{CommandFailure, FailureKind};
use sdtd_host::{HostError, host_problems};
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_run::Observed;

use crate::cli::args::global::GlobalArgs;
use crate::cli::error::{CommandError, CommandResult};

/// Which errors of hosts end a run before it begins.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UnreachablePolicy {
    /// The run ends if any host can't be reached.
    Fatal,
    /// The run skips hosts that are off or unreachable. Other errors, such as failed SSH
    /// authentication, end the run.
    OutOfReach,
    /// The run skips all hosts with errors. It only reads: it writes no log, and the first Ctrl-C
    /// ends it without a message.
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

/// Fails if `failed` lists any host. The error names the hosts, except with `--json`, where the
/// command's document already lists them.
pub fn fail_if_unreachable(global: &GlobalArgs, failed: &[(HostName, HostError)]) -> CommandResult {
    fail_for_hosts(global, failed, FailureKind::Unreachable)
}

/// Like [`fail_if_unreachable`], for a command that has printed the reachable hosts' results.
pub fn fail_if_hosts_are_missing(global: &GlobalArgs, observed: &Observed) -> CommandResult {
    fail_for_hosts(global, &observed.missing, missing_hosts_kind(observed))
}

/// Returns the failure kind of a read-only command with missing hosts. An unreachable minority is a
/// fault of the cluster. Anything else more likely lies with this machine or its credentials.
pub fn missing_hosts_kind(observed: &Observed) -> FailureKind {
    let are_off = observed.missing.iter().all(|(_, e)| e.is_out_of_reach());
    if are_off && observed.missing.len() * 2 < observed.cluster.listed_hosts().count() {
        FailureKind::Unverified
    } else {
        FailureKind::Unreachable
    }
}

fn fail_for_hosts(
    global: &GlobalArgs,
    failed: &[(HostName, HostError)],
    kind: FailureKind,
) -> CommandResult {
    if failed.is_empty() {
        return Ok(());
    }
    if global.json {
        return Err(CommandError::Reported(kind));
    }
    Err(CommandFailure::of_problems(kind, host_problems(failed)).into())
}

/// Returns the names of the unreachable hosts, and the problems of the hosts that deny access.
pub fn split_host_errors(failed: &[(HostName, HostError)]) -> (Vec<String>, Vec<Problem>) {
    let (silent, refusing): (Vec<_>, Vec<_>) = failed
        .iter()
        .cloned()
        .partition(|(_, error)| error.is_out_of_reach());
    let names = silent.iter().map(|(host, _)| host.to_string());
    (names.collect(), host_problems(&refusing))
}
