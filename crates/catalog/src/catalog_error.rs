//! The errors of loading a catalog.

use std::path::PathBuf;

/// A folder or file that keeps the catalog from being loaded.
#[derive(Debug, thiserror::Error)]
pub enum CatalogError {
    /// A file could not be read.
    #[error("{}: {source}", path.display())]
    Read {
        /// The file or directory that could not be read.
        path: PathBuf,
        /// The underlying I/O error.
        source: std::io::Error,
    },
    /// A folder's name is not a valid service name.
    #[error("{}: {source}", path.display())]
    Name {
        /// The directory whose name is not a valid service name.
        path: PathBuf,
        /// The name's validation error.
        source: sdtd_model::id::InvalidName,
    },
    /// A `service.yaml` is invalid.
    #[error("{place}: {message}")]
    Descriptor {
        /// The path of the descriptor file.
        place: String,
        /// What is wrong, with line and column.
        message: String,
        /// The dotted path of the invalid key, such as `roles.server`; empty if unknown.
        key_path: String,
    },
}
