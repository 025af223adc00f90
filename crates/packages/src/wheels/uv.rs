//! Runs `uv`, and reads what it has resolved, which is a `pylock.toml` (PEP 751).
//!
//! pip installs one locked version of it into the cache, so that nobody has to have it, and its
//! output is always the same.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use serde::Deserialize;
use tokio::io::AsyncWriteExt as _;
use tokio::process::Command;
use tracing::debug;

use sdtd_model::digest::sha256_hex;

use crate::PackageError;
use crate::pip::run_pip;

const UV_LOCK: &str = include_str!("uv.txt");

/// A package in one version, as uv has chosen it.
#[derive(Debug, Deserialize)]
pub(super) struct ResolvedPackage {
    pub name: String,
    /// Missing for a folder.
    pub version: Option<String>,
    /// Where it is needed; everywhere without one.
    pub marker: Option<String>,
    #[serde(default)]
    pub wheels: Vec<PackageFile>,
    /// The file that a requirement names by its path or URL.
    pub archive: Option<PackageFile>,
    pub directory: Option<PackageFile>,
    pub vcs: Option<Repository>,
}

#[derive(Debug, Deserialize)]
pub(super) struct PackageFile {
    pub url: Option<String>,
    pub path: Option<String>,
    #[serde(default)]
    pub hashes: BTreeMap<String, String>,
}

impl PackageFile {
    pub(super) fn location(&self) -> &str {
        let location = self.url.as_ref().or(self.path.as_ref());
        location.map_or("", String::as_str)
    }

    pub(super) fn file_name(&self) -> &str {
        self.location().rsplit('/').next().unwrap_or_default()
    }
}

#[derive(Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(super) struct Repository {
    pub url: String,
    pub commit_id: String,
    pub subdirectory: Option<String>,
}

#[derive(Deserialize)]
struct Resolution {
    #[serde(default)]
    packages: Vec<ResolvedPackage>,
}

/// uv, run in an app's folder.
pub(super) struct Uv {
    program: PathBuf,
    folder: PathBuf,
    /// The index that pip is set up for. uv does not read pip's settings.
    index: Option<String>,
}

impl Uv {
    /// Installs uv below `tools`, unless it is there.
    pub(super) async fn install(tools: &Path, folder: &Path) -> Result<Self, PackageError> {
        let home = tools.join(format!("uv-{}", &sha256_hex(UV_LOCK)[..12]));
        if !home.exists() {
            fs::create_dir_all(tools).map_err(PackageError::io(tools))?;
            let work = tempfile::tempdir_in(tools).map_err(PackageError::io(tools))?;
            fs::write(work.path().join("uv.txt"), UV_LOCK).map_err(PackageError::io(tools))?;
            let arguments = [
                "install",
                "--only-binary=:all:",
                "--require-hashes",
                "--requirement=uv.txt",
                "--target=installed",
            ];
            run_pip(&arguments.map(str::to_owned), work.path()).await?;

            // Another run may have been faster.
            let renamed = fs::rename(work.path().join("installed"), &home);
            if !home.exists() {
                renamed.map_err(PackageError::io(&home))?;
            }
        }

        Ok(Self {
            program: home.join("bin/uv"),
            folder: folder.to_owned(),
            index: index_of_pip().await,
        })
    }

    /// Runs a command that resolves, with `input` as its standard input. The error is uv's reason.
    pub(super) async fn resolve(
        &self,
        arguments: &[String],
        input: &str,
    ) -> Result<Vec<ResolvedPackage>, String> {
        debug!(?arguments, "running uv");
        let mut command = Command::new(&self.program);
        command
            .args(arguments)
            .args(["--format=pylock.toml", "--no-python-downloads"])
            .args(["--system-certs", "--no-progress", "--color=never"])
            .current_dir(&self.folder)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .kill_on_drop(true);
        if let Some(index) = &self.index {
            command.env("UV_DEFAULT_INDEX", index);
        }

        let mut child = command
            .spawn()
            .map_err(|error| format!("uv can't be run: {error}"))?;
        if let Some(mut stdin) = child.stdin.take()
            && let Err(error) = stdin.write_all(input.as_bytes()).await
        {
            debug!(%error, "uv did not read its input");
        }
        let output = child.wait_with_output().await;
        let output = output.map_err(|error| format!("uv: {error}"))?;
        if !output.status.success() {
            let errors = String::from_utf8_lossy(&output.stderr);
            debug!(status = %output.status, ?errors, "uv failed");
            return Err(summarize_errors(&errors));
        }

        let resolution: Resolution = toml::from_slice(&output.stdout)
            .map_err(|error| format!("uv's answer can't be read: {error}"))?;
        Ok(resolution.packages)
    }
}

/// Returns the index in pip's variables or settings; `None` if there is none, or uv has its own.
async fn index_of_pip() -> Option<String> {
    let own = ["UV_DEFAULT_INDEX", "UV_INDEX_URL"];
    if own.iter().any(|name| std::env::var_os(name).is_some()) {
        return None;
    }
    if let Ok(index) = std::env::var("PIP_INDEX_URL") {
        return Some(index);
    }

    let mut pip = Command::new("pip3");
    let settings = pip.args(["config", "list"]).output().await.ok()?;
    let settings = String::from_utf8_lossy(&settings.stdout);
    let mut lines = settings.lines();
    let (_, index) = lines.find_map(|line| line.split_once(".index-url="))?;
    Some(index.trim_matches('\'').to_owned())
}

/// Returns the first paragraph of uv's error as one line. What follows are hints about uv's own
/// options, or the output of a build.
fn summarize_errors(errors: &str) -> String {
    let lines = errors.lines().skip_while(|line| !line.starts_with("error"));
    let lines = lines.map(str::trim).take_while(|line| !line.is_empty());
    let paragraph = Vec::from_iter(lines).join(" ");
    match paragraph.split_once(" cause: ") {
        Some((error, cause)) if error.contains("No solution found") => cause.to_owned(),
        _ if paragraph.is_empty() => errors.trim().to_owned(),
        _ => paragraph.replace("error: ", "").replace(" cause: ", ": "),
    }
}
