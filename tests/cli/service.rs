//! The tools and the language for service authors: `sdtd service new`, `check` and `render`.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value as Json;

use sdtd::authoring::DescriptorShape;
use sdtd_catalog::{Catalog, DESCRIPTOR_FILE};
use sdtd_inventory::yaml_tree::parse_yaml;

use crate::support::cli::{Cli, path_str};
use crate::support::golden::{list_files_recursively, project_path};

/// Returns a new operator's machine with a copy of the service `store`.
pub fn cli_with_store() -> Cli {
    let (cli, source) = (Cli::new(), project_path("tests/fixtures/authoring"));
    for file in list_files_recursively(&source.join("store")) {
        let copy = cli.path(path_str(file.strip_prefix(&source).unwrap()));
        std::fs::create_dir_all(copy.parent().unwrap()).unwrap();
        std::fs::copy(&file, copy).unwrap();
    }
    cli
}

/// Checks a folder, and returns each finding as `FILE:LINE CODE CAUSE`. Asserts that the exit
/// code reflects whether any finding is an error.
fn check_folder(cli: &Cli, folder: &str) -> Vec<String> {
    let test_services = project_path("tests/fixtures/services");
    let output = cli.run(&[
        "service",
        "check",
        folder,
        "--json",
        "--templates",
        path_str(&test_services),
    ]);
    let document: Json =
        serde_json::from_str(&output.stdout).unwrap_or_else(|_| panic!("{}", output.combined()));

    let (mut lines, mut has_error) = (Vec::new(), false);
    for file in document["files"].as_array().unwrap() {
        for finding in file["findings"].as_array().unwrap() {
            assert!(finding["help"].is_string(), "{finding}");
            has_error |= finding["severity"] == "error";
            let line = format!(
                "{}:{} {} {}",
                file["path"], finding["span"]["line"], finding["code"], finding["cause"]
            );
            lines.push(line.replace('"', ""));
        }
    }
    output.assert_code(if has_error { 2 } else { 0 });
    lines
}

#[test]
fn a_malformed_lock_file_is_found_at_its_line() {
    let cli = cli_with_store();
    let descriptor = std::fs::read_to_string(cli.path("store/service.yaml")).unwrap();
    let source = "maven: { lock: \"{{ version }}.lock\", into: lib }";
    let descriptor = descriptor.replace("folder: { path: tree }", source);
    cli.write("store/service.yaml", &descriptor);
    let line = format!("org.example:store:2 {}\n", "0".repeat(64));
    cli.write("store/2.lock", &line);
    cli.write("store/1.lock", &format!("{line}org.example:other:1\n"));

    let findings = check_folder(&cli, "store");
    assert!(findings.concat().contains("1.lock:2 "), "{findings:?}");
}

#[test]
fn correct_services_have_no_findings() {
    let cli = cli_with_store();
    crate::support::pages::write_service_guide_files(&cli.path(""));
    for folder in [
        path_str(&project_path("templates")),
        path_str(&project_path("tests/fixtures/services")),
        "store/",
        "my",
    ] {
        let findings = check_folder(&cli, folder);
        assert!(findings.is_empty(), "{findings:#?}");
    }
}

#[test]
#[ignore = "slow"]
fn each_planted_mistake_is_found_at_its_line() {
    let table =
        std::fs::read_to_string(project_path("tests/fixtures/authoring/mistakes.txt")).unwrap();
    let (mut planted, mut missed) = (0, Vec::new());
    for section in table.split("\n== ").skip(1) {
        let (file, rows) = section.split_once('\n').unwrap();
        let file = format!("store/{file}");
        for row in rows.lines() {
            let columns: Vec<&str> = row.split('§').map(str::trim).collect();
            let cli = cli_with_store();
            let original = std::fs::read_to_string(cli.path(&file)).unwrap_or_default();
            cli.write(&file, &original.replacen(columns[1], columns[2], 1));

            let position = original
                .find(columns.get(3).unwrap_or(&columns[1]))
                .expect(row);
            let line = original[..position].matches('\n').count() + 1;
            let expected = format!("{file}:{line} SDTD-{}", columns[0]);

            let findings = check_folder(&cli, "store");
            if !findings
                .iter()
                .any(|finding| finding.starts_with(&expected))
            {
                missed.push(format!("{row}: expected {expected}, found {findings:?}"));
            }
            planted += 1;
        }
    }
    assert!(planted >= 40 && missed.is_empty(), "{}", missed.join("\n"));
}

#[test]
fn roles_without_a_case_get_a_warning() {
    let cli = cli_with_store();
    std::fs::remove_dir_all(cli.path("store/cases")).unwrap();
    let output = cli.run(&["service", "check", "store"]).assert_success();
    output.assert_contains(&["SDTD-CATALOG-07", "`primary`", "`replica`"]);
}

#[test]
fn new_services_pass_the_check_and_overwrite_nothing() {
    let cli = Cli::new();
    let command = "/usr/bin/thing --listen {address}:{port} {data}";
    for options in [
        &["hello"][..],
        &["diary", "--data", "yes"],
        &["thing", "--package", "thing", "--command", command],
    ] {
        cli.run(&[&["service", "new"], options].concat())
            .assert_success();
    }
    assert_eq!(check_folder(&cli, "services"), [""; 0]);

    for options in [
        &["hello"][..],
        &["kafka"],
        &["a", "--port", "80"],
        &["a", "--package", "thing"],
    ] {
        cli.run(&[&["service", "new"], options].concat())
            .assert_code(2);
    }
    assert_eq!(std::fs::read_dir(cli.path("services")).unwrap().count(), 3);
}

#[test]
fn roles_that_never_share_a_host_are_rendered_on_different_ones() {
    let cli = cli_with_store();
    let head = "cluster: c\nhosts: { a: a.local, b: b.local, c: c.local }\nservices:\n  store:";
    cli.write_inventory(&format!("{head} {{ replicas: [a, b] }}\n"));
    let output = cli
        .run(&["service", "render", "store", "--only", "a"])
        .assert_success();
    assert!(!output.stdout.contains("@b"));
    output.assert_contains(&[
        "store.replica@a: /etc/store/store.conf (0600)",
        "follow c.local",
        "login ••••",
        "cache 204",
    ]);

    cli.write_inventory(&format!("{head} {{ primaries: [a], replicas: [a, b] }}\n"));
    cli.run(&["service", "render", "store"])
        .assert_code(6)
        .assert_contains(&["SDTD-PLAN-14"]);
}

/// Returns the YAML examples of a document.
fn yaml_examples(document: &str) -> Vec<String> {
    let text = std::fs::read_to_string(project_path(document)).unwrap();
    let blocks = text.split("```yaml\n").skip(1);
    blocks
        .map(|block| block.split("```").next().unwrap().to_owned())
        .collect()
}

fn is_top_level(example: &str) -> bool {
    ["settings:", "needs:", "shell:"]
        .iter()
        .any(|key| example.starts_with(key))
}

#[test]
fn the_examples_of_the_documents_have_only_known_keys() {
    let patterns = yaml_examples("docs/extend/patterns.md")
        .into_iter()
        .map(|example| {
            if is_top_level(&example) {
                example
            } else {
                format!("roles:\n  thing:\n    {}", example.replace('\n', "\n    "))
            }
        });
    for example in patterns.chain(yaml_examples("docs/extend/core-keys.md")) {
        let (root, _) = parse_yaml(&example).unwrap();
        let mut findings = DescriptorShape::check(&root).findings;
        // A pattern is only a part of a descriptor, or of its role.
        findings.retain(|finding| finding.span.line > 2 || example.starts_with("title:"));
        assert!(findings.is_empty(), "{example}\n{findings:#?}");
    }
}

#[test]
fn a_key_that_only_one_service_uses_documents_its_use_case() {
    let catalog = Catalog::load(&[]).unwrap();
    let core = yaml_examples("docs/extend/core-keys.md").remove(0);
    let descriptors = catalog
        .iter()
        .map(|(_, folder)| folder.text_file(DESCRIPTOR_FILE).unwrap());
    let trees: Vec<_> = descriptors
        .map(|text| parse_yaml(text).unwrap().0)
        .collect();
    let shapes: Vec<_> = trees.iter().map(DescriptorShape::check).collect();

    let mut users: BTreeMap<&str, BTreeSet<usize>> = BTreeMap::new();
    for (service, shape) in shapes.iter().enumerate() {
        for entry in &shape.entries {
            users.entry(&entry.field).or_default().insert(service);
        }
    }
    users.retain(|_, services| services.len() == 1);
    for entry in DescriptorShape::check(&parse_yaml(&core).unwrap().0).entries {
        users.remove(entry.field.as_str());
    }

    let reason = regex_lite::Regex::new("[Ff]or (services|roles|processes|packages) ").unwrap();
    let mut without_reason = BTreeSet::new();
    for shape in &shapes {
        // The reason given for a key also covers its nested keys, which are listed after it.
        let mut outer_path = "-".to_owned();
        for entry in shape
            .entries
            .iter()
            .filter(|entry| users.contains_key(entry.field.as_str()))
        {
            if !entry.path.starts_with(&outer_path) {
                outer_path = format!("{}.", entry.path);
                if !reason.is_match(&entry.description) {
                    without_reason.insert(format!("{}: {}", entry.field, entry.description));
                }
            }
        }
    }
    assert!(without_reason.is_empty(), "{without_reason:#?}");
}
