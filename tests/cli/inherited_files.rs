//! Processes that sdtd leaves running do not inherit its caller's file descriptors, such as the one
//! that `flock` holds.

use std::fs::File;
use std::path::Path;
use std::process::{Command, Stdio};

use crate::support::cli::{CommandOutput, path_str, run_with_timeout, sdtd_in};
use crate::support::golden::project_path;

/// Runs sdtd with `lock` locked, and open as descriptors 7 and 200.
fn run_with_lock(home: &Path, lock: &Path, arguments: &[&str]) -> CommandOutput {
    let templates = project_path("tests/fixtures/services");
    let sdtd = sdtd_in(
        home,
        home,
        &[arguments, &["--templates", path_str(&templates)]].concat(),
    );

    let script = "exec 7>\"$0\" 200>\"$0\"; flock 7; exec \"$@\"";
    let mut bash = Command::new("bash");
    bash.args(["-c", script, path_str(lock)]);
    bash.arg(sdtd.get_program()).args(sdtd.get_args());
    bash.current_dir(home)
        .env("SDTD_HOME", home)
        .env_remove("SDTD_INVENTORY");
    run_with_timeout(bash.stdin(Stdio::null()), 60)
}

#[test]
fn a_flock_around_sdtd_is_released_when_sdtd_exits() {
    let home = tempfile::tempdir().unwrap();
    let pid = std::process::id();
    let address = format!("127.{}.{}.78", 100 + pid % 75, pid / 75 % 250);
    let inventory = format!(
        "cluster: held\nhosts: {{ n1: {{ connection: local, address: {address}, memory: 1G }} }}\nservices: {{ lamp: {{}} }}\n"
    );
    std::fs::write(home.path().join("inventory.yaml"), inventory).unwrap();

    let lock = home.path().join("lock");
    let run = |arguments: &[&str]| run_with_lock(home.path(), &lock, arguments);
    let deployed = run(&["deploy", "--yes"]);
    let is_free = File::open(&lock).unwrap().try_lock().is_ok();
    let status = run(&["status"]);
    run(&["destroy", "--yes"]).assert_success();

    deployed.assert_success();
    status.assert_success();
    assert!(is_free, "a service that was started holds the lock");
}
