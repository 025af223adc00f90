//! Builds Java runtimes with the requested modules from the operator's JDK, using `jlink`.

use std::path::Path;
use std::process::Stdio;

use tokio::process::Command;
use tracing::debug;

use super::jdk::InstalledJdk;
use super::{PackageError, archive_writer};

/// Builds a Java runtime with these modules, and packs it as `work/package`, a tar.gz.
pub(crate) async fn link_runtime(
    jdk: &InstalledJdk,
    modules: &[String],
    work: &Path,
) -> Result<(), PackageError> {
    let image = work.join("image");
    let tool = jdk.home.join("bin/jlink");
    debug!(?tool, ?modules, "running jlink");
    let run = Command::new(&tool)
        // No `--compress`: gzip over the whole archive makes a smaller upload, and classes load
        // faster. Native libraries are already stripped, so objcopy is not needed.
        .args([
            "--strip-java-debug-attributes",
            "--no-header-files",
            "--no-man-pages",
        ])
        .arg("--add-modules")
        .arg(modules.join(","))
        .arg("--output")
        .arg(&image)
        .stdin(Stdio::null())
        .kill_on_drop(true)
        .output();
    let ended = run.await.map_err(PackageError::io(&tool))?;

    if !ended.status.success() {
        let said = [ended.stderr, ended.stdout].concat();
        let said = String::from_utf8_lossy(&said);
        debug!(status = %ended.status, ?said, "jlink failed");
        let line = said
            .lines()
            .find(|line| !line.trim().is_empty())
            .unwrap_or("no reason given");
        return Err(PackageError::Tool {
            why: format!("jlink: {}", line.trim()),
        });
    }

    let out = work.join("package");
    super::cache_files::run_blocking(move || {
        let tree = archive_writer::files_below(&image).map_err(PackageError::io(&image))?;
        archive_writer::write_file(&out, |file| archive_writer::write_tar_gz(&tree, file))
    })
    .await
}
