//! The errors of finding, downloading and building packages.

use std::fmt;
use std::io;
use std::path::{Path, PathBuf};

use thiserror::Error;

use sdtd_model::error_code::ErrorCode;

use super::{CpuArchitecture, JarLockError};

/// The error when a package can't be found, downloaded or built, or must not be used.
#[derive(Debug, Error)]
pub enum PackageError {
    /// A file has the wrong checksum. It is never used.
    #[error("{what} has the wrong {kind}: expected {expected}, got {got}")]
    Checksum {
        /// The file or jar.
        what: String,
        /// `SHA-512` or `SHA-256`.
        kind: &'static str,
        /// What was published or locked.
        expected: String,
        /// What the file has.
        got: String,
    },
    /// No source has the package.
    #[error("no package of {name} {version} for {arch}{}", list_sources(tried))]
    NotFound {
        /// The package's name.
        name: String,
        /// Its version.
        version: String,
        /// The architecture it is wanted for.
        arch: CpuArchitecture,
        /// Every place that was asked, and why it did not help.
        tried: Vec<FailedSource>,
    },
    /// The package is for another architecture than the hosts.
    #[error("{what} is for {has}, but the hosts are {wanted}")]
    Architecture {
        /// The file, or the way it would be made.
        what: String,
        /// The architecture it has.
        has: String,
        /// The architecture that is wanted.
        wanted: CpuArchitecture,
    },
    /// The package would be the running program, which the hosts can't run.
    #[error(
        "this sdtd is built for {} on {}, so it can't run on hosts with Linux on {wanted}",
        std::env::consts::OS,
        std::env::consts::ARCH
    )]
    ForeignProgram {
        /// The architecture of the hosts.
        wanted: CpuArchitecture,
    },
    /// A file is no archive of a kind that is understood, or it is cut short.
    #[error("{}: {why}", path.display())]
    Layout {
        /// The file.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// A file or folder is no bundle of packages, or a damaged one. Nothing of it is used.
    #[error("{} {why}", path.display())]
    Bundle {
        /// The file, or the manifest.
        path: PathBuf,
        /// What is wrong with it.
        why: String,
    },
    /// Several files in the user's folder of packages fit equally well.
    #[error("several files in {} match: {}", folder.display(), files.join(", "))]
    Ambiguous {
        /// The folder.
        folder: PathBuf,
        /// The files' names.
        files: Vec<String>,
    },
    /// A checksum in the catalog is not one.
    #[error("not a {kind} in hex: {text}")]
    Sum {
        /// `SHA-512` or `SHA-256`.
        kind: &'static str,
        /// What is there instead.
        text: String,
    },
    /// A lock file of the catalog is wrong.
    #[error("lock file {0}")]
    Lock(#[from] JarLockError),
    /// A server can't be reached.
    #[error("{host} is unreachable: {why}")]
    Unreachable {
        /// Its name and port.
        host: String,
        /// What the network said.
        why: String,
    },
    /// A server was reached, but did not send the file.
    #[error("{why}")]
    Refused {
        /// What it said instead.
        why: String,
    },
    /// A download was cut, or its server was busy. Another attempt may succeed.
    #[error("{why}")]
    Interrupted {
        /// What the network, the server or the downloading program said.
        why: String,
    },
    /// A program on the operator's machine is missing or failed.
    #[error("{why}")]
    Tool {
        /// What it said.
        why: String,
    },
    /// The network is needed, but the user turned it off.
    #[error("downloads are turned off for this run")]
    Offline,
    /// Reading or writing a local file failed.
    #[error("{}: {source}", path.display())]
    Io {
        /// The file or folder.
        path: PathBuf,
        /// What the system said.
        source: io::Error,
    },
}

impl PackageError {
    /// Returns a function for `map_err` that adds the path to an I/O error.
    pub(crate) fn io(path: &Path) -> impl FnOnce(io::Error) -> Self {
        let path = path.to_owned();
        move |source| Self::Io { path, source }
    }

    /// Returns the error for a program that has failed: `Interrupted` if its output tells of a
    /// connection that was lost midway, else `Tool`.
    pub(crate) fn of_failed_tool(why: String, output: &str) -> Self {
        // The words of Go, Java and Python, but not those for a server that was never reached.
        const CUTS: [&str; 7] = [
            "connection reset",
            "unexpected eof",
            "read tcp",
            "premature end",
            "read timed out",
            "connection broken: ",
            "incompleteread",
        ];
        let output = output.to_lowercase();
        if CUTS.iter().any(|words| output.contains(words)) {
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

    /// Whether the next source is tried. It is if this one can't deliver, but not if something is
    /// wrong with a file, the catalog or the disk: another source would only hide that.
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
    /// The source, for people.
    pub place: String,
    /// Why it did not help.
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
