//! Commands that nobody confirms or that are interrupted end with an error, and `sdtd unlock` removes any lock.

use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use sdtd::report::{ANSWERS_VARIABLE, list_logs};
use sdtd_host::lock::LockOwner;

use crate::lab::laptop::{Ran, Running, run_for, sdtd_in};

const INVENTORY: &str = "cluster: c
hosts: { n1: { connection: local, memory: 1G } }
services: { zookeeper: { servers: 1 } }
";

fn sdtd(home: &Path, words: &[&str]) -> Ran {
    run_for(&mut sdtd_in(home, home, words), 60)
}

/// Locks a host of the cluster `c` as a run on another machine would; returns the file that names the owner.
pub fn lock_host(home: &Path, host: &str, run: &str) -> PathBuf {
    write_lock_owner(&home.join(format!("local/c/{host}/var/lib/sdtd/c")), run)
}

/// Writes the lock of a run on another machine into a host's state folder; returns the file that names the owner.
pub fn write_lock_owner(state_folder: &Path, run: &str) -> PathBuf {
    let folder = state_folder.join("lock");
    let owner = LockOwner {
        machine: "elsewhere".to_owned(),
        ..LockOwner::current_process(run)
    };
    let owner = serde_json::to_string(&owner).expect("it is JSON");
    std::fs::create_dir_all(&folder).expect("a folder");
    std::fs::write(folder.join("owner"), format!("{owner}\n")).expect("written");
    folder.join("owner")
}

/// Whether the log of any run on the cluster `c` contains a text.
pub fn has_logged(home: &Path, text: &str) -> bool {
    let logs = list_logs(&home.join("state/c")).expect("logs of runs");
    logs.iter()
        .any(|path| std::fs::read_to_string(path).is_ok_and(|log| log.contains(text)))
}

#[test]
fn a_run_that_nobody_confirms_has_an_end() {
    let home = tempfile::tempdir().expect("a folder");
    let home = home.path();
    std::fs::write(home.join("inventory.yaml"), INVENTORY).expect("written");
    let unconfirmed = "no terminal to ask on";
    sdtd(home, &["maintain", "n1", "--", "true"])
        .expect(2)
        .says(&[unconfirmed, "nothing was changed"]);
    lock_host(home, "n1", "other");
    sdtd(home, &["unlock"])
        .expect(2)
        .says(&[unconfirmed, "was not unlocked"]);

    let listed = sdtd(home, &["history", "--json"]).expect(0);
    let listed: serde_json::Value = serde_json::from_str(&listed.stdout).expect("a document");
    let runs = listed["runs"].as_array().expect("a list");
    assert_eq!(runs.len(), 2, "{listed}");
    assert!(runs.iter().all(|run| run["exit"] == 2), "{listed}");

    sdtd(home, &["unlock", "--yes"]).expect(0);
    sdtd(home, &["unlock"]).expect(0).says(&["is not locked"]);
}

#[test]
fn a_lock_whose_owner_is_unreadable_is_removed() {
    let home = tempfile::tempdir().expect("a folder");
    let home = home.path();
    std::fs::write(home.join("inventory.yaml"), INVENTORY).expect("written");
    let owner = lock_host(home, "n1", "other");
    std::fs::write(&owner, "{\"run\":\"oth").expect("written");
    sdtd(home, &["unlock", "--yes"])
        .expect(0)
        .says(&["can't be read"]);
    assert!(!owner.exists());
}

#[test]
fn a_lock_taken_while_unlock_asks_is_kept() {
    let home = tempfile::tempdir().expect("a folder");
    let home = home.path();
    std::fs::write(home.join("inventory.yaml"), INVENTORY).expect("written");
    lock_host(home, "n1", "dead");
    let mut command = sdtd_in(home, home, &["unlock"]);
    command.env(ANSWERS_VARIABLE, "1").stdin(Stdio::piped());
    let mut unlock = Running::start(&mut command);
    unlock.until("the owner is shown", || has_logged(home, "is locked by"));
    let owner = lock_host(home, "n1", "live");
    unlock.keyboard().write_all(b"y\n").expect("typed");
    let refused = unlock.wait(60).expect(5);
    refused.says(&["another run has taken the lock", "was not unlocked"]);
    assert!(owner.exists());
}

#[test]
fn an_inventory_whose_deploy_is_declined_is_not_remembered() {
    let home = tempfile::tempdir().expect("a folder");
    let home = home.path();
    let descriptor = "title: Idle\nversions: { \"1\": {} }\nroles: { one: { count: everywhere, run: { command: [/bin/true] } } }\n";
    std::fs::create_dir(home.join("idle")).expect("a folder");
    std::fs::write(home.join("idle/service.yaml"), descriptor).expect("written");
    let inventory = INVENTORY.replace("zookeeper: { servers: 1 }", "idle: {}");
    std::fs::write(home.join("other.yaml"), inventory).expect("written");
    sdtd(home, &["deploy", "other.yaml", "--templates", "idle"])
        .expect(2)
        .says(&["no terminal to ask on"]);
    sdtd(home, &["status", "--templates", "idle"])
        .expect(2)
        .says(&["no inventory was named"]);
}

#[test]
fn an_interrupted_exec_fails() {
    let home = tempfile::tempdir().expect("a folder");
    let home = home.path();
    std::fs::write(home.join("inventory.yaml"), INVENTORY).expect("written");
    let marker = home.join("begun");
    let command = format!("touch '{}'; sleep 10", marker.display());
    let mut exec = Running::start(&mut sdtd_in(home, home, &["exec", &command]));
    exec.until("the command runs", || marker.exists());
    exec.interrupt();
    exec.wait(60).expect(130);
}
