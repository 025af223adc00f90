//! Reads `python:`, the lock file with the Python requirements of an app, a job or a service.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use sdtd_model::id::ServiceName;
use sdtd_model::text_input::read_small_text;
use sdtd_packages::without_requirements;

use super::program_variables::scalar_text;
use super::reader::InventoryReader;
use crate::model::process::LibraryPackage;
use crate::yaml::tree::YamlNode;

/// Returns the text of the lock file that `node` names, inside the folder `from` or else relative
/// to the inventory.
pub(super) fn read_lock_file(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    from: Option<&YamlNode>,
) -> Option<String> {
    let name = reader.read_nonempty_text(node, "`python`")?;
    let (written, folder) = lock_folder(reader, from)?;
    let problem = match read_small_text(&reader.record_input(folder.join(name))) {
        Ok(text) if text.contains("--hash=") => return Some(text),
        Ok(_) => "is not a lock file for pip".to_owned(),
        Err(error) => format!("can't be read: {error}"),
    };

    let beside = ["requirements.txt", "uv.lock", "pyproject.toml"]
        .map(|file| Path::new(name).with_file_name(file));
    let mut sources = std::iter::once(Path::new(name)).chain(beside.iter().map(PathBuf::as_path));
    let source =
        sources.find(|file| !file.ends_with("requirements.lock") && folder.join(file).is_file());
    let source = source.unwrap_or(&beside[0]);
    let help = format!(
        "run `sdtd lock-requirements {written}{}`, and write `python: {}`",
        source.display(),
        source.with_file_name("requirements.lock").display()
    );
    reader.refuse_value(node, format!("`{written}{name}` {problem}"), &help)
}

/// Returns the folder of a lock file as the inventory writes it, with a final slash, and its path.
fn lock_folder(
    reader: &mut InventoryReader<'_>,
    from: Option<&YamlNode>,
) -> Option<(String, PathBuf)> {
    let Some(from) = from else {
        return Some((String::new(), reader.context.folder.to_owned()));
    };
    // An invalid `from` is reported by the code that reads the folder.
    let written = format!("{}/", scalar_text(from)?.trim_end_matches('/'));
    Some((written, reader.read_path(from, "the folder")?))
}

/// Reads a lock file as a package of `service`, with its name. The requirements named in `skipped`
/// are left out.
pub(super) fn read_wheel_package(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    from: Option<&YamlNode>,
    service: &ServiceName,
    skipped: &[String],
) -> Option<(ServiceName, LibraryPackage)> {
    let lock = without_requirements(&read_lock_file(reader, node, from)?, skipped);

    // `sdtd lock-requirements` puts the wheels that it builds beside the lock file.
    let path = lock_folder(reader, from)?.1.join(scalar_text(node)?);
    let built = Some(path.with_file_name("wheels")).filter(|folder| folder.is_dir());
    let package = LibraryPackage::Wheels {
        lock: lock.clone(),
        local_folders: built.into_iter().collect::<BTreeSet<_>>(),
    };
    Some((package.name(service, &lock)?, package))
}
