//! The command line and environment of an instance: those of its descriptor, plus the inventory's
//! options.

use indexmap::IndexMap;

use sdtd_catalog::RoleSpec;
use sdtd_model::id::InstanceId;

use super::context::{RenderContext, ServiceContext};

/// The command and the environment variables with which an instance is started.
pub(crate) struct CommandLine {
    pub(crate) command: Vec<String>,
    /// The environment variables with which the instance is started, by name.
    pub(crate) env: IndexMap<String, String>,
}

impl RenderContext<'_> {
    /// Adds the inventory's JVM options and environment variables to a command line.
    /// `{NAME}` in them becomes the path of the added file of that name.
    pub(crate) fn add_process_options(
        &self,
        service_context: &ServiceContext<'_>,
        id: &InstanceId,
        role: &RoleSpec,
        line: &mut CommandLine,
    ) {
        let options = service_context.service.process_options(&id.host, &id.role);
        let files = self.extra_files(service_context, &self.cluster.hosts[&id.host]);
        for (name, value) in &options.env {
            line.env.insert(name.clone(), files.insert_paths(value));
        }
        if let Some(before) = &role.run.jvm_options_before {
            let jvm = options.jvm.iter().map(|option| files.insert_paths(option));
            add_jvm_options(&mut line.command, before, &jvm.collect::<Vec<_>>());
        }
    }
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
