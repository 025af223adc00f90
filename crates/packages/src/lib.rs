//! Packages on the operator's machine: for each request, one complete and checked file to upload.
//!
//! A [`PackageRequest`] goes to [`PackageCache::resolve`], and a [`PackageArchive`] comes back: one
//! tar file with one SHA-256. It is searched in this order:
//!
//! 1. a file that the user names;
//! 2. the user's folder of packages, or a [`bundle`] that was written where there was a network;
//! 3. the local cache;
//! 4. each [`PackageSource`] of the catalog. The one that gives the package which the cluster has
//!    already wins.
//!
//! `package_cache` makes that choice, and `fetch` brings one source into the cache. It uses
//! `download` for upstream's archives, and the operator's own tools for the rest (`maven`, `pip`,
//! [`wheels`], `go_program`, `jlink`), since they know the mirrors and proxies. What is built here
//! is packed by [`archive_writer`], so that the same files give the same SHA-256. [`apt`] is apart
//! from all this: it fetches a distribution's packages for a host that can't.
//!
//! Nothing here connects to the cluster's hosts, and nothing prints: callers get
//! [`PackageProgress`]. See `docs/concepts/packages.md`.

pub mod apt;
mod archive_layout;
mod archive_parts;
pub mod archive_writer;
pub mod bundle;
mod bundle_entry;
mod cache_files;
mod cached_checksum;
mod checksums;
mod download;
mod error;
mod fetch;
mod file_checksums;
mod go_program;
mod jar_lock_file;
mod jar_roots;
mod jdk;
mod jlink;
mod local_tools;
mod maven;
mod obstacle;
mod package_cache;
mod pip;
mod remote_file;
mod request;
mod retry;
#[cfg(test)]
mod tests;
mod user_folder;
mod user_package;
pub mod wheels;

pub use error::{FailedSource, PackageError};
pub use file_checksums::file_checksums;
pub use jar_lock_file::{JarLockError, JarLockFile, LockedJar, MavenCoordinate};
pub use jar_roots::JarRoots;
pub use local_tools::LocalTool;
pub use obstacle::PackageObstacle;
pub use package_cache::PackageCache;
pub use request::{
    ArchivePart, GoProgram, PackageRequest, PackageSource, PipDistribution, WheelSet,
};
pub use sdtd_model::id::CpuArchitecture;

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

/// A file with the package's name, in packages that could otherwise have the same bytes, such as
/// those of two apps. Hosts name an upload after its SHA-256, so two equal ones at the same time
/// would damage each other.
pub const NAME_FILE: &str = ".package-name";

/// A checked archive on the operator's machine, ready for upload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackageArchive {
    /// The path of the file.
    pub path: PathBuf,
    /// The file's SHA-256, in lower-case hex.
    pub sha256: String,
    /// How the file is to be unpacked.
    pub format: ArchiveFormat,
    /// How many leading path components are dropped when it is unpacked.
    pub strip: usize,
    /// The file's length in bytes.
    pub size: u64,
    /// Where it came from, for people: `maven (105 jars, locked)`.
    pub origin: String,
}

/// The archive formats that hosts can unpack with `tar` and `gzip` alone.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum ArchiveFormat {
    /// A plain tar file.
    Tar,
    /// A tar file compressed with gzip.
    TarGz,
}

/// Progress in getting a package.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PackageProgress {
    /// A source is asked for the package.
    Trying {
        /// The place, for people.
        place: String,
    },
    /// A source did not have the package; the next one is asked.
    Passed {
        /// The place, for people.
        place: String,
        /// The next one.
        next: String,
    },
    /// Another sdtd is fetching the same package. This one waits and uses the result.
    Waiting,
    /// A download was interrupted, and is tried again after a pause.
    Retrying,
    /// Bytes of a download that are on disk.
    Bytes {
        /// How many there are, those of an earlier attempt included.
        done: u64,
        /// How many there will be, where the server says so.
        total: Option<u64>,
    },
    /// Jars that Maven has found.
    Jars {
        /// How many there are.
        done: usize,
        /// How many there will be.
        total: usize,
    },
}

impl PackageProgress {
    /// Returns a text for users, the bytes or jars so far (else 0), and their total if it is known.
    #[must_use]
    pub fn describe(&self) -> (String, u64, Option<u64>) {
        match self {
            Self::Trying { place } => (format!("trying {place}"), 0, None),
            Self::Passed { place, next } => {
                (format!("not available from {place}, using {next}"), 0, None)
            }
            Self::Waiting => ("waiting for another run of sdtd".to_owned(), 0, None),
            Self::Retrying => ("interrupted, trying again".to_owned(), 0, None),
            Self::Bytes { done, total } => ("downloading".to_owned(), *done, *total),
            Self::Jars { done, total } => (
                "downloading jars".to_owned(),
                *done as u64,
                Some(*total as u64),
            ),
        }
    }
}

/// A function that is called with each step of progress.
pub(crate) type ProgressListener<'a> = &'a (dyn Fn(PackageProgress) + Send + Sync);
