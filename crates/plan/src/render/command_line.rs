//! The command line and environment of an instance: those of its descriptor, plus the inventory's
//! options.
//!
//! All users of a host can read a unit, and the command line of a process. So the inventory's
//! variables go into a private file, and so do its JVM options that have a secret.

use sdtd_catalog::RoleSpec;
use sdtd_catalog::descriptor::FileChangeAction;
use sdtd_model::format::shell::escape_in_double_quotes;
use sdtd_model::id::InstanceId;
use sdtd_model::secret::mask_line;

use crate::desired::{DesiredFile, sdtd_file};
use crate::hosts::paths::ENVIRONMENT_FILE;

use super::context::{RenderContext, ServiceContext};

/// The name of Java's argument file with the secret options, in the unit's state folder.
pub(crate) const SECRET_OPTIONS_FILE: &str = "secret-options";

/// What the inventory adds to the process of an instance.
pub(crate) struct ProcessAdditions {
    pub(crate) environment: Option<DesiredFile>,
    pub(crate) secret_options: Option<DesiredFile>,
    /// The JVM options for the command line.
    jvm: Vec<String>,
}

impl RenderContext<'_> {
    /// Renders the inventory's JVM options and environment variables for a unit with the folder
    /// `state`. `{NAME}` in them becomes the path of the added file of that name.
    pub(crate) fn render_process_additions(
        &self,
        service_context: &ServiceContext<'_>,
        id: &InstanceId,
        state: &str,
    ) -> ProcessAdditions {
        let options = service_context.service.process_options(&id.host, &id.role);
        let files = self.extra_files(service_context, &self.cluster.hosts[&id.host]);
        // systemd and the shell both read this form.
        let variables = options.env.iter().map(|(name, value)| {
            format!(
                "{name}=\"{}\"\n",
                escape_in_double_quotes(&files.insert_paths(value))
            )
        });

        let jvm = options.jvm.iter().map(|option| files.insert_paths(option));
        let (secret, mut jvm): (Vec<String>, Vec<String>) = jvm.partition(|option| {
            self.cluster.security.has_secret_in(option) || mask_line(option) != *option
        });
        let lines = secret.iter().map(|option| quote_for_argument_file(option));
        let secret_options = private_file(state, SECRET_OPTIONS_FILE, lines.collect());
        jvm.extend(secret_options.iter().map(|file| format!("@{}", file.path)));

        ProcessAdditions {
            environment: private_file(state, ENVIRONMENT_FILE, variables.collect()),
            secret_options,
            jvm,
        }
    }
}

impl ProcessAdditions {
    /// Adds the JVM options to the command of a role.
    pub(crate) fn add_to_command(&self, role: &RoleSpec, command: &mut Vec<String>) {
        if let Some(before) = &role.run.jvm_options_before {
            add_jvm_options(command, before, &self.jvm);
        }
    }
}

/// Returns `None` for an empty text.
fn private_file(state: &str, name: &str, text: String) -> Option<DesiredFile> {
    (!text.is_empty()).then(|| DesiredFile {
        mode: "0600".to_owned(),
        on_change: FileChangeAction::Restart,
        is_internal: false,
        ..sdtd_file(format!("{state}/{name}"), text)
    })
}

/// Writes a line of an argument file, as `man java` describes it.
fn quote_for_argument_file(option: &str) -> String {
    let escaped = option.replace('\\', r"\\").replace('"', "\\\"");
    format!(
        "\"{}\"\n",
        escaped.replace('\n', r"\n").replace('\r', r"\r")
    )
}

/// Inserts JVM options before the argument `before`. They follow sdtd's options, since Java uses
/// the last value of an option.
fn add_jvm_options(command: &mut Vec<String>, before: &str, options: &[String]) {
    // Java does not start with two garbage collectors.
    if options
        .iter()
        .any(|option| chooses_garbage_collector(option))
    {
        command.retain(|argument| !chooses_garbage_collector(argument));
    }

    let at = command.iter().position(|argument| argument == before);
    let at = at.unwrap_or(command.len());
    command.splice(at..at, options.iter().cloned());
}

/// Whether a JVM option chooses the garbage collector, such as `-XX:+UseZGC`.
fn chooses_garbage_collector(option: &str) -> bool {
    let flag = option.strip_prefix("-XX:+Use");
    flag.is_some_and(|flag| flag.ends_with("GC") && !flag.contains("Adaptive"))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn command(options: &[&str]) -> String {
        let mut command = [
            "java",
            "-Xmx1g",
            "-XX:+UseG1GC",
            "-Da=1",
            "-cp",
            "x",
            "Main",
            "-cp",
        ]
        .map(str::to_owned)
        .to_vec();
        let options: Vec<String> = options.iter().map(|option| (*option).to_owned()).collect();
        add_jvm_options(&mut command, "-cp", &options);
        command.join(" ")
    }

    #[test]
    fn user_jvm_options_go_between_defaults_and_class_path() {
        assert_eq!(
            command(&["-Da=2", "-Db"]),
            "java -Xmx1g -XX:+UseG1GC -Da=1 -Da=2 -Db -cp x Main -cp"
        );
        assert_eq!(
            command(&[]),
            "java -Xmx1g -XX:+UseG1GC -Da=1 -cp x Main -cp"
        );
    }

    #[test]
    fn user_garbage_collector_replaces_default() {
        assert_eq!(
            command(&["-XX:+UseZGC"]),
            "java -Xmx1g -Da=1 -XX:+UseZGC -cp x Main -cp"
        );
        assert!(command(&["-XX:-UseNUMA"]).contains("+UseG1GC"));
    }
}
