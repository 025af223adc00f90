//! The folder in which backups are kept, on this machine or on a host. Both are reached by the same
//! shell scripts.
//!
//! A backup is written to the hidden folder `.NAME.partial`, and renamed once it has its manifest.

use std::cmp::Ordering;
use std::fmt;
use std::str::FromStr;

use serde::Serialize;
use tracing::debug;

use sdtd_host::{ConnectedHosts, host_problem};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::format::shell::quote;
use sdtd_model::id::HostName;
use sdtd_run::{RunError, Session};

use crate::manifest::{BACKUP_FORMAT_VERSION, Manifest};
use crate::script_stream::ScriptStream;

/// The name of the manifest in a backup's folder.
const MANIFEST_FILE: &str = "manifest.json";

/// The script that enters `$folder`, which it creates unless that would fill the wrong disk.
const ENTER_FOLDER_SCRIPT: &str = include_str!("enter_folder.sh");

/// The path of a folder on this machine or on a host, written `DIR` or `HOST:DIR`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BackupLocation {
    host: Option<HostName>,
    path: String,
}

impl FromStr for BackupLocation {
    type Err = String;

    /// Makes a local path absolute. A colon after a slash is part of the path.
    fn from_str(text: &str) -> Result<Self, String> {
        match text.split_once(':').filter(|(host, _)| !host.contains('/')) {
            Some((host, path)) if path.starts_with('/') => {
                let Ok(name) = host.parse() else {
                    return Err(format!(
                        "`{host}` is not the name of a host in an inventory"
                    ));
                };
                Ok(Self {
                    host: Some(name),
                    path: path.to_owned(),
                })
            }
            Some((host, _)) => Err(format!(
                "write an absolute path, such as {host}:/srv/backups"
            )),
            None => {
                let path = std::path::absolute(text).map_err(|error| error.to_string())?;
                Ok(Self {
                    host: None,
                    path: path.display().to_string(),
                })
            }
        }
    }
}

impl fmt::Display for BackupLocation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.host {
            Some(host) => write!(f, "{host}:{}", self.path),
            None => f.write_str(&self.path),
        }
    }
}

/// A backup in a folder of backups: its name there, and its manifest.
#[derive(Debug, Clone, Serialize)]
pub struct StoredBackup {
    /// The name of the backup's directory.
    pub name: String,
    /// The backup's manifest.
    #[serde(flatten)]
    pub manifest: Manifest,
}

/// A folder that holds backups, or the files of one backup, with the connection to its host.
#[derive(Clone)]
pub struct BackupFolder {
    /// The folder's host and path.
    pub location: BackupLocation,
    hosts: ConnectedHosts,
}

impl BackupFolder {
    /// Returns a handle for the folder at a location, without I/O.
    ///
    /// # Errors
    /// When the folder's host is not in the inventory, or is unreachable.
    pub fn open(session: &Session, location: &BackupLocation) -> Result<Self, RunError> {
        if let Some(host) = &location.host
            && !session.fleet.hosts().contains_key(host)
        {
            let missing = session
                .fleet
                .missing()
                .iter()
                .find(|(name, _)| name == host);
            return Err(match missing {
                Some((_, error)) => RunError::unreachable(host_problem(host, error)),
                None => RunError::InvalidRequest(
                    Problem::new(
                        ErrorCode::InvalidArgument,
                        format!("the inventory has no host `{host}`"),
                    )
                    .with_help("name one of its `hosts:`, or a folder of this machine"),
                ),
            });
        }
        Ok(Self {
            location: location.clone(),
            hosts: session.fleet.hosts(),
        })
    }

    /// Returns a handle for a folder of this machine, without I/O.
    #[must_use]
    pub fn on_this_machine(path: &std::path::Path) -> Self {
        Self {
            location: BackupLocation {
                host: None,
                path: path.display().to_string(),
            },
            hosts: ConnectedHosts::default(),
        }
    }

    /// Returns a handle for the folder with this name inside this one, without creating it.
    #[must_use]
    pub fn subfolder(&self, name: &str) -> Self {
        let mut folder = self.clone();
        folder.location.path = self.path_of(name);
        folder
    }

    /// Lists the backups in this folder, oldest first, and a warning for each unusable manifest.
    ///
    /// # Errors
    /// When the folder exists, but can't be read.
    pub async fn list_backups(&self) -> Result<(Vec<StoredBackup>, Vec<Problem>), Problem> {
        // One line for each backup: its name, a slash, which no name can have, and its manifest.
        let folder = quote(&self.location.path);
        let script = format!(
            "[ -e {folder} ] || exit 0\ncd {folder} && ls >/dev/null || exit\n\
             for name in *; do\n\
               [ -f \"$name/{MANIFEST_FILE}\" ] || continue\n\
               printf '%s/' \"$name\" && tr -d '\\n' <\"$name/{MANIFEST_FILE}\" && echo || exit\n\
             done"
        );

        let mut backups = Vec::new();
        let mut warnings = Vec::new();
        for line in self.run_script("read", &script).await?.lines() {
            let (name, text) = line.split_once('/').unwrap_or_default();
            match self.subfolder(name).parse_manifest(text) {
                Ok(manifest) => backups.push(StoredBackup {
                    name: name.to_owned(),
                    manifest,
                }),
                Err(problem) => warnings.push(problem),
            }
        }

        backups.sort_by_key(|backup| backup.manifest.time);
        Ok((backups, warnings))
    }

    /// Reads the manifest in this folder; `None` if it has none.
    pub(crate) async fn read_manifest(&self) -> Result<Option<Manifest>, Problem> {
        let file = quote(&self.path_of(MANIFEST_FILE));
        // The leading space distinguishes an empty file from a missing one.
        let script = format!("[ -e {file} ] || exit 0\nprintf ' ' && cat {file}");
        let text = self.run_script("read", &script).await?;
        if text.is_empty() {
            return Ok(None);
        }
        self.parse_manifest(&text).map(Some)
    }

    fn parse_manifest(&self, text: &str) -> Result<Manifest, Problem> {
        /// The format is read first: the rest of another format may not parse.
        #[derive(serde::Deserialize)]
        struct Format {
            format: u32,
        }

        let format = serde_json::from_str::<Format>(text);
        let reason = match format.map(|found| found.format.cmp(&BACKUP_FORMAT_VERSION)) {
            Ok(Ordering::Greater) => {
                "a later version of sdtd wrote it, so restore it with that version".to_owned()
            }
            Ok(Ordering::Less) => {
                "a build of sdtd from before 1.0.0 wrote it, and only that build can restore it"
                    .to_owned()
            }
            Ok(Ordering::Equal) | Err(_) => match serde_json::from_str(text) {
                Ok(manifest) => return Ok(manifest),
                Err(error) => error.to_string(),
            },
        };
        let cause = format!("the manifest of {} can't be used: {reason}", self.location);
        Err(Problem::new(ErrorCode::BackupDamaged, cause))
    }

    /// Creates the hidden folder for a new backup. Partial folders of earlier runs are deleted once
    /// nothing in them has changed for two days, since a younger one may still be in use.
    pub(crate) async fn create_partial(&self, name: &str) -> Result<Self, Problem> {
        let partial = self.subfolder(&format!(".{name}.partial"));
        let script = format!(
            "folder={folder}\n{ENTER_FOLDER_SCRIPT}\
             for left in .*-????????T??????Z.partial; do\n\
               if [ -d \"$left\" ] && [ -z \"$(find \"$left\" -mtime -2)\" ]; then rm -rf \"$left\"; fi\n\
             done\n\
             mkdir {partial}",
            folder = quote(&self.location.path),
            partial = quote(&partial.location.path),
        );
        self.run_script("write to", &script).await?;
        Ok(partial)
    }

    /// Writes the manifest into this partial folder, and renames the folder to `complete`.
    pub(crate) async fn commit_as(
        &self,
        complete: &Self,
        manifest: &Manifest,
    ) -> Result<(), Problem> {
        let text = serde_json::to_string_pretty(manifest).unwrap_or_default() + "\n";
        let mut file = self.create_file(MANIFEST_FILE).await?;
        file.write_chunk(text.as_bytes()).await;
        file.finish().await?;

        let from = quote(&self.location.path);
        let to = quote(&complete.location.path);
        let script = format!("[ ! -e {to} ] && mv {from} {to} && sync {to} {to}/..");
        self.run_script("rename", &script).await.map(drop)
    }

    /// Deletes the manifest first, so that an interruption leaves nothing that looks complete.
    pub(crate) async fn delete(&self) -> Result<(), Problem> {
        let manifest = quote(&self.path_of(MANIFEST_FILE));
        let script = format!("rm -f {manifest} && rm -rf {}", quote(&self.location.path));
        self.run_script("delete", &script).await.map(drop)
    }

    /// Creates or replaces a file in this folder, which only its owner can read.
    pub(crate) async fn create_file(&self, name: &str) -> Result<ScriptStream, Problem> {
        let file = quote(&self.path_of(name));
        let script = format!("cat >{file} && sync {file}");
        self.start_script("write to", &script).await
    }

    pub(crate) async fn open_file(&self, name: &str) -> Result<ScriptStream, Problem> {
        let script = format!("cat {}", quote(&self.path_of(name)));
        self.start_script("read", &script).await
    }

    fn path_of(&self, name: &str) -> String {
        format!("{}/{name}", self.location.path.trim_end_matches('/'))
    }

    /// `attempted_action`, such as `read`, says in errors what the script does with the folder.
    async fn start_script(
        &self,
        attempted_action: &str,
        script: &str,
    ) -> Result<ScriptStream, Problem> {
        debug!(folder = %self.location, action = attempted_action, "using a backup folder");
        let cause = format!("can't {attempted_action} {}", self.location);
        let failure = Problem::new(ErrorCode::BackupFolderFailed, cause);
        let name = self.location.host.as_ref();
        let host = name.and_then(|name| self.hosts.get(name));
        ScriptStream::start(host, &format!("umask 077\n{script}"), failure).await
    }

    /// Like [`Self::start_script`], but waits for the end and returns the output.
    async fn run_script(&self, attempted_action: &str, script: &str) -> Result<String, Problem> {
        let mut stream = self.start_script(attempted_action, script).await?;
        let mut output = Vec::new();
        while let Some(chunk) = stream.read_chunk().await? {
            output.extend(chunk);
        }
        stream.finish().await?;
        Ok(String::from_utf8_lossy(&output).into_owned())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_colon_before_the_first_slash_names_a_host() {
        let parse = |text: &str| text.parse::<BackupLocation>();
        assert!(parse("pi1:/srv/backups").is_ok_and(|location| location.host.is_some()));
        assert!(parse("/mnt/10:30").is_ok_and(|location| location.host.is_none()));
        assert!(parse("backups").is_ok_and(|location| location.path.starts_with('/')));
        for wrong in ["pi1:backups", "me@pi1:/srv", ""] {
            assert!(parse(wrong).is_err(), "{wrong}");
        }
    }
}
