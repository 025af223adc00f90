//! `--timings`: a run ends with the duration of its phases, and `history` shows the same later.

use crate::support::cli::{CommandOutput, run_with_timeout};

const INVENTORY: &str = "cluster: c
hosts: { n1: { connection: local, memory: 1G } }
services: { zookeeper: { servers: 1 } }
";

fn sdtd(home: &std::path::Path, arguments: &[&str]) -> CommandOutput {
    let mut command = std::process::Command::new(crate::support::cli::sdtd_path());
    command
        .args(arguments)
        .current_dir(home)
        .env("SDTD_HOME", home)
        .env_remove("SDTD_INVENTORY")
        .stdin(std::process::Stdio::null());
    run_with_timeout(&mut command, 60)
}

#[test]
fn a_run_ends_with_the_same_timings_as_its_history() {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("inventory.yaml"), INVENTORY).unwrap();
    // There is nothing to stop, but even a run without steps has phases.
    let output = sdtd(home.path(), &["stop", "--yes", "--timings"]).assert_success();
    let (_, after) = output.stdout.split_once("no change").unwrap();
    let lines: Vec<&str> = after.lines().filter(|line| line.contains('█')).collect();
    let history = sdtd(home.path(), &["history", "show", "--timings"]).assert_success();
    let history: Vec<&str> = history.stdout.lines().collect();
    assert_eq!(lines, history);
    assert!(
        lines[0].starts_with("connect") && lines[1].starts_with("facts"),
        "{lines:?}"
    );

    let plain = sdtd(home.path(), &["stop", "--yes"]).assert_success();
    assert!(!plain.stdout.contains('█'), "{}", plain.stdout);
}

#[test]
fn with_json_the_timings_are_the_last_event() {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("inventory.yaml"), INVENTORY).unwrap();
    let output = sdtd(
        home.path(),
        &["restart", "--yes", "--json", "--timings", "--only", "n9"],
    );
    let output = output.assert_code(2);
    let last = output.stdout.lines().last().unwrap();
    let last: serde_json::Value = serde_json::from_str(last).unwrap();
    assert_eq!(last["event"], "timings");
    assert_eq!(last["timings"][0]["what"], "connect");
}
