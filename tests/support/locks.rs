//! Cluster locks on local hosts, as another run would hold them.

use std::path::{Path, PathBuf};

use sdtd::report::list_logs;
use sdtd_host::lock::LockOwner;

/// Locks a host of the cluster `c` as a run on another machine would; returns the file that names
/// the owner.
pub fn lock_host(home: &Path, host: &str, run: &str) -> PathBuf {
    write_lock_owner(&home.join(format!("local/c/{host}/var/lib/sdtd/c")), run)
}

/// Writes the lock of a run on another machine into a host's state folder; returns the file that
/// names the owner.
pub fn write_lock_owner(state_folder: &Path, run: &str) -> PathBuf {
    let folder = state_folder.join("lock");
    let owner = LockOwner {
        machine: "elsewhere".to_owned(),
        ..LockOwner::current_process(run)
    };
    let owner = serde_json::to_string(&owner).unwrap();
    std::fs::create_dir_all(&folder).unwrap();
    std::fs::write(folder.join("owner"), format!("{owner}\n")).unwrap();
    folder.join("owner")
}

/// Whether the log of any run on the cluster `c` contains a text.
pub fn has_logged(home: &Path, text: &str) -> bool {
    let logs = list_logs(&home.join("state/c")).unwrap();
    logs.iter()
        .any(|path| std::fs::read_to_string(path).is_ok_and(|log| log.contains(text)))
}
