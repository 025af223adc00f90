//! The choice of a package's source: it depends on the tools of the operator's machine, and on the
//! package that the cluster already uses.

use std::os::unix::fs::PermissionsExt as _;

use sdtd_model::digest::sha256_hex;

use super::bundle::Machine;
use crate::support::file_server::serve_files;
use crate::support::simulator::packages::tar;

/// Returns a service that has these sources, and runs on each host that it is placed on.
fn service_with_sources(name: &str, sources: &str) -> String {
    format!(
        "title: Burns\nuser: root\nversions: {{ \"1\": {{}} }}\n\
         package: {{ link: /opt/{name}, sources: [{sources}] }}\n\
         roles: {{ flame: {{ count: everywhere, memory: {{ overhead: 1 }}, \
         run: {{ command: [/bin/sleep, \"900\"], env: {{ TREE: \"{{{{ paths.home }}}}\" }} }} }} }}\n"
    )
}

const MAVEN_SOURCE: &str = "{ maven: { lock: packages/1.lock, into: lib } }";

fn write_service(machine: &Machine, name: &str, sources: &str) {
    let descriptor = service_with_sources(name, sources);
    machine.write(&format!("odd/{name}/service.yaml"), descriptor.as_bytes());
    let lock = format!("a:wick:1 {}\n", sha256_hex("x"));
    machine.write(&format!("odd/{name}/packages/1.lock"), lock.as_bytes());
}

/// Creates a machine without Maven, whose service `candle` has locked jars and an archive.
fn machine_with_two_sources() -> Machine {
    let machine = Machine::new();
    machine.write("www/candle-1.tar", &tar("candle-1/lib/upstream.jar", "y"));
    let site = serve_files(machine.path("www"));
    let sources = format!("{MAVEN_SOURCE}, {{ archive: {{ url: \"{site}/candle-1.tar\" }} }}");
    write_service(&machine, "candle", &sources);
    write_inventory(&machine, "candle: { on: [n1] }");
    machine
}

fn write_inventory(machine: &Machine, services: &str) {
    let host = "{ connection: local, memory: 1G }";
    let text =
        format!("cluster: lit\nhosts: {{ n1: {host}, n2: {host} }}\nservices: {{ {services} }}\n");
    machine.write("inventory.yaml", text.as_bytes());
}

fn install_maven(machine: &Machine) {
    machine.write(
        "bin/mvn",
        b"#!/bin/sh\nmkdir jars && printf x >jars/wick-1.jar\n",
    );
    let executable = std::fs::Permissions::from_mode(0o755);
    std::fs::set_permissions(machine.path("bin/mvn"), executable).unwrap();
}

/// Checks that a machine without the cache changes nothing, then adds the second host from there.
/// Returns what that deploy has printed.
fn add_host_from_other_machine(machine: &Machine) -> String {
    std::fs::remove_dir_all(machine.path("home/cache")).unwrap();
    machine.sdtd(&["plan", "--check"]).assert_success();

    let pid_file = machine.path("home/local/lit/n1/var/lib/sdtd/lit/units/candle-flame/pid");
    let pid = std::fs::read_to_string(&pid_file).unwrap();
    write_inventory(machine, "candle: { on: [n1, n2] }");
    let output = machine.sdtd(&["deploy", "--yes"]).assert_success();
    assert_eq!(std::fs::read_to_string(&pid_file).unwrap(), pid, "{output}");
    output.combined()
}

fn has_jar(machine: &Machine, host: &str, jar: &str) -> bool {
    machine
        .path(&format!("home/local/lit/{host}/opt/candle/lib/{jar}"))
        .exists()
}

#[test]
fn a_new_host_gets_the_archive_of_the_cluster_from_a_machine_with_maven() {
    let machine = machine_with_two_sources();
    machine
        .sdtd(&["check"])
        .assert_success()
        .assert_contains(&["has no `mvn`"]);
    machine
        .sdtd(&["deploy", "--yes"])
        .assert_success()
        .assert_contains(&["has no `mvn`"]);

    install_maven(&machine);
    let output = add_host_from_other_machine(&machine);

    assert!(has_jar(&machine, "n1", "upstream.jar") && has_jar(&machine, "n2", "upstream.jar"));
    assert!(!output.contains("another package"), "{output}");
}

#[test]
fn deploy_shows_the_size_of_an_archive_before_it_downloads_it() {
    let machine = machine_with_two_sources();

    let output = machine.sdtd(&["deploy", "--yes"]).assert_success();

    let text = output.stdout + &output.stderr;
    let size = text.find("2.0 KiB to download  candle-1.tar 2.0 KiB");
    assert!(size.is_some() && size < text.find("downloading"), "{text}");
}

#[test]
fn deploy_warns_if_it_cannot_get_the_package_that_the_cluster_uses() {
    let machine = machine_with_two_sources();
    install_maven(&machine);
    machine.sdtd(&["deploy", "--yes"]).assert_success();

    std::fs::remove_file(machine.path("bin/mvn")).unwrap();
    let output = add_host_from_other_machine(&machine);

    assert!(has_jar(&machine, "n1", "wick-1.jar") && has_jar(&machine, "n2", "upstream.jar"));
    assert!(
        output.contains("n2 will get another package of candle 1"),
        "{output}"
    );
}

#[test]
fn a_package_of_the_distribution_for_a_new_host_replaces_none_on_the_others() {
    let machine = Machine::new();
    let distribution = "{ distribution: { packages: [dash], home: /usr/share/doc/dash } }";
    write_service(
        &machine,
        "candle",
        &format!(
            "{MAVEN_SOURCE}, {{ archive: {{ url: \"http://127.0.0.1:1/c.tar\" }} }}, {distribution}"
        ),
    );
    write_inventory(&machine, "candle: { on: [n1] }");
    install_maven(&machine);
    machine.sdtd(&["deploy", "--yes"]).assert_success();

    std::fs::remove_file(machine.path("bin/mvn")).unwrap();
    let output = add_host_from_other_machine(&machine);

    assert!(has_jar(&machine, "n1", "wick-1.jar"), "{output}");
    assert!(!has_jar(&machine, "n2", "wick-1.jar"), "{output}");
}

#[test]
fn all_missing_tools_are_reported_together_before_any_change() {
    let machine = Machine::new();
    let archives = "{ archives: { lacks: { lamp: the wick for lamps }, parts: [{ url: \"http://127.0.0.1:1/c.tar\" }] } }";
    write_service(&machine, "candle", &format!("{MAVEN_SOURCE}, {archives}"));
    write_service(
        &machine,
        "lamp",
        "{ go: { package: example.org/lamp@v1.0.0 } }",
    );
    write_service(
        &machine,
        "torch",
        "{ wheels: { lock: packages/1.lock, into: lib } }",
    );
    write_inventory(&machine, "candle: {}, lamp: {}, torch: {}");

    for command in [&["check"][..], &["plan"], &["deploy", "--yes"]] {
        machine.sdtd(command).assert_code(1).assert_contains(&[
            "needs `mvn` to fetch candle",
            "wick for lamps",
            "needs `go` to fetch lamp",
            "needs `pip3` to fetch torch",
            "python3-pip",
        ]);
    }
    assert!(!machine.path("home/local/lit/n1/opt").exists());

    // Without `lamp` the archives of `candle` suffice, and a file needs no tool.
    machine.write("torch.tar", &tar("torch/flame", ""));
    write_inventory(&machine, "candle: {}, torch: { package: torch.tar }");
    machine
        .sdtd(&["plan"])
        .assert_success()
        .assert_contains(&["has no `mvn`"]);
}
