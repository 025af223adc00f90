//! Finds the service folders and reads their descriptors.
//!
//! A built-in service is parsed when it is first used, since a cluster has few of them and parsing all would take
//! most of the time of a short command. The user's folders are parsed at once, so that their errors are reported.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use minijinja::value::{Serde, Value};

use sdtd_model::id::{RoleName, ServiceName};

use crate::app_definition::AppDefinition;
use crate::descriptor::ServiceVariant;
use crate::render::{FolderTemplates, RenderError};
use crate::{RoleSpec, ServiceDescriptor};

/// The files of `templates/`, which are part of the binary.
#[derive(rust_embed::RustEmbed)]
#[folder = "../../templates/"]
struct EmbeddedTemplates;

/// The origin that messages name for the files in the binary.
const EMBEDDED: &str = "embedded";

/// Why a catalog can't be loaded: an unreadable file, an invalid folder name, or an invalid `service.yaml`.
#[derive(Debug, thiserror::Error)]
pub enum CatalogError {
    /// A file could not be read.
    #[error("{}: {source}", path.display())]
    Read {
        /// The file or folder.
        path: PathBuf,
        /// Why.
        source: std::io::Error,
    },
    /// A folder's name is not a valid service name.
    #[error("{}: {source}", path.display())]
    Name {
        /// The folder.
        path: PathBuf,
        /// Why.
        source: sdtd_model::id::InvalidName,
    },
    /// A `service.yaml` is invalid.
    #[error("{place}: {message}")]
    Descriptor {
        /// The file.
        place: String,
        /// What is wrong, with line and column.
        message: String,
        /// The keys that lead to the part that is wrong, such as `roles.server`; empty if it is not known.
        key_path: String,
    },
}

/// A service in the catalog: its parsed `service.yaml`, its templates and other files, and where it was read from.
#[derive(Debug, Clone)]
pub struct ServiceFolder {
    /// Its parsed `service.yaml`.
    pub descriptor: ServiceDescriptor,
    /// Where it was read from, for messages.
    pub origin: String,
    templates: FolderTemplates,
    binary_files: BTreeMap<String, PathBuf>,
}

impl ServiceFolder {
    /// Returns the text of a file by its path inside the folder; `None` for a missing or binary file.
    #[must_use]
    pub fn text_file(&self, path: &str) -> Option<&str> {
        self.templates.texts.get(path).map(String::as_str)
    }

    /// Renders a text file of the folder as a template, which can include the others.
    ///
    /// # Errors
    /// When the file does not exist, or it or an included one can't be rendered.
    pub fn render_file(
        &self,
        path: &str,
        values: &minijinja::Value,
    ) -> Result<String, RenderError> {
        if self.text_file(path).is_none() && !self.templates.shared.contains_key(path) {
            return Err(RenderError {
                template: format!("{}/{DESCRIPTOR_FILE}", self.origin),
                line: 1,
                cause: format!("the template `{path}` does not exist"),
                source_line: None,
            });
        }
        self.templates.render(&self.origin, path, values)
    }

    /// Returns the paths of all templates that the service can use: its own text files, and those in `_lib/`.
    pub fn template_paths(&self) -> impl Iterator<Item = &str> {
        self.templates
            .texts
            .keys()
            .chain(self.templates.shared.keys())
            .map(String::as_str)
    }

    /// Returns all text files of the folder, by path inside it.
    pub fn text_files(&self) -> impl Iterator<Item = (&str, &str)> {
        let texts = self.templates.texts.iter();
        texts.map(|(path, text)| (path.as_str(), text.as_str()))
    }

    /// Returns all files of the folder that are not text: their paths inside it, and on this machine.
    pub fn binary_files(&self) -> impl Iterator<Item = (&str, &Path)> {
        let binary_files = self.binary_files.iter();
        binary_files.map(|(path, file)| (path.as_str(), file.as_path()))
    }
}

/// The files of a service's folder by path inside it: the content of text files, and the local paths of binary ones.
#[derive(Debug, Clone, Default)]
struct ServiceFiles {
    texts: BTreeMap<String, String>,
    /// Files that can't be templates but may be part of a package. They are only read when that is built.
    binary_files: BTreeMap<String, PathBuf>,
}

/// The name of the descriptor in a service's folder.
pub const DESCRIPTOR_FILE: &str = "service.yaml";

/// A larger file counts as binary.
const LONGEST_TEXT: u64 = 1 << 20;

/// All services that sdtd can deploy, with the templates that they share and the fault drills.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    /// The cell of a built-in service is empty until it is used. `None` in it stands for an invalid descriptor.
    services: BTreeMap<ServiceName, OnceLock<Option<ServiceFolder>>>,
    shared: Arc<BTreeMap<String, String>>,
    /// The files from which the folder of each app is made.
    app_files: BTreeMap<String, String>,
    drills: BTreeMap<String, DrillFile>,
}

/// The unparsed YAML text of a fault drill in the catalog, and where it was read from.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DrillFile {
    /// Where it was read from, for messages.
    pub origin: String,
    /// Its YAML text.
    pub text: String,
}

/// The folder of the templates that all services share, such as that of a systemd unit.
const SHARED: &str = "_lib";
/// The folder of the fault drills, one in each file.
const DRILLS: &str = "_drills";
/// The folder from which the folder of each app is made.
const APP: &str = "_app";
/// The folder inside an app's folder that has a template for each reference, named after it.
const REFERENCES: &str = "references/";

/// The files of several service folders, by folder name.
type ServiceFolders = BTreeMap<String, ServiceFiles>;

impl Catalog {
    /// Loads the embedded catalog and then the folders in `dirs`; a later service replaces an earlier one of its name.
    ///
    /// # Errors
    /// When a folder can't be read, or a descriptor is wrong (with file, line and column).
    pub fn load(dirs: &[PathBuf]) -> Result<Self, CatalogError> {
        let mut catalog = Self::list_embedded()?;
        for dir in dirs {
            catalog.add_directory(dir)?;
        }
        Ok(catalog)
    }

    /// Creates a catalog of the built-in services, shared templates and drills, without parsing any descriptor.
    fn list_embedded() -> Result<Self, CatalogError> {
        let mut catalog = Self::default();
        let common_folders = read_embedded_folders(|name| [SHARED, APP, DRILLS].contains(&name));
        catalog.add_services(common_folders, Path::new(EMBEDDED))?;
        for path in EmbeddedTemplates::iter() {
            if let Some((folder, DESCRIPTOR_FILE)) = path.split_once('/') {
                let name = service_name_of_folder(Path::new(folder))?;
                catalog.services.insert(name, OnceLock::new());
            }
        }
        Ok(catalog)
    }

    /// Adds the service in a directory, or else those in its subdirectories; replaces services of the same name.
    ///
    /// # Errors
    /// As [`Self::load`].
    pub fn add_directory(&mut self, dir: &Path) -> Result<(), CatalogError> {
        if !dir.join(DESCRIPTOR_FILE).is_file() {
            return self.add_services(read_service_folders(dir)?, dir);
        }
        let mut files = ServiceFiles::default();
        collect_files(dir, "", &mut files)?;
        self.add_service(service_name_of_folder(dir)?, files, dir)
    }

    /// Adds a service for each app, made from the folder `_app`; replaces services of the same name.
    ///
    /// # Errors
    /// When the template of the descriptor is wrong.
    pub fn add_apps(
        &mut self,
        apps: &BTreeMap<ServiceName, AppDefinition>,
    ) -> Result<(), CatalogError> {
        for (name, app) in apps {
            let texts = self.render_app_folder(name, app)?;
            let files = ServiceFiles {
                texts,
                ..ServiceFiles::default()
            };
            self.add_service(name.clone(), files, Path::new(APP))?;
        }
        Ok(())
    }

    /// Generates an app's service folder as texts by path: `_app`'s files, rendered descriptor, lock file, references.
    fn render_app_folder(
        &self,
        name: &ServiceName,
        app: &AppDefinition,
    ) -> Result<BTreeMap<String, String>, CatalogError> {
        let values = minijinja::context! { name => name.as_str(), app => Value::from(Serde(app)) };
        let templates = FolderTemplates::new(self.app_files.clone(), Arc::clone(&self.shared));
        let descriptor = templates
            .render(APP, "service.yaml.j2", &values)
            .map_err(|error| CatalogError::Descriptor {
                place: format!("app `{name}`"),
                message: error.to_string(),
                key_path: String::new(),
            })?;
        let mut texts = self.app_files.clone();
        texts.insert(DESCRIPTOR_FILE.to_owned(), descriptor);
        if let Some(lock) = &app.requirements {
            texts.insert("requirements.lock".to_owned(), lock.clone());
        }
        for (reference, template) in self.reference_templates() {
            texts.insert(format!("{REFERENCES}{reference}"), template.to_owned());
        }
        Ok(texts)
    }

    /// Returns the template of each reference that apps can use, by its name: `<service>.<name>` or `cluster.<name>`.
    #[must_use]
    pub fn reference_templates(&self) -> BTreeMap<String, &str> {
        let mut templates = BTreeMap::new();
        for (path, template) in &self.app_files {
            if let Some(name) = path.strip_prefix(REFERENCES) {
                templates.insert(name.to_owned(), template.as_str());
            }
        }
        for (service, folder) in self.iter() {
            for (name, template) in &folder.descriptor.references {
                templates.insert(format!("{service}.{name}"), template.as_str());
            }
        }
        templates
    }

    /// Returns the descriptor of a role; `None` if the catalog has no such service or role.
    #[must_use]
    pub fn role_spec(&self, service: &ServiceName, role: &RoleName) -> Option<&RoleSpec> {
        self.service_folder(service)?.descriptor.roles.get(role)
    }

    /// Returns the folder of a service, with its descriptor and its files.
    #[must_use]
    pub fn service_folder(&self, name: &ServiceName) -> Option<&ServiceFolder> {
        let cell = self.services.get(name)?;
        cell.get_or_init(|| self.parse_embedded(name)).as_ref()
    }

    /// Reads and parses the folder of a built-in service; `None` if its descriptor is invalid, which tests rule out.
    fn parse_embedded(&self, name: &ServiceName) -> Option<ServiceFolder> {
        let (folder, files) =
            read_embedded_folders(|folder| folder == name.as_str()).pop_first()?;
        let dir = Path::new(EMBEDDED).join(folder);
        let parsed = self.parse_folder(files, &dir);

        // A debug build reads `templates/` from disk, where a developer may have made a mistake.
        debug_assert!(parsed.is_ok(), "{:?}", parsed.err().map(|e| e.to_string()));
        parsed.ok()
    }

    /// Returns the name of a service's folders on hosts, such as that in `/etc`: by default the service's own name.
    #[must_use]
    pub fn host_folder_name<'a>(&'a self, name: &'a ServiceName) -> &'a str {
        let given = self
            .service_folder(name)
            .and_then(|f| f.descriptor.folder_name.as_deref());
        given.unwrap_or(name.as_str())
    }

    /// Returns the inventory key that sets the size of a service's memory: `heap` or `cache`.
    #[must_use]
    pub fn memory_key(&self, name: &ServiceName) -> &'static str {
        self.service_folder(name)
            .map_or("heap", |folder| folder.descriptor.memory_key())
    }

    /// Returns the hook that answers requests about a service's jobs; `None` if the service runs no jobs.
    #[must_use]
    pub fn job_agent_hook(&self, name: &ServiceName) -> Option<&str> {
        Some(&self.service_folder(name)?.descriptor.jobs.as_ref()?.agent)
    }

    /// Returns the template values that a service's descriptor sets for a version; empty for an unknown version.
    #[must_use]
    pub fn release_values(&self, service: &ServiceName, version: &str) -> BTreeMap<String, String> {
        let folder = self.service_folder(service);
        let release = folder.and_then(|folder| folder.descriptor.version_spec(version));
        release.map(|v| v.values.clone()).unwrap_or_default()
    }

    /// Returns the names of all services, sorted.
    pub fn service_names(&self) -> impl Iterator<Item = &ServiceName> {
        self.services.keys()
    }

    /// Returns all services with their folders, sorted by name. Parses every descriptor; [`Self::folders_of`] does not.
    pub fn iter(&self) -> impl Iterator<Item = (&ServiceName, &ServiceFolder)> {
        self.service_names()
            .filter_map(|name| Some((name, self.service_folder(name)?)))
    }

    /// Returns the named services with their folders, sorted by name; leaves out unknown ones.
    #[must_use]
    pub fn folders_of<'a>(
        &self,
        names: impl IntoIterator<Item = &'a ServiceName>,
    ) -> Vec<(&ServiceName, &ServiceFolder)> {
        let wanted: BTreeSet<_> = names.into_iter().collect();
        self.service_names()
            .filter(|name| wanted.contains(name))
            .filter_map(|name| Some((name, self.service_folder(name)?)))
            .collect()
    }

    /// Returns the services marked `suggested`, which `sdtd init` chooses if the user names none.
    pub fn default_services(&self) -> impl Iterator<Item = &ServiceName> {
        self.iter()
            .filter_map(|(name, folder)| folder.descriptor.suggested.then_some(name))
    }

    /// Returns these services and their dependencies in starting order, except unknown and package-only ones.
    /// A service that is not in `variants` needs what it needs with its default settings.
    #[must_use]
    pub fn with_dependencies(
        &self,
        wanted: &[ServiceName],
        variants: &BTreeMap<ServiceName, ServiceVariant>,
    ) -> Vec<ServiceName> {
        let (mut sorted, mut seen) = (Vec::new(), BTreeSet::new());
        wanted
            .iter()
            .for_each(|name| self.visit_dependencies(name, variants, &mut seen, &mut sorted));
        sorted
    }

    /// Appends a service to `sorted`, after those that it needs; skips the ones in `seen` and those without roles.
    fn visit_dependencies(
        &self,
        name: &ServiceName,
        variants: &BTreeMap<ServiceName, ServiceVariant>,
        seen: &mut BTreeSet<ServiceName>,
        sorted: &mut Vec<ServiceName>,
    ) {
        if !seen.insert(name.clone()) {
            return;
        }
        let Some(folder) = self.service_folder(name) else {
            return;
        };
        let descriptor = &folder.descriptor;
        let settings = descriptor.settings_of_variant(variants.get(name));
        let needs = descriptor.dependencies_with(&settings);
        needs
            .iter()
            .for_each(|need| self.visit_dependencies(need, variants, seen, sorted));
        if !folder.descriptor.roles.is_empty() {
            sorted.push(name.clone());
        }
    }

    /// Returns a template that all services share, such as that of a systemd unit, by its file name.
    #[must_use]
    pub fn shared_template(&self, path: &str) -> Option<&str> {
        self.shared
            .get(&format!("{SHARED}/{path}"))
            .map(String::as_str)
    }

    /// Returns all fault drills by name.
    #[must_use]
    pub fn drills(&self) -> &BTreeMap<String, DrillFile> {
        &self.drills
    }

    /// Adds the services, shared templates and drills of one folder of services; replaces those of the same name.
    fn add_services(&mut self, folders: ServiceFolders, origin: &Path) -> Result<(), CatalogError> {
        for (name, files) in folders {
            if name == SHARED {
                Arc::make_mut(&mut self.shared).extend(
                    files
                        .texts
                        .into_iter()
                        .map(|(file, text)| (format!("{SHARED}/{file}"), text)),
                );
                let parsed = self.services.values_mut().filter_map(OnceLock::get_mut);
                for folder in parsed.flatten() {
                    folder.templates.replace_shared(Arc::clone(&self.shared));
                }
                continue;
            }
            if name == APP {
                self.app_files.extend(files.texts);
                continue;
            }
            if name == DRILLS {
                self.add_drills(files.texts, &origin.display().to_string());
                continue;
            }
            let dir = origin.join(name);
            self.add_service(service_name_of_folder(&dir)?, files, &dir)?;
        }
        Ok(())
    }

    /// Adds or replaces the service read from `dir`; fails on a bad descriptor.
    fn add_service(
        &mut self,
        service: ServiceName,
        files: ServiceFiles,
        dir: &Path,
    ) -> Result<(), CatalogError> {
        let folder = self.parse_folder(files, dir)?;
        self.services.insert(service, OnceLock::from(Some(folder)));
        Ok(())
    }

    /// Parses the files of a service that were read from `dir`.
    fn parse_folder(&self, files: ServiceFiles, dir: &Path) -> Result<ServiceFolder, CatalogError> {
        let place = dir.components().as_path().display().to_string();
        let descriptor = parse_descriptor(&files.texts, &place)?;
        let folder = ServiceFolder {
            descriptor,
            origin: place,
            templates: FolderTemplates::new(files.texts, Arc::clone(&self.shared)),
            binary_files: files.binary_files,
        };
        Ok(folder)
    }

    /// Adds the fault drills of one folder of services: each `.yaml` file is one, named after the file.
    fn add_drills(&mut self, files: BTreeMap<String, String>, origin: &str) {
        for (file, text) in files {
            if let Some(name) = file.strip_suffix(".yaml") {
                let origin = format!("{origin}/{DRILLS}/{file}");
                self.drills
                    .insert(name.to_owned(), DrillFile { origin, text });
            }
        }
    }
}

/// Returns the name of the service in a folder, which is the folder's name; also for a path such as `.`.
///
/// # Errors
/// When that is not a valid name for a service.
pub fn service_name_of_folder(dir: &Path) -> Result<ServiceName, CatalogError> {
    let name = file_name(dir).or_else(|| file_name(&dir.canonicalize().ok()?));
    name.unwrap_or_default()
        .parse()
        .map_err(|source| CatalogError::Name {
            path: dir.to_owned(),
            source,
        })
}

/// Parses and validates a folder's `service.yaml`.
fn parse_descriptor(
    files: &BTreeMap<String, String>,
    place: &str,
) -> Result<ServiceDescriptor, CatalogError> {
    let place = format!("{place}/service.yaml");
    let wrong = |message: String| CatalogError::Descriptor {
        place: place.clone(),
        message,
        key_path: String::new(),
    };
    let text = files
        .get(DESCRIPTOR_FILE)
        .ok_or_else(|| wrong("the file does not exist".into()))?;
    let descriptor = serde_yaml::from_str(text).map_err(|error| wrong(error.to_string()))?;
    validate_descriptor(&descriptor).map_err(|(key_path, message)| CatalogError::Descriptor {
        place,
        message,
        key_path,
    })?;
    Ok(descriptor)
}

/// Checks a descriptor's conflict rules, settings and roles; the error is the key path and message of the first flaw.
fn validate_descriptor(descriptor: &ServiceDescriptor) -> Result<(), (String, String)> {
    for (key, rules) in [
        ("refuses", &descriptor.refuses),
        ("warns", &descriptor.warns),
    ] {
        for (index, rule) in rules.iter().enumerate() {
            if let Err(message) = rule.validate() {
                return Err((
                    format!("{key}.{index}"),
                    format!("a rule in `refuses` or `warns` is not valid: {message}"),
                ));
            }
        }
    }
    for (name, setting) in &descriptor.settings {
        if let Err(message) = setting.validate(name) {
            return Err((
                format!("settings.{name}"),
                format!("the setting `{name}` is not valid: {message}"),
            ));
        }
    }
    for (name, variant) in &descriptor.variants {
        let mut settings = variant.settings.keys();
        if let Some(unknown) = settings.find(|key| !descriptor.settings.contains_key(*key)) {
            return Err((
                format!("variants.{name}.settings"),
                format!("the variant `{name}` sets `{unknown}`, which is not in `settings`"),
            ));
        }
    }
    for (name, role) in &descriptor.roles {
        if descriptor.has_cache() && role.memory.is_some_and(|memory| memory.heap.is_some()) {
            return Err((
                format!("roles.{name}.memory"),
                "a service can't have both a `heap` and a `cache`".to_owned(),
            ));
        }
        if role
            .memory
            .and_then(|memory| memory.size_rule())
            .is_some_and(|rule| rule.min > rule.max)
        {
            return Err((
                format!("roles.{name}.memory"),
                format!("`min` is larger than `max` in the memory of the role `{name}`"),
            ));
        }
        for (endpoint, spec) in &role.endpoints {
            if spec
                .check
                .as_ref()
                .is_some_and(|check| check.port_name().is_none())
            {
                let message = format!(
                    "the `check` of the endpoint `{endpoint}` must be a `tcp`, `http` or `send` probe"
                );
                return Err((format!("roles.{name}.endpoints.{endpoint}.check"), message));
            }
        }
        if let Err(message) = role.validate() {
            return Err((
                format!("roles.{name}"),
                format!("the role `{name}` is not valid: {message}"),
            ));
        }
    }
    Ok(())
}

/// Reads the folders in the binary whose names `is_wanted` accepts, with every file as text.
fn read_embedded_folders(is_wanted: impl Fn(&str) -> bool) -> ServiceFolders {
    let mut folders = ServiceFolders::new();
    for path in EmbeddedTemplates::iter() {
        let Some((folder, rest)) = path.split_once('/').filter(|(name, _)| is_wanted(name)) else {
            continue;
        };
        let Some(file) = EmbeddedTemplates::get(&path) else {
            continue;
        };
        let text = String::from_utf8_lossy(&file.data).into_owned();
        let files = folders.entry(folder.to_owned()).or_default();
        files.texts.insert(rest.to_owned(), text);
    }
    folders
}

/// Reads each subdirectory that is not hidden as a service folder, with all its files.
fn read_service_folders(dir: &Path) -> Result<ServiceFolders, CatalogError> {
    let mut folders = ServiceFolders::new();
    for (path, is_dir) in list_directory(dir)? {
        // Hidden folders, such as `.git`, are not services.
        if is_dir && let Some(name) = file_name(&path).filter(|name| !name.starts_with('.')) {
            let mut files = ServiceFiles::default();
            collect_files(&path, "", &mut files)?;
            folders.insert(name, files);
        }
    }
    Ok(folders)
}

/// Reads a directory tree into `into`, by `prefix` plus relative path: text files' content, binary files' paths.
fn collect_files(dir: &Path, prefix: &str, into: &mut ServiceFiles) -> Result<(), CatalogError> {
    for (path, is_dir) in list_directory(dir)? {
        let Some(name) = file_name(&path) else {
            continue;
        };
        let name = format!("{prefix}{name}");
        if is_dir {
            collect_files(&path, &format!("{name}/"), into)?;
        } else if let Some(text) = read_text_file(&path)? {
            into.texts.insert(name, text);
        } else {
            into.binary_files.insert(name, path);
        }
    }
    Ok(())
}

/// Reads a text file; `None` if it is larger than 1 MiB or is not UTF-8.
fn read_text_file(path: &Path) -> Result<Option<String>, CatalogError> {
    let read = std::fs::metadata(path).and_then(|data| match data.len() {
        0..=LONGEST_TEXT => std::fs::read(path).map(|bytes| String::from_utf8(bytes).ok()),
        _ => Ok(None),
    });
    read.map_err(|source| CatalogError::Read {
        path: path.to_owned(),
        source,
    })
}

/// Lists the entries of a directory in order, and whether each is a directory.
fn list_directory(dir: &Path) -> Result<Vec<(PathBuf, bool)>, CatalogError> {
    let wrap = |source| CatalogError::Read {
        path: dir.to_owned(),
        source,
    };
    let mut found = Vec::new();
    for entry in std::fs::read_dir(dir).map_err(wrap)? {
        let path = entry.map_err(wrap)?.path();
        let is_dir = path.is_dir();
        found.push((path, is_dir));
    }
    found.sort();
    Ok(found)
}

/// Returns the last component of a path.
fn file_name(path: &Path) -> Option<String> {
    path.file_name()
        .map(|name| name.to_string_lossy().into_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_parsed(catalog: &Catalog) -> usize {
        catalog.services.values().filter_map(OnceLock::get).count()
    }

    #[test]
    fn a_built_in_service_is_parsed_when_it_is_first_used() {
        let catalog = Catalog::list_embedded().unwrap();
        assert_eq!(count_parsed(&catalog), 0);

        assert_eq!(catalog.folders_of(catalog.service_names().take(2)).len(), 2);
        assert_eq!(count_parsed(&catalog), 2);
    }

    #[test]
    fn services_parsed_on_first_use_equal_those_parsed_at_once() {
        let mut at_once = Catalog::default();
        let folders = read_embedded_folders(|_| true);
        at_once.add_services(folders, Path::new(EMBEDDED)).unwrap();

        let on_first_use = Catalog::list_embedded().unwrap();
        assert_eq!(on_first_use.iter().count(), at_once.iter().count());
        assert!(format!("{on_first_use:?}") == format!("{at_once:?}"));
    }

    #[test]
    fn a_shared_template_of_the_user_reaches_a_service_that_is_parsed_later() {
        let mut catalog = Catalog::list_embedded().unwrap();
        let mut shared = ServiceFiles::default();
        shared.texts.insert("mine.j2".into(), "mine".into());
        let folders = ServiceFolders::from([(SHARED.to_owned(), shared)]);
        catalog.add_services(folders, Path::new("own")).unwrap();

        let (_, folder) = catalog.iter().next().unwrap();
        let text = folder
            .render_file("_lib/mine.j2", &Value::UNDEFINED)
            .unwrap();
        assert_eq!(text.trim(), "mine");
    }
}
