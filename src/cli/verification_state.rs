//! Records whether the last change of a cluster was verified.
//! If a run is killed before that, or the verification fails, the next run verifies it.

use std::path::{Path, PathBuf};

/// A marker file that exists while the last change of a cluster is not verified.
pub struct VerificationState(PathBuf);

impl VerificationState {
    /// Returns the marker of an unverified change for the cluster with this state folder; touches no file.
    #[must_use]
    pub fn of_cluster(state: &Path) -> Self {
        Self(state.join("unproved"))
    }

    /// Whether the cluster was changed and not verified since.
    #[must_use]
    pub fn is_pending(&self) -> bool {
        self.0.exists()
    }

    /// Creates the marker file, so that the coming change must be verified; ignores a failure to write it.
    pub fn set_pending(&self) {
        // If this fails, writing the run's log in the same folder fails too, and that is reported.
        let _ = std::fs::write(&self.0, "");
    }

    /// Records that the cluster was verified by deleting the marker file; ignores errors.
    pub fn clear_pending(&self) {
        let _ = std::fs::remove_file(&self.0);
    }
}
