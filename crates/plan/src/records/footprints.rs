//! Describes what a service occupies on a host, for the host's record.
//!
//! The footprints of a damaged record are derived from the catalog and the rest of the rebuilt
//! record. A path that can't be proved to belong to the service is omitted, and so is never removed.

use std::collections::{BTreeMap, BTreeSet};

use minijinja::context;
use minijinja::value::{Serde, Value};
use serde_json::Value as Json;
use tracing::debug;

use sdtd_catalog::app_definition::{APP_VERSION, AppDefinition};
use sdtd_catalog::{Catalog, RenderError, ServiceFolder, TemplateRenderer};
use sdtd_facts::{ExternalPath, FixedKey, HostRecord, RoleFootprint, ServiceFootprint};
use sdtd_inventory::{Cluster, Host, HostConnection};
use sdtd_model::id::{InstanceId, ServiceName};

use crate::desired::DesiredInstance;
use crate::desired::initialized_data::InitializedData;
use crate::hosts::paths::{HostPaths, is_within};

/// The seconds to wait for the stop of an instance whose stop timeout is unknown. The instance's
/// unit enforces the real timeout.
const FALLBACK_STOP_TIMEOUT: u64 = 3600;

/// The host for which footprints are made, with its cluster and the catalog.
#[derive(Clone, Copy)]
pub(crate) struct FootprintSource<'a> {
    pub(crate) cluster: &'a Cluster,
    pub(crate) catalog: &'a Catalog,
    pub(crate) host: &'a Host,
}

impl FootprintSource<'_> {
    /// Returns the footprint of each service of the inventory; `instances` are those on the host.
    ///
    /// # Errors
    /// When a path of `external_state` can't be rendered.
    pub(crate) fn desired_footprints(
        self,
        instances: &[&DesiredInstance],
    ) -> Result<BTreeMap<ServiceName, ServiceFootprint>, RenderError> {
        let mut footprints = BTreeMap::new();
        for (name, folder) in self.catalog.folders_of(self.cluster.services.keys()) {
            let service = &self.cluster.services[name];
            let own = instances
                .iter()
                .filter(|instance| &instance.member.id.service == name);
            let mut footprint = self.describe_service(name, folder, &service.settings)?;
            footprint.needs.clone_from(&service.needs);
            if own.clone().next().is_none() {
                footprint.data.clear();
            }

            for instance in own {
                footprint.data.extend(instance.data.iter().cloned());
                for file in &instance.files {
                    let mut places = footprint.paths.iter().chain(&footprint.data);
                    if !places.any(|place| is_within(&file.path, place)) {
                        footprint.paths.insert(file.path.clone());
                    }
                }
            }
            footprints.insert(name.clone(), footprint);
        }
        Ok(footprints)
    }

    /// Returns the folders outside its roles' data in which a service of the inventory keeps data
    /// on the host. No other host has these data.
    pub(crate) fn local_data_folders(self, name: &ServiceName) -> BTreeSet<String> {
        let described = self.cluster.services.get(name).and_then(|service| {
            let folder = self.catalog.service_folder(name)?;
            // A path that can't be rendered fails the plan where the records are made.
            self.describe_service(name, folder, &service.settings).ok()
        });
        described
            .map(|footprint| footprint.data)
            .unwrap_or_default()
    }

    /// Derives the footprint of a service that the host's rebuilt record names.
    pub(crate) fn derived_footprint(
        self,
        name: &ServiceName,
        record: &HostRecord,
        initialized_data: &InitializedData,
    ) -> ServiceFootprint {
        let paths = HostPaths::new(self.cluster, self.host);
        let instances: Vec<&InstanceId> = record
            .placement
            .keys()
            .filter(|id| &id.service == name)
            .collect();
        let mut footprint = self
            .describe_from_catalog(name, record)
            .unwrap_or_else(|| self.describe_unknown_service(name, &instances));

        let here = instances.iter().filter(|id| id.host == self.host.name);
        if here.clone().next().is_none() {
            footprint.data.clear();
            return footprint;
        }
        let default_folder = paths.data_folder(self.catalog.host_folder_name(name));
        for folder in &record.data {
            let is_own = is_within(folder, &default_folder)
                || here
                    .clone()
                    .any(|id| initialized_data.has_folder_of(id, folder));
            if is_own {
                footprint.data.insert(folder.clone());
            }
        }
        footprint
    }

    /// Describes a recorded service by its descriptor and its fixed settings; `None` if the catalog
    /// has no descriptor for it.
    fn describe_from_catalog(
        self,
        name: &ServiceName,
        record: &HostRecord,
    ) -> Option<ServiceFootprint> {
        let mut with_app;
        let mut catalog = self.catalog;
        if is_recorded_app(record, name) {
            let app = AppDefinition {
                stop_within: FALLBACK_STOP_TIMEOUT,
                is_removed: true,
                ..AppDefinition::default()
            };
            with_app = catalog.clone();
            with_app
                .add_apps(&[(name.clone(), app)].into())
                .inspect_err(
                    |error| debug!(app = %name, ?error, "a recorded app can't be described"),
                )
                .ok()?;
            catalog = &with_app;
        }
        let folder = catalog.service_folder(name)?;

        let mut settings = folder.descriptor.default_settings();
        for (setting, value) in &mut settings {
            if let Some(text) = record.fixed.get(&FixedKey::setting(name, setting)) {
                *value = serde_json::from_str(text).unwrap_or_else(|_| Json::from(text.as_str()));
            }
        }
        self.describe_service(name, folder, &settings)
            .inspect_err(
                |error| debug!(service = %name, %error, "a recorded service can't be described"),
            )
            .ok()
    }

    /// Describes a service that is no longer in the catalog, assuming the default names and paths.
    fn describe_unknown_service(
        self,
        name: &ServiceName,
        instances: &[&InstanceId],
    ) -> ServiceFootprint {
        let paths = HostPaths::new(self.cluster, self.host);
        let roles: BTreeSet<_> = instances.iter().map(|id| &id.role).collect();
        let roles = roles.into_iter().map(|role| RoleFootprint {
            name: role.clone(),
            stop_within: FALLBACK_STOP_TIMEOUT,
            has_data: true,
        });
        let mut places = service_folders(&paths, name.as_str());
        places.insert(paths.package_link(&format!("/opt/{name}")));
        ServiceFootprint {
            roles: roles.collect(),
            user: self.system_user(name.as_str()),
            paths: places,
            ..ServiceFootprint::default()
        }
    }

    /// Returns the part of a service's footprint that follows from its descriptor and settings
    /// alone.
    fn describe_service(
        self,
        name: &ServiceName,
        folder: &ServiceFolder,
        settings: &BTreeMap<String, Json>,
    ) -> Result<ServiceFootprint, RenderError> {
        let descriptor = &folder.descriptor;
        let paths = HostPaths::new(self.cluster, self.host);
        let folder_name = descriptor.folder_name.as_deref().unwrap_or(name.as_str());
        let mut footprint = ServiceFootprint {
            needs: descriptor.dependencies_with(settings),
            user: self.system_user(descriptor.user.as_deref().unwrap_or(name.as_str())),
            ..ServiceFootprint::default()
        };

        for (role, spec) in &descriptor.roles {
            footprint.roles.push(RoleFootprint {
                name: role.clone(),
                stop_within: spec.run.stop_within,
                has_data: spec.data.is_some(),
            });
        }
        if !descriptor.roles.is_empty() {
            footprint.paths = service_folders(&paths, folder_name);
        }
        if let Some(package) = &descriptor.package {
            footprint.paths.insert(paths.package_link(&package.link));
        }

        let specs = descriptor.external_state.iter();
        for spec in specs.filter(|spec| spec.when.holds_with(settings)) {
            // The service has no state in an optional store that is not in the cluster.
            if descriptor.needs.iter().any(|need| {
                need.is_used_if_present()
                    && Some(need.service()) == spec.store.as_ref()
                    && self.cluster.services.contains_key(name)
                    && !self.cluster.services.contains_key(need.service())
            }) {
                continue;
            }
            let place = format!("{}/service.yaml (external_state)", folder.origin);
            let values = context! {
                cluster => context! { name => self.cluster.name.as_str() },
                paths => context! { data => paths.data_folder(folder_name) },
                service => Value::from(Serde(settings)),
            };
            for template in &spec.paths {
                let path = TemplateRenderer::new().render(&place, template, &values)?;
                // Never claim the root of a store: it holds the data of all other services too.
                if path.trim_matches('/').is_empty() {
                    continue;
                }
                match &spec.store {
                    Some(store) => footprint.external.push(ExternalPath {
                        store: store.clone(),
                        path,
                        is_data: spec.is_data,
                    }),
                    None if spec.is_data => _ = footprint.data.insert(path),
                    None => {}
                }
            }
        }
        Ok(footprint)
    }

    fn system_user(self, name: &str) -> Option<String> {
        let is_real_host = matches!(self.host.connection, HostConnection::Ssh { .. });
        is_real_host.then(|| HostPaths::new(self.cluster, self.host).system_user(name))
    }
}

/// Whether a record names a service that is an app.
pub(crate) fn is_recorded_app(record: &HostRecord, name: &ServiceName) -> bool {
    let version = record.versions.get(name.as_str());
    version.is_some_and(|version| version == APP_VERSION)
}

fn service_folders(paths: &HostPaths, folder_name: &str) -> BTreeSet<String> {
    BTreeSet::from([
        paths.config_folder(folder_name),
        paths.log_folder(folder_name),
        paths.data_folder(folder_name),
    ])
}
