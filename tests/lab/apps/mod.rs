//! Typical third-party apps, and the client libraries that they use.

pub mod clients;
pub mod routes;

use std::time::{Duration, Instant};

use crate::support::cli::{Cli, CommandOutput, run_with_timeout};
use crate::support::lab::ssh_config;

/// Writes an inventory with two hosts, and these further keys.
fn write_inventory(cli: &Cli, rest: &str) {
    cli.write_inventory(&format!(
        "cluster: lab\nssh: {{ config: {} }}\nhosts:\n  pi1: {{ address: 10.77.0.1, memory: 4G }}\n  \
         pi2: {{ address: 10.77.0.2, memory: 4G }}\n{rest}",
        ssh_config().display()
    ));
}

/// Runs a script on the operator's machine.
fn try_shell(cli: &Cli, script: &str) -> CommandOutput {
    run_with_timeout(&mut cli.shell(script), 1500)
}

/// Returns the output of a script that must succeed.
#[track_caller]
fn shell(cli: &Cli, script: &str) -> String {
    try_shell(cli, script).assert_success().stdout
}

/// Waits up to three minutes until the output of a script has a text.
#[track_caller]
fn wait_for_output(cli: &Cli, script: &str, expected: &str) {
    let until = Instant::now() + Duration::from_secs(180);
    loop {
        let output = try_shell(cli, script).combined();
        if output.contains(expected) {
            return;
        }
        assert!(Instant::now() < until, "{expected} in {output}");
        std::thread::sleep(Duration::from_secs(2));
    }
}
