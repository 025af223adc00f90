//! Service cases: each `<service>/cases/*.yaml` has a golden file with the steps for its host.

use std::path::{Path, PathBuf};

use sdtd::authoring::ServiceCase;

use crate::support::golden::project_path;
use crate::support::plans::{catalog, cluster};
use crate::support::rendered::{Rendered, local, local_difference};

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

/// Renders a service's steps for the host of a case, and how the files differ on a local host.
pub fn render_case(service: &str, case: &ServiceCase) -> String {
    let catalog = catalog();
    let cluster = cluster(&case.inventory, &catalog);
    let [real, on_this_machine] = [&cluster, &local(&cluster)].map(|cluster| {
        Rendered::new(cluster, &catalog, &case.host, &case.memory)
            .only_service(service)
            .without_program_sources(&catalog)
    });
    let changes = local_difference(&real, &on_this_machine, &case.host);
    format!("{}\n#### as a local host:\n{changes}", real.text())
}
