//! Helpers for cache files: naming, locking, and running blocking I/O off the async runtime.

use std::fs::{File, TryLockError};
use std::path::{Path, PathBuf};

use super::{PackageError, PackageProgress, ProgressListener};

/// Takes an exclusive inter-process lock for a cache file, waiting if necessary. The lock is
/// released when the returned file is dropped.
pub(crate) async fn lock_cache_file(
    file: &Path,
    progress: ProgressListener<'_>,
) -> Result<File, PackageError> {
    let path = with_ending(file, ".lock");
    let lock = File::create(&path).map_err(PackageError::io(&path))?;
    match lock.try_lock() {
        Ok(()) => return Ok(lock),
        Err(TryLockError::Error(error)) => return Err(PackageError::io(&path)(error)),
        Err(TryLockError::WouldBlock) => progress(PackageProgress::Waiting),
    }
    run_blocking(move || lock.lock().map(|()| lock).map_err(PackageError::io(&path))).await
}

/// Runs a blocking function on a thread of its own, and waits for its result.
pub(crate) async fn run_blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, PackageError> + Send + 'static,
) -> Result<T, PackageError> {
    match tokio::task::spawn_blocking(work).await {
        Ok(result) => result,
        Err(error) => Err(PackageError::Tool {
            why: format!("an internal task failed: {error}"),
        }),
    }
}

/// Appends a suffix such as `.json` to a path, keeping any existing extension.
pub(crate) fn with_ending(file: &Path, ending: &str) -> PathBuf {
    let mut name = file.as_os_str().to_owned();
    name.push(ending);
    name.into()
}
