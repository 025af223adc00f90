//! Renders what an instance should have on its host: files, unit file, and initialization steps.

use minijinja::value::{Serde, Value};
use serde_json::json;

use sdtd_catalog::descriptor::{
    FileChangeAction, InitStepScope, RestartPolicy, RoleFileSpec, RoleSpec,
};
use sdtd_catalog::{
    DynamicKeys, RenderError, is_shell_program, is_shell_script, parse_dynamic_keys,
};
use sdtd_inventory::HostConnection;
use sdtd_model::id::InstanceId;
use sdtd_plan_model::{FolderClaim, InstanceView, RoleRef};

use crate::desired::config_fingerprint::config_fingerprint;
use crate::desired::empty_data_guard::EmptyDataGuard;
use crate::desired::initialized_data::InitializedData;
use crate::desired::{
    DesiredFile, DesiredFolder, DesiredInitStep, DesiredInstance, init_marker_path, sdtd_file,
};
use crate::hosts::paths::{ENVIRONMENT_FILE, HostPaths};
use crate::state::files::StateFile;

use super::command_line::{ProcessAdditions, SECRET_OPTIONS_FILE};
use super::context::{RenderContext, ServiceContext};

impl RenderContext<'_> {
    /// Renders what an instance should have; `None` if its service, role or host is gone.
    ///
    /// # Errors
    /// When a template can't be rendered.
    pub fn desired_instance(
        &self,
        id: &InstanceId,
    ) -> Result<Option<DesiredInstance>, RenderError> {
        let Some((name, _)) = self.cluster.services.get_key_value(&id.service) else {
            return Ok(None);
        };
        let Some(service_context) = self.service_context(name) else {
            return Ok(None);
        };
        let Some(role) = service_context.folder.descriptor.roles.get(&id.role) else {
            return Ok(None);
        };
        let Some(host) = self.cluster.hosts.get(&id.host) else {
            return Ok(None);
        };

        let member = self.instance_view(id, &service_context, role, host);
        let values = self.template_values(&service_context, host, &member);
        let values = self.add_references(&service_context, host, &[], values)?;
        let paths = HostPaths::new(self.cluster, host);
        let data = self.data_folders(&service_context, id, &paths);

        let mut files = Vec::new();
        for spec in &role.files {
            files.extend(self.render_file(&service_context, spec, &values)?);
        }
        let extra = self.extra_files(&service_context, host);
        files.extend(extra.desired_files());

        let mut old_paths = self.paths_in_other_versions(id, &values)?;
        old_paths.extend(extra.existing_files(self.facts.get(&id.host)).cloned());

        let certificate = self.desired_certificate(role, &member, &values)?;
        if let Some((tls, certificate)) = role.tls.as_ref().zip(certificate.as_ref()) {
            files.extend(self.certificate_files(tls, certificate));
            old_paths.extend([
                certificate.paths.trust.clone(),
                certificate.paths.description.clone(),
            ]);
        }

        let state = paths.unit_state_folder(&member.unit);
        if role.load_balancer {
            let path = format!("{state}/route-certificates");
            files.extend(self.route_expiries_file(&path));
            old_paths.extend([path]);
        }

        let guards = self.empty_data_guards(&service_context, role, id, &values, &data)?;
        let launcher = self.render_java_launcher(&service_context, role, &member)?;
        let additions = self.render_process_additions(&service_context, id, &state);
        old_paths
            .extend([ENVIRONMENT_FILE, SECRET_OPTIONS_FILE].map(|name| format!("{state}/{name}")));
        let unit = self.render_unit(
            &service_context,
            role,
            &member,
            &values,
            DataFolders {
                paths: &data,
                guards: &guards,
            },
            (launcher.as_ref(), &additions),
        )?;
        files.extend(
            [launcher, additions.environment, additions.secret_options]
                .into_iter()
                .flatten(),
        );
        files.extend(self.boot_tracker(&member, &data));

        let render = |template: &String| service_context.folder.render_file(template, &values);
        let conflicts = role.conflicts.as_ref().map(render).transpose()?;

        let fingerprint_file = (format!("{state}/wanted"), config_fingerprint(&files, &unit));
        Ok(Some(DesiredInstance {
            dirs: service_folders(&paths, service_context.host_folder_name(), &data)
                .into_iter()
                .chain(extra.desired_folder())
                .collect(),
            init_steps: self.init_steps(role, id, &member, &state),
            guards,
            data,
            old_paths,
            certificate,
            files,
            unit,
            fingerprint_file,
            conflicts: conflicts.unwrap_or_default(),
            stop_within: role.run.stop_within,
            member,
        }))
    }

    fn empty_data_guards(
        &self,
        service_context: &ServiceContext<'_>,
        role: &RoleSpec,
        id: &InstanceId,
        values: &Value,
        data: &[String],
    ) -> Result<Vec<EmptyDataGuard>, RenderError> {
        let Some(marker) = role.data.as_ref().and_then(|data| data.marker.as_ref()) else {
            return Ok(Vec::new());
        };
        let place = format!("{}/service.yaml (marker)", service_context.folder.origin);
        let marker = self.renderer.render(&place, marker, values)?;
        let guard_of_folder = |dir: &String| EmptyDataGuard::new(id, dir, &marker);
        Ok(data.iter().map(guard_of_folder).collect())
    }

    /// Returns `None` if the path renders empty, which means that this version has no such file.
    fn render_file(
        &self,
        service_context: &ServiceContext<'_>,
        spec: &RoleFileSpec,
        values: &Value,
    ) -> Result<Option<DesiredFile>, RenderError> {
        let place = format!("{}/service.yaml (files)", service_context.folder.origin);
        let path = self.renderer.render(&place, &spec.path, values)?;
        if path.is_empty() {
            return Ok(None);
        }

        let dynamic_keys = match &spec.dynamic_keys {
            Some(keys) => self.dynamic_keys(service_context, keys)?,
            None => DynamicKeys::default(),
        };

        let folder = service_context.folder;
        let text = if is_shell_script(&path, "") {
            folder.render_script_file(&spec.template, values)?
        } else {
            folder.render_file(&spec.template, values)?
        };
        let mut mode = spec.mode.clone();
        if self.cluster.security.has_secret_in(&text) {
            // A file that contains a secret gets no permissions for the group or for others.
            mode.replace_range(mode.len().saturating_sub(2).., "00");
        }
        Ok(Some(DesiredFile {
            template: Some(spec.template.clone()),
            path,
            text,
            mode,
            on_change: spec.on_change,
            is_internal: false,
            first_start_only: spec.first_start_only,
            member_list: spec.member_list.clone(),
            dynamic_keys,
            change_warnings: spec.change_warnings.clone(),
        }))
    }

    /// Reads a list of dynamic keys from the service's folder, only once for all instances.
    fn dynamic_keys(
        &self,
        service_context: &ServiceContext<'_>,
        file: &str,
    ) -> Result<DynamicKeys, RenderError> {
        let line_error = |line, cause: &str| RenderError {
            template: format!("{}/{file}", service_context.folder.origin),
            line,
            cause: cause.to_owned(),
            source_line: None,
            descriptor_key: None,
        };

        let text = service_context.folder.text_file(file);
        let text = text.ok_or_else(|| line_error(1, "the file does not exist"))?;

        let syntax_error = |line| line_error(line, "the line must be `key` or `key other factor`");
        self.shared
            .live_keys
            .get_or_make((service_context.name.clone(), file.to_owned()), || {
                parse_dynamic_keys(text)
                    .map(DynamicKeys::from)
                    .map_err(syntax_error)
            })
    }

    /// Renders the script that starts Java with a class archive; `None` for other programs, and on
    /// a local host, where nothing would kill the script's background work when the instance stops.
    fn render_java_launcher(
        &self,
        service_context: &ServiceContext<'_>,
        role: &RoleSpec,
        member: &InstanceView,
    ) -> Result<Option<DesiredFile>, RenderError> {
        let host = &self.cluster.hosts[&member.id.host];
        let program = role.run.command.first();
        if !program.is_some_and(|program| program.ends_with("/bin/java"))
            || matches!(host.connection, HostConnection::Local { .. })
        {
            return Ok(None);
        }

        let paths = HostPaths::new(self.cluster, host);
        let data_folder = paths.data_folder(service_context.host_folder_name());
        let values = json!({ "stem": format!("{data_folder}/tmp/{}", member.unit) });
        let text = self.render_shared_template("start-java.sh.j2", values)?;
        let path = format!("{}/start-java", paths.unit_state_folder(&member.unit));
        Ok(Some(DesiredFile {
            mode: "0755".to_owned(),
            ..sdtd_file(path, text)
        }))
    }

    /// Returns the script with which a unit detects a power cut; `None` for an instance without
    /// data, and on a local host, which has no units that start at boot.
    fn boot_tracker(&self, member: &InstanceView, data: &[String]) -> Option<DesiredFile> {
        let host = &self.cluster.hosts[&member.id.host];
        if data.is_empty() || matches!(host.connection, HostConnection::Local { .. }) {
            return None;
        }

        let state = HostPaths::new(self.cluster, host).unit_state_folder(&member.unit);
        let text = self.catalog.shared_template("track-boots.sh")?;
        Some(DesiredFile {
            mode: "0755".to_owned(),
            ..sdtd_file(format!("{state}/track-boots"), text.to_owned())
        })
    }

    /// Renders a template of `_lib/`.
    pub(crate) fn render_shared_template(
        &self,
        name: &str,
        values: serde_json::Value,
    ) -> Result<String, RenderError> {
        let text = self.catalog.shared_template(name).unwrap_or_default();
        let values = Value::from(Serde(values));
        self.renderer.render(&format!("_lib/{name}"), text, &values)
    }

    /// Renders the file that runs an instance: a systemd unit, or a control script on a local host.
    fn render_unit(
        &self,
        service_context: &ServiceContext<'_>,
        role: &RoleSpec,
        member: &InstanceView,
        values: &Value,
        data_folders: DataFolders<'_>,
        (java_launcher, additions): (Option<&DesiredFile>, &ProcessAdditions),
    ) -> Result<DesiredFile, RenderError> {
        let DataFolders {
            paths: data,
            guards,
        } = data_folders;
        let host = &self.cluster.hosts[&member.id.host];
        let paths = HostPaths::new(self.cluster, host);
        let place = format!("{}/service.yaml (run)", service_context.folder.origin);

        let mut env = indexmap::IndexMap::new();
        for (key, text) in &role.run.env {
            env.insert(key.clone(), self.renderer.render(&place, text, values)?);
        }
        let mut command = self.render_words(&place, values, &role.run.command)?;
        additions.add_to_command(role, &mut command);
        if let Some(launcher) = java_launcher {
            command.insert(0, launcher.path.clone());
        }

        let guards: Vec<String> = guards
            .iter()
            .map(|g| g.shell_command(&InitializedData::path(&paths)))
            .collect();
        let mut writable = data.to_vec();
        writable.push(paths.log_folder(service_context.host_folder_name()));
        writable.push(paths.data_folder(service_context.host_folder_name()));
        writable.extend(self.render_words(&place, values, &role.run.writes)?);

        let unit = json!({ "unit": {
            "title": service_context.folder.descriptor.title, "member": member.id.to_string(),
            "user": member.user.clone().unwrap_or_default(), "env": env,
            "environment_file": additions.environment.as_ref().map(|file| &file.path),
            "command": command, "reload": self.render_words(&place, values, &role.run.reload)?,
            "before_start": self.render_words(&place, values, &role.run.before_start)?,
            "tmp": self.render_words(&place, values, role.run.tmp_folder.as_slice())?.pop(),
            "reload_signal": role.run.reload_signal, "stops_own_children": role.run.stops_own_children,
            "always_restart": role.run.restart_policy == RestartPolicy::Always,
            "has_java_launcher": java_launcher.is_some(),
            "is_monitor": role.monitor.is_some(), "sees_all_processes": role.run.sees_all_processes,
            "app_memory_mb": self.cluster.apps.get(&member.id.service).map(|app| app.memory_mb),
            "has_key": role.tls.is_some() && self.cluster.security.state.phase.accepts_tls(),
            "nofile": role.run.open_files, "stop_within": role.run.stop_within,
            "capabilities": role.run.capabilities, "after": role.run.after_units,
            "data": data, "guards": guards, "writable": writable,
            "state": paths.unit_state_folder(&member.unit),
            "out": format!("{}/{}.out", paths.log_folder(service_context.host_folder_name()), member.unit),
        }});

        let local = matches!(host.connection, HostConnection::Local { .. });
        let (template, path, mode) = if local {
            (
                "pidfile.sh.j2",
                format!("{}/ctl", paths.unit_state_folder(&member.unit)),
                "0755",
            )
        } else {
            (
                "systemd.service.j2",
                paths.systemd_unit_file(&member.unit),
                "0644",
            )
        };
        Ok(DesiredFile {
            template: None,
            path,
            text: self.render_shared_template(template, unit)?,
            mode: mode.to_owned(),
            on_change: FileChangeAction::Restart,
            is_internal: false,
            first_start_only: false,
            member_list: None,
            change_warnings: None,
            dynamic_keys: DynamicKeys::default(),
        })
    }

    /// Renders a list of templates. Those that render empty are left out. The word after `sh -c` is
    /// a script.
    fn render_words(
        &self,
        place: &str,
        values: &Value,
        templates: &[String],
    ) -> Result<Vec<String>, RenderError> {
        let mut words: Vec<String> = Vec::new();
        for template in templates {
            let word = if ends_with_shell_call(&words) {
                self.renderer.render_script(place, template, values)?
            } else {
                self.renderer.render(place, template, values)?
            };
            if !word.is_empty() {
                words.push(word);
            }
        }
        Ok(words)
    }

    /// Returns the initialization steps that apply to an instance, whether they are done or not.
    fn init_steps(
        &self,
        role: &RoleSpec,
        id: &InstanceId,
        member: &InstanceView,
        state: &str,
    ) -> Vec<DesiredInitStep> {
        let settings = &self.cluster.services[&id.service].settings;
        let role_ref = RoleRef::of_instance(id);
        let is_first = self.placement.members_of(&role_ref).next() == Some(id);
        role.init
            .iter()
            .filter(|step| step.instances == InitStepScope::All || is_first)
            .filter(|step| step.when.holds_with(settings))
            .map(|step| DesiredInitStep {
                name: step.name.clone(),
                text: (step.text.clone()).unwrap_or_else(|| format!("{} (once)", step.name)),
                hook: format!("{}/{}", member.hooks, step.hook),
                marker: init_marker_path(state, &step.name),
                within: step.within,
                each_folder: step.each_folder,
                after_start: step.after_start,
                again_after: step.again_after.clone(),
                again: false,
            })
            .collect()
    }
}

/// Whether a command ends with a shell and options such as `-c` or `-e -c`, so that a script follows.
fn ends_with_shell_call(words: &[String]) -> bool {
    let is_option = |word: &&String| word.starts_with('-');
    let mut options = words.iter().rev().take_while(is_option);
    let program = words.iter().rfind(|word| !is_option(word));
    program.is_some_and(|program| is_shell_program(program))
        && options.any(|option| !option.starts_with("--") && option.contains('c'))
}

fn service_folders(
    paths: &HostPaths,
    host_folder_name: &str,
    data: &[String],
) -> Vec<DesiredFolder> {
    let data_folder = paths.data_folder(host_folder_name);
    let tmp_folder = format!("{data_folder}/tmp");
    let mut folders = vec![
        (
            paths.config_folder(host_folder_name),
            "0755",
            FolderClaim::Folder,
        ),
        (
            paths.log_folder(host_folder_name),
            "0755",
            FolderClaim::Tree,
        ),
        (data_folder, "0755", FolderClaim::Tree),
        (tmp_folder, "0750", FolderClaim::Tree),
    ];
    for path in data {
        folders.push((path.clone(), "0750", FolderClaim::Tree));
    }

    folders
        .into_iter()
        .map(|(path, mode, claim)| DesiredFolder {
            path,
            mode: mode.to_owned(),
            claim,
        })
        .collect()
}

#[derive(Clone, Copy)]
struct DataFolders<'a> {
    paths: &'a [String],
    guards: &'a [EmptyDataGuard],
}
