//! Reads a setting of the type `folder`: hashes the files of a local folder, which the service's
//! hosts then get.
//!
//! 1. Hidden files and what Python generates are left out, unless `exclude:` says
//!    otherwise. Files with secrets are always left out.
//! 2. Links are followed, since their targets may lie outside.
//! 3. Below `node_modules` all is sent as it is. Node finds a tool's modules from the target of its
//!    link in `.bin`, so a copy would not run.

use std::collections::BTreeMap;
use std::fs;
use std::io;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use ignore::gitignore::{Gitignore, GitignoreBuilder};
use sha2::{Digest, Sha256};

use sdtd_catalog::app_definition::APP_VERSION;
use sdtd_model::digest::{sha256_hex, to_hex};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::ClusterName;

use super::process_options::read_bytes;
use super::reader::{InventoryReader, describe_value};
use super::setting_values::read_texts;
use crate::diagnostics::finding::Finding;
use crate::model::cluster::Service;
use crate::model::process::{ExtraFile, FileSource};
use crate::yaml::tree::{MapEntry, YamlNode};

/// The largest number of files in a folder. Each command reads all of them.
const MOST_FILES: usize = 20_000;

/// The files below a local folder, by their paths in it.
pub(super) struct LocalFolder {
    pub(super) files: BTreeMap<String, ExtraFile>,
    /// The files and folders that hosts don't get.
    pub(super) left_out: Vec<String>,
}

/// Adds the files of a local folder to the service as `<setting>/<path>`, and lists their paths in
/// the setting.
pub(crate) fn read_folder_setting(
    reader: &mut InventoryReader<'_>,
    entry: &MapEntry,
    service: &mut Service,
) {
    let patterns = reader.excluded_files.get(service.name.as_str()).cloned();
    let patterns = (service.version == APP_VERSION).then(|| patterns.unwrap_or_default());
    if let Some(folder) = read_folder(reader, &entry.node, patterns.as_deref()) {
        add_folder_to_service(&entry.key, folder, service);
    }
}

pub(super) fn add_folder_to_service(setting: &str, folder: LocalFolder, service: &mut Service) {
    let names: Vec<String> = folder.files.keys().cloned().collect();
    service.settings.insert(setting.to_owned(), names.into());
    for (name, file) in folder.files {
        service
            .process
            .files
            .insert(format!("{setting}/{name}"), file);
    }
    service.left_out_files.extend(folder.left_out);
}

/// Hashes the files of the folder that a node names. `patterns` are those under `exclude:`; `None`
/// where the inventory has no such key.
pub(super) fn read_folder(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
    patterns: Option<&[String]>,
) -> Option<LocalFolder> {
    let folder = reader.read_path(node, "the folder")?;

    let inventory_folder = reader.context.folder.canonicalize();
    if let (Ok(inventory_folder), Ok(folder)) = (inventory_folder, folder.canonicalize())
        && inventory_folder.starts_with(folder)
    {
        let cause = format!(
            "the folder {} contains the inventory, which hosts must not get",
            describe_value(node)
        );
        return reader.refuse_value(node, cause, "move the files into a folder of their own");
    }

    let mut walk = FolderWalk {
        // `read_exclusions` has reported invalid patterns, and has not kept them.
        exclusions: exclusions(patterns.unwrap_or_default()).unwrap_or_else(|_| Gitignore::empty()),
        secrets_file: reader.secrets_file.as_deref(),
        files: BTreeMap::new(),
        left_out: Vec::new(),
    };
    let fault = match walk.add_folder(&folder, "") {
        Err(fault) => fault,
        Ok(()) if walk.files.is_empty() => FolderFault::Empty,
        Ok(()) => {
            return Some(LocalFolder {
                files: walk.files,
                left_out: walk.left_out,
            });
        }
    };

    let (problem, help) = fault.describe(patterns.is_some());
    let cause = format!("the folder {} {problem}", describe_value(node));
    let finding = Finding::error(ErrorCode::LocalFileFailed, node.span, cause);
    reader.add_finding(finding.with_help(help));
    None
}

/// Reads the patterns under `exclude:`.
pub(super) fn read_exclusions(
    reader: &mut InventoryReader<'_>,
    node: &YamlNode,
) -> Option<Vec<String>> {
    let patterns = read_texts(reader, node, "`exclude`")?;
    if let Err(error) = exclusions(&patterns) {
        let help = "write patterns as in a .gitignore: `exclude: [tests, \"*.log\"]`";
        return reader.refuse_value(node, error.to_string(), help);
    }
    Some(patterns)
}

/// Returns one SHA-256, in hexadecimal, over the names, contents and modes of these files.
///
/// # Errors
/// When a file can't be read.
pub fn hash_files(files: &BTreeMap<String, PathBuf>) -> io::Result<String> {
    let mut hash = Sha256::new();
    for (name, path) in files {
        hash.update(format!("{} {name}\n", hash_file(path)?));
    }
    Ok(to_hex(&hash.finalize()))
}

/// Compiles the usual patterns of files that are left out, followed by the user's own.
fn exclusions(own: &[String]) -> Result<Gitignore, ignore::Error> {
    let mut builder = GitignoreBuilder::new("");
    let usual = [
        ".*",
        "!.well-known",
        "!**/node_modules/**/.*",
        "__pycache__",
    ];
    for pattern in usual.into_iter().chain(own.iter().map(String::as_str)) {
        // To git, `./tests` would match nothing.
        let pattern = match pattern.starts_with("./") || pattern.starts_with("!./") {
            true => pattern.replacen("./", "/", 1),
            false => pattern.to_owned(),
        };
        builder.add_line(None, &pattern)?;
    }
    builder.build()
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

/// Why a folder can't be sent. Names are relative to it.
enum FolderFault {
    Unreadable(io::Error),
    Empty,
    /// With the entry of the folder that has the most files.
    TooManyFiles(String),
    BadFile {
        name: String,
        problem: String,
    },
}

impl FolderFault {
    fn of_file(name: &str, path: &Path, error: &io::Error) -> Self {
        let problem = match fs::read_link(path) {
            Ok(target) if !path.exists() => {
                format!("is a link to `{}`, which does not exist", target.display())
            }
            _ => format!("can't be read: {error}"),
        };
        let name = name.trim_end_matches('/').to_owned();
        Self::BadFile { name, problem }
    }

    /// Returns what is wrong with the folder, and the help for it.
    fn describe(self, can_exclude: bool) -> (String, String) {
        let (problem, name) = match self {
            Self::Unreadable(error) => {
                let help = "a relative path begins at the inventory's folder";
                return (format!("can't be read: {error}"), help.to_owned());
            }
            Self::Empty => {
                let help = "hidden and excluded files don't count; a relative path begins at the inventory's folder";
                return ("has no files".to_owned(), help.to_owned());
            }
            Self::TooManyFiles(name) => (
                format!("has more than {MOST_FILES} files, most of them in `{name}`"),
                name,
            ),
            Self::BadFile { name, problem } => (format!("has `{name}`, which {problem}"), name),
        };
        let help = if name == "node_modules" {
            "install only what runs on the hosts: `npm ci --omit=dev`".to_owned()
        } else if can_exclude {
            format!(
                "remove it, or leave it out: `exclude: [{:?}]`",
                format!("/{name}")
            )
        } else {
            "move it out of the folder".to_owned()
        };
        (problem, help)
    }
}

/// The files below a folder, by their paths in it.
struct FolderWalk<'a> {
    exclusions: Gitignore,
    /// The canonical path of the cluster's secrets file.
    secrets_file: Option<&'a Path>,
    files: BTreeMap<String, ExtraFile>,
    left_out: Vec<String>,
}

impl FolderWalk<'_> {
    /// Adds the files below a folder, as `<prefix><path>`.
    fn add_folder(&mut self, folder: &Path, prefix: &str) -> Result<(), FolderFault> {
        let entries = fs::read_dir(folder).and_then(Iterator::collect::<io::Result<Vec<_>>>);
        let mut entries = entries.map_err(|error| match prefix {
            "" => FolderFault::Unreadable(error),
            _ => FolderFault::of_file(prefix, folder, &error),
        })?;
        entries.sort_by_key(fs::DirEntry::file_name);

        for entry in entries {
            let path = entry.path();
            let name = format!("{prefix}{}", entry.file_name().to_string_lossy());
            if self.is_left_out(&name, &path) {
                // There is one in each Python package, and nobody misses it.
                if entry.file_name() != "__pycache__" {
                    self.left_out.push(name);
                }
            } else if let Some(target) = link_in_node_modules(&name, &path) {
                let sha256 = sha256_hex(&format!("link {}", target.display()));
                self.add_file(name, FileSource::Link(target), sha256)?;
            } else if path.is_dir() {
                refuse_link_to_ancestor(&name, &path, folder)?;
                self.add_folder(&path, &format!("{name}/"))?;
            } else {
                let hash = hash_file(&path);
                let sha256 = hash.map_err(|error| FolderFault::of_file(&name, &path, &error))?;
                self.add_file(name, FileSource::Path(path), sha256)?;
            }
        }
        Ok(())
    }

    fn add_file(
        &mut self,
        name: String,
        from: FileSource,
        sha256: String,
    ) -> Result<(), FolderFault> {
        self.files.insert(name, ExtraFile::Opaque { from, sha256 });
        if self.files.len() <= MOST_FILES {
            return Ok(());
        }

        let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
        for top in self.files.keys().filter_map(|name| name.split('/').next()) {
            *counts.entry(top).or_default() += 1;
        }
        let fullest = counts.into_iter().max_by_key(|(_, count)| *count);
        Err(FolderFault::TooManyFiles(
            fullest.unwrap_or_default().0.to_owned(),
        ))
    }

    fn is_left_out(&self, name: &str, path: &Path) -> bool {
        let is_secrets_file = self
            .secrets_file
            .is_some_and(|file| path.canonicalize().is_ok_and(|path| path == file));
        is_secrets_file
            || name.ends_with(".secrets.yaml")
            || path.join("pyvenv.cfg").exists()
            || self.exclusions.matched(name, path.is_dir()).is_ignore()
    }
}

/// Returns the target of a link that leads from below `node_modules` to a place in the folder.
fn link_in_node_modules(name: &str, path: &Path) -> Option<PathBuf> {
    let parents = Path::new(name).parent()?;
    if !parents.iter().any(|part| part == "node_modules") {
        return None;
    }
    let target = fs::read_link(path)
        .ok()
        .filter(|target| target.is_relative())?;
    let steps_up = target.iter().filter(|part| *part == "..").count();
    (steps_up <= parents.iter().count()).then_some(target)
}

fn refuse_link_to_ancestor(name: &str, path: &Path, parent: &Path) -> Result<(), FolderFault> {
    match (path.canonicalize(), parent.canonicalize()) {
        (Ok(target), Ok(parent)) if parent.starts_with(&target) => Err(FolderFault::BadFile {
            name: name.to_owned(),
            problem: "is a link to a folder above itself".to_owned(),
        }),
        _ => Ok(()),
    }
}

/// Returns one SHA-256, in hexadecimal, over a file's content and whether the file is executable.
fn hash_file(path: &Path) -> io::Result<String> {
    let is_executable = fs::metadata(path)?.permissions().mode() & 0o111 != 0;
    let hash = Sha256::new().chain_update(read_bytes(path)?);
    Ok(to_hex(
        &hash.chain_update([u8::from(is_executable)]).finalize(),
    ))
}
