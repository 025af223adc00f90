//! Errors in a user-defined service: the message has the file, the line number and the source line.

use std::path::{Path, PathBuf};

use sdtd::failure::{CommandFailure, FailureKind};
use sdtd_catalog::{Catalog, CatalogError, RenderError};
use sdtd_plan::PlanError;

use crate::support::plans::{bare_plan, cluster};

const DESCRIPTOR: &str = "\
title: A broken thing
versions: { \"1\": {} }
roles:
  one:
    count: everywhere
    files: [{ template: own.conf.j2, path: \"{{ paths.config }}/own.conf\" }]
    run: { command: [/bin/true] }
";

/// Creates a templates folder with one service that has these files.
fn write_service(files: &[(&str, &str)]) -> (tempfile::TempDir, PathBuf) {
    let dir = tempfile::tempdir().unwrap();
    let service_dir = dir.path().join("own");
    std::fs::create_dir(&service_dir).unwrap();
    for (name, text) in files {
        std::fs::write(service_dir.join(name), text).unwrap();
    }
    let path = dir.path().to_owned();
    (dir, path)
}

/// Returns the error from planning a service with this template.
fn render_error(template: &str) -> RenderError {
    let (_dir, path) = write_service(&[("service.yaml", DESCRIPTOR), ("own.conf.j2", template)]);
    let catalog = Catalog::load(&[path]).unwrap();
    let cluster = cluster(
        "cluster: c\nhosts: { a: 10.0.0.1 }\nservices: { own: {} }\n",
        &catalog,
    );
    match bare_plan(&cluster, &catalog, &[].into()) {
        Err(PlanError::Render(error)) => error,
        other => panic!("not a render error: {other:?}"),
    }
}

#[test]
fn an_error_in_a_template_names_its_line() {
    let cases = [
        ("one\ntwo\n{{ host.nmae }}\nfour\n", 3, "{{ host.nmae }}"),
        ("{% if host.name %}\nx\n{% else\n", 3, "{% else"),
        ("a\n{{ 1 + }}\n", 2, "{{ 1 + }}"),
        (
            "{% for m in members %}\n{{ m.name }}\n{{ m.ports.none }}\n{% endfor %}\n",
            3,
            "{{ m.ports.none }}",
        ),
        (
            "a\n\n{{ service.config | overlay(1) }}\n",
            3,
            "{{ service.config | overlay(1) }}",
        ),
        ("{{ members | nothing }}", 1, "{{ members | nothing }}"),
        ("a\nid={{ members[0].id }}\n", 2, "id={{ members[0].id }}"),
    ];
    for (template, line, text) in cases {
        let error = render_error(template);
        assert!(
            error.template.ends_with("own/own.conf.j2"),
            "{}",
            error.template
        );
        assert_eq!(
            (error.line, error.source_line.as_deref()),
            (line, Some(text)),
            "{error}"
        );
        let message = error.to_string();
        assert!(
            message.contains(&format!("own.conf.j2:{line}: ")) && message.contains(text),
            "{message}"
        );
    }
}

#[test]
fn a_template_error_is_a_usage_error() {
    let error = render_error("{{ nope }}");
    let failure = CommandFailure::from(PlanError::Render(error));
    assert_eq!(failure.kind, FailureKind::Usage);
    assert!(
        failure.to_string().contains("`nope` is not defined"),
        "{failure}"
    );
}

#[track_caller]
fn load_error(path: &Path) -> String {
    match Catalog::load(&[path.to_owned()]) {
        Err(error @ CatalogError::Descriptor { .. }) => error.to_string(),
        other => panic!("not refused: {other:?}"),
    }
}

#[test]
fn an_error_in_a_descriptor_names_its_line_and_column() {
    let unknown = DESCRIPTOR.replace("    run: {", "    rnu: {");
    let (_dir, path) = write_service(&[("service.yaml", &unknown)]);
    let message = load_error(&path);
    assert!(
        message.contains("own/service.yaml") && message.contains("rnu"),
        "{message}"
    );
    assert!(
        message.contains("line 7") || message.contains("7:5"),
        "{message}"
    );
    let (_dir, path) = write_service(&[("other.txt", "")]);
    assert!(load_error(&path).contains("the file does not exist"));
}

#[test]
fn a_missing_template_is_reported() {
    let (_dir, path) = write_service(&[("service.yaml", DESCRIPTOR)]);
    let catalog = Catalog::load(&[path]).unwrap();
    let cluster = cluster(
        "cluster: c\nhosts: { a: 10.0.0.1 }\nservices: { own: {} }\n",
        &catalog,
    );
    let error = bare_plan(&cluster, &catalog, &[].into()).unwrap_err();
    assert!(
        error
            .to_string()
            .contains("the template `own.conf.j2` does not exist"),
        "{error}"
    );
}

#[test]
fn a_user_service_replaces_a_built_in_one() {
    let dir = tempfile::tempdir().unwrap();
    let java = dir.path().join("java");
    std::fs::create_dir(&java).unwrap();
    std::fs::write(
        java.join("service.yaml"),
        "title: Mine\nversions: { \"8\": {} }\n",
    )
    .unwrap();

    let catalog = Catalog::load(&[dir.path().to_owned()]).unwrap();
    let java = catalog.service_folder(&"java".parse().unwrap()).unwrap();
    assert_eq!(
        (
            java.descriptor.title.as_str(),
            java.descriptor.default_version()
        ),
        ("Mine", Some("8"))
    );
    assert!(
        catalog.service_folder(&"kafka".parse().unwrap()).is_some(),
        "the other built-in services remain"
    );
}

#[test]
fn a_user_shared_template_overrides_that_of_the_built_in_services() {
    let dir = tempfile::tempdir().unwrap();
    let path = "_lib/log4j2.properties.j2";
    std::fs::create_dir(dir.path().join("_lib")).unwrap();
    std::fs::write(dir.path().join(path), "mine").unwrap();
    let catalog = Catalog::load(&[dir.path().to_owned()]).unwrap();
    for (name, folder) in catalog.iter() {
        let text = folder.render_file(path, &Default::default());
        assert_eq!(text.unwrap(), "mine", "{name}");
    }
}
