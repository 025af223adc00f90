//! Unconfirmed and interrupted commands fail, and `sdtd unlock` removes any lock.

use std::io::Write as _;
use std::path::Path;
use std::process::Stdio;

use sdtd::report::ANSWERS_VARIABLE;

use crate::support::cli::{CommandOutput, RunningCommand, run_with_timeout, sdtd_in};
use crate::support::locks::{has_logged, lock_host};

const INVENTORY: &str = "cluster: c
hosts: { n1: { connection: local, memory: 1G } }
services: { zookeeper: { servers: 1 } }
";

fn sdtd(home: &Path, arguments: &[&str]) -> CommandOutput {
    run_with_timeout(&mut sdtd_in(home, home, arguments), 60)
}

#[test]
fn an_unconfirmed_run_is_recorded_with_its_exit_code() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    std::fs::write(home.join("inventory.yaml"), INVENTORY).unwrap();

    let unconfirmed = "no terminal to ask on";
    sdtd(home, &["maintain", "n1", "--", "true"])
        .assert_code(2)
        .assert_contains(&[unconfirmed, "nothing was changed"]);
    lock_host(home, "n1", "other");
    sdtd(home, &["unlock"])
        .assert_code(2)
        .assert_contains(&[unconfirmed, "was not unlocked"]);

    let listed = sdtd(home, &["history", "--json"]).assert_success();
    let listed: serde_json::Value = serde_json::from_str(&listed.stdout).unwrap();
    let runs = listed["runs"].as_array().unwrap();
    assert_eq!(runs.len(), 2, "{listed}");
    assert!(runs.iter().all(|run| run["exit"] == 2), "{listed}");

    sdtd(home, &["unlock", "--yes"]).assert_success();
    sdtd(home, &["unlock"])
        .assert_success()
        .assert_contains(&["is not locked"]);
}

#[test]
fn a_lock_whose_owner_is_unreadable_is_removed() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    std::fs::write(home.join("inventory.yaml"), INVENTORY).unwrap();
    let owner = lock_host(home, "n1", "other");
    std::fs::write(&owner, "{\"run\":\"oth").unwrap();
    sdtd(home, &["unlock", "--yes"])
        .assert_success()
        .assert_contains(&["can't be read"]);
    assert!(!owner.exists());
}

#[test]
fn a_lock_taken_during_the_unlock_prompt_is_kept() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    std::fs::write(home.join("inventory.yaml"), INVENTORY).unwrap();
    lock_host(home, "n1", "dead");

    let mut command = sdtd_in(home, home, &["unlock"]);
    command.env(ANSWERS_VARIABLE, "1").stdin(Stdio::piped());
    let mut unlock = RunningCommand::start(&mut command);
    unlock.wait_until("the owner is shown", || has_logged(home, "is locked by"));

    let owner = lock_host(home, "n1", "live");
    unlock.take_stdin().write_all(b"y\n").unwrap();
    let refused = unlock.wait(60).assert_code(5);
    refused.assert_contains(&["another run has taken the lock", "was not unlocked"]);
    assert!(owner.exists());
}

#[test]
fn an_inventory_whose_deploy_is_declined_is_not_remembered() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    let descriptor = "title: Idle\nversions: { \"1\": {} }\nroles: { one: { count: everywhere, run: { command: [/bin/true] } } }\n";
    std::fs::create_dir(home.join("idle")).unwrap();
    std::fs::write(home.join("idle/service.yaml"), descriptor).unwrap();
    let inventory = INVENTORY.replace("zookeeper: { servers: 1 }", "idle: {}");
    std::fs::write(home.join("other.yaml"), inventory).unwrap();

    sdtd(home, &["deploy", "other.yaml", "--templates", "idle"])
        .assert_code(2)
        .assert_contains(&["no terminal to ask on"]);
    sdtd(home, &["status", "--templates", "idle"])
        .assert_code(2)
        .assert_contains(&["no inventory was named"]);
}

#[test]
fn an_interrupted_exec_fails() {
    let home = tempfile::tempdir().unwrap();
    let home = home.path();
    std::fs::write(home.join("inventory.yaml"), INVENTORY).unwrap();
    let marker = home.join("begun");
    let command = format!("touch '{}'; sleep 50", marker.display());
    let mut exec = RunningCommand::start(&mut sdtd_in(home, home, &["exec", &command]));
    exec.wait_until("the command runs", || marker.exists());
    exec.interrupt();
    exec.wait(60).assert_code(130);
}
