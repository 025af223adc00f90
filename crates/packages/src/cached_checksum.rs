//! Saved checksums of package files, so that a big file is read and hashed only once.
//!
//! An entry is valid while the file's size and mtime are unchanged. A copied file has a different
//! mtime: it is hashed again, and if the checksum matches, the entry's mtime is updated.

use std::fs;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

use serde::{Deserialize, Serialize};
use tracing::debug;

use super::checksums::FileChecksums;
use super::{ArchiveFormat, PackageArchive, PackageError, archive_layout};

/// The cached checksums, size, mtime and archive layout of a package file.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct CachedChecksum {
    /// The package file. Not serialized, since the cache may be moved or reached by another path.
    #[serde(skip)]
    file: PathBuf,
    size: u64,
    /// The file's modification time, in nanoseconds since 1970.
    changed: u64,
    sha256: String,
    sha512: String,
    format: ArchiveFormat,
    strip: usize,
    origin: String,
}

impl CachedChecksum {
    /// Reads and hashes a file, and detects its archive layout. Blocks the thread.
    pub(crate) fn compute(file: &Path, origin: String) -> Result<Self, PackageError> {
        let sums = FileChecksums::compute(file)?;
        Self::with_checksums(file, sums, origin)
    }

    /// Creates the entry of a file whose checksums are known, and detects its archive layout.
    pub(crate) fn with_checksums(
        file: &Path,
        sums: FileChecksums,
        origin: String,
    ) -> Result<Self, PackageError> {
        let (size, changed) = length_and_mtime(file).map_err(PackageError::io(file))?;
        let (format, strip) = archive_layout::detect_layout(file)?;
        Ok(Self {
            file: file.into(),
            size,
            changed,
            sha256: sums.sha256,
            sha512: sums.sha512,
            format,
            strip,
            origin,
        })
    }

    /// Reads the entry saved at `at`; `None` if there is none, or `file` has changed since.
    pub(crate) fn read_current(at: &Path, file: &Path) -> Option<Self> {
        let cached = Self::read_any(at, file)?;
        let now = length_and_mtime(file).ok()?;
        (now == (cached.size, cached.changed)).then_some(cached)
    }

    /// Hashes `file` again, and updates the mtime in its entry at `at`. Returns `None` if there is
    /// no entry or the content has changed. Blocks the thread.
    pub(crate) fn refresh(at: &Path, file: &Path) -> Option<Self> {
        let mut cached = Self::read_any(at, file)?;
        let (size, changed) = length_and_mtime(file).ok()?;
        if size != cached.size {
            debug!(
                ?file,
                size,
                expected = cached.size,
                "a cached file has another size"
            );
            return None;
        }

        let sums = FileChecksums::compute(file)
            .inspect_err(|error| debug!(%error, "could not hash a cached file"))
            .ok()?;
        if sums != cached.checksums() {
            debug!(?file, "a cached file has other content");
            return None;
        }

        // If the cache is read-only, the file is hashed again each time.
        cached.changed = changed;
        if let Err(error) = cached.write(at) {
            debug!(%error, "could not save a checksum");
        }
        Some(cached)
    }

    /// Reads the entry even if `file` has changed since; `None` if it is missing or damaged.
    fn read_any(at: &Path, file: &Path) -> Option<Self> {
        let mut cached: Self = serde_json::from_slice(&fs::read(at).ok()?)
            .inspect_err(|error| debug!(?at, %error, "a saved checksum is damaged"))
            .ok()?;
        file.clone_into(&mut cached.file);
        Some(cached)
    }

    /// Saves the entry at `at`, atomically.
    pub(crate) fn write(&self, at: &Path) -> Result<(), PackageError> {
        self.write_atomically(at).map_err(PackageError::io(at))
    }

    fn write_atomically(&self, at: &Path) -> std::io::Result<()> {
        let folder = at.parent().unwrap_or(Path::new("."));
        fs::create_dir_all(folder)?;

        let mut temp_file = tempfile::NamedTempFile::new_in(folder)?;
        temp_file.write_all(&serde_json::to_vec(self)?)?;
        temp_file.persist(at)?;
        Ok(())
    }

    /// Sets how many leading path components are dropped when the file is unpacked.
    pub(crate) fn with_strip(mut self, strip: usize) -> Self {
        self.strip = strip;
        self
    }

    pub(crate) fn checksums(&self) -> FileChecksums {
        FileChecksums {
            sha256: self.sha256.clone(),
            sha512: self.sha512.clone(),
            size: self.size,
        }
    }

    pub(crate) fn into_archive(self) -> PackageArchive {
        PackageArchive {
            path: self.file,
            sha256: self.sha256,
            format: self.format,
            strip: self.strip,
            size: self.size,
            origin: self.origin,
        }
    }
}

/// Returns a file's length in bytes, and its modification time in nanoseconds since 1970.
pub(super) fn length_and_mtime(file: &Path) -> std::io::Result<(u64, u64)> {
    let data = fs::metadata(file)?;
    let since = data
        .modified()?
        .duration_since(UNIX_EPOCH)
        .unwrap_or_default();
    Ok((
        data.len(),
        u64::try_from(since.as_nanos()).unwrap_or(u64::MAX),
    ))
}
