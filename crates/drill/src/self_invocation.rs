//! Starts sdtd itself as a child process of a drill.

use std::ffi::OsString;
use std::fs::File;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use tokio::process::{Child, Command};
use tracing::debug;

use sdtd_model::error_code::ErrorCode;
use sdtd_model::event::Problem;
use sdtd_run::fleet::SudoKeyring;

/// The program, inventory and options with which drills start sdtd again.
#[derive(Debug, Clone)]
pub struct SelfInvocation {
    /// The path of this program.
    pub program: PathBuf,
    /// The path of the inventory.
    pub inventory: PathBuf,
    /// Options that every command gets, such as `--templates`.
    pub options: Vec<OsString>,
    /// The passwords for sudo. A child gets them in its environment, which other users can't read.
    pub sudo_keyring: SudoKeyring,
}

impl SelfInvocation {
    /// Starts sdtd as a child process, with its output in a file. Dropping the returned handle
    /// kills it.
    ///
    /// # Errors
    /// `LocalFileFailed` if the file can't be created; `LocalProgramFailed` if sdtd can't be
    /// started.
    pub fn spawn(&self, arguments: &[OsString], output_file: &Path) -> Result<Child, Problem> {
        let file_problem = |e: std::io::Error| {
            Problem::new(
                ErrorCode::LocalFileFailed,
                format!("{}: {e}", output_file.display()),
            )
        };
        let file = File::create(output_file).map_err(file_problem)?;
        let other = file.try_clone().map_err(file_problem)?;

        Command::new(&self.program)
            .args(&self.options)
            .args(arguments)
            .envs(self.sudo_keyring.child_environment())
            .stdin(Stdio::piped())
            .stdout(Stdio::from(file))
            .stderr(Stdio::from(other))
            // Ctrl-C must only reach the drill, which stops its child processes in order.
            .process_group(0)
            .kill_on_drop(true)
            .spawn()
            .map_err(|e| {
                Problem::new(
                    ErrorCode::LocalProgramFailed,
                    format!("{}: {e}", self.program.display()),
                )
            })
    }
}

/// Returns the last three lines of a child's output, on one line.
pub fn last_output(output_file: &Path) -> String {
    let text = std::fs::read_to_string(output_file)
        .inspect_err(|error| debug!(?output_file, %error, "could not read a child's output"))
        .unwrap_or_default();
    let lines: Vec<&str> = text.lines().rev().take(3).collect();
    lines.into_iter().rev().collect::<Vec<_>>().join(" / ")
}
