//! Reads the files of service folders, from the binary or from this machine.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::{fs, io};

use include_dir::{Dir, DirEntry, include_dir};
use tracing::debug;

use sdtd_model::id::ServiceName;
use sdtd_model::text_input::decode_bytes;

use crate::catalog_error::CatalogError;

/// The name of the descriptor in a service's folder.
pub const DESCRIPTOR_FILE: &str = "service.yaml";

/// The maximum size of a text file. A larger file counts as binary.
const MAX_TEXT_BYTES: u64 = 1 << 20;

/// The files of `templates/`, which are part of the binary.
static TEMPLATES: Dir = include_dir!("$CARGO_MANIFEST_DIR/../../templates");

/// The files of one folder, by path inside it.
#[derive(Debug, Clone, Default)]
pub(crate) struct ServiceFiles {
    pub(crate) texts: BTreeMap<String, String>,
    /// Files that can't be templates but may be part of a package. Only their paths on this
    /// machine are kept: they are read when the package is built.
    pub(crate) binary_files: BTreeMap<String, PathBuf>,
}

/// The files of several folders, by folder name.
pub(crate) type ServiceFolders = BTreeMap<String, ServiceFiles>;

/// Returns the name of the service in a folder, which is the folder's name; also for `.`.
///
/// # Errors
/// [`CatalogError::Name`] if that is not a valid name for a service.
pub fn service_name_of_folder(dir: &Path) -> Result<ServiceName, CatalogError> {
    let name = file_name(dir).or_else(|| resolved_file_name(dir));
    name.unwrap_or_default()
        .parse()
        .map_err(|source| CatalogError::Name {
            path: dir.to_owned(),
            source,
        })
}

/// Returns the names of the built-in services, without reading any of their files.
pub(crate) fn embedded_service_names() -> Result<Vec<ServiceName>, CatalogError> {
    TEMPLATES
        .dirs()
        .filter(|dir| dir.contains(dir.path().join(DESCRIPTOR_FILE)))
        .map(|dir| service_name_of_folder(dir.path()))
        .collect()
}

/// Reads the folders in the binary whose names `is_wanted` accepts, with every file as text.
pub(crate) fn read_embedded_folders(is_wanted: impl Fn(&str) -> bool) -> ServiceFolders {
    let mut folders = ServiceFolders::new();
    for dir in TEMPLATES.dirs() {
        if let Some(name) = file_name(dir.path()).filter(|name| is_wanted(name)) {
            collect_embedded_files(dir, "", folders.entry(name).or_default());
        }
    }
    folders
}

fn collect_embedded_files(dir: &Dir, prefix: &str, files: &mut ServiceFiles) {
    for entry in dir.entries() {
        let name = format!("{prefix}{}", file_name(entry.path()).unwrap_or_default());
        match entry {
            DirEntry::Dir(below) => collect_embedded_files(below, &format!("{name}/"), files),
            DirEntry::File(file) => {
                let text = String::from_utf8_lossy(file.contents()).into_owned();
                files.texts.insert(name, text);
            }
        }
    }
}

/// Reads each subfolder of `dir`.
pub(crate) fn read_service_folders(dir: &Path) -> Result<ServiceFolders, CatalogError> {
    let mut folders = ServiceFolders::new();
    for path in list_directory(dir)? {
        let Some(name) = file_name(&path) else {
            continue;
        };
        // Hidden folders, such as `.git`, are not services.
        if path.is_dir() && !name.starts_with('.') {
            folders.insert(name, read_service_folder(&path)?);
        }
    }
    Ok(folders)
}

/// Reads all files in and below `dir`.
pub(crate) fn read_service_folder(dir: &Path) -> Result<ServiceFiles, CatalogError> {
    let mut files = ServiceFiles::default();
    collect_files(dir, "", &mut files)?;
    Ok(files)
}

fn collect_files(dir: &Path, prefix: &str, files: &mut ServiceFiles) -> Result<(), CatalogError> {
    for path in list_directory(dir)? {
        let Some(name) = file_name(&path) else {
            continue;
        };
        let name = format!("{prefix}{name}");

        if path.is_dir() {
            collect_files(&path, &format!("{name}/"), files)?;
        } else if let Some(text) = read_text_file(&path).map_err(read_error(&path))? {
            files.texts.insert(name, text);
        } else {
            files.binary_files.insert(name, path);
        }
    }
    Ok(())
}

/// Returns `None` for a file that is too large, or not UTF-8.
fn read_text_file(path: &Path) -> io::Result<Option<String>> {
    if fs::metadata(path)?.len() > MAX_TEXT_BYTES {
        return Ok(None);
    }
    // Only descriptors, drills and templates are read as text. Other files reach hosts unchanged.
    let bytes = match path.extension().and_then(|ending| ending.to_str()) {
        Some("yaml" | "j2") => decode_bytes(&fs::read(path)?),
        _ => fs::read(path)?,
    };
    Ok(String::from_utf8(bytes).ok())
}

/// Returns the entries sorted, so that the first error is the same on every machine.
fn list_directory(dir: &Path) -> Result<Vec<PathBuf>, CatalogError> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir).map_err(read_error(dir))? {
        paths.push(entry.map_err(read_error(dir))?.path());
    }
    paths.sort();
    Ok(paths)
}

fn read_error(path: &Path) -> impl FnOnce(io::Error) -> CatalogError {
    move |source| CatalogError::Read {
        path: path.to_owned(),
        source,
    }
}

fn file_name(path: &Path) -> Option<String> {
    path.file_name()
        .map(|name| name.to_string_lossy().into_owned())
}

fn resolved_file_name(path: &Path) -> Option<String> {
    let resolved = path
        .canonicalize()
        .inspect_err(|error| debug!(path = %path.display(), %error, "could not resolve a folder"))
        .ok()?;
    file_name(&resolved)
}
