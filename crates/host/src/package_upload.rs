//! A package that is uploaded to a host.

use std::path::Path;

/// A package file on this machine that is to be uploaded to a host, with its SHA-256 and the number of bytes to upload.
#[derive(Debug, Clone, Copy)]
pub struct PackageUpload<'a> {
    /// The file on this machine.
    pub file: &'a Path,
    /// Its SHA-256.
    pub sha256: &'a str,
    /// Its size in bytes. A smaller number uploads only the beginning of the file.
    pub size: u64,
}
