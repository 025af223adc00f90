//! A cluster of x86_64, arm64 and armhf hosts is deployed, changed and scaled.
//!
//! The ARM hosts are emulated, and about ten times slower. They get longer timeouts, but no gate is
//! weakened.

use crate::support::cli::{Cli, CommandOutput, path_str, run_with_timeout};
use crate::support::harness::report_progress;
use crate::support::lab::{Lab, ssh_config};

/// Each host with the lab's name for its architecture, and the output of `uname -m`.
const ARCHITECTURES: [(&str, &str, &str); 3] = [
    ("pi1", "amd64", "x86_64"),
    ("pi2", "arm64", "aarch64"),
    ("pi3", "armhf", "armv7l"),
];
/// The seconds that a command may take, mostly to install Java and to start JVMs.
const TIMEOUT: u64 = 3600;

/// The cluster starts with two brokers, on the first two hosts.
pub fn arm64_and_armhf_hosts_are_deployed_rolled_and_scaled(lab: &mut Lab) {
    let archs: Vec<String> = ARCHITECTURES
        .iter()
        .map(|(host, arch, _)| format!("{host}={arch}"))
        .collect();
    lab.recreate_hosts(&["--nodes", "3", "--arch", &archs.join(",")]);
    for (host, _, machine) in ARCHITECTURES {
        assert_eq!(lab.on(host, "uname -m").trim(), machine, "{host}");
    }

    let cli = Cli::new();
    let inventory = cli.write_inventory(&inventory_text(400));
    run_with_long_timeouts(&cli, &["deploy", path_str(&inventory), "--yes"])
        .assert_contains(&["deployed and verified"]);

    let before = read_broker_start_times(lab, &ARCHITECTURES[..2]);
    cli.write_inventory(&inventory_text(300));
    run_with_long_timeouts(&cli, &["deploy", path_str(&inventory), "--yes"])
        .assert_contains(&["deployed and verified"]);
    let after = read_broker_start_times(lab, &ARCHITECTURES[..2]);
    for (before, after) in before.iter().zip(&after) {
        assert_ne!(before, after, "a broker was not restarted");
    }

    let args = ["scale", path_str(&inventory), "--brokers", "3", "--yes"];
    run_with_long_timeouts(&cli, &args).assert_contains(&["deployed and verified"]);
    read_broker_start_times(lab, &ARCHITECTURES);
    run_with_long_timeouts(&cli, &["verify", path_str(&inventory)]).assert_contains(&["verified"]);
    run_with_long_timeouts(&cli, &["plan", "--check", path_str(&inventory)]);
}

fn inventory_text(requests: u32) -> String {
    format!(
        "cluster: boards\nfirewall: off # qemu-user has no netlink for nftables\nssh: {{ config: {} }}\nhosts:\n  \
         pi1: {{ address: 10.77.0.1, memory: 1G }}\n  \
         pi2: {{ address: 10.77.0.2, memory: 1G }}\n  \
         pi3: {{ address: 10.77.0.3, memory: 1G }}\n\
         services:\n  java: {{ source: distribution }}\n  zookeeper: {{ servers: 3 }}\n  \
         kafka: {{ brokers: 2, config: {{ queued.max.requests: {requests} }} }}\n\
         topics:\n  clicks: {{ partitions: 4, replication: 2 }}\n",
        ssh_config().display()
    )
}

/// Runs sdtd with the longer timeouts that emulated hosts need. It must succeed.
fn run_with_long_timeouts(cli: &Cli, args: &[&str]) -> CommandOutput {
    let mut command = cli.sdtd(args);
    command.env("SDTD_PATIENCE", "10");
    let output = run_with_timeout(&mut command, TIMEOUT).assert_success();
    report_progress(&format!(
        "architectures: {}: {:.0} s",
        args[0],
        output.took.as_secs_f64()
    ));
    output
}

/// Returns when the broker of each host was started. Fails if a broker is not running.
fn read_broker_start_times(lab: &Lab, hosts: &[(&str, &str, &str)]) -> Vec<String> {
    let started = "systemctl is-active kafka-broker && \
                   systemctl show --value -p ExecMainStartTimestampMonotonic kafka-broker";
    hosts
        .iter()
        .map(|(host, ..)| lab.on(host, started))
        .collect()
}
