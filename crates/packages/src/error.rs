//! The errors of finding, downloading and building packages.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

use sdtd_model::error_code::ErrorCode;

use super::{ArchiveError, CpuArchitecture, JarLockError};

/// The error when a package can't be found, downloaded or built, or must not be used.
#[derive(Debug, Error)]
pub enum PackageError {
    /// A file has the wrong checksum. It is never used.
    #[error("{what} has the wrong {kind}: expected {expected}, got {got}")]
    Checksum {
        /// A description of the file or jar.
        what: String,
        /// The checksum's algorithm: `SHA-512` or `SHA-256`.
        kind: &'static str,
        /// The published or locked checksum.
        expected: String,
        /// The file's actual checksum.
        got: String,
    },
    /// No source has the package.
    #[error("no package of {name} {version} for {arch}{}", list_sources(tried))]
    NotFound {
        /// The package's name.
        name: String,
        /// The package's version.
        version: String,
        /// The requested architecture.
        arch: CpuArchitecture,
        /// Every source that was tried, with the reason why it failed.
        tried: Vec<FailedSource>,
    },
    /// The package is for another architecture than the hosts.
    #[error("{what} is for {has}, but the hosts are {wanted}")]
    Architecture {
        /// The package file, or a description of how it would be built.
        what: String,
        /// The package's architecture.
        has: String,
        /// The hosts' architecture.
        wanted: CpuArchitecture,
    },
    /// The package is the running sdtd binary, which the hosts can't execute.
    #[error(
        "this sdtd is built for {} on {}, so it can't run on hosts with Linux on {wanted}",
        std::env::consts::OS,
        std::env::consts::ARCH
    )]
    ForeignProgram {
        /// The architecture of the hosts.
        wanted: CpuArchitecture,
    },
    /// A file is not an archive in a supported format, or is truncated.
    #[error("{}: {source}", path.display())]
    Layout {
        /// The path of the unsupported or truncated archive.
        path: PathBuf,
        /// What is wrong with the file.
        source: ArchiveError,
    },
    /// A file or directory is not a package bundle, or is damaged. None of its content is used.
    #[error("{} {why}", path.display())]
    Bundle {
        /// The path of the invalid bundle file, or of the bundle's manifest.
        path: PathBuf,
        /// What is wrong with the bundle.
        why: String,
    },
    /// Several files in the user's folder of packages fit equally well.
    #[error("several files in {} match: {}", folder.display(), files.join(", "))]
    Ambiguous {
        /// The user's package directory that holds the ambiguous files.
        folder: PathBuf,
        /// The names of the files that fit the package equally well.
        files: Vec<String>,
    },
    /// A checksum in the catalog is malformed.
    #[error("not a {kind} in hex: {text}")]
    Sum {
        /// The checksum's algorithm: `SHA-512` or `SHA-256`.
        kind: &'static str,
        /// The malformed checksum.
        text: String,
    },
    /// A lock file of the catalog is invalid.
    #[error("lock file {0}")]
    Lock(#[from] JarLockError),
    /// A server can't be reached.
    #[error("{host} is unreachable: {why}")]
    Unreachable {
        /// The server's `host:port`.
        host: String,
        /// The network error.
        why: String,
    },
    /// A server was reached, but did not send the file.
    #[error("{why}")]
    Refused {
        /// The server's response, or another reason.
        why: String,
    },
    /// A download was interrupted, or its server was busy. A retry may succeed.
    #[error("{why}")]
    Interrupted {
        /// The error from the network, the server or the download tool.
        why: String,
    },
    /// A program on the operator's machine is missing or failed.
    #[error("{why}")]
    Tool {
        /// The program's error message.
        why: String,
    },
    /// The network is needed, but the user turned it off.
    #[error("downloads are turned off for this run")]
    Offline,
    /// Reading or writing a local file failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or directory that could not be read or written.
        path: PathBuf,
        /// The underlying I/O error.
        source: io::Error,
    },
}

impl PackageError {
    /// Returns a function for `map_err` that adds the path to an I/O error.
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { path, source }
    }

    /// Returns the error for a failed tool: `Interrupted` if its output shows that a connection was
    /// lost midway, else `Tool`.
    pub(crate) fn of_failed_tool(why: String, output: &str) -> Self {
        // Go's, Java's and Python's messages for a lost connection, but not for a failed connect.
        const CONNECTION_LOST_MESSAGES: [&str; 7] = [
            "connection reset",
            "unexpected eof",
            "read tcp",
            "premature end",
            "read timed out",
            "connection broken: ",
            "incompleteread",
        ];
        let output = output.to_lowercase();
        if CONNECTION_LOST_MESSAGES
            .iter()
            .any(|words| output.contains(words))
        {
            Self::Interrupted { why }
        } else {
            Self::Tool { why }
        }
    }

    /// Returns the error code for users and scripts.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        match self {
            Self::Checksum { .. } => ErrorCode::ChecksumMismatch,
            Self::NotFound { .. } | Self::Ambiguous { .. } => ErrorCode::PackageNotFound,
            Self::Architecture { .. } | Self::ForeignProgram { .. } => ErrorCode::WrongArchitecture,
            Self::Layout { .. } | Self::Bundle { .. } => ErrorCode::PackageDamaged,
            Self::Sum { .. } | Self::Lock(_) => ErrorCode::CatalogInvalid,
            Self::Unreachable { .. }
            | Self::Refused { .. }
            | Self::Interrupted { .. }
            | Self::Offline => ErrorCode::DownloadFailed,
            Self::Tool { .. } => ErrorCode::LocalProgramFailed,
            Self::Io { .. } => ErrorCode::LocalFileFailed,
        }
    }

    /// Returns what the user can do about the error; `None` if the message says it all.
    #[must_use]
    pub fn help(&self) -> Option<String> {
        let help = match self {
            Self::NotFound { .. } => {
                "put the file into a folder and add `--packages DIR`, or name the file as \
                 `package:` in the inventory"
            }
            Self::Bundle { .. } => {
                "copy it again, or make a new one with `sdtd bundle`; `--packages` takes a bundle \
                 or a folder of package files"
            }
            Self::ForeignProgram { wanted } => {
                return Some(format!(
                    "run `scripts/release {wanted}` in sdtd's sources, and add \
                     `--packages target/dist`; or leave these hosts out with `on:`"
                ));
            }
            Self::Checksum { .. } => "the file was not used; get it again from its original place",
            _ => return None,
        };
        Some(help.to_owned())
    }

    /// Whether to fall back to the next source. True if this source is unavailable; false for a
    /// problem with a file, the catalog or the disk, which a fallback would only hide.
    pub(crate) fn allows_next_source(&self) -> bool {
        match self {
            Self::Unreachable { .. }
            | Self::Refused { .. }
            | Self::Interrupted { .. }
            | Self::Tool { .. }
            | Self::Offline
            | Self::Architecture { .. } => true,
            Self::Checksum { .. }
            | Self::ForeignProgram { .. }
            | Self::NotFound { .. }
            | Self::Layout { .. }
            | Self::Bundle { .. }
            | Self::Ambiguous { .. }
            | Self::Sum { .. }
            | Self::Lock(_)
            | Self::Io { .. } => false,
        }
    }
}

/// A source that did not have a package, with the reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FailedSource {
    /// A user-facing description of the source.
    pub place: String,
    /// Why the source failed.
    pub why: String,
}

impl fmt::Display for FailedSource {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}: {}", self.place, self.why)
    }
}

fn list_sources(tried: &[FailedSource]) -> String {
    tried.iter().map(|place| format!("\n  {place}")).collect()
}
