//! Tools for the authors of services: a skeleton folder, and the checks of `sdtd service check`.
//!
//! A folder is checked in three passes. A pass runs only if the previous pass found no error:
//!
//! 1. `descriptor_shape`: the keys and values of `service.yaml`, against the schema of its types.
//! 2. `descriptor_rules`, `template_checks`, `script_checks`: the names in it, and the other files.
//! 3. `service_case`: each inventory in `cases/` is planned, and the files that hosts would get are
//!    examined.
//!
//! `docs/extend/test-your-service.md` describes the checks for users.

mod descriptor_rules;
mod descriptor_shape;
mod folder_check;
mod script_checks;
mod service_case;
mod skeleton;
mod template_checks;

use std::path::{Path, PathBuf};

use anyhow::Context;

use sdtd_catalog::{Catalog, DESCRIPTOR_FILE, service_name_of_folder};
use sdtd_inventory::Findings;
use sdtd_inventory::yaml_tree::parse_yaml;
use sdtd_model::text_input::read_small_text;

pub use descriptor_shape::{DescriptorEntry, DescriptorShape};
pub use folder_check::BuiltInNames;
use folder_check::FolderCheck;
pub use service_case::ServiceCase;
pub use skeleton::ServiceSkeleton;

/// Returns `dir` if it has a `service.yaml`, or else its subfolders that have one, sorted by name.
#[must_use]
pub fn find_service_folders(dir: &Path) -> Vec<PathBuf> {
    if dir.join(DESCRIPTOR_FILE).is_file() {
        return vec![dir.to_owned()];
    }
    let entries = std::fs::read_dir(dir).into_iter().flatten().flatten();
    let mut folders: Vec<PathBuf> = entries.map(|entry| entry.path()).collect();
    folders.retain(|folder| folder.join(DESCRIPTOR_FILE).is_file());
    folders.sort();
    folders
}

/// Checks a service's folder, and returns the errors and warnings by file. `catalog` has the
/// services that the checked service may depend on.
///
/// # Errors
/// Only if the `service.yaml` can't be read. Mistakes in the folder are findings, not errors.
pub fn check_service_folder(
    dir: &Path,
    catalog: &Catalog,
    built_in: &BuiltInNames,
) -> anyhow::Result<Vec<Findings>> {
    let path = dir.join(DESCRIPTOR_FILE);
    let text = read_small_text(&path).with_context(|| format!("can't read {}", path.display()))?;
    let (root, mut findings) = match parse_yaml(&text) {
        Ok(parsed) => parsed,
        Err(finding) => return Ok(vec![Findings::new(&path, &text, vec![*finding])]),
    };
    let shape = DescriptorShape::check(&root);
    findings.extend(shape.findings);

    let mut catalog = catalog.clone();
    let loaded = catalog
        .add_directory(dir)
        .and_then(|()| service_name_of_folder(dir));
    let service = loaded
        .as_ref()
        .ok()
        .and_then(|name| Some((name, catalog.service_folder(name)?)));
    if let Err(error) = &loaded
        && findings.is_empty()
    {
        findings.push(descriptor_rules::locate_load_error(
            error,
            &shape.entries,
            &text,
        ));
    }
    let Some((name, folder)) = service.filter(|_| findings.is_empty()) else {
        return Ok(vec![Findings::new(&path, &text, findings)]);
    };

    let mut check = FolderCheck {
        name,
        folder,
        catalog: &catalog,
        entries: &shape.entries,
        findings: [].into(),
    };
    descriptor_rules::check_descriptor(&mut check, built_in);
    descriptor_rules::check_jar_locks(&mut check);
    template_checks::check_templates(&mut check);
    script_checks::check_hooks(&mut check);
    descriptor_rules::report_unused_files(&mut check);
    if !check.has_errors() {
        service_case::check_cases(&mut check, dir);
    }
    Ok(check.into_findings(dir))
}
