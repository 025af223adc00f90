//! A package in the manifest of a bundle.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use super::{ArchiveFormat, CpuArchitecture, PackageArchive};

/// A package in a bundle's manifest.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct BundleEntry {
    pub(crate) name: String,
    pub(crate) version: String,
    pub(crate) archs: Vec<CpuArchitecture>,
    /// The package's file name, relative to the manifest's directory.
    pub(crate) file: String,
    pub(crate) sha256: String,
    pub(crate) size: u64,
    pub(crate) format: ArchiveFormat,
    pub(crate) strip: usize,
    /// Where the package came from when the bundle was written.
    pub(crate) origin: String,
}

impl BundleEntry {
    /// Returns the package's file name, which includes the architecture if there is only one.
    pub(crate) fn file_name(&self) -> String {
        let arch = match self.archs[..] {
            [arch] => format!("-{arch}"),
            _ => String::new(),
        };
        let ending = match self.format {
            ArchiveFormat::Tar => "tar",
            ArchiveFormat::TarGz => "tar.gz",
        };
        format!("{}-{}{arch}.{ending}", self.name, self.version).replace(['/', '\0'], "_")
    }

    pub(crate) fn to_archive(&self, file: PathBuf) -> PackageArchive {
        PackageArchive {
            path: file,
            sha256: self.sha256.clone(),
            format: self.format,
            strip: self.strip,
            size: self.size,
            origin: format!("bundle ({})", self.origin),
        }
    }
}
