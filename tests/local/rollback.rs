//! Packages and settings of a running service are replaced and rolled back. The oldest package is
//! removed from the hosts.

use std::path::PathBuf;
use std::process::Command;

use crate::support::cli::{Cli, path_str, run_with_timeout};
use crate::support::golden::project_path;

use super::address;

const HOSTS: [&str; 2] = ["n1", "n2"];

/// Writes an inventory of two hosts that run `pulse`, a small shell service, from a user's package.
fn write_inventory(cli: &Cli, (number, word): (u32, &str)) -> PathBuf {
    let host = |n: u32| {
        format!(
            "  n{n}: {{ connection: local, address: {} }}\n",
            address(20 + n, 0)
        )
    };
    cli.write_inventory(&format!(
        "cluster: hearts\nhosts:\n{}{}services:\n  pulse: {{ on: all, package: pulse-{number}.tar.gz, word: {word} }}\n",
        host(1),
        host(2)
    ))
}

/// Builds a package whose service writes this number to a file.
fn build_package(cli: &Cli, number: u32) {
    let tree = cli.path(&format!("pulse-{number}"));
    std::fs::create_dir_all(tree.join("bin")).unwrap();
    let original = std::fs::read_to_string(project_path(
        "tests/fixtures/lab-services/pulse/tree/bin/pulse",
    ))
    .unwrap();
    std::fs::write(
        tree.join("bin/pulse"),
        original.replace("while", &format!("echo {number} >\"$beat.made\"\nwhile")),
    )
    .unwrap();

    let name = format!("pulse-{number}");
    let mut tar = Command::new("tar");
    tar.arg("-C")
        .arg(cli.path(""))
        .args(["-czf", &format!("{name}.tar.gz"), &name]);
    run_with_timeout(tar.current_dir(cli.path("")), 20).assert_success();
}

/// Returns the number of the package that runs on the first host.
fn read_running_package(cli: &Cli) -> String {
    let found = cli.path("local/hearts/n1/var/lib/pulse/heart/beat.made");
    std::fs::read_to_string(found).unwrap().trim().to_owned()
}

/// Returns how many unpacked packages each host has.
fn count_packages(cli: &Cli) -> Vec<usize> {
    let store = |host: &str| cli.path(&format!("local/hearts/{host}/opt/sdtd/store"));
    let count = |host: &&str| std::fs::read_dir(store(host)).unwrap().count();
    HOSTS.iter().map(count).collect()
}

pub fn rollback_restores_packages_and_settings() {
    let cli = Cli::new();
    (1..=3).for_each(|number| build_package(&cli, number));
    let services = project_path("tests/fixtures/lab-services");
    let services = path_str(&services);
    let run_sdtd = |args: &[&str]| {
        let more = ["--templates", services, "--yes"];
        cli.run(&[args, &more].concat())
    };
    let path = write_inventory(&cli, (1, "tick"));
    let path = path_str(&path);

    run_sdtd(&["deploy", path])
        .assert_success()
        .assert_contains(&["tick"]);
    run_sdtd(&["rollback", path])
        .assert_code(6)
        .assert_contains(&["no host has an earlier state"]);

    write_inventory(&cli, (2, "tock"));
    run_sdtd(&["deploy", path])
        .assert_success()
        .assert_contains(&["tock"]);
    assert_eq!(read_running_package(&cli), "2");
    assert_eq!(
        count_packages(&cli),
        [2, 2],
        "the previous package must be kept"
    );

    run_sdtd(&["rollback", path])
        .assert_success()
        .assert_contains(&["tick", "rolled back"]);
    assert_eq!(read_running_package(&cli), "1");
    run_sdtd(&["rollback", path])
        .assert_success()
        .assert_contains(&["tock"]);
    assert_eq!(read_running_package(&cli), "2");
    run_sdtd(&["plan", path, "--check"]).assert_success();

    write_inventory(&cli, (3, "tock"));
    run_sdtd(&["deploy", path])
        .assert_success()
        .assert_contains(&["tock"]);
    assert_eq!(read_running_package(&cli), "3");
    assert_eq!(
        count_packages(&cli),
        [2, 2],
        "the oldest package must be removed"
    );
    run_sdtd(&["plan", path, "--check"]).assert_success();
    run_sdtd(&["rollback", path])
        .assert_success()
        .assert_contains(&["tock"]);
    assert_eq!(read_running_package(&cli), "2");

    // A file of the package is changed under a running service.
    let tree = std::fs::canonicalize(cli.path("local/hearts/n1/opt/pulse")).unwrap();
    let script = tree.join("bin/pulse");
    let original = std::fs::read_to_string(&script).unwrap();
    write_inventory(&cli, (2, "tock"));
    std::fs::write(&script, original.replace("sleep 1", "sleep 2")).unwrap();
    run_sdtd(&["plan", path, "--check"]).assert_success();
    let found = cli.run(&["plan", path, "--check", "--deep", "--templates", services]);
    found
        .assert_code(10)
        .assert_contains(&["bin/pulse is damaged", "restart pulse.heart"]);
    run_sdtd(&["deploy", path, "--deep"]).assert_success();
    run_sdtd(&["deploy", path, "--deep"])
        .assert_success()
        .assert_contains(&["no change"]);
    run_sdtd(&["destroy", path]).assert_success();
    assert!(!cli.path("local/hearts/n1/opt/sdtd").exists());
}

pub fn a_failed_verification_is_repeated_by_the_next_run() {
    let cli = Cli::new();
    build_package(&cli, 1);
    let (services, marker) = (cli.path("services"), cli.path("there"));
    let mut copy = Command::new("cp");
    copy.arg("-r")
        .arg(project_path("tests/fixtures/lab-services"))
        .arg(&services);
    run_with_timeout(&mut copy, 20).assert_success();
    let folder = services.join("pulse");
    let descriptor = std::fs::read_to_string(folder.join("service.yaml")).unwrap();
    let (rest, _) = descriptor
        .split_once("    verify:")
        .expect("the descriptor has `verify:`");
    let checks = "    verify: [{ exec: { hook: hooks/there, within: 5 } }]\n";
    std::fs::write(folder.join("service.yaml"), format!("{rest}{checks}")).unwrap();
    let hook = format!("#!/bin/sh\ntest -e '{}' || exit 2\n", marker.display());
    std::fs::write(folder.join("hooks/there"), hook).unwrap();

    let path = write_inventory(&cli, (1, "tick"));
    let run_sdtd = |command: &str| {
        let args = [
            command,
            path_str(&path),
            "--templates",
            path_str(&services),
            "--yes",
        ];
        cli.run(&args)
    };

    run_sdtd("deploy").assert_code(4);
    let again = run_sdtd("deploy").assert_code(4);
    again.assert_contains(&[
        "was not verified",
        "no changes, but the verification failed",
    ]);

    std::fs::write(&marker, "").unwrap();
    run_sdtd("deploy")
        .assert_success()
        .assert_contains(&["no changes, verified"]);
    run_sdtd("deploy")
        .assert_success()
        .assert_contains(&["no changes: "]);
    run_sdtd("destroy").assert_success();
}
