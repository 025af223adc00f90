//! Where the control sockets of SSH connections are.

use std::path::PathBuf;

use anyhow::Context;
use tempfile::TempDir;

use sdtd_model::digest::sha256_hex;

/// Returns `$XDG_RUNTIME_DIR`; `None` if it is missing, or too long for a Unix socket path.
fn runtime_folder() -> Option<PathBuf> {
    let dir = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    dir.filter(|dir| dir.as_os_str().len() < 40 && dir.is_dir())
}

/// Creates a temporary folder for the SSH control sockets of one run.
pub fn create_socket_folder() -> anyhow::Result<TempDir> {
    let base = runtime_folder().unwrap_or_else(|| "/tmp".into());
    let created = tempfile::Builder::new().prefix("sdtd-").tempdir_in(&base);
    created.with_context(|| format!("can't create a folder in {}", base.display()))
}

/// Returns the folder for the control sockets of persistent connections.
#[must_use]
pub fn persistent_socket_folder() -> PathBuf {
    let home = std::env::var("HOME").unwrap_or_default();
    let name = format!("sdtd-kept-{}", &sha256_hex(&home)[..8]);
    runtime_folder().map_or_else(
        || PathBuf::from("/tmp").join(name),
        |dir| dir.join("sdtd-kept"),
    )
}
