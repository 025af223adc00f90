//! The catalog: all services by name, with their shared templates and the drills.
//!
//! 1. The built-in folders come first, then the user's in the given order. A later service, shared
//!    template or drill replaces an earlier one of its name.
//! 2. `_lib`, `_drills` and `_app` are not services. Their files are replaced one by one.
//! 3. A built-in service is parsed lazily, since a cluster uses few services and parsing all of
//!    them would dominate the run time of a short command.
//! 4. The user's folders are parsed eagerly, so that their errors are reported.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock};

use minijinja::value::{Serde, Value};
use tracing::debug;

use sdtd_model::id::{RoleName, ServiceName};

use crate::app_definition::AppDefinition;
use crate::catalog_error::CatalogError;
use crate::descriptor::{ReferenceSpec, RoleSpec, ServiceVariant};
use crate::folder_files::{
    DESCRIPTOR_FILE, ServiceFiles, ServiceFolders, embedded_service_names, read_embedded_folders,
    read_service_folder, read_service_folders, service_name_of_folder,
};
use crate::render::{FolderTemplates, RenderError};
use crate::service_folder::ServiceFolder;

/// The origin that messages name for the files in the binary.
const EMBEDDED_ORIGIN: &str = "embedded";
/// The folder of the templates that all services share, such as that of a systemd unit.
const SHARED_FOLDER: &str = "_lib";
/// The folder of the fault drills, one in each file.
const DRILLS_FOLDER: &str = "_drills";
/// The template folder from which each app's service folder is generated.
const APP_FOLDER: &str = "_app";
/// The folder inside an app's folder that has a template for each reference, named after it.
const REFERENCES_FOLDER: &str = "references/";

/// All services that sdtd can deploy, with the templates that they share and the fault drills.
#[derive(Debug, Clone, Default)]
pub struct Catalog {
    /// The services by name. A built-in service's cell is filled on first use.
    services: BTreeMap<ServiceName, OnceLock<Option<ServiceFolder>>>,
    /// The shared templates by the path with which services name them: `_lib/NAME`.
    shared: Arc<BTreeMap<String, String>>,
    /// The files from which each app's service folder is generated.
    app_files: BTreeMap<String, String>,
    drills: BTreeMap<String, DrillFile>,
    /// The references of all services as templates; empty until one is rendered.
    references: OnceLock<FolderTemplates>,
}

/// A fault drill in the catalog. The crate `drill` parses it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DrillFile {
    /// The path that the drill was read from, for messages.
    pub origin: String,
    /// The drill's YAML source.
    pub text: String,
}

/// Splits a reference into its service, its entry, which may be empty, and its name.
fn split_reference(reference: &str) -> (&str, &str, &str) {
    let (service, rest) = reference.split_once('.').unwrap_or((reference, ""));
    let (entry, name) = rest.rsplit_once('.').unwrap_or(("", rest));
    (service, entry, name)
}

// Loading.
impl Catalog {
    /// Loads the built-in catalog, and adds each of `dirs` as [`Self::add_directory`] does.
    ///
    /// # Errors
    /// When a folder can't be read, its name is not a valid service name, or its descriptor is
    /// invalid.
    pub fn load(dirs: &[PathBuf]) -> Result<Self, CatalogError> {
        let mut catalog = Self::list_embedded()?;
        for dir in dirs {
            debug!(folder = %dir.display(), "adding the user's services to the catalog");
            catalog.add_directory(dir)?;
        }
        Ok(catalog)
    }

    /// Creates the built-in catalog without parsing any descriptor.
    fn list_embedded() -> Result<Self, CatalogError> {
        let mut catalog = Self::default();
        let common_folders = read_embedded_folders(|name| {
            [SHARED_FOLDER, APP_FOLDER, DRILLS_FOLDER].contains(&name)
        });
        catalog.add_folders(common_folders, Path::new(EMBEDDED_ORIGIN))?;

        for name in embedded_service_names()? {
            catalog.services.insert(name, OnceLock::new());
        }
        Ok(catalog)
    }

    /// Adds the service in `dir` if that has a `service.yaml`, and otherwise its subfolders.
    ///
    /// # Errors
    /// The same as for [`Self::load`].
    pub fn add_directory(&mut self, dir: &Path) -> Result<(), CatalogError> {
        if dir.join(DESCRIPTOR_FILE).is_file() {
            let files = read_service_folder(dir)?;
            self.add_service(service_name_of_folder(dir)?, files, dir)
        } else {
            self.add_folders(read_service_folders(dir)?, dir)
        }
    }

    fn add_folders(&mut self, folders: ServiceFolders, parent: &Path) -> Result<(), CatalogError> {
        for (name, files) in folders {
            match name.as_str() {
                SHARED_FOLDER => self.add_shared_templates(files.texts),
                APP_FOLDER => self.app_files.extend(files.texts),
                DRILLS_FOLDER => self.add_drills(files.texts, parent),
                _ => {
                    let dir = parent.join(&name);
                    self.add_service(service_name_of_folder(&dir)?, files, &dir)?;
                }
            }
        }
        Ok(())
    }

    fn add_service(
        &mut self,
        name: ServiceName,
        files: ServiceFiles,
        dir: &Path,
    ) -> Result<(), CatalogError> {
        let folder = ServiceFolder::parse(files, dir, Arc::clone(&self.shared))?;
        self.services.insert(name, OnceLock::from(Some(folder)));
        self.references.take();
        Ok(())
    }

    fn add_shared_templates(&mut self, texts: BTreeMap<String, String>) {
        let shared = Arc::make_mut(&mut self.shared);
        for (file, text) in texts {
            shared.insert(format!("{SHARED_FOLDER}/{file}"), text);
        }

        // Already parsed services still hold the old map, so give them the new one.
        let parsed = self.services.values_mut().filter_map(OnceLock::get_mut);
        for folder in parsed.flatten() {
            folder.replace_shared_templates(Arc::clone(&self.shared));
        }
    }

    fn add_drills(&mut self, texts: BTreeMap<String, String>, parent: &Path) {
        for (file, text) in texts {
            if let Some(name) = file.strip_suffix(".yaml") {
                let origin = format!("{}/{DRILLS_FOLDER}/{file}", parent.display());
                self.drills
                    .insert(name.to_owned(), DrillFile { origin, text });
            }
        }
    }

    /// Parses a built-in service; `None` if there is none of this name. Tests ensure that the
    /// built-in descriptors are valid.
    fn parse_embedded(&self, name: &ServiceName) -> Option<ServiceFolder> {
        let (folder, files) =
            read_embedded_folders(|folder| folder == name.as_str()).pop_first()?;
        let dir = Path::new(EMBEDDED_ORIGIN).join(folder);
        let parsed = ServiceFolder::parse(files, &dir, Arc::clone(&self.shared));

        // Only a developer who has just edited `templates/` gets here, and needs the reason.
        let error = parsed.as_ref().err().map(ToString::to_string);
        assert_eq!(error, None, "the built-in service `{name}` is not valid");
        parsed.ok()
    }
}

// Apps.
impl Catalog {
    /// Adds a service for each app, generated from the folder `_app`, replacing any of the same
    /// name.
    ///
    /// # Errors
    /// [`CatalogError::Descriptor`] if `_app/service.yaml.j2` gives no valid descriptor.
    pub fn add_apps(
        &mut self,
        apps: &BTreeMap<ServiceName, AppDefinition>,
    ) -> Result<(), CatalogError> {
        for (name, app) in apps {
            let files = ServiceFiles {
                texts: self.render_app_folder(name, app)?,
                ..ServiceFiles::default()
            };
            self.add_service(name.clone(), files, Path::new(APP_FOLDER))?;
        }
        Ok(())
    }

    fn render_app_folder(
        &self,
        name: &ServiceName,
        app: &AppDefinition,
    ) -> Result<BTreeMap<String, String>, CatalogError> {
        let values = minijinja::context! { name => name.as_str(), app => Value::from(Serde(app)) };
        let templates = FolderTemplates::new(self.app_files.clone(), Arc::clone(&self.shared));
        let descriptor = templates
            .render(APP_FOLDER, "service.yaml.j2", &values)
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

        // The references become files, so that the template of an instance's environment can
        // include those that the app uses.
        texts.extend(self.reference_files());
        Ok(texts)
    }

    fn reference_files(&self) -> BTreeMap<String, String> {
        let templates = self.reference_templates().into_iter();
        templates
            .map(|(name, template)| (format!("{REFERENCES_FOLDER}{name}"), template.to_owned()))
            .collect()
    }

    /// Renders a reference, `<service>.<name>` or `<service>.<entry>.<name>`, with the values of
    /// the instance that uses it.
    ///
    /// # Errors
    /// When there is no such reference, or its template can't be rendered.
    pub fn render_reference(&self, reference: &str, values: &Value) -> Result<String, RenderError> {
        let (service, entry, name) = split_reference(reference);
        let templates = self
            .references
            .get_or_init(|| FolderTemplates::new(self.reference_files(), Arc::clone(&self.shared)));
        let values = minijinja::context! { entry, ..values.clone() };
        let text = templates.render(
            service,
            &format!("{REFERENCES_FOLDER}{service}.{name}"),
            &values,
        )?;
        Ok(text.trim().to_owned())
    }

    /// Returns the service that a reference belongs to, and the reference's definition; `None` if
    /// no service defines it, as for `cluster.name`.
    #[must_use]
    pub fn reference_spec(&self, reference: &str) -> Option<(&ServiceName, &ReferenceSpec)> {
        let (service, _, name) = split_reference(reference);
        let (service, _) = self.services.get_key_value(service)?;
        let spec = self
            .service_folder(service)?
            .descriptor
            .references
            .get(name)?;
        Some((service, spec))
    }

    /// Returns the template of each reference that apps can use, by its name: `<service>.<name>`
    /// or `cluster.<name>`.
    #[must_use]
    pub fn reference_templates(&self) -> BTreeMap<String, &str> {
        let mut templates = BTreeMap::new();
        for (path, template) in &self.app_files {
            if let Some(name) = path.strip_prefix(REFERENCES_FOLDER) {
                templates.insert(name.to_owned(), template.as_str());
            }
        }

        for (service, folder) in self.iter() {
            for (name, reference) in &folder.descriptor.references {
                templates.insert(format!("{service}.{name}"), reference.template());
            }
        }
        templates
    }
}

// Looking things up.
impl Catalog {
    /// Returns the folder of a service, with its descriptor and its files.
    #[must_use]
    pub fn service_folder(&self, name: &ServiceName) -> Option<&ServiceFolder> {
        let cell = self.services.get(name)?;
        cell.get_or_init(|| self.parse_embedded(name)).as_ref()
    }

    /// Parses the descriptors of these services at the same time, which is most of a command's start.
    pub fn parse_ahead(&self, names: impl Iterator<Item = ServiceName>) {
        std::thread::scope(|scope| {
            for name in names.filter(|name| {
                self.services
                    .get(name)
                    .is_some_and(|cell| cell.get().is_none())
            }) {
                scope.spawn(move || self.service_folder(&name));
            }
        });
    }

    /// Returns the descriptor of a role; `None` if the catalog has no such service or role.
    #[must_use]
    pub fn role_spec(&self, service: &ServiceName, role: &RoleName) -> Option<&RoleSpec> {
        self.service_folder(service)?.descriptor.roles.get(role)
    }

    /// Returns the name of a service's folders on hosts, such as that in `/etc`: by default the
    /// service's own name.
    #[must_use]
    pub fn host_folder_name<'a>(&'a self, name: &'a ServiceName) -> &'a str {
        self.service_folder(name)
            .and_then(|folder| folder.descriptor.folder_name.as_deref())
            .unwrap_or(name.as_str())
    }

    /// Returns the inventory key that sets the size of a service's memory: `heap` or `cache`.
    #[must_use]
    pub fn memory_key(&self, name: &ServiceName) -> &'static str {
        self.service_folder(name)
            .map_or("heap", |folder| folder.descriptor.memory_key())
    }

    /// Returns the hook that handles requests about a service's jobs; `None` if it runs no jobs.
    #[must_use]
    pub fn job_agent_hook(&self, name: &ServiceName) -> Option<&str> {
        Some(&self.service_folder(name)?.descriptor.jobs.as_ref()?.agent)
    }

    /// Returns what templates read as `release` for a version; empty for an unknown version.
    #[must_use]
    pub fn release_values(&self, service: &ServiceName, version: &str) -> BTreeMap<String, String> {
        self.service_folder(service)
            .and_then(|folder| folder.descriptor.version_spec(version))
            .map(|spec| spec.values.clone())
            .unwrap_or_default()
    }

    /// Returns the names of all services, sorted.
    pub fn service_names(&self) -> impl Iterator<Item = &ServiceName> {
        self.services.keys()
    }

    /// Returns all services with their folders, sorted by name.
    ///
    /// This parses every descriptor. Prefer [`Self::folders_of`] where the names are known.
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

    /// Returns these services and their dependencies in starting order. Unknown services are left
    /// out, and so are those that are only a package.
    ///
    /// A service that is not in `variants` gets the dependencies of its default settings. With
    /// `is_redundant`, as on several hosts, it also gets all services that make it highly
    /// available.
    #[must_use]
    pub fn with_dependencies(
        &self,
        wanted: &[ServiceName],
        variants: &BTreeMap<ServiceName, ServiceVariant>,
        is_redundant: bool,
    ) -> Vec<ServiceName> {
        let mut sorted = Vec::new();
        let mut seen = BTreeSet::new();
        for name in wanted {
            self.visit_dependencies(name, variants, is_redundant, &mut seen, &mut sorted);
        }
        sorted
    }

    /// Appends a service to `sorted`, after those that it needs.
    fn visit_dependencies(
        &self,
        name: &ServiceName,
        variants: &BTreeMap<ServiceName, ServiceVariant>,
        is_redundant: bool,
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
        let mut settings = descriptor.settings_of_variant(variants.get(name));
        for (name, setting) in descriptor.settings.iter().filter(|_| is_redundant) {
            let several = setting.true_if_several.as_ref().map(|_| true.into());
            let value = several.or(setting.default_with.values().next().cloned());
            settings.extend(value.map(|value| (name.clone(), value)));
        }
        for dependency in descriptor.dependencies_with(&settings) {
            self.visit_dependencies(&dependency, variants, is_redundant, seen, sorted);
        }

        if !descriptor.roles.is_empty() {
            sorted.push(name.clone());
        }
    }

    /// Returns a shared template, such as that of a systemd unit, by its path inside `_lib/`.
    #[must_use]
    pub fn shared_template(&self, path: &str) -> Option<&str> {
        self.shared
            .get(&format!("{SHARED_FOLDER}/{path}"))
            .map(String::as_str)
    }

    /// Returns all fault drills by name.
    #[must_use]
    pub fn drills(&self) -> &BTreeMap<String, DrillFile> {
        &self.drills
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn count_parsed(catalog: &Catalog) -> usize {
        catalog.services.values().filter_map(OnceLock::get).count()
    }

    #[test]
    fn built_in_service_is_parsed_lazily() {
        let catalog = Catalog::list_embedded().unwrap();
        assert_eq!(count_parsed(&catalog), 0);

        assert_eq!(catalog.folders_of(catalog.service_names().take(2)).len(), 2);
        assert_eq!(count_parsed(&catalog), 2);
    }

    #[test]
    fn lazy_and_eager_parsing_give_the_same_catalog() {
        let mut eager = Catalog::default();
        let folders = read_embedded_folders(|_| true);
        eager
            .add_folders(folders, Path::new(EMBEDDED_ORIGIN))
            .unwrap();

        let lazy = Catalog::list_embedded().unwrap();
        assert_eq!(lazy.iter().count(), eager.iter().count());
        assert!(format!("{lazy:?}") == format!("{eager:?}"));
    }

    #[test]
    fn lazily_parsed_service_sees_user_shared_template() {
        let mut catalog = Catalog::list_embedded().unwrap();
        let mut shared = ServiceFiles::default();
        shared.texts.insert("mine.j2".into(), "mine".into());
        let folders = ServiceFolders::from([(SHARED_FOLDER.to_owned(), shared)]);
        catalog.add_folders(folders, Path::new("own")).unwrap();

        let (_, folder) = catalog.iter().next().unwrap();
        let text = folder
            .render_file("_lib/mine.j2", &Value::UNDEFINED)
            .unwrap();
        assert_eq!(text.trim(), "mine");
    }
}
