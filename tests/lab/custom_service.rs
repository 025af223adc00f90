//! A user's own service, which is a folder with a few lines of shell that sdtd has no code for.

use std::path::PathBuf;

use crate::support::cli::{Cli, CommandOutput, path_str};
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab};

/// Returns the folder with the service definitions of these tests.
pub fn services_folder() -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("tests/fixtures/lab-services")
}

/// Returns an inventory of the `pulse` service, which prints this word.
pub fn pulse_inventory(word: &str) -> String {
    let services = format!("services:\n  pulse: {{ on: [pi1, pi2, pi3], word: {word} }}\n");
    Inventory::new().with_services(&services)
}

pub fn a_users_service_is_deployed_changed_and_removed(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let folder = services_folder();
    let run_sdtd = |args: &[&str]| -> CommandOutput {
        cli.run(&[args, &["--templates", path_str(&folder)]].concat())
    };
    let inventory = cli.write_inventory(&pulse_inventory("tick"));
    let path = path_str(&inventory);
    let before: Vec<Vec<String>> = HOSTS.iter().map(|host| lab.list_all_paths(host)).collect();
    let profile = lab.on("pi1", "cat /etc/profile");

    run_sdtd(&["deploy", path, "--yes", "--json"]).assert_success();
    run_sdtd(&["verify", path])
        .assert_success()
        .assert_contains(&["tick"]);
    run_sdtd(&["plan", path, "--check"]).assert_success();
    run_sdtd(&["status", path])
        .assert_success()
        .assert_contains(&["pulse.heart@pi1", "tick"]);
    lab.on(
        "pi2",
        "su - pi -c 'test -x $PULSE_HOME/bin/pulse && command -v pulse'",
    );

    cli.write_inventory(&pulse_inventory("tock"));
    run_sdtd(&["plan", path, "--check"])
        .assert_code(10)
        .assert_contains(&["- word='tick'", "+ word='tock'"]);
    let changed = run_sdtd(&["deploy", path, "--yes", "--json"])
        .assert_success()
        .events();
    assert_eq!(changed.count("transfer"), 0, "the package is there already");
    assert_eq!(changed.host_order("restart pulse.heart").len(), 3);
    run_sdtd(&["verify", path])
        .assert_success()
        .assert_contains(&["tock"]);

    run_sdtd(&["stop", path, "--yes"]).assert_success();
    run_sdtd(&["status", path]).assert_code(4);
    run_sdtd(&["start", path, "--yes"]).assert_success();
    run_sdtd(&["status", path])
        .assert_success()
        .assert_contains(&["tock"]);

    run_sdtd(&["destroy", path, "--yes"]).assert_success();
    let after: Vec<Vec<String>> = HOSTS.iter().map(|host| lab.list_all_paths(host)).collect();
    for ((host, before), after) in HOSTS.iter().zip(before).zip(after) {
        assert_nothing_left(host, &before, &after);
    }
    assert_eq!(profile, lab.on("pi1", "cat /etc/profile"));
    run_sdtd(&["destroy", path, "--yes"]).assert_success();
}

/// Fails if a host has new paths. Users and groups may remain, since they may own files elsewhere.
pub fn assert_nothing_left(host: &str, before: &[String], after: &[String]) {
    let account_files = [
        "/etc/passwd",
        "/etc/group",
        "/etc/shadow",
        "/etc/gshadow",
        "/etc/subuid",
        "/etc/subgid",
        "/etc/.pwd.lock",
    ];
    let allowed = |path: &str| {
        account_files.iter().any(|file| path.starts_with(file))
            || path.starts_with("/var/log/")
                && !path.contains("pulse")
                && !path.contains("kafka")
                && !path.contains("zookeeper")
    };

    let left: Vec<&String> = after
        .iter()
        .filter(|path| !before.contains(path) && !allowed(path))
        .collect();
    assert!(left.is_empty(), "left on {host}: {left:#?}");
}
