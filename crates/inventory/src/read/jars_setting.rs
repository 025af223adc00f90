//! Reads a setting of the type `jars`: a folder in which a lock file stands for the jars that it
//! lists.

use std::path::Path;

use sdtd_model::digest::sha256_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_packages::{JarLockFile, JarRoots};

use super::folder_setting::read_folder_setting;
use super::reader::InventoryReader;
use crate::diagnostics::finding::Finding;
use crate::model::cluster::Service;
use crate::model::process::{ExtraFile, FileSource};
use crate::yaml::tree::MapEntry;

/// Adds the files of a folder to the service, with the folder `NAME` for each `NAME.lock` at its
/// top. Reports lock files that are missing, malformed, or behind their `NAME.roots`.
pub(super) fn read_jars_setting(
    reader: &mut InventoryReader<'_>,
    entry: &MapEntry,
    service: &mut Service,
) {
    read_folder_setting(reader, entry, service);

    let prefix = format!("{}/", entry.key);
    let files = &mut service.process.files;
    let lists = Vec::from_iter(files.extract_if(.., |name, _| {
        let name = name.strip_prefix(&prefix).unwrap_or_default();
        !name.contains('/') && (name.ends_with(".lock") || name.ends_with(".roots"))
    }));

    for (name, file) in lists {
        let ExtraFile::Opaque {
            from: FileSource::Path(path),
            ..
        } = file
        else {
            continue;
        };
        let result = match name.strip_suffix(".lock") {
            Some(folder) => read_lock(&path).map(|lock| {
                let text = lock.canonical_text();
                let sha256 = sha256_hex(&text);
                let from = FileSource::LockedJars(text);
                files.insert(folder.to_owned(), ExtraFile::Opaque { from, sha256 });
            }),
            None => check_roots(&path),
        };

        if let Err(problem) = result {
            let cause = format!("{}: {problem}", path.display());
            let help = format!(
                "with a `group:artifact:version` on each line of {0}, run `sdtd lock-requirements {0}`",
                path.with_extension("roots").display()
            );
            let finding = Finding::error(ErrorCode::LocalFileFailed, entry.node.span, cause);
            reader.add_finding(finding.with_help(help));
        }
    }
}

fn read_lock(path: &Path) -> Result<JarLockFile, String> {
    let text = std::fs::read_to_string(path).map_err(|error| error.to_string())?;
    JarLockFile::parse(&text).map_err(|error| error.to_string())
}

/// Fails unless the lock file beside a roots file has all its jars.
fn check_roots(path: &Path) -> Result<(), String> {
    let text = std::fs::read_to_string(path).map_err(|error| error.to_string())?;
    let roots = JarRoots::parse(&text).map_err(|error| error.to_string())?;
    let lock_file = path.with_extension("lock");
    if !lock_file.exists() {
        return Err("it has no lock file yet".to_owned());
    }

    // A malformed lock file has a finding of its own.
    let Ok(lock) = read_lock(&lock_file) else {
        return Ok(());
    };
    for wanted in roots.wanted {
        if lock.jars.iter().all(|jar| jar.coordinate != wanted) {
            return Err(format!("its lock file does not have {wanted}"));
        }
    }
    Ok(())
}
