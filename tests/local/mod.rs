//! Tests with real services on this machine. Each host is a folder and a loopback address.

mod apps;
mod backup;
mod data_safety;
mod default_replicas;
mod deploy;
mod drill;
mod dynamic_config;
mod examples;
mod external_clients;
mod foreign_files;
mod health;
mod in_effect;
mod jobs;
pub mod list;
mod load_balancer;
mod message_pages;
mod messages;
mod own_work;
mod quickstart;
mod reassignment;
mod roll;
mod rollback;
mod upgrade;
mod upstream_archives;

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::Mutex;

use crate::support::cli::{Cli, path_str, run_with_timeout};
use crate::support::harness::host_logs_folder;

/// Returns a loopback address that no other run, test, clone or user's cluster has.
fn address(host: u32, network: u32) -> String {
    let pid = std::process::id();
    let (a, b) = (100 + pid % 75 + 75 * network, pid / 75 % 250);
    format!("127.{a}.{b}.{host}")
}

/// Returns a unique index for the cluster of this home, from which concurrent tests derive
/// different addresses.
fn cluster_index(cli: &Cli) -> u32 {
    static KNOWN: Mutex<Vec<PathBuf>> = Mutex::new(Vec::new());
    let mut known = KNOWN.lock().unwrap();
    let home = cli.path("");
    let index = known.iter().position(|other| *other == home);
    let index = index.unwrap_or_else(|| {
        known.push(home);
        known.len() - 1
    });
    u32::try_from(index).unwrap()
}

/// Writes an inventory of three hosts, with `config` as the brokers' settings.
fn write_inventory(cli: &Cli, versions: &Versions, config: &str) -> PathBuf {
    let first = 20 + 3 * cluster_index(cli);
    let host = |n: u32| {
        let address = address(first + n, versions.network);
        format!("  n{n}: {{ connection: local, address: {address}, memory: 1G }}\n")
    };
    let hosts: String = (1..=3).map(host).collect();
    let services = versions.services.replace("CONFIG", config);
    cli.write_inventory(&format!(
        "cluster: tried\nhosts:\n{hosts}services:\n{services}topics:\n  kept: {{ partitions: 3 }}\n"
    ))
}

/// A combination of versions: its services, its test network, and texts that `status` must print.
struct Versions {
    services: &'static str,
    network: u32,
    status_texts: &'static [&'static str],
}

const CURRENT_VERSIONS: Versions = Versions {
    services: "  zookeeper: { servers: 3 }\n  kafka: { brokers: 3, config: { CONFIG } }\n",
    network: 0,
    status_texts: &["leader", "controller"],
};

/// Kafka 2.7 with ZooKeeper, Kafka 3.9 with dedicated controllers, and Kafka 4 in combined mode.
const OTHER_VERSIONS: [Versions; 3] = [
    Versions {
        services: "  zookeeper: { version: 3.6.2, servers: 3 }\n  kafka: { version: 2.7.0, brokers: 3, config: { CONFIG } }\n",
        network: 1,
        status_texts: &["leader", "controller", "3.6.2", "2.7.0"],
    },
    Versions {
        services: "  kafka: { version: 3.9.2, mode: kraft, controllers: 3, brokers: 3, config: { CONFIG } }\n",
        network: 1,
        status_texts: &["voter 300", "controller 300", "broker 1", "3.9.2"],
    },
    Versions {
        services: "  kafka: { version: 4.4.0, combined: true, brokers: 3, config: { CONFIG } }\n",
        network: 1,
        status_texts: &["kafka.node@n1", "controller", "broker", "4.4.0"],
    },
];

/// Returns the contents of all pid files, by `unit@host`.
fn read_pid_files(cli: &Cli) -> BTreeMap<String, String> {
    let mut found = BTreeMap::new();
    for host in ["n1", "n2", "n3"] {
        let units = format!("local/tried/{host}/var/lib/sdtd/tried/units");
        let units = std::fs::read_dir(cli.path(&units));
        for unit in units.into_iter().flatten().flatten() {
            if let Ok(process) = std::fs::read_to_string(unit.path().join("pid")) {
                let name = unit.file_name().to_string_lossy().into_owned();
                found.insert(format!("{name}@{host}"), process);
            }
        }
    }
    found
}

/// Destroys the cluster, however the test ends.
struct DestroyOnDrop<'a>(&'a Cli, PathBuf);

impl Drop for DestroyOnDrop<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            save_host_logs(self.0);
        }
        let arguments = ["destroy", path_str(&self.1), "--yes", "--quiet"];
        let _ = self.0.sdtd(&arguments).output();
    }
}

/// Copies the services' logs of all local hosts to where the logs of a failed test are kept.
/// It is called during a panic, so it must not panic itself.
fn save_host_logs(cli: &Cli) {
    let script = r#"for host in local/*/*; do cp -R "$host/var/log" "$1/${host##*/}"; done"#;
    let mut copy = Command::new("sh");
    copy.args(["-c", script, "sh"]).arg(host_logs_folder());
    let _ = copy.current_dir(cli.path("")).output();
}

/// Asserts that no program has written to a configuration folder. On other hosts, systemd forbids
/// such writes, so a program that makes them would behave differently there.
fn assert_no_stray_configuration(cli: &Cli) {
    let script = r#"for host in "$PWD"/local/*/*/; do
        find "${host}etc" -type f | while read -r file; do
            grep -qF "\"$file\"" "$host"var/lib/sdtd/*/ledger || echo "$file"
        done
    done"#;
    let strays = run_with_timeout(&mut cli.shell(script), 60).assert_success();
    assert_eq!(strays.stdout, "");
}

/// Runs a command in a shell that has sourced the first host's `env.sh`, and returns its output.
fn run_tool(cli: &Cli, line: &str) -> String {
    let env = cli.path("local/tried/n1/env.sh");
    let script = format!(". '{}' && {line}", env.display());
    let mut command = Command::new("sh");
    command.args(["-c", &script]);
    run_with_timeout(&mut command, 60).assert_success().stdout
}

fn first_address(inventory: &Path) -> String {
    let text = std::fs::read_to_string(inventory).unwrap();
    let rest = text.split("address: ").nth(1).unwrap();
    rest.split(',').next().unwrap().to_owned()
}
