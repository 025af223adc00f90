//! Computes the SHA-256 of each file in a package.

use std::collections::BTreeMap;
use std::io::Read;
use std::path::{Component, PathBuf};

use sha2::{Digest as _, Sha256};

use sdtd_model::digest::to_hex;

use super::{PackageArchive, PackageError};

/// Returns the SHA-256 of each file in a package, by its path in the unpacked tree. Links and
/// folders are left out.
///
/// # Errors
/// [`PackageError::Io`] if the archive can't be opened, [`PackageError::Layout`] if it is damaged.
pub fn file_checksums(archive: &PackageArchive) -> Result<BTreeMap<String, String>, PackageError> {
    let tar = archive.format.open_tar_stream(&archive.path);
    let tar = tar.map_err(PackageError::io(&archive.path))?;
    checksums_of_tar(tar, archive.strip).map_err(|error| PackageError::Layout {
        path: archive.path.clone(),
        source: super::ArchiveError::Unreadable(error),
    })
}

fn checksums_of_tar(reader: impl Read, strip: usize) -> std::io::Result<BTreeMap<String, String>> {
    let mut sums = BTreeMap::new();
    let mut archive = tar::Archive::new(reader);
    for entry in archive.entries()? {
        let mut entry = entry?;
        if !entry.header().entry_type().is_file() {
            continue;
        }

        let name = entry.path()?.into_owned();
        // Strip components as `tar --strip-components` does, counting a leading `.`.
        let parts = name.components().skip(strip);
        let inside: PathBuf = parts.filter(|part| *part != Component::CurDir).collect();

        let mut sum = Sha256::new();
        let mut buffer = vec![0; 64 * 1024];
        loop {
            match entry.read(&mut buffer)? {
                0 => break,
                n => sum.update(&buffer[..n]),
            }
        }
        sums.insert(
            inside.to_string_lossy().into_owned(),
            to_hex(&sum.finalize()),
        );
    }
    sums.remove("");
    Ok(sums)
}
