//! Why a catalog can't be loaded.

use std::path::PathBuf;

/// A folder or file that keeps the catalog from being loaded.
#[derive(Debug, thiserror::Error)]
pub enum CatalogError {
    /// A file could not be read.
    #[error("{}: {source}", path.display())]
    Read {
        /// The file or folder.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// A folder's name is not a valid service name.
    #[error("{}: {source}", path.display())]
    Name {
        /// The folder.
        path: PathBuf,
        /// Why.
        source: sdtd_model::id::InvalidName,
    },
    /// A `service.yaml` is invalid.
    #[error("{place}: {message}")]
    Descriptor {
        /// The file.
        place: String,
        /// What is wrong, with line and column.
        message: String,
        /// The keys that lead to the part that is wrong, such as `roles.server`; empty if unknown.
        key_path: String,
    },
}
