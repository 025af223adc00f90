//! The errors of requests to hosts, and what users can do about them.

use std::path::Path;
use std::time::Duration;

use sdtd_facts::FactsError;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::id::HostName;
use sdtd_model::{OperatorProgram, OperatorSystem};

/// Why a request to a host failed. A script or a step that fails is a result, not an error.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum HostError {
    /// No connection to the host could be made.
    #[error("unreachable: {0}")]
    Unreachable(String),
    /// The host had not responded after this time, although other hosts had.
    #[error("it does not answer within {} s", .0.as_secs())]
    Silent(Duration),
    /// The operator's machine has no OpenSSH client, so the host's state is unknown.
    #[error("your machine lacks the program `ssh`")]
    SshMissing,
    /// The SSH host key is not in `known_hosts`.
    #[error("the SSH key of {destination} is unknown")]
    HostKeyUnknown {
        /// The SSH destination whose host key is unknown.
        destination: String,
    },
    /// The SSH host key differs from the one in `known_hosts`.
    #[error(
        "the SSH key of {destination} has CHANGED: the host was reinstalled, or another machine answers"
    )]
    HostKeyChanged {
        /// The SSH destination whose host key has changed.
        destination: String,
    },
    /// SSH authentication failed.
    #[error("{destination} refused the login: {said}")]
    Login {
        /// The SSH destination at which authentication failed.
        destination: String,
        /// The error message of ssh.
        said: String,
    },
    /// The host refused to run commands as root.
    #[error("sudo was denied: {0}")]
    Sudo(String),
    /// sudo asks for a password, and none was given to it.
    #[error("sudo needs the password of {user}")]
    SudoNeedsPassword {
        /// The login user from whom sudo wants a password.
        user: String,
    },
    /// sudo refused the password that it was given.
    #[error("sudo did not accept the password of {user}")]
    SudoPasswordWrong {
        /// The login user whose password sudo refused.
        user: String,
    },
    /// The connection was lost, or a command ended without a response.
    #[error("the connection was lost: {0}")]
    Lost(String),
    /// The host can't store an uploaded package.
    #[error("the host can't store the data: {0}")]
    StorageFailed(String),
    /// A command printed more than sdtd reads.
    #[error("the command printed more than 16 MiB, and was ended")]
    TooMuchOutput,
    /// The request timed out.
    #[error("no answer within {} s", .0.as_secs())]
    TimedOut(Duration),
    /// The host's facts can't be used.
    #[error(transparent)]
    Facts(#[from] FactsError),
}

impl HostError {
    /// Whether the host is unreachable or unresponsive, so that work on other hosts can continue.
    ///
    /// All other errors (an unknown host key, failed authentication or sudo) are configuration
    /// errors, and end a run before it changes anything.
    #[must_use]
    pub fn is_out_of_reach(&self) -> bool {
        matches!(
            self,
            Self::Unreachable(_)
                | Self::Silent(_)
                | Self::Lost(_)
                | Self::TimedOut(_)
                | Self::TooMuchOutput
        )
    }

    /// Returns a word or two for the state of the host in a table. Only a host that does not
    /// respond is `unreachable`.
    #[must_use]
    pub fn state_name(&self) -> &'static str {
        match self {
            Self::Unreachable(_) | Self::Silent(_) | Self::Lost(_) | Self::TimedOut(_) => {
                "unreachable"
            }
            Self::HostKeyUnknown { .. } | Self::HostKeyChanged { .. } | Self::Login { .. } => {
                "no login"
            }
            Self::Sudo(_) | Self::SudoNeedsPassword { .. } | Self::SudoPasswordWrong { .. } => {
                "no sudo"
            }
            Self::SshMissing | Self::StorageFailed(_) | Self::TooMuchOutput | Self::Facts(_) => {
                "unknown"
            }
        }
    }

    /// Returns the error code for users and scripts.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Unreachable(_) | Self::Silent(_) => ErrorCode::HostUnreachable,
            Self::SshMissing => ErrorCode::SshMissing,
            Self::HostKeyUnknown { .. } => ErrorCode::HostKeyUnknown,
            Self::HostKeyChanged { .. } => ErrorCode::HostKeyChanged,
            Self::Login { .. } => ErrorCode::LoginRefused,
            Self::Sudo(_) => ErrorCode::SudoDenied,
            Self::SudoNeedsPassword { .. } => ErrorCode::SudoNeedsPassword,
            Self::SudoPasswordWrong { .. } => ErrorCode::SudoPasswordWrong,
            Self::Lost(_) | Self::TimedOut(_) => ErrorCode::ConnectionLost,
            Self::TooMuchOutput => ErrorCode::HostCommandFailed,
            Self::StorageFailed(_) => ErrorCode::HostStorageFailed,
            Self::Facts(FactsError::Newer(_) | FactsError::Unreleased) => {
                ErrorCode::HostRecordFormat
            }
            Self::Facts(_) => ErrorCode::HostFactsUnusable,
        }
    }

    /// Returns what the user can do about the error; `None` if there is no advice.
    #[must_use]
    pub fn help(&self) -> Option<String> {
        let help = match self {
            Self::Unreachable(_) => {
                "check that the host is on and that `ssh` reaches it by this name"
            }
            Self::Silent(_) => {
                "check its power and network; if it is just slow, add `--patience 5`"
            }
            Self::SshMissing => {
                &OperatorSystem::current(Path::exists).install_advice(OperatorProgram::Ssh)
            }
            Self::HostKeyUnknown { destination } => &format!(
                "check its fingerprint and log in once with `ssh {destination}`, or accept the key \
                 with `--accept-new`"
            ),
            Self::HostKeyChanged { destination } => &format!(
                "if you reinstalled the host, remove the old key with \
                 `ssh-keygen -R {destination}`; otherwise find out who answers"
            ),
            Self::Login { .. } => {
                "set `ssh: { user: …, key: … }` in the inventory, or copy your key with \
                 `ssh-copy-id`"
            }
            Self::Sudo(_) => {
                "as root, install sudo and add the login user to the group `sudo`; or name another \
                 user with `ssh: { user: … }`"
            }
            Self::SudoNeedsPassword { .. } => {
                "at a terminal, store it with `sdtd secret --store-sudo-password`, or let \
                 `sdtd check --apply` allow sudo without it; or set SDTD_SUDO_PASSWORD"
            }
            Self::SudoPasswordWrong { .. } => {
                "store the right one with `sdtd secret --store-sudo-password`; if \
                 SDTD_SUDO_PASSWORD is set, correct that"
            }
            Self::Lost(_) | Self::TimedOut(_) => {
                "run the same command again: it continues where it stopped"
            }
            Self::StorageFailed(message) => return remedy_for_message(message),
            Self::TooMuchOutput | Self::Facts(_) => return None,
        };
        Some(help.to_owned())
    }
}

pub(super) fn connection_lost(error: impl std::fmt::Display) -> HostError {
    HostError::Lost(error.to_string())
}

/// Returns the remedy for a known error message of a host's tools, such as a full disk's.
#[must_use]
pub fn remedy_for_message(message: &str) -> Option<String> {
    let (_, remedy) = REMEDIES.iter().find(|(part, _)| message.contains(part))?;
    Some(format!(
        "{remedy}; then run the same command again: it continues from here"
    ))
}

/// Error messages of hosts' tools that a retry alone does not fix, each with its remedy.
const REMEDIES: [(&str, &str); 9] = [
    (
        DISK_FULL_MESSAGE,
        "free disk space there (`df -h` shows which disk is full)",
    ),
    (
        "Read-only file system",
        "find out why its disk is read-only (`dmesg`; a failing SD card does this), and mount it for writing",
    ),
    (
        "Input/output error",
        "its disk or SD card is failing (see `dmesg`): replace it",
    ),
    (
        "Device or resource busy",
        "something is mounted there or still in use: unmount it, or stop the program that uses it",
    ),
    (
        "cannot overwrite",
        "something that sdtd did not create is in the way: check it, and move it away",
    ),
    (
        "is not a folder",
        "something that sdtd did not create is in the way: check it, and move it away",
    ),
    (
        "File exists",
        "something that sdtd did not create is in the way: check it, and move it away",
    ),
    (
        "Not a directory",
        "a file is in the place of a folder: check it, and move it away",
    ),
    (
        "Address already in use",
        "another program uses its port: stop that program, or give the service another port",
    ),
];

/// The message by which all tools report a full disk.
pub const DISK_FULL_MESSAGE: &str = "No space left on device";

/// Converts a host's error into a problem for the user.
#[must_use]
pub fn host_problem(host: &impl std::fmt::Display, error: &HostError) -> Problem {
    Problem::new(error.code(), format!("{host}: {error}")).with_optional_help(error.help())
}

/// Converts the errors of several hosts into problems for the user. Hosts that lack the same
/// user's password, or the local `ssh`, share one problem, since usually all of them do.
#[must_use]
pub fn host_problems(failed: &[(HostName, HostError)]) -> Vec<Problem> {
    let mut groups: Vec<(String, &HostError)> = Vec::new();
    for (host, error) in failed {
        let is_shared = matches!(
            error,
            HostError::SudoNeedsPassword { .. } | HostError::SshMissing
        );
        match groups
            .iter_mut()
            .find(|(_, other)| is_shared && *other == error)
        {
            Some((hosts, _)) => *hosts += &format!(", {host}"),
            None => groups.push((host.to_string(), error)),
        }
    }

    groups
        .into_iter()
        .map(|(hosts, error)| host_problem(&hosts, error))
        .collect()
}
