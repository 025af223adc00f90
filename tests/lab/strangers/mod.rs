//! Attacks by untrusted hosts on the network, and by compromised services.

pub mod all_services;
pub mod defaults;
pub mod firewall;
pub mod links;

use std::collections::BTreeSet;
use std::fmt::Write as _;

use crate::support::cli::{Cli, CommandOutput, run_with_timeout};
use crate::support::lab::{Lab, address, ssh_config};

/// The host that is not in the cluster.
const STRANGER: &str = "pi5";

/// Returns an inventory with the first `count` hosts, and these further keys.
fn inventory(count: usize, rest: &str) -> String {
    let mut text = format!(
        "cluster: lab\nssh: {{ config: {} }}\nhosts:\n",
        ssh_config().display()
    );
    for n in 1..=count {
        let _ = writeln!(text, "  pi{n}: {{ address: 10.77.0.{n}, memory: 4G }}");
    }
    text + rest
}

#[track_caller]
fn run(cli: &Cli, line: &str) -> CommandOutput {
    try_run(cli, line).assert_success()
}

fn try_run(cli: &Cli, line: &str) -> CommandOutput {
    let words: Vec<&str> = line.split(' ').chain(["--yes"]).collect();
    run_with_timeout(&mut cli.sdtd(&words), 2400)
}

/// Scans all TCP ports of a lab address from [`STRANGER`], and returns the open ones.
fn reachable_ports(lab: &Lab, address: &str) -> BTreeSet<u16> {
    let script = format!("perl - {address} <<'END'\n{}END", include_str!("scan.pl"));
    let output = lab.on(STRANGER, &script);
    output.lines().map(|port| port.parse().unwrap()).collect()
}

#[track_caller]
fn assert_reachable(lab: &Lab, host: &str, ports: &[u16]) {
    assert_eq!(
        reachable_ports(lab, &address(host))
            .into_iter()
            .collect::<Vec<_>>(),
        ports,
        "{host}"
    );
}
