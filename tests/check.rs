//! Checks that are scripts, and take too long for every change.

use std::process::{Command, Stdio};

use crate::runner::ClusterTest;
use crate::support::cli::run_with_timeout;
use crate::support::golden::project_path;
use crate::support::harness::skip_unless_root;

pub const TESTS: &[ClusterTest] = cluster_tests!["check", OnThisMachine;
    Long: dependencies "deny.toml",
    Long: fuzz "fuzz",
    Long: lab_script "lab/lab lab/selftest",
    Long: macos "",
    Long: site "scripts/site",
];

fn dependencies() {
    run_script("scripts/lint dependencies");
}

fn fuzz() {
    run_script("fuzz/run");
}

fn lab_script() {
    skip_unless_root("to start the lab");
    run_script("flock /tmp/sdtd-lab-user.lock lab/selftest");
}

fn macos() {
    run_script("scripts/lint macos");
}

fn site() {
    run_script("scripts/site");
}

fn run_script(script: &str) {
    let mut command = Command::new("sh");
    command.args(["-c", script]).current_dir(project_path(""));
    // The timeout is long because most of the scripts build a tool on their first run.
    run_with_timeout(command.stdin(Stdio::null()), 3600).assert_success();
}
