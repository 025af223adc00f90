//! `templates/relock` adds a version with one command.

use std::os::unix::fs::PermissionsExt as _;

use sdtd_catalog::ServiceDescriptor;

use crate::support::cli::{Cli, CommandOutput, run_with_timeout};
use crate::support::golden::project_path;

/// Stands in for Maven: it has a jar of `mill` in each version but 9.9.9.
const FAKE_MAVEN: &str = r#"#!/bin/sh
version=$(sed -n 's|.*<artifactId>mill</artifactId><version>\([^<]*\)<.*|\1|p' pom.xml)
[ "$version" != 9.9.9 ] || exit 1
mkdir -p "jars/org/example/mill/$version"
echo "$version" >"jars/org/example/mill/$version/mill-$version.jar"
"#;

const DESCRIPTOR: &str = r#"title: Mill
versions:
  "1.2.9":
    values: { wheel: water }
  # The old one.
  "1.0.0": { values: { wheel: wind } }
description: grinds
"#;

/// Returns a machine with the script, the service `mill`, and the stand-in for Maven.
fn prepare_catalog() -> Cli {
    let cli = Cli::new();
    std::fs::create_dir_all(cli.path("mill/packages")).unwrap();
    std::fs::copy(project_path("templates/relock"), cli.path("relock")).unwrap();
    cli.write("mill/service.yaml", DESCRIPTOR);
    for version in ["1.2.9", "1.0.0"] {
        let roots = format!("org.example:mill:{version}\n");
        cli.write(&format!("mill/packages/{version}.roots"), &roots);
    }
    let maven = cli.write("mvn", FAKE_MAVEN);
    std::fs::set_permissions(maven, std::fs::Permissions::from_mode(0o755)).unwrap();
    cli
}

fn relock(cli: &Cli, version: &str) -> CommandOutput {
    let script = format!("PATH=$PWD:$PATH bash relock mill {version}");
    run_with_timeout(&mut cli.shell(&script), 60)
}

fn read(cli: &Cli, name: &str) -> String {
    std::fs::read_to_string(cli.path(name)).unwrap()
}

#[test]
fn a_new_version_gets_a_lock_file_and_the_entry_of_its_release_line() {
    let cli = prepare_catalog();

    for version in ["1.2.10", "1.2.10", "1.2.3", "1.0.1", "1.3.0"] {
        relock(&cli, version).assert_success();
        let lock = read(&cli, &format!("mill/packages/{version}.lock"));
        assert!(
            lock.contains(&format!("org.example:mill:{version} ")),
            "{lock}"
        );
    }

    let text = read(&cli, "mill/service.yaml");
    let descriptor: ServiceDescriptor = serde_yaml::from_str(&text).unwrap();
    let wheel = |version: &str| descriptor.versions[version].values["wheel"].as_str();
    assert_eq!(descriptor.versions.len(), 6);
    assert_eq!(descriptor.default_version(), Some("1.2.10"));
    assert_eq!(["1.2.9", "1.2.3", "1.3.0"].map(wheel), ["water"; 3]);
    assert_eq!(["1.0.0", "1.0.1"].map(wheel), ["wind"; 2]);
    assert_eq!(descriptor.versions["1.3.0"].upgrade_from, ["1.2"]);
}

#[test]
fn a_version_that_maven_lacks_is_not_added() {
    let cli = prepare_catalog();

    relock(&cli, "9.9.9")
        .assert_code(1)
        .assert_contains(&["mill 9.9.9 is not added"]);

    assert_eq!(read(&cli, "mill/service.yaml"), DESCRIPTOR);
}
