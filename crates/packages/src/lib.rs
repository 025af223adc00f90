//! Resolves packages on the operator's machine: each request yields one verified archive to upload.
//!
//! [`PackageCache::resolve`] takes a [`PackageRequest`] and returns a [`PackageArchive`]: one tar
//! file with one SHA-256. It searches in this order:
//!
//! 1. a file that the user names;
//! 2. the user's folder of packages, or a `bundle` created on a machine with network access;
//! 3. the local cache;
//! 4. each [`PackageSource`] of the catalog, preferring the source that yields the package which
//!    the cluster already runs.
//!
//! `package_cache` makes that choice, and `fetch` fetches from one source into the cache. It uses
//! `download` for upstream's archives, and the operator's own tools for the rest (`maven`, `pip`,
//! `wheels`, `go_program`, `jlink`), since they know the mirrors and proxies. Locally built
//! packages are packed reproducibly by `archive_writer`. `apt` is separate: it fetches a
//! distribution's packages for a host that can't reach its mirrors. `native_code` lists a
//! package's compiled files, which must fit the hosts.
//!
//! The tools get only input that was written anew from parsed values, and run in a directory of
//! the cache, since they all take settings or programs from their working directory.
//!
//! Nothing here connects to the cluster's hosts, and nothing prints: callers get
//! [`PackageProgress`]. See `docs/concepts/packages.md`.

mod apt;
mod apt_sources;
mod archive_layout;
mod archive_parts;
mod archive_writer;
mod bundle;
mod bundle_entry;
mod cache_files;
mod cached_checksum;
mod checksums;
mod download;
mod download_sizes;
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
mod native_code;
mod obstacle;
mod package_cache;
mod pip;
mod pip_program;
mod pip_requirement;
mod remote_file;
mod request;
mod retry;
#[cfg(test)]
mod tests;
mod user_folder;
mod user_package;
mod wheels;

pub use apt::{AptSystem, DESCRIBE_HOST_SCRIPT, FETCH_SCRIPT, apt_errors, host_check_script};
pub use archive_layout::ArchiveError;
pub use archive_writer::{files_below, write_tar_gz};
pub use bundle::{WrittenBundle, write_bundle};
pub use error::{FailedSource, PackageError};
pub use file_checksums::file_checksums;
pub use jar_lock_file::{JarLockError, JarLockFile, LockedJar, MavenCoordinate};
pub use jar_roots::JarRoots;
pub use local_tools::LocalTool;
pub use native_code::{MIN_PAGE_SIZE, NativeFile};
pub use obstacle::PackageObstacle;
pub use package_cache::PackageCache;
pub use pip_program::MIN_PYTHON_MINOR;
pub use request::{
    ArchivePart, GoProgram, PackageRequest, PackageSource, PipDistribution, WheelSet,
};
pub use sdtd_model::id::CpuArchitecture;
pub use wheels::{
    CodePolicy, DEFAULT_PYTHON, HostPlatform, RequirementsLockError, lock_requirements,
    without_requirements,
};

use std::fs::File;
use std::io::{self, BufReader, Read};
use std::path::{Path, PathBuf};

use flate2::read::MultiGzDecoder;
use serde::{Deserialize, Serialize};

/// The file that holds the package's name, in packages that could otherwise be identical, such as
/// those of two apps. Hosts name an upload after its SHA-256, so concurrent uploads of identical
/// packages would corrupt each other.
pub const NAME_FILE: &str = ".package-name";

/// A checked archive on the operator's machine, ready for upload.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PackageArchive {
    /// The archive's path on the operator's machine.
    pub path: PathBuf,
    /// The file's SHA-256, in lower-case hex.
    pub sha256: String,
    /// The archive's format.
    pub format: ArchiveFormat,
    /// The number of leading path components to strip when unpacking.
    pub strip: usize,
    /// The file's length in bytes.
    pub size: u64,
    /// A user-facing description of the source, such as `maven (105 jars, locked)`.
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

impl ArchiveFormat {
    /// Opens an archive of this format, and returns its uncompressed tar stream.
    fn open_tar_stream(self, path: &Path) -> io::Result<Box<dyn Read>> {
        let file = BufReader::with_capacity(128 * 1024, File::open(path)?);
        Ok(match self {
            Self::Tar => Box::new(file),
            Self::TarGz => Box::new(MultiGzDecoder::new(file)),
        })
    }
}

/// A progress event while a package is resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PackageProgress {
    /// A source is being tried.
    Trying {
        /// A user-facing description of the source.
        place: String,
    },
    /// A source did not have the package; the next source is tried.
    Passed {
        /// A user-facing description of the source that failed.
        place: String,
        /// A user-facing description of the next source.
        next: String,
    },
    /// Another sdtd process is fetching the same package. This process waits and uses the result.
    Waiting,
    /// A download was interrupted, and is tried again after a pause.
    Retrying,
    /// The progress of a download.
    Bytes {
        /// The number of bytes on disk, including those from earlier attempts.
        done: u64,
        /// The file's total size, if the server reports it.
        total: Option<u64>,
    },
    /// The progress of Maven fetching jars.
    Jars {
        /// The number of jars fetched so far.
        done: usize,
        /// The number of jars in the lock file.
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

/// A callback for progress events.
pub(crate) type ProgressListener<'a> = &'a (dyn Fn(PackageProgress) + Send + Sync);
