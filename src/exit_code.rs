//! The exit codes of sdtd. Scripts rely on them, so none ever changes its meaning.

use crate::failure::FailureKind;

/// All kinds of failure, in the order of their exit codes.
pub const FAILURE_KINDS: [FailureKind; 8] = [
    FailureKind::Failed,
    FailureKind::Usage,
    FailureKind::Unreachable,
    FailureKind::Unverified,
    FailureKind::Locked,
    FailureKind::Refused,
    FailureKind::Pending,
    FailureKind::Interrupted,
];

/// The exit codes, as `--help` shows them.
pub const EXIT_CODES: &str = "\
Exit codes: 0 done, 1 failed, 2 wrong arguments or inventory, 3 host
unreachable, 4 not verified or unhealthy, 5 locked by another run, 6 refused as
unsafe, 10 changes pending (plan --check), 130 interrupted.";

/// Returns the exit code for a kind of failure.
#[must_use]
pub const fn exit_code(kind: FailureKind) -> u8 {
    match kind {
        FailureKind::Failed => 1,
        FailureKind::Usage => 2,
        FailureKind::Unreachable => 3,
        FailureKind::Unverified => 4,
        FailureKind::Locked => 5,
        FailureKind::Refused => 6,
        FailureKind::Pending => 10,
        FailureKind::Interrupted => 130,
    }
}

/// Returns what the exit code for a kind of failure means, for the reference.
#[must_use]
pub const fn meaning(kind: FailureKind) -> &'static str {
    match kind {
        FailureKind::Failed => "something failed",
        FailureKind::Usage => "wrong use, or a mistake in the inventory",
        FailureKind::Unreachable => "a host could not be reached, or refused the login or sudo",
        FailureKind::Unverified => "the cluster does not work as it should",
        FailureKind::Locked => "another run holds the cluster's lock",
        FailureKind::Refused => "refused, because it would not be safe",
        FailureKind::Pending => "changes are pending (`plan --check`)",
        FailureKind::Interrupted => "interrupted",
    }
}
