//! The script that `sdtd shell` runs on a host: the environment of a service, a job or the host
//! itself, and then the user's command. The script contains secrets.

use std::fmt::Write as _;

use minijinja::context;
use minijinja::value::{Serde, Value};

use sdtd_catalog::{RenderError, ShellSpec};
use sdtd_inventory::{Host, HostConnection};
use sdtd_model::format::shell::{export_command, quote};
use sdtd_model::id::{InstanceId, JobName, ServiceName};

use crate::hosts::paths::HostPaths;
use crate::hosts::platform::host_platform;
use crate::input::PlanInput;
use crate::packages::extra_files::wheel_package_name;
use crate::packages::packages_needed_on;
use crate::planning_context::{planned_placement, with_render_context};
use crate::render::context::RenderContext;

use super::program_variables::job_variables;

const SHELL_FUNCTIONS: &str = include_str!("shell_script.sh");

/// The command that the user passed to `sdtd shell`.
#[derive(Clone, Copy)]
pub struct ShellCommand<'a> {
    /// The command's words: none, for the client or an interactive shell; options for the client; a
    /// single command line for `sh`; or a program and its arguments.
    pub words: &'a [String],
    /// The value of `TERM`.
    pub terminal_type: &'a str,
}

impl ShellCommand<'_> {
    fn script_head(self) -> String {
        format!(
            "{SHELL_FUNCTIONS}export TERM={}\n",
            quote(self.terminal_type)
        )
    }

    /// Returns the line that makes the command the script's arguments.
    fn set_arguments(self, client: Option<&str>, shell: &str) -> String {
        let quoted: Vec<String> = self.words.iter().map(|word| quote(word)).collect();
        let program = match self.words {
            [] => client.unwrap_or(shell),
            // Without a client, `run_command` rejects the option.
            [first, ..] if first.starts_with('-') => client.unwrap_or_default(),
            [_] => "sh -c",
            _ => "",
        };
        format!("set -- {program} {}\n", quoted.join(" "))
    }
}

/// Returns the script for the login user of a host, with the tools of the host's services.
///
/// # Errors
/// When the `profile` of a service can't be rendered.
pub fn host_shell_script(
    input: PlanInput<'_>,
    host: &Host,
    command: ShellCommand<'_>,
) -> Result<String, RenderError> {
    let placement = planned_placement(input);
    let context = RenderContext::without_packages(input, &placement);
    let services = packages_needed_on(&host.name, input.cluster, input.catalog, &placement);

    let mut script = command.script_head() + &profile_lines(&context, host, &services)?;
    let shell = if matches!(host.connection, HostConnection::Local { .. }) {
        // A login shell would read this machine's profile, which resets `PATH`.
        let root = HostPaths::new(input.cluster, host).root;
        let _ = writeln!(script, "cd {} || exit", quote(&root));
        "\"$(command -v bash || echo sh)\""
    } else {
        "\"${SHELL:-sh}\" -l"
    };
    Ok(script + &command.set_arguments(None, shell) + "run_command \"$@\"")
}

/// Returns the script for the user of an instance, with the variables of `job` if one is given.
/// `None` if the inventory has no such instance.
///
/// # Errors
/// When a template of `spec`, or a reference of the job, can't be rendered.
pub fn service_shell_script(
    input: PlanInput<'_>,
    spec: &ShellSpec,
    instance: &InstanceId,
    job: Option<&JobName>,
    command: ShellCommand<'_>,
) -> Result<Option<String>, RenderError> {
    let placement = planned_placement(input);
    with_render_context(input, &placement, |_, context, _| {
        let Some(((service, member), host)) = context
            .service_context(&instance.service)
            .zip(context.view_of_id(instance))
            .zip(context.cluster.hosts.get(&instance.host))
        else {
            return Ok(None);
        };
        let values = context.template_values(&service, host, &member);
        let values = context.add_references(&service, host, &spec.uses, values)?;
        let job_values = job.and_then(|job| job_values(context, host, job));
        let values = context! { job => job_values, ..values };
        let place = format!("{}/service.yaml (shell)", service.folder.origin);

        let mut script = command.script_head();
        let name = job.map_or(instance.service.as_str(), JobName::as_str);
        let _ = writeln!(
            script,
            "enter_home {}",
            quote(&format!("{name}@{}", host.name))
        );
        let packages = service.service.needs.iter().chain([service.name]);
        let installed = packages.filter(|name| {
            context
                .homes
                .contains_key(&(host.name.clone(), (*name).clone()))
        });
        script += &profile_lines(context, host, installed)?;

        for (name, template) in &spec.env {
            let value = context.renderer.render(&place, template, &values)?;
            if !value.is_empty() {
                let _ = writeln!(script, "{}", export_command(name, &value));
            }
        }
        if let Some(job) = job {
            let resolve = |name: &str| context.catalog.render_reference(name, &values);
            for (name, value) in job_variables(context.cluster, job, resolve)? {
                let _ = writeln!(script, "{}", export_command(&name, &value));
            }
        }

        let client = spec.command.as_deref().unwrap_or_default();
        let client = context.renderer.render_script(&place, client, &values)?;
        let client = Some(client.trim()).filter(|client| !client.is_empty());
        script += &command.set_arguments(client, "sdtd-shell");
        if let Some(setup) = &spec.setup {
            script += &service.folder.render_script_file(setup, &values)?;
        }
        Ok(Some(script + "\nrun_command \"$@\""))
    })
}

fn profile_lines<'a>(
    context: &RenderContext<'_>,
    host: &Host,
    services: impl IntoIterator<Item = &'a ServiceName>,
) -> Result<String, RenderError> {
    let mut lines = String::new();
    for service in services {
        if let Some(block) = context.profile_block(host, service)? {
            let _ = writeln!(lines, "{block}");
        }
    }
    Ok(lines)
}

/// Returns the template value `job`; see [`ShellSpec::setup`].
fn job_values(context: &RenderContext<'_>, host: &Host, name: &JobName) -> Option<Value> {
    let definition = &context.cluster.jobs.get(name)?.definition;
    let store = HostPaths::new(context.cluster, host).package_store();
    let platform = host_platform(context.facts.get(&host.name)?);
    let jars = definition.jar_package.as_ref();
    let wheels = definition.wheel_package.as_ref();
    let wheels = wheels.map(|package| wheel_package_name(package.as_str(), &platform));
    Some(context! {
        name => name.as_str(),
        definition => Value::from(Serde(definition)),
        jars => jars.map(|package| format!("{store}/{package}")),
        wheels => wheels.map(|package| format!("{store}/{package}/lib")),
    })
}
