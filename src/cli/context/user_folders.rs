//! Where sdtd keeps things on this machine.

use std::path::PathBuf;

use etcetera::BaseStrategy;

use crate::failure::{CommandFailure, FailureKind};
use sdtd_model::error_code::ErrorCode;

/// The folders for sdtd's own files on this machine.
#[derive(Debug, Clone)]
pub struct UserFolders {
    /// Files that can be created again, such as downloaded packages.
    pub cache: PathBuf,
    /// Logs of runs, and what sdtd remembers between runs.
    pub state: PathBuf,
    /// The root folders of local hosts.
    pub data: PathBuf,
}

impl UserFolders {
    /// Returns the folder with the run logs and results of one cluster.
    pub fn cluster_state_folder(&self, cluster: &str) -> PathBuf {
        self.state.join(cluster)
    }

    /// Returns the folders below `$SDTD_HOME` if that is set, else the XDG ones. Fails if there is
    /// no home directory.
    pub fn find() -> Result<Self, CommandFailure> {
        if let Some(home) = std::env::var_os("SDTD_HOME").map(PathBuf::from) {
            let home = std::path::absolute(&home).unwrap_or(home);
            let below_home = |name: &str| home.join(name);
            return Ok(Self {
                cache: below_home("cache"),
                state: below_home("state"),
                data: below_home("local"),
            });
        }

        let base = etcetera::choose_base_strategy().map_err(|e| {
            CommandFailure::from_cause(
                FailureKind::Usage,
                ErrorCode::LocalFileFailed,
                format!("no home directory: {e}"),
            )
        })?;
        let state = base.state_dir().unwrap_or_else(|| base.data_dir());
        Ok(Self {
            cache: base.cache_dir().join("sdtd"),
            state: state.join("sdtd"),
            data: base.data_dir().join("sdtd/local"),
        })
    }
}
