//! The user's command that runs after each complete backup, such as a copy by restic or rclone.
//!
//! 1. The command is due until it has succeeded for the folder's newest complete backup. Only that
//!    success is recorded, so neither a failure nor a kill of `sdtd watch` loses a run.
//! 2. A failure is kept in the same file, from which the checks raise the alert.
//! 3. The command has a process group of its own, which ends with a timeout or with `sdtd watch`.

use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use anyhow::{Context, bail};
use rustix::process::{Pid, Signal, kill_process_group};
use tokio::io::AsyncReadExt as _;
use tokio::process::ChildStdout;
use tracing::debug;

use sdtd_model::digest::sha256_hex;
use sdtd_model::units::format_rough_duration;

use super::memory::{CommandMemory, ScheduleFailure};

/// How long a command may take to end after SIGTERM; restic releases its locks meanwhile.
const TERMINATION_TIMEOUT: Duration = Duration::from_secs(5);
/// How long output is awaited after the command has ended, since a child may keep the pipe open.
const DRAIN_TIMEOUT: Duration = Duration::from_millis(200);
/// How much of the output's end is kept. It is far more than an alert shows, so that no secret is
/// cut before it is masked.
const MAX_OUTPUT_BYTES: usize = 16 << 10;
/// How much of the output's end an alert shows.
const MAX_SHOWN_CHARACTERS: usize = 400;

/// The command for one backup on this machine.
pub(super) struct BackupCommand<'a> {
    pub script: &'a str,
    /// The folder of backups.
    pub folder: &'a Path,
    /// The name of the backup in that folder.
    pub backup: &'a str,
    pub timeout: Duration,
    /// Removes secrets and control characters from a text.
    pub sanitize: fn(&str) -> String,
}

impl BackupCommand<'_> {
    /// Runs the command unless it has succeeded for this backup, and saves or clears the alert.
    /// Returns whether it has run and succeeded.
    ///
    /// # Errors
    /// When the result can't be saved. A failed command is no error here.
    pub(super) async fn run_if_due(&self, state_folder: &Path) -> anyhow::Result<bool> {
        let backup = self.folder.join(self.backup);
        let digest = sha256_hex(&format!("{}\0{}", self.script, backup.display()));
        if CommandMemory::read(state_folder).done == digest {
            return Ok(false);
        }

        let mut output = Vec::new();
        let memory = match self.run(&backup, &mut output).await {
            Ok(()) => CommandMemory {
                done: digest,
                alert: None,
            },
            Err(error) => CommandMemory {
                done: String::new(),
                alert: Some(ScheduleFailure::new(describe_failure(
                    &error,
                    &output,
                    self.sanitize,
                ))),
            },
        };
        memory.write(state_folder)?;
        Ok(memory.alert.is_none())
    }

    async fn run(&self, backup: &Path, output: &mut Vec<u8>) -> anyhow::Result<()> {
        // One pipe keeps the order of both streams. The inner shell also reports its syntax errors there.
        let mut child = tokio::process::Command::new("sh")
            .args(["-c", r#"exec sh -c "$0" 2>&1"#, self.script])
            .env("SDTD_BACKUP", backup)
            .env("SDTD_BACKUP_FOLDER", self.folder)
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .process_group(0)
            .spawn()
            .context("sh can't be started")?;
        let mut group = ProcessGroup(child.id().and_then(|id| Pid::from_raw(id.cast_signed())));
        let stdout = child.stdout.take().context("the command has no output")?;

        let mut reading = std::pin::pin!(keep_end_of_output(stdout, output));
        let mut is_read = false;
        let waiting = async {
            loop {
                tokio::select! {
                    status = child.wait() => break status,
                    () = &mut reading, if !is_read => is_read = true,
                }
            }
        };
        let Ok(status) = tokio::time::timeout(self.timeout, waiting).await else {
            group.send_signal(Signal::TERM);
            let _ = tokio::time::timeout(TERMINATION_TIMEOUT, child.wait()).await;
            group.send_signal(Signal::KILL);
            let timeout = format_rough_duration(self.timeout.as_secs());
            bail!("it did not end within {timeout}");
        };
        group.0 = None;

        if !is_read {
            let _ = tokio::time::timeout(DRAIN_TIMEOUT, reading).await;
        }
        match status? {
            status if status.success() => Ok(()),
            status => bail!("{status}"),
        }
    }
}

/// The processes of a running command, which get SIGTERM when this is dropped.
struct ProcessGroup(Option<Pid>);

impl ProcessGroup {
    fn send_signal(&self, signal: Signal) {
        if let Some(Err(error)) = self.0.map(|leader| kill_process_group(leader, signal)) {
            debug!(%error, ?signal, "could not signal the command after a backup");
        }
    }
}

impl Drop for ProcessGroup {
    fn drop(&mut self) {
        self.send_signal(Signal::TERM);
    }
}

async fn keep_end_of_output(mut stdout: ChildStdout, end: &mut Vec<u8>) {
    let mut chunk = vec![0; MAX_OUTPUT_BYTES];
    while let Ok(length @ 1..) = stdout.read(&mut chunk).await {
        end.extend(&chunk[..length]);
        end.drain(..end.len().saturating_sub(MAX_OUTPUT_BYTES));
    }
}

/// Returns why a command has failed, and the end of its output as one line without secrets.
fn describe_failure(error: &anyhow::Error, output: &[u8], sanitize: fn(&str) -> String) -> String {
    let output = sanitize(&String::from_utf8_lossy(output));
    let line = Vec::from_iter(output.split_whitespace()).join(" ");
    match line.char_indices().nth_back(MAX_SHOWN_CHARACTERS) {
        Some((start, _)) => format!("{error:#}: …{}", &line[start..]),
        None if line.is_empty() => format!("{error:#}"),
        None => format!("{error:#}: {line}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Runs a script in a new folder, and returns the folder and the cause of the alert.
    async fn run_script(script: &str, timeout_s: u64) -> (tempfile::TempDir, Option<String>) {
        let folder = tempfile::tempdir().unwrap();
        let command = BackupCommand {
            script,
            folder: folder.path(),
            backup: "b",
            timeout: Duration::from_secs(timeout_s),
            sanitize: sdtd_model::secret::mask_all,
        };
        command.run_if_due(folder.path()).await.unwrap();
        let cause = super::super::read_command_failure(folder.path()).map(|alert| alert.cause);
        (folder, cause)
    }

    #[tokio::test]
    async fn an_alert_has_the_end_of_a_long_output_without_passwords() {
        let script = "seq 100000; echo no way to https://me:hunter2@far >&2; exit 3";
        let cause = run_script(script, 600).await.1.unwrap();
        assert!(
            cause.starts_with("exit status: 3: …")
                && cause.ends_with("100000 no way to https://••••@far")
                && cause.chars().count() < 500,
            "{cause}"
        );
    }

    #[tokio::test]
    async fn a_hanging_command_is_ended_with_its_children() {
        let script = r#"sleep 600 & echo $! >"$SDTD_BACKUP"; echo waiting; wait"#;
        let (folder, cause) = run_script(script, 3).await;
        assert_eq!(cause.unwrap(), "it did not end within 3 s: waiting");

        let pid = std::fs::read_to_string(folder.path().join("b")).unwrap();
        let command_line = format!("/proc/{}/cmdline", pid.trim());
        let has_ended = async {
            while std::fs::read(&command_line).is_ok_and(|line| !line.is_empty()) {
                tokio::time::sleep(Duration::from_millis(50)).await;
            }
        };
        let limit = Duration::from_secs(60);
        tokio::time::timeout(limit, has_ended).await.unwrap();
    }

    #[tokio::test]
    async fn a_child_that_keeps_the_output_open_is_not_awaited() {
        let script = "while echo; do sleep 1; done &";
        assert_eq!(run_script(script, 60).await.1, None);
    }
}
