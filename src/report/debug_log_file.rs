//! The file of a run's debug log, `<state>/runs/<run>.debug.log`, and its limits.
//!
//! A file that gets too large loses its older half, since a failure is at the end. The logs of runs
//! are the cluster's history and stay; of the larger debug logs, only the latest do.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::os::unix::fs::OpenOptionsExt;
use std::path::{Path, PathBuf};

use tempfile::NamedTempFile;

/// The maximum size of one debug log.
const MAX_FILE_BYTES: u64 = 2 << 20;
/// How many debug logs of a cluster are kept.
const MAX_KEPT_FILES: usize = 20;
const FILE_EXTENSION: &str = "debug.log";
/// The first line of a file that has lost its beginning.
const CUT_NOTE: &str = "(earlier entries were dropped to limit the size of this file)";

/// Returns the path of the debug log that belongs to a run's log. It may not exist.
#[must_use]
pub fn debug_log_path(run_log: &Path) -> PathBuf {
    run_log.with_extension(FILE_EXTENSION)
}

/// An open debug log, which only its owner can read.
pub(super) struct DebugLogFile {
    path: PathBuf,
    file: File,
    size: u64,
}

impl DebugLogFile {
    pub(super) fn open(path: &Path) -> io::Result<Self> {
        fs::create_dir_all(folder_of(path))?;
        let file = OpenOptions::new()
            .create(true)
            .append(true)
            .mode(0o600)
            .open(path)?;
        Ok(Self {
            path: path.to_owned(),
            size: file.metadata()?.len(),
            file,
        })
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }

    /// Appends an entry without a buffer, so that it outlives a process that is killed.
    pub(super) fn append(&mut self, entry: &str) -> io::Result<()> {
        let length = entry.len() as u64;
        if self.size + length > MAX_FILE_BYTES {
            self.drop_older_half()?;
        }
        self.size += length;
        self.file.write_all(entry.as_bytes())
    }

    fn drop_older_half(&mut self) -> io::Result<()> {
        let bytes = fs::read(&self.path)?;
        let newer_half = &bytes[bytes.len() / 2..];
        let line_end = newer_half.iter().position(|byte| *byte == b'\n');

        // Replace the log atomically through a temporary file, which has mode 0600 too.
        let mut temp_file = NamedTempFile::new_in(folder_of(&self.path))?;
        temp_file.write_all(CUT_NOTE.as_bytes())?;
        temp_file.write_all(&newer_half[line_end.unwrap_or_default()..])?;

        self.file = temp_file.persist(&self.path)?;
        self.size = self.file.metadata()?.len();
        Ok(())
    }
}

/// Removes the debug logs beside `newest`, except for those that were written last.
pub(super) fn remove_old_debug_logs(newest: &Path) -> io::Result<()> {
    let mut others = Vec::new();
    for entry in fs::read_dir(folder_of(newest))? {
        let path = entry?.path();
        if path != newest && path.to_string_lossy().ends_with(FILE_EXTENSION) {
            // Sort by mtime, not by name: a run that began long ago may still be active.
            others.push((path.metadata()?.modified()?, path));
        }
    }

    others.sort();
    for (_, path) in others.iter().rev().skip(MAX_KEPT_FILES - 1) {
        fs::remove_file(path)?;
    }
    Ok(())
}

fn folder_of(path: &Path) -> &Path {
    path.parent().unwrap_or(path)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt as _;

    use super::*;

    #[test]
    fn full_log_keeps_its_tail_and_mode_0600() {
        let folder = tempfile::tempdir().unwrap();
        let path = folder.path().join("runs/1.debug.log");
        let mut file = DebugLogFile::open(&path).unwrap();

        let last = 3 * MAX_FILE_BYTES / 1000;
        for number in 0..=last {
            file.append(&format!("{number:0999}\n")).unwrap();
            assert!(path.metadata().unwrap().len() <= MAX_FILE_BYTES);
        }

        let text = fs::read_to_string(&path).unwrap();
        let entries = text.strip_prefix(CUT_NOTE).unwrap().lines().skip(1);
        let numbers: Vec<u64> = entries.map(|line| line.parse().unwrap()).collect();
        assert!(numbers.iter().copied().eq(numbers[0]..=last));
        assert!(numbers.len() > 1000);
        assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);
    }

    #[test]
    fn old_debug_logs_are_removed_and_the_logs_of_runs_stay() {
        let folder = tempfile::tempdir().unwrap();
        let run_logs: Vec<PathBuf> = (0..MAX_KEPT_FILES + 2)
            .map(|run| folder.path().join(format!("{run:02}.jsonl")))
            .collect();

        for run_log in &run_logs {
            fs::write(run_log, "").unwrap();
            DebugLogFile::open(&debug_log_path(run_log)).unwrap();
            remove_old_debug_logs(&debug_log_path(run_log)).unwrap();
        }

        for (run, run_log) in run_logs.iter().enumerate() {
            assert!(run_log.exists());
            assert_eq!(debug_log_path(run_log).exists(), run >= 2, "{run}");
        }
    }
}
