//! A package file that the user provides, and the checks that it must pass.

use std::path::{Path, PathBuf};

use super::bundle_entry::BundleEntry;
use super::cached_checksum::CachedChecksum;
use super::checksums::{ExpectedChecksum, FileChecksums};
use super::request::arch_in_file_name;
use super::{CpuArchitecture, PackageError, PackageSource};

/// A package file that the user provides, with the checksums that it must have.
#[derive(Debug)]
pub(crate) struct UserPackage {
    pub(crate) file: PathBuf,
    expected: Vec<ExpectedChecksum>,
    /// For a package from a bundle: the number of path components to strip, and the origin.
    bundled: Option<(usize, String)>,
}

impl UserPackage {
    /// Creates a package from a file that the user named, without any expected checksum.
    pub(crate) fn named_by_user(file: PathBuf) -> Self {
        Self {
            file,
            expected: Vec::new(),
            bundled: None,
        }
    }

    /// Creates a package from a file in the user's folder. If the file is named like upstream's
    /// archive, `source` is that archive, and the file must match its checksums.
    pub(crate) fn from_user_folder(
        file: PathBuf,
        source: Option<&PackageSource>,
    ) -> Result<Self, PackageError> {
        let expected = match source {
            Some(PackageSource::Archive { sha512, sha256, .. }) => {
                ExpectedChecksum::declared_by_source(sha512.as_deref(), sha256.as_deref())?
            }
            _ => Vec::new(),
        };
        Ok(Self {
            expected,
            ..Self::named_by_user(file)
        })
    }

    /// Creates a package from a file of a bundle, which must have the checksum in the manifest.
    pub(crate) fn from_bundle(file: PathBuf, entry: &BundleEntry) -> Self {
        Self {
            expected: vec![ExpectedChecksum::Sha256(entry.sha256.clone())],
            bundled: Some((entry.strip, format!("bundle ({})", entry.origin))),
            ..Self::named_by_user(file)
        }
    }

    /// Fails if the file's name contains another architecture. Files of a bundle always pass.
    pub(crate) fn check_architecture(&self, wanted: CpuArchitecture) -> Result<(), PackageError> {
        let name = self.file.file_name().unwrap_or_default().to_string_lossy();
        match arch_in_file_name(&name) {
            Some(has) if has != wanted && self.bundled.is_none() => {
                Err(PackageError::Architecture {
                    what: self.file.display().to_string(),
                    has: has.to_string(),
                    wanted,
                })
            }
            _ => Ok(()),
        }
    }

    /// Fails if the computed checksums of a file are not the expected ones.
    pub(crate) fn check_checksums(
        &self,
        file: &Path,
        sums: &FileChecksums,
    ) -> Result<(), PackageError> {
        let what = file.display().to_string();
        self.expected
            .iter()
            .try_for_each(|expected| sums.verify(&what, expected))
    }

    /// Describes the file's origin for users: `bundle (ORIGINAL SOURCE)`, or `file PATH`.
    pub(crate) fn describe_origin(&self, file: &Path) -> String {
        match &self.bundled {
            Some((_, origin)) => origin.clone(),
            None => format!("file {}", file.display()),
        }
    }

    /// Overrides the detected number of path components to strip with the one from the bundle's
    /// manifest, if any.
    pub(crate) fn apply_manifest(&self, cached: CachedChecksum) -> CachedChecksum {
        match &self.bundled {
            Some((strip, _)) => cached.with_strip(*strip),
            None => cached,
        }
    }
}
