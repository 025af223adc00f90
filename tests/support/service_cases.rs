//! Service cases: each `<service>/cases/*.yaml` is an inventory, and the host to look at.

use std::path::{Path, PathBuf};

use sdtd::authoring::ServiceCase;

use crate::support::golden::project_path;

/// Returns the folders of all services, both built-in and test fixtures.
pub fn service_folders() -> Vec<PathBuf> {
    let mut found = Vec::new();
    for parent in ["templates", "tests/fixtures/services"] {
        let entries = std::fs::read_dir(project_path(parent)).unwrap();
        let folders = entries.map(|entry| entry.unwrap().path());
        found.extend(folders.filter(|path| path.join("service.yaml").is_file()));
    }
    found.sort();
    found
}

#[track_caller]
pub fn read_case(path: &Path) -> ServiceCase {
    let text = std::fs::read_to_string(path).unwrap();
    serde_yaml::from_str(&text).unwrap_or_else(|e| panic!("{}: {e}", path.display()))
}
