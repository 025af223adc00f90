//! Reads and saves a cluster's secrets: in a private file, or through commands of the user.
//!
//! 1. A file that others can access, or that git tracks, is refused.
//! 2. Saving never overwrites secrets that have changed since they were read.
//! 3. What was saved is read back, since a key that is lost can't be made again.
//! 4. No message here quotes what was read. That includes the errors of the YAML parser.

use std::io::{self, Write as _};
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};

use rustix::process::{Resource, Rlimit, setrlimit};
use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_model::security::SecretsSource;
use sdtd_model::text_input::{LookAlike, decode_bytes, read_small_text};

use crate::git_protection::{exclude_file, is_tracked};
use crate::secrets::ClusterSecrets;

const FILE_HEADER: &str = "# The secrets of a cluster. Back this file up, and keep it out of git. \
                    sdtd rewrites it, without your comments.\n";
const MIN_PASSWORD_LENGTH: usize = 8;

/// Keeps this process and its children from writing core files, which would contain secrets.
pub fn forbid_core_files() {
    // Lowering a limit can't fail.
    let _ = setrlimit(
        Resource::Core,
        Rlimit {
            current: Some(0),
            maximum: Some(0),
        },
    );
}

/// The source of a cluster's secrets, with the content that was last read or saved there.
#[derive(Clone)]
pub struct SecretStore {
    source: SecretsSource,
    stored: ClusterSecrets,
}

impl SecretStore {
    /// Reads the secrets from a file or a command. A file that does not exist has none.
    ///
    /// # Errors
    /// `SecretsUnusable` if others can access the file, git tracks it, the command fails, or the
    /// secrets are not valid.
    pub fn open(source: SecretsSource) -> Result<Self, Problem> {
        Ok(Self {
            stored: read_secrets(&source)?,
            source,
        })
    }

    /// Creates a store that has no secrets, without reading its source.
    #[must_use]
    pub fn unread(source: SecretsSource) -> Self {
        Self {
            source,
            stored: ClusterSecrets::default(),
        }
    }

    /// Returns the secrets as they were last read or saved, without reading them again.
    #[must_use]
    pub fn secrets(&self) -> &ClusterSecrets {
        &self.stored
    }

    /// Returns where the secrets are stored.
    #[must_use]
    pub fn source(&self) -> &SecretsSource {
        &self.source
    }

    /// Saves the secrets, unless they are stored already.
    ///
    /// # Errors
    /// `SecretsUnusable` if the stored ones have changed since they were read, or the new ones
    /// can't be saved and read back.
    pub fn save(&mut self, secrets: &ClusterSecrets) -> Result<(), Problem> {
        let source = &self.source;
        if *secrets == self.stored {
            return Ok(());
        }

        if read_secrets(source)? != self.stored {
            return Err(secrets_problem(
                source,
                "they have changed since they were read",
                "run the same command again",
            ));
        }

        debug!(%source, "saving the secrets");
        let help = "check `secrets:` in the inventory, and that its folder is writable";
        write_secrets(source, secrets).map_err(|error| {
            secrets_problem(source, format!("they can't be saved: {error}"), help)
        })?;

        if read_secrets(source)? != *secrets {
            return Err(secrets_problem(
                source,
                "`command` does not print what `save` got",
                help,
            ));
        }

        self.stored = secrets.clone();
        Ok(())
    }
}

fn read_secrets(source: &SecretsSource) -> Result<ClusterSecrets, Problem> {
    debug!(%source, "reading the secrets");
    let text = match source {
        SecretsSource::File(path) if matches!(path.try_exists(), Ok(false)) => Ok(String::new()),
        SecretsSource::File(path) => {
            check_file_is_private(source, path)?;
            read_small_text(path)
        }
        SecretsSource::Command { read, folder, .. } => run_shell_command(read, folder, ""),
    };
    let text = text.map_err(|error| {
        let help = match error.kind() {
            io::ErrorKind::InvalidData => "an editor can do that with \"Save as\"",
            _ => "check `secrets:` in the inventory",
        };
        secrets_problem(source, error, help)
    })?;

    let secrets: Option<ClusterSecrets> = serde_yaml::from_str(&text).map_err(|error| {
        let line = error.location().map_or(1, |location| location.line());
        let (cause, help) = explain_invalid_line(&text, line.try_into().unwrap_or(usize::MAX));
        secrets_problem(source, cause, &help)
    })?;
    let secrets = secrets.unwrap_or_default();

    for (login, password) in &secrets.passwords {
        if !is_usable_password(password) {
            let help = "use at least 8 ASCII characters without blanks and backslashes, or \
                        remove it: sdtd then generates one";
            return Err(secrets_problem(
                source,
                format!("the password of `{login}` can't be used"),
                help,
            ));
        }
    }
    Ok(secrets)
}

/// Returns the cause and the help for a line that the parser refuses, without quoting it.
fn explain_invalid_line(text: &str, number: usize) -> (String, String) {
    let line = text
        .lines()
        .nth(number.saturating_sub(1))
        .unwrap_or_default();
    // The parser blames the key above a line that is indented with no-break spaces.
    let next = text
        .lines()
        .nth(number)
        .and_then(|next| next.chars().next());
    if let Some(odd) = next.and_then(LookAlike::of) {
        return (format!("line {} has {odd}", number + 1), odd.advice());
    }

    let name = line.split_once('=').map(|(name, _)| name);
    let (reason, help) = if let Some(odd) = LookAlike::find_in(line) {
        (format!("has {odd}"), odd.advice())
    } else if line.trim_start_matches(' ').starts_with('\t') {
        let help = "YAML is indented with spaces: replace the tab";
        ("is indented with a tab".to_owned(), help.to_owned())
    } else if name.is_some_and(|name| !name.contains(':')) {
        let help = "write a line `variables:`, and below it `  NAME: \"value\"`";
        ("has the form `NAME=value`".to_owned(), help.to_owned())
    } else {
        let help = "write YAML with quoted texts by name under `passwords:` and `variables:`";
        ("is not valid".to_owned(), help.to_owned())
    };
    (format!("line {number} {reason}"), help)
}

/// Clients don't agree on how SCRAM encodes other characters (SASLprep, RFC 4013), and kcat drops
/// backslashes.
fn is_usable_password(password: &str) -> bool {
    password.len() >= MIN_PASSWORD_LENGTH
        && password
            .bytes()
            .all(|byte| byte.is_ascii_graphic() && byte != b'\\')
}

fn check_file_is_private(source: &SecretsSource, path: &Path) -> Result<(), Problem> {
    if path
        .metadata()
        .is_ok_and(|file| file.permissions().mode() & 0o077 != 0)
    {
        return Err(secrets_problem(
            source,
            "other users can read or change the file",
            &format!("run `chmod 600 {}`", path.display()),
        ));
    }

    let (folder, name) = split_path(path);
    if is_tracked(folder, name) {
        let help = format!(
            "run `git rm --cached {name}`, and add it to .gitignore; if it was pushed, change the \
             passwords and run `sdtd security replace-ca`"
        );
        return Err(secrets_problem(source, "git tracks the file", &help));
    }
    Ok(())
}

fn write_secrets(source: &SecretsSource, secrets: &ClusterSecrets) -> io::Result<()> {
    let text =
        FILE_HEADER.to_owned() + &serde_yaml::to_string(secrets).map_err(io::Error::other)?;
    match source {
        SecretsSource::File(path) => {
            // Write to a symlink's target, so that the rename does not replace the symlink.
            let path = path.canonicalize().unwrap_or_else(|_| path.clone());
            let (folder, name) = split_path(&path);
            exclude_file(folder, name)?;

            // Replace the file atomically. The temporary file is created with mode 0600.
            let mut file = tempfile::NamedTempFile::new_in(folder)?;
            file.write_all(text.as_bytes())?;
            file.as_file().sync_all()?;
            file.persist(&path)?;
            std::fs::File::open(folder)?.sync_all()
        }
        SecretsSource::Command {
            save: Some(save),
            folder,
            ..
        } => run_shell_command(save, folder, &text).map(drop),
        SecretsSource::Command { save: None, .. } => Err(io::Error::other(
            "sdtd must add or remove a key or password, and there is no `save` command",
        )),
    }
}

/// Returns the command's output. Its errors go to the terminal.
fn run_shell_command(command: &str, folder: &Path, input: &str) -> io::Result<String> {
    let mut child = Command::new("sh")
        .args(["-c", command])
        .current_dir(folder)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .spawn()?;

    let written = child
        .stdin
        .take()
        .map(|mut stdin| stdin.write_all(input.as_bytes()));

    let output = child.wait_with_output()?;
    if !output.status.success() {
        return Err(io::Error::other(format!(
            "the command failed with {}",
            output.status
        )));
    }
    // A command that fails early also breaks the pipe, and its status says more than that.
    written.transpose()?;
    String::from_utf8(decode_bytes(&output.stdout))
        .map_err(|_| io::Error::other("the command prints no text"))
}

fn split_path(path: &Path) -> (&Path, &str) {
    (
        path.parent().unwrap_or(path),
        path.file_name()
            .and_then(|name| name.to_str())
            .unwrap_or_default(),
    )
}

fn secrets_problem(source: &SecretsSource, cause: impl std::fmt::Display, help: &str) -> Problem {
    Problem::new(
        ErrorCode::SecretsUnusable,
        format!("the secrets in {source}: {cause}"),
    )
    .with_help(help)
}
