//! Reads a setting of the type `jars`: a folder in which a lock file stands for the jars that it
//! lists.

use std::collections::BTreeMap;
use std::path::Path;

use sdtd_model::digest::sha256_hex;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::text_input::read_small_text;
use sdtd_packages::{JarLockFile, JarRoots};

use super::folder_setting::{add_folder_to_service, read_folder};
use super::reader::InventoryReader;
use crate::diagnostics::finding::Finding;
use crate::model::cluster::Service;
use crate::model::process::{ExtraFile, FileSource};
use crate::yaml::tree::{MapEntry, YamlNode};

/// Adds the files of a folder to the service; each top-level `NAME.lock` becomes a directory
/// `NAME`. Reports lock files that are missing, malformed, or out of date with their `NAME.roots`.
pub(super) fn read_jars_setting(
    reader: &mut InventoryReader<'_>,
    entry: &MapEntry,
    service: &mut Service,
) {
    let Some(mut folder) = read_folder(reader, &entry.node, None) else {
        return;
    };
    let locks = extract_locks(reader, &entry.node, &mut folder.files);
    folder.files.extend(locks);
    add_folder_to_service(&entry.key, folder, service);
}

/// Removes the top-level lock files and roots files from `files`, and returns the jars of each
/// `NAME.lock` by `NAME`. Errors are reported at `node`.
pub(super) fn extract_locks(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    files: &mut BTreeMap<String, ExtraFile>,
) -> BTreeMap<String, ExtraFile> {
    let lists = files.extract_if(.., |name, _| {
        !name.contains('/') && (name.ends_with(".lock") || name.ends_with(".roots"))
    });

    let mut locks = BTreeMap::new();
    for (name, file) in lists {
        let Some(path) = file.local_path() else {
            continue;
        };
        let result = match name.strip_suffix(".lock") {
            Some(stem) => read_lock(path).map(|lock| {
                locks.insert(stem.to_owned(), locked_jars(&lock));
            }),
            None => check_roots(path),
        };

        if let Err(problem) = result {
            let cause = format!("{}: {problem}", path.display());
            let help = format!(
                "with a `group:artifact:version` on each line of {0}, run `sdtd lock-requirements {0}`",
                path.with_extension("roots").display()
            );
            let finding = Finding::error(ErrorCode::LocalFileFailed, node.span, cause);
            reader.add_finding(finding.with_help(help));
        }
    }
    locks
}

/// Returns the `ExtraFile` that installs a lock file's jars as a directory on the hosts.
pub(super) fn locked_jars(lock: &JarLockFile) -> ExtraFile {
    let text = lock.canonical_text();
    ExtraFile::Opaque {
        sha256: sha256_hex(&text),
        from: FileSource::LockedJars(text),
    }
}

/// Why a lock file or a roots file of jars can't be used.
#[derive(Debug, thiserror::Error)]
enum JarFileError {
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error(transparent)]
    Malformed(#[from] sdtd_packages::JarLockError),
    #[error("it has no lock file yet")]
    NotLocked,
    #[error("its lock file does not have {0}")]
    RootNotLocked(String),
}

fn read_lock(path: &Path) -> Result<JarLockFile, JarFileError> {
    let text = read_small_text(path)?;
    Ok(JarLockFile::parse(&text)?)
}

/// Fails unless the lock file next to a roots file contains every root.
fn check_roots(path: &Path) -> Result<(), JarFileError> {
    let text = read_small_text(path)?;
    let roots = JarRoots::parse(&text)?;
    let lock_file = path.with_extension("lock");
    if !lock_file.exists() {
        return Err(JarFileError::NotLocked);
    }

    // A malformed lock file is reported separately.
    let Ok(lock) = read_lock(&lock_file) else {
        return Ok(());
    };
    for wanted in roots.wanted {
        if lock.jars.iter().all(|jar| jar.coordinate != wanted) {
            return Err(JarFileError::RootNotLocked(wanted.to_string()));
        }
    }
    Ok(())
}
