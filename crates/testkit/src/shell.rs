//! Runs shell scripts in every shell that a host may have.
//!
//! Each script runs in its own directory. Programs that a test writes there shadow those of this
//! machine, so a test can stub `systemctl` or `apt-get`, and [`ShellTest::hide_tools`] removes
//! programs that a host may lack.

#![allow(
    clippy::unwrap_used,
    clippy::panic,
    reason = "a test fails where it can't be prepared"
)]

use std::ffi::OsString;
use std::fs;
use std::io::Write as _;
use std::os::unix::fs::{PermissionsExt as _, symlink};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

/// Returns the commands `dash`, `busybox sh` and `bash --posix`, plus `sh` unless that is dash.
///
/// # Panics
/// If one of these shells is not installed.
#[must_use]
pub fn installed_shells() -> Vec<Vec<&'static str>> {
    crate::require_programs(&["dash", "busybox", "bash"]);
    let sh = fs::canonicalize("/bin/sh").unwrap();
    let is_dash = sh.ends_with("dash");
    let mut shells = vec![vec!["dash"], vec!["busybox", "sh"], vec!["bash", "--posix"]];
    if !is_dash {
        shells.push(vec!["sh"]);
    }
    shells
}

/// Returns a command that starts one of [`installed_shells`]. The caller adds the script.
#[must_use]
pub fn shell_command(shell: &[&str]) -> Command {
    // A shell can't trap a signal that it inherits as ignored, as under `nohup cargo test`.
    let mut command = Command::new("/usr/bin/env");
    command.arg("--default-signal").args(shell);
    command
}

/// A temporary folder in which a test runs scripts with one shell.
pub struct ShellTest {
    folder: tempfile::TempDir,
    shell: Vec<&'static str>,
    /// A directory of symlinks to the programs that scripts may use; `None` allows all programs.
    tools: Option<tempfile::TempDir>,
}

/// How a script ended, and what it printed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ScriptOutput {
    /// The exit code; `None` if a signal killed the script.
    pub code: Option<i32>,
    /// The script's standard output.
    pub stdout: String,
    /// The script's standard error.
    pub stderr: String,
}

impl ScriptOutput {
    /// Waits for a started script, and returns its exit code and output. Panics if waiting fails.
    #[must_use]
    pub fn of(child: Child) -> Self {
        let output = child.wait_with_output().unwrap();
        Self {
            code: output.status.code(),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
        }
    }

    /// Whether the script ended with 0.
    #[must_use]
    pub fn is_success(&self) -> bool {
        self.code == Some(0)
    }
}

impl ShellTest {
    /// Creates a new folder for scripts in one of [`installed_shells`].
    #[must_use]
    pub fn new(shell: &[&'static str]) -> Self {
        Self {
            folder: tempfile::tempdir().unwrap(),
            shell: shell.to_vec(),
            tools: None,
        }
    }

    /// Returns a new test for each installed shell, each with its own folder.
    pub fn in_each_shell() -> impl Iterator<Item = Self> {
        installed_shells()
            .into_iter()
            .map(|shell| Self::new(&shell))
    }

    /// Returns the shell's name, for messages.
    #[must_use]
    pub fn shell_name(&self) -> String {
        self.shell.join(" ")
    }

    /// Returns the folder that scripts run in.
    #[must_use]
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// Returns a path below the folder.
    #[must_use]
    pub fn path(&self, name: &str) -> PathBuf {
        self.folder.path().join(name)
    }

    /// Returns a path below the folder as text.
    #[must_use]
    pub fn path_text(&self, name: &str) -> String {
        self.path(name).display().to_string()
    }

    /// Writes a file below the folder, creates the folders above it, and returns its path.
    pub fn write(&self, name: &str, text: &str) -> PathBuf {
        let path = self.path(name);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(&path, text).unwrap();
        path
    }

    /// Writes an executable `sh` script and returns its path. At the top level, the script shadows
    /// a program of the same name.
    pub fn write_program(&self, name: &str, text: &str) -> PathBuf {
        let path = self.write(name, &format!("#!/bin/sh\n{text}\n"));
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).unwrap();
        path
    }

    /// Reads a file below the folder; returns an empty text if there is none.
    #[must_use]
    pub fn read(&self, name: &str) -> String {
        let bytes = fs::read(self.path(name)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    /// Lists all files and folders below a folder as relative paths, sorted.
    #[must_use]
    pub fn list(&self, name: &str) -> Vec<String> {
        let root = self.path(name);
        let mut found = Vec::new();
        let mut folders = vec![root.clone()];
        while let Some(folder) = folders.pop() {
            for entry in fs::read_dir(folder).into_iter().flatten() {
                let path = entry.unwrap().path();
                let below = path.strip_prefix(&root).unwrap();
                found.push(below.display().to_string());
                if path.is_dir() && !path.is_symlink() {
                    folders.push(path);
                }
            }
        }
        found.sort();
        found
    }

    /// Removes these programs from the `PATH` of scripts. Programs hidden by an earlier call become
    /// visible again.
    pub fn hide_tools(&mut self, names: &[&str]) {
        let tools = tempfile::tempdir().unwrap();
        let path = std::env::var_os("PATH").unwrap();
        let entries = std::env::split_paths(&path).flat_map(|folder| fs::read_dir(folder).ok());
        for entry in entries.flatten().flatten() {
            let name = entry.file_name();
            if !names.iter().any(|hidden| name == *hidden) {
                // Ignore a duplicate name: as in `PATH`, the first match wins.
                let _ = symlink(entry.path(), tools.path().join(name));
            }
        }
        self.tools = Some(tools);
    }

    /// Returns the `PATH` of scripts: the test's folder, then this machine's programs that are not
    /// hidden.
    fn search_path(&self) -> OsString {
        let mut path = self.folder.path().as_os_str().to_owned();
        path.push(":");
        match &self.tools {
            Some(tools) => path.push(tools.path()),
            None => path.push(std::env::var_os("PATH").unwrap()),
        }
        path
    }

    /// Returns a command that runs a script in the folder, with its output piped.
    #[must_use]
    pub fn command(&self, script: &str) -> Command {
        let mut command = shell_command(&self.shell);
        command
            .args(["-c", script])
            .current_dir(self.folder.path())
            .env("PATH", self.search_path())
            .stdin(Stdio::null())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped());
        command
    }

    /// Starts a script in the test's folder and shell, with its output piped, without waiting.
    #[must_use]
    pub fn start(&self, script: &str) -> Child {
        self.command(script).spawn().unwrap()
    }

    /// Runs a script in the test's folder and shell, and returns its exit code and output.
    #[must_use]
    pub fn run(&self, script: &str) -> ScriptOutput {
        ScriptOutput::of(self.start(script))
    }

    /// Runs a script with `input` on its standard input, and returns its exit code and output.
    #[must_use]
    pub fn run_with_input(&self, script: &str, input: &str) -> ScriptOutput {
        let mut child = self.command(script).stdin(Stdio::piped()).spawn().unwrap();
        // Ignore a broken pipe: the script may exit before it has read all input.
        let _ = child.stdin.take().unwrap().write_all(input.as_bytes());
        ScriptOutput::of(child)
    }

    /// Runs several scripts at the same time and returns how each ended.
    #[must_use]
    pub fn run_at_once(&self, scripts: &[String]) -> Vec<ScriptOutput> {
        let started: Vec<Child> = scripts.iter().map(|script| self.start(script)).collect();
        started.into_iter().map(ScriptOutput::of).collect()
    }
}
