//! Golden files: what a test produces is compared with a file in the repository.
//!
//! `UPDATE_GOLDEN=1 ./test NAME` writes the files instead. Review the difference before committing.

use std::path::{Path, PathBuf};

use similar::TextDiff;

use super::harness::is_switched_on;

/// Returns a unified diff from a golden file to `actual`; `None` if they agree or it was updated.
pub fn diff_with_golden(path: &Path, actual: &str) -> Option<String> {
    if is_switched_on("UPDATE_GOLDEN") {
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, actual).unwrap_or_else(|e| panic!("{}: {e}", path.display()));
        return None;
    }
    let golden = std::fs::read_to_string(path).unwrap_or_default();
    (golden != actual).then(|| {
        let diff = TextDiff::from_lines(golden.as_str(), actual);
        let mut unified = diff.unified_diff();
        format!("{}", unified.header(&path.display().to_string(), "actual"))
    })
}

/// Fails if there are any diffs, and shows them all.
#[track_caller]
pub fn assert_no_diffs(diffs: &[String]) {
    assert!(
        diffs.is_empty(),
        "{}\nIf that is right, run this test again with UPDATE_GOLDEN=1",
        diffs.join("\n")
    );
}

/// Fails unless a golden file has this content.
#[track_caller]
pub fn assert_matches_golden(path: &Path, actual: &str) {
    assert_no_diffs(diff_with_golden(path, actual).as_slice());
}

/// Returns the absolute form of a path in the repository.
pub fn project_path(path: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(path)
}

/// Returns the sorted files of a folder that have an extension; fails if there are none.
#[track_caller]
pub fn list_files(folder: &Path, extension: &str) -> Vec<PathBuf> {
    let entries = std::fs::read_dir(folder).unwrap_or_else(|e| panic!("{}: {e}", folder.display()));
    let mut files: Vec<PathBuf> = entries.map(|entry| entry.unwrap().path()).collect();
    files.retain(|path| path.extension().is_some_and(|end| end == extension));
    files.sort();
    assert!(
        !files.is_empty(),
        "no .{extension} files in {}",
        folder.display()
    );
    files
}

/// Returns all files below a folder, sorted.
pub fn list_files_recursively(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in std::fs::read_dir(folder).unwrap_or_else(|e| panic!("{}: {e}", folder.display())) {
        let path = entry.unwrap().path();
        if path.is_dir() {
            found.extend(list_files_recursively(&path));
        } else {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Fails unless `present` has each line of a file in `tests/fixtures/compatibility/1.0/`.
///
/// `UPDATE_GOLDEN` does not write such a file. To extend the compatibility promise, copy lines from
/// the list that this function writes to `target/tmp/`.
#[track_caller]
pub fn assert_keeps_promises(name: &str, present: &std::collections::BTreeSet<String>) {
    let list: String = present.iter().map(|line| format!("{line}\n")).collect();
    std::fs::write(Path::new(env!("CARGO_TARGET_TMPDIR")).join(name), list).unwrap();

    let path = project_path("tests/fixtures/compatibility/1.0").join(name);
    let promised = std::fs::read_to_string(path).unwrap();
    let broken: Vec<_> = promised
        .lines()
        .filter(|line| !present.contains(*line))
        .collect();
    assert!(broken.is_empty(), "version 1.0 promises {broken:#?}");
}
