//! Packages made of the files of several release archives.
//!
//! This is for services whose release archive has a different layout than the locked package, or
//! lacks some of its files. The output is reproducible on any machine.

use std::fs;
use std::io;
use std::path::{Component, Path, PathBuf};

use super::archive_writer::{self, ArchiveTree};
use super::user_folder::matches_pattern;
use super::{ArchivePart, PackageArchive, PackageError};

/// Packs the wanted files of these archives into `work/package`. Blocks the thread.
///
/// Fails if a pattern matches no file, since the service would miss that file at run time.
pub(crate) fn pack_parts(
    parts: &[(ArchivePart, PackageArchive)],
    work: &Path,
) -> Result<(), PackageError> {
    let mut tree = ArchiveTree::new();
    for (number, (part, archive)) in parts.iter().enumerate() {
        let folder = work.join(number.to_string());
        let files =
            unpack_files(archive, &part.take, &folder).map_err(PackageError::io(&archive.path))?;

        for pattern in &part.take {
            if !files.keys().any(|path| is_match(pattern, path)) {
                let name = part.archive.file_name().unwrap_or_default();
                let why = format!("{name} has no file `{pattern}`");
                return Err(PackageError::Refused { why });
            }
        }

        for (path, file) in files {
            let name = match path.file_name() {
                Some(name) if !part.take.is_empty() => Path::new(name),
                _ => &path,
            };
            tree.insert(Path::new(&part.into).join(name), file);
        }
    }
    archive_writer::write_file(&work.join("package"), |file| {
        archive_writer::write_tar(&tree, file)
    })
}

/// Unpacks the files that match a pattern, or all without patterns, into `folder`. Returns them by
/// their paths below the archive's top folder.
fn unpack_files(
    archive: &PackageArchive,
    patterns: &[String],
    folder: &Path,
) -> io::Result<ArchiveTree> {
    fs::create_dir_all(folder)?;
    let reader = archive.format.open_tar_stream(&archive.path)?;

    let mut files = ArchiveTree::new();
    for entry in tar::Archive::new(reader).entries()? {
        let mut entry = entry?;
        let path = entry.path()?.into_owned();
        let components = path.components().filter(|part| *part != Component::CurDir);
        let inside: PathBuf = components.skip(1).collect();

        let is_file = !entry.header().entry_type().is_dir() && inside.file_name().is_some();
        let is_wanted =
            patterns.is_empty() || patterns.iter().any(|pattern| is_match(pattern, &inside));
        if is_file && is_wanted && entry.unpack_in(folder)? {
            files.insert(inside, folder.join(path));
        }
    }
    Ok(files)
}

/// Whether a path matches a pattern. As in a shell, `*` stays within one folder.
fn is_match(pattern: &str, path: &Path) -> bool {
    pattern.split('/').count() == path.components().count()
        && matches_pattern(pattern, &path.to_string_lossy())
}
