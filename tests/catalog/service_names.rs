//! The engine knows no service: none is named in `src/` or `crates/`, in code, strings or comments.
//! The exception is Kafka's own crate.

use std::path::Path;

use crate::support::golden::{list_files_recursively, project_path};
use crate::support::service_cases::service_folders;

/// The only line outside Kafka's crate that may name a service: it registers the driver.
const EXCEPTIONS: [(&str, &str); 1] = [(
    "src/cli/context/resources.rs",
    r#"DriverRegistry::default().with("kafka", Arc::new(sdtd_kafka::KafkaDriver))"#,
)];

/// The modules that export a dashboard of sdtd's own metrics for any Grafana. They depend on
/// Grafana's file format, but not on the catalog's Grafana service.
const GRAFANA_EXPORT: [&str; 3] = [
    "crates/monitor/src/lib.rs",
    "crates/monitor/src/prometheus",
    "src/cli/commands/look/dashboard.rs",
];

/// Service names that are also ordinary terms in the engine.
const GENERIC_NAMES: [&str; 5] = ["connect", "dashboard", "java", "node", "python"];

fn built_in_service_names() -> Vec<String> {
    let parent = project_path("templates");
    let built_in = service_folders()
        .into_iter()
        .filter(|path| path.starts_with(&parent));
    let name = |path: std::path::PathBuf| {
        path.file_name()
            .unwrap_or_default()
            .to_string_lossy()
            .into_owned()
    };
    let names: Vec<String> = built_in
        .map(name)
        .filter(|name| !GENERIC_NAMES.contains(&name.as_str()))
        .collect();
    assert!(names.len() >= 2, "{names:?}");
    names
}

/// Lowercases a text and drops `-` and `_`, so that `ZooKeeper` and `zoo-keeper` compare equal.
fn normalize(text: &str) -> String {
    let kept = text.chars().filter(|c| !matches!(c, '-' | '_'));
    kept.flat_map(char::to_lowercase).collect()
}

fn is_exception(path: &Path, line: &str) -> bool {
    EXCEPTIONS
        .iter()
        .any(|(file, text)| path == project_path(file) && line.trim() == *text)
}

#[test]
fn no_service_is_named_in_the_engine() {
    let names = built_in_service_names();
    let names: Vec<_> = names.iter().map(|name| normalize(name)).collect();
    let mut found = Vec::new();
    let sources = ["src", "crates"].map(|folder| list_files_recursively(&project_path(folder)));
    for path in sources.into_iter().flatten() {
        let exempt = ["crates/kafka", "crates/inventory/tests/fixtures"].map(project_path);
        if exempt.iter().any(|folder| path.starts_with(folder)) {
            continue;
        }
        let mut names = names.clone();
        if GRAFANA_EXPORT
            .iter()
            .any(|place| path.starts_with(project_path(place)))
        {
            names.retain(|name| name != "grafana");
        }

        let text = std::fs::read_to_string(&path).unwrap();
        for (n, line) in text.lines().enumerate() {
            let normalized = normalize(line);
            let named = names.iter().find(|name| normalized.contains(*name));
            if let Some(name) = named.filter(|_| !is_exception(&path, line)) {
                found.push(format!(
                    "{}:{}: names `{name}`: {}",
                    path.display(),
                    n + 1,
                    line.trim()
                ));
            }
        }

        let file = normalize(
            &path
                .strip_prefix(project_path(""))
                .unwrap_or(&path)
                .to_string_lossy(),
        );
        found.extend(
            names
                .iter()
                .filter(|name| file.contains(*name))
                .map(|name| format!("{}: its name is that of `{name}`", path.display())),
        );
    }
    assert!(found.is_empty(), "{}", found.join("\n"));
}

#[test]
fn each_exception_occurs_exactly_once() {
    for (file, line) in EXCEPTIONS {
        let text = std::fs::read_to_string(project_path(file)).unwrap();
        assert_eq!(
            text.lines().filter(|l| l.trim() == line).count(),
            1,
            "{file}: {line}"
        );
    }
}
