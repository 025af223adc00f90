//! `sdtd check --apply` and its sysctl step. They run on this machine, so they must change nothing.

use std::process::{Command, Stdio};

use sdtd_host::{HostStatePaths, steps_script};
use sdtd_plan_model::Step;

use crate::support::cli::run_with_timeout;

/// Runs a sysctl step on `kernel.ostype`, which is read-only and always `Linux`; returns its
/// output.
fn run_sysctl_step(before: &str, after: &str) -> String {
    let state_paths = HostStatePaths {
        state: "/nonexistent".to_owned(),
        incoming: "/nonexistent".to_owned(),
        pidfiles: false,
    };
    let step = Step::Sysctl {
        key: "kernel.ostype".to_owned(),
        before: before.to_owned(),
        after: after.to_owned(),
    };
    let mut command = Command::new("sh");
    command.args(["-c", &steps_script(&state_paths, 1, &[step])]);
    run_with_timeout(&mut command, 120).assert_success().stdout
}

#[test]
fn a_kernel_setting_is_compared_before_it_is_written() {
    assert_eq!(run_sysctl_step("Minix", "Linux"), "@sdtd 1 ok\n");
    assert_eq!(run_sysctl_step("Minix", "Hurd"), "@sdtd 1 stale\n");
    assert_eq!(run_sysctl_step("Linux", "Hurd"), "@sdtd 1 failed\n");
}

#[test]
fn check_apply_starts_no_run_if_there_is_nothing_to_fix() {
    let home = tempfile::tempdir().unwrap();
    // On the default address, a user's quick start cluster may occupy the ports.
    let inventory = "cluster: c\nhosts: { n1: { connection: local, address: 127.0.99.1, memory: 1G } }\n\
                     services: { zookeeper: { servers: 1 } }\n";
    std::fs::write(home.path().join("inventory.yaml"), inventory).unwrap();

    let mut command = Command::new(crate::support::cli::sdtd_path());
    command
        .args(["check", "--apply"])
        .current_dir(home.path())
        .env("SDTD_HOME", home.path())
        .env_remove("SDTD_INVENTORY")
        .stdin(Stdio::null());
    run_with_timeout(&mut command, 60)
        .assert_success()
        .assert_contains(&["memory"]);
    assert!(!home.path().join("state").exists());
}
