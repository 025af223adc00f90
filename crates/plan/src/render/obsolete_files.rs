//! Finds the paths of an instance's files in other versions of its service, to remove them after an
//! upgrade.

use std::collections::BTreeSet;
use std::sync::Arc;

use minijinja::context;
use minijinja::value::{Serde, Value};

use sdtd_catalog::RenderError;
use sdtd_catalog::descriptor::RoleSpec;
use sdtd_inventory::Service;
use sdtd_model::id::InstanceId;
use sdtd_plan_model::RoleRef;

use super::cache::OtherVersions;
use super::context::{RenderContext, ServiceContext};

/// The prefix of a release value's name in a template.
const RELEASE_PREFIX: &str = "release.";

/// Returns the names of the release values (`release.NAME`) in the template of a path.
fn release_values_in_path(path: &str) -> impl Iterator<Item = &str> {
    let ends_word = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    let parts = path.split(RELEASE_PREFIX).skip(1);
    parts.map(move |rest| rest.split(ends_word).next().unwrap_or_default())
}

/// Whether the template of a path reads more of a version than `release.NAME`, such as the version
/// itself. Then all template values must be computed for each version.
fn needs_all_version_values(path: &str) -> bool {
    let rest = path.replace(RELEASE_PREFIX, "");
    ["release", "version", "pinned"]
        .iter()
        .any(|name| rest.contains(name))
}

impl RenderContext<'_> {
    /// Returns the paths that an instance's files have in other versions of its service.
    /// `own_values` are the values of its templates in the present version.
    ///
    /// # Errors
    /// When a template can't be rendered.
    pub fn paths_in_other_versions(
        &self,
        id: &InstanceId,
        own_values: &Value,
    ) -> Result<BTreeSet<String>, RenderError> {
        let service_context = self.service_context(&self.cluster.services[&id.service].name);
        let role = service_context.and_then(|w| w.folder.descriptor.roles.get(&id.role));
        let (Some(current), Some(role)) = (service_context, role) else {
            return Ok(BTreeSet::new());
        };

        let find_other_versions = || Ok(Arc::new(self.other_versions(&current, role)));
        let other_versions = self
            .shared
            .other_versions
            .get_or_make(RoleRef::of_instance(id), find_other_versions)?;

        let host = &self.cluster.hosts[&id.host];
        let mut paths = BTreeSet::new();
        let place = format!("{}/service.yaml (path)", current.folder.origin);
        for (service, release) in &other_versions.versions {
            let values = if other_versions.needs_all_values {
                let service_context = ServiceContext { service, ..current };
                let member = self.instance_view(id, &service_context, role, host);
                self.template_values(&service_context, host, &member)
            } else {
                context! { release, ..own_values.clone() }
            };
            for path in &other_versions.paths {
                paths.insert(self.renderer.render(&place, path, &values)?);
            }
        }

        // An empty path means that a version has no such file.
        paths.remove("");
        Ok(paths)
    }

    /// Returns the path templates of a role that depend on the version, and the versions that give
    /// them other values.
    fn other_versions(
        &self,
        service_context: &ServiceContext<'_>,
        role: &RoleSpec,
    ) -> OtherVersions {
        let config_files = role.files.iter().filter(|file| !file.first_start_only);
        let paths = config_files.map(|file| &file.path);
        let paths: Vec<&String> = paths
            .filter(|path| path.contains(RELEASE_PREFIX) || needs_all_version_values(path))
            .collect();
        let read: Vec<&str> = paths
            .iter()
            .flat_map(|path| release_values_in_path(path))
            .collect();
        let needs_all_values = paths.iter().any(|path| needs_all_version_values(path));

        let version_values = |service: &Service| -> Vec<Option<String>> {
            let release = self.catalog.release_values(&service.name, &service.version);
            let release_values = read.iter().map(|name| release.get(*name).cloned());
            release_values
                .chain([needs_all_values.then(|| service.version.clone())])
                .collect()
        };

        let mut seen = BTreeSet::from([version_values(service_context.service)]);
        let versions = service_context.folder.descriptor.versions.keys();
        let other = |version: &String| Service {
            version: version.clone(),
            ..service_context.service.clone()
        };
        let distinct_versions = versions
            .map(other)
            .filter(|other| seen.insert(version_values(other)));
        let template_value_of = |other: Service| {
            let release = Value::from(Serde(
                self.catalog.release_values(&other.name, &other.version),
            ));
            (other, release)
        };

        OtherVersions {
            versions: distinct_versions.map(template_value_of).collect(),
            paths: paths.into_iter().cloned().collect(),
            needs_all_values,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn version_values_used_by_path_template_are_detected() {
        let path = "{{ paths.config ~ '/x' if release.log == 'a' and release.moves_2 else '' }}";
        assert_eq!(
            release_values_in_path(path).collect::<Vec<_>>(),
            ["log", "moves_2"]
        );
        assert!(!needs_all_version_values(path));
        assert_eq!(release_values_in_path("{{ paths.config }}/x").count(), 0);
        for path in [
            "{{ service.version }}",
            "{{ release['log'] }}",
            "{{ pinned.x }}",
        ] {
            assert!(needs_all_version_values(path), "{path}");
        }
    }
}
