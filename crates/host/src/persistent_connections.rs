//! SSH connections that stay open when a run ends, for the next run. A run that changes nothing
//! spends most of its time on the key exchange of new connections.
//!
//! 1. The control sockets are in one private directory: anybody who could put a socket there could
//!    impersonate any host.
//! 2. Each connection has a name, which is a symlink to its control socket.
//! 3. One run uses a connection at a time, and holds a file lock on its name. sshd allows ten
//!    channels on a connection, too few for two runs.

use std::fs::{DirBuilder, File, OpenOptions, TryLockError};
use std::io;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, OpenOptionsExt, symlink};
use std::path::{Path, PathBuf};
use std::time::Duration;

use openssh::Session;
use tracing::debug;

/// The name prefix of the directories that the crate `openssh` creates for connections.
const FOLDER_PREFIX: &str = ".ssh-connection";
/// The name of the control socket in a connection's directory.
const CONTROL_SOCKET: &str = "master";
/// The age at which a directory without a socket is stale: connecting takes less time than this.
const LEFTOVER_AGE: Duration = Duration::from_mins(2);

/// The folder of SSH connections that stay open for later runs, each linked under its name.
#[derive(Debug, Clone)]
pub struct PersistentConnections(PathBuf);

/// The name of a persistent connection, which no other run can use until this is dropped.
#[derive(Debug)]
pub(super) struct SocketNameClaim {
    link: PathBuf,
    _lock: File,
}

impl PersistentConnections {
    /// Opens the folder of persistent connections, and creates it if needed.
    ///
    /// # Errors
    /// When the directory can't be created, or other users have access to it.
    pub fn open_folder(folder: &Path) -> io::Result<Self> {
        let created = DirBuilder::new().mode(0o700).create(folder);
        if let Err(error) = created
            && error.kind() != io::ErrorKind::AlreadyExists
        {
            return Err(error);
        }

        let found = std::fs::symlink_metadata(folder)?;
        let own_uid = tempfile::tempfile()?.metadata()?.uid();
        if !found.is_dir() || found.uid() != own_uid || found.mode() & 0o077 != 0 {
            let reason = "it is not a folder that only you can read and write; remove it";
            return Err(io::Error::other(format!("{}: {reason}", folder.display())));
        }
        Ok(Self(folder.to_owned()))
    }

    /// Reserves a connection for this run; `None` if another run uses it.
    pub(super) fn claim_name(&self, name: &str) -> io::Result<Option<SocketNameClaim>> {
        let lock = OpenOptions::new()
            .create(true)
            .append(true)
            .mode(0o600)
            .open(self.0.join(format!("{name}.lock")))?;

        match lock.try_lock() {
            Ok(()) => Ok(Some(SocketNameClaim {
                link: self.0.join(name),
                _lock: lock,
            })),
            Err(TryLockError::WouldBlock) => Ok(None),
            Err(TryLockError::Error(error)) => Err(error),
        }
    }

    /// Closes the connections with these names, or all, and returns how many were open. A run that
    /// uses one keeps it until it ends.
    ///
    /// # Errors
    /// When the folder can't be read.
    pub async fn end_connections(&self, names: Option<&[String]>) -> io::Result<usize> {
        let mut ended = 0;
        for entry in std::fs::read_dir(&self.0)? {
            let path = entry?.path();
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            let is_selected = names.is_none_or(|names| names.iter().any(|n| *n == name));
            if is_selected && path.is_symlink() {
                ended += usize::from(end_linked_connection(&path).await);
            }
        }

        self.remove_leftover_folders()?;
        Ok(ended)
    }

    fn remove_leftover_folders(&self) -> io::Result<()> {
        for entry in std::fs::read_dir(&self.0)? {
            let entry = entry?;
            let age = entry.metadata()?.modified()?.elapsed().unwrap_or_default();
            let is_created_by_sdtd = entry
                .file_name()
                .to_string_lossy()
                .starts_with(FOLDER_PREFIX);
            if is_created_by_sdtd
                && age > LEFTOVER_AGE
                && !entry.path().join(CONTROL_SOCKET).exists()
            {
                std::fs::remove_dir_all(entry.path())?;
            }
        }
        Ok(())
    }
}

impl SocketNameClaim {
    /// Returns the folder in which new persistent connections create their sockets.
    pub(super) fn socket_folder(&self) -> &Path {
        self.link.parent().unwrap_or(&self.link)
    }

    /// Returns the connection that an earlier run left under this name, if its local ssh process
    /// still responds.
    pub(super) async fn resume_session(&self) -> Option<Session> {
        let session = session_of_socket(&std::fs::read_link(&self.link).ok()?);
        session
            .check()
            .await
            .inspect_err(|error| debug!(%error, "the connection of an earlier run has ended"))
            .ok()?;
        Some(session)
    }

    /// Saves a new connection under this name for later runs. The session that it returns leaves
    /// the connection open.
    pub(super) fn keep_session(&self, session: Session) -> io::Result<Session> {
        let (socket, _) = session.detach();

        // symlink(2) can't overwrite an existing link, but rename(2) replaces it atomically.
        let aside = self.link.with_extension("new");
        let _ = std::fs::remove_file(&aside);
        symlink(&socket, &aside)?;
        std::fs::rename(&aside, &self.link)?;
        Ok(session_of_socket(&socket))
    }

    /// Closes the connection that is saved under this name, and removes its socket.
    pub(super) async fn end_session(&self) {
        end_linked_connection(&self.link).await;
    }
}

/// Unlike a new session, the returned session leaves the connection open when it is dropped.
fn session_of_socket(socket: &Path) -> Session {
    Session::resume_mux(socket.into(), None)
}

/// Closes the connection that a link names, and returns whether it was open. The ssh master accepts
/// no new channels, and exits once its open channels are closed.
async fn end_linked_connection(link: &Path) -> bool {
    let Ok(socket) = std::fs::read_link(link) else {
        return false;
    };
    let _ = std::fs::remove_file(link);

    if let Err(error) = session_of_socket(&socket).close().await {
        debug!(socket = %socket.display(), %error, "could not close a persistent connection");
        return false;
    }

    // If this fails, `remove_leftover_folders` removes the directory later.
    if let Some(folder) = socket.parent() {
        let _ = std::fs::remove_dir_all(folder);
    }
    true
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::os::unix::fs::PermissionsExt as _;

    fn opened() -> (tempfile::TempDir, PersistentConnections) {
        let folder = tempfile::tempdir().expect("a folder");
        let kept = PersistentConnections::open_folder(&folder.path().join("kept"))
            .expect("a folder of our own");
        (folder, kept)
    }

    #[test]
    fn connection_name_is_exclusive_until_dropped() {
        let (_folder, kept) = opened();
        let first = kept.claim_name("pi1").expect("a file");
        assert!(first.is_some());
        assert!(kept.claim_name("pi1").expect("a file").is_none());
        assert!(kept.claim_name("pi2").expect("a file").is_some());
        drop(first);
        assert!(kept.claim_name("pi1").expect("a file").is_some());
    }

    #[test]
    fn a_folder_that_others_can_write_is_refused() {
        let (folder, kept) = opened();
        std::fs::set_permissions(&kept.0, std::fs::Permissions::from_mode(0o770)).expect("ours");
        let message = PersistentConnections::open_folder(&kept.0)
            .expect_err("refused")
            .to_string();
        assert!(message.contains("only you can read and write"), "{message}");
        let link = folder.path().join("link");
        symlink(folder.path(), &link).expect("a link");
        assert!(PersistentConnections::open_folder(&link).is_err());
    }

    #[tokio::test]
    async fn dead_connection_is_not_resumed_and_stale_directory_is_removed() {
        let (folder, kept) = opened();
        let [old, young] =
            ["old", "young"].map(|name| kept.0.join(format!("{FOLDER_PREFIX}{name}")));
        for made in [&old, &young] {
            std::fs::create_dir(made).expect("a folder");
        }
        let long_ago = std::time::SystemTime::now() - 2 * LEFTOVER_AGE;
        let times = std::fs::FileTimes::new().set_modified(long_ago);
        File::open(&old)
            .and_then(|f| f.set_times(times))
            .expect("set");
        symlink(young.join(CONTROL_SOCKET), kept.0.join("pi1")).expect("a link");
        let claim = kept.claim_name("pi1").expect("a file").expect("free");
        assert!(claim.resume_session().await.is_none());
        assert_eq!(
            kept.end_connections(Some(&["pi2".to_owned()]))
                .await
                .expect("read"),
            0
        );
        assert!(kept.0.join("pi1").is_symlink() && young.exists() && !old.exists());
        assert_eq!(kept.end_connections(None).await.expect("read"), 0);
        assert!(!kept.0.join("pi1").is_symlink());
        drop(folder);
    }
}
