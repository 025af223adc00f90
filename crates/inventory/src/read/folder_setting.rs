//! Reads a setting of the type `folder`: hashes the files of a local folder, which the service's
//! hosts then get.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;

use sha2::{Digest, Sha256};

use sdtd_model::digest::{sha256_hex, to_hex};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::ClusterName;

use super::process_options::read_bytes;
use super::reader::{InventoryReader, describe_value};
use crate::diagnostics::finding::Finding;
use crate::model::cluster::Service;
use crate::model::process::{ExtraFile, FileSource};
use crate::yaml::tree::MapEntry;

/// The largest number of files in a folder. Each command reads all of them.
const MOST_FILES: usize = 20_000;

/// Adds the files of a local folder to the service as `<setting>/<path>`, and lists their paths in
/// the setting.
pub(crate) fn read_folder_setting(
    reader: &mut InventoryReader<'_>,
    entry: &MapEntry,
    service: &mut Service,
) {
    let Some(folder) = reader.read_path(&entry.node, "the folder") else {
        return;
    };

    let inventory_folder = reader.context.folder.canonicalize();
    if let (Ok(inventory_folder), Ok(folder)) = (inventory_folder, folder.canonicalize())
        && inventory_folder.starts_with(folder)
    {
        let cause = format!(
            "the folder {} contains the inventory, which hosts must not get",
            describe_value(&entry.node)
        );
        let finding = Finding::error(ErrorCode::InvalidValue, entry.node.span, cause);
        reader.add_finding(finding.with_help("move the files into a folder of their own"));
        return;
    }

    let mut files = BTreeMap::new();
    let secrets_file = reader.secrets_file.as_deref();
    let problem = match collect_files(&folder, "", secrets_file, &mut files) {
        Ok(()) if files.is_empty() => "has no files".to_owned(),
        Ok(()) => {
            let names: Vec<String> = files.keys().cloned().collect();
            service.settings.insert(entry.key.clone(), names.into());
            for (name, file) in files {
                let name = format!("{}/{name}", entry.key);
                service.process.files.insert(name, file);
            }
            return;
        }
        Err(error) => format!("can't be read: {error}"),
    };

    let cause = format!("the folder {} {problem}", describe_value(&entry.node));
    let finding = Finding::error(ErrorCode::LocalFileFailed, entry.node.span, cause);
    reader.add_finding(finding.with_help("a relative path begins at the inventory's folder"));
}

/// Makes the hashes of the files from folder settings depend on the cluster's prefix.
///
/// Only the service's user can read these files on a host, so clusters with other users must not
/// share them.
pub(crate) fn add_prefix_to_hashes(service: &mut Service, prefix: &ClusterName) {
    for (name, file) in &mut service.process.files {
        if name.contains('/')
            && let ExtraFile::Opaque { sha256, .. } = file
        {
            *sha256 = sha256_hex(&format!("{prefix} {sha256}"));
        }
    }
}

/// Hashes the files below a folder into `files`, as `<prefix><path>`. Links are followed.
fn collect_files(
    folder: &Path,
    prefix: &str,
    secrets_file: Option<&Path>,
    files: &mut BTreeMap<String, ExtraFile>,
) -> io::Result<()> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if stays_on_this_machine(&path, secrets_file) {
            continue;
        }
        let name = path.file_name().unwrap_or_default().to_string_lossy();
        let name = format!("{prefix}{name}");
        if path.is_dir() {
            collect_files(&path, &format!("{name}/"), secrets_file, files)?;
            continue;
        }

        if files.len() == MOST_FILES {
            let cause = format!("it has more than {MOST_FILES} files");
            return Err(io::Error::other(cause));
        }
        let sha256 =
            hash_file(&path).map_err(|error| io::Error::other(format!("{name}: {error}")))?;
        let from = FileSource::Path(path);
        files.insert(name, ExtraFile::Opaque { from, sha256 });
    }
    Ok(())
}

/// Whether a path is not sent to hosts: hidden (but `.well-known`), Python's cache or virtualenv,
/// `*.secrets.yaml`, or the cluster's secrets file under any name.
fn stays_on_this_machine(path: &Path, secrets_file: Option<&Path>) -> bool {
    let name = path.file_name().unwrap_or_default().to_string_lossy();
    (name.starts_with('.') && name != ".well-known")
        || name.ends_with(".secrets.yaml")
        || secrets_file.is_some_and(|file| path.canonicalize().is_ok_and(|path| path == file))
        || name == "__pycache__"
        || path.join("pyvenv.cfg").exists()
}

/// Returns one SHA-256, in hexadecimal, over a file's content and whether the file is executable.
fn hash_file(path: &Path) -> io::Result<String> {
    let is_executable = fs::metadata(path)?.permissions().mode() & 0o111 != 0;
    let hash = Sha256::new().chain_update(read_bytes(path)?);
    Ok(to_hex(
        &hash.chain_update([u8::from(is_executable)]).finalize(),
    ))
}
