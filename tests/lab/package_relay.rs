//! Hosts relay packages to each other, so that this machine uploads each only once. This must
//! survive SIGKILL, a power cut and a broken link.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use crate::support::cli::{Cli, CommandOutput, RunningCommand, path_str};
use crate::support::harness::report_progress;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab};

/// The size of the package, which is incompressible.
const PACKAGE_SIZE: u64 = 48 << 20;
const PRINT_AUTHORIZED_KEYS: &str = "cat /home/pi/.ssh/authorized_keys";
const RELAY_KEY_COMMENT: &str = "sdtd-fan-out";

const DESCRIPTOR: &str = r#"title: Something heavy
versions: { "1": {} }
package:
  link: /opt/ballast
  sources: [{ folder: { path: tree } }]
roles:
  stone:
    count: everywhere
    run: { command: [/bin/sleep, infinity], stop_within: 5 }
"#;

/// Writes a service with a large package, and returns the folder of services.
fn write_large_service(cli: &Cli) -> PathBuf {
    let folder = cli.path("services");
    let tree = folder.join("ballast/tree");
    std::fs::create_dir_all(&tree).unwrap();
    std::fs::write(folder.join("ballast/service.yaml"), DESCRIPTOR).unwrap();

    let mut random = std::fs::File::open("/dev/urandom").unwrap();
    let mut bytes = std::io::Read::by_ref(&mut random);
    let mut bytes = std::io::Read::take(&mut bytes, PACKAGE_SIZE);
    let mut file = std::fs::File::create(tree.join("stone")).unwrap();
    std::io::copy(&mut bytes, &mut file).unwrap();
    file.flush().unwrap();
    folder
}

/// Returns how many bytes this machine has sent to the hosts.
fn count_bytes_sent() -> u64 {
    let path = "/sys/class/net/sdtdlab0/statistics/tx_bytes";
    let text = std::fs::read_to_string(path).unwrap();
    text.trim().parse().unwrap()
}

/// Returns the peers from which a host received the package. This machine is the empty name.
fn find_sources(output: &CommandOutput, host: &str) -> BTreeSet<String> {
    let is_for_host = |e: &&serde_json::Value| e["host"] == host;
    let name = |e: &serde_json::Value| e["from"].as_str().unwrap_or_default().to_owned();
    output
        .events()
        .named("transfer")
        .filter(is_for_host)
        .map(name)
        .collect()
}

/// Formats the transfer events and notes of a run, for a failure message.
fn format_transfers(output: &CommandOutput) -> String {
    let line = |e: &serde_json::Value| match e["event"].as_str()? {
        "transfer" => Some(format!(
            "{} {} {} from {}",
            e["at_ms"], e["host"], e["done"], e["from"]
        )),
        "note" => Some(format!("{} {}", e["at_ms"], e["text"])),
        _ => None,
    };
    let events = output.events();
    let lines = events.0.iter().filter_map(line);
    lines.collect::<Vec<_>>().join("\n")
}

struct RelayCluster<'a> {
    lab: &'a mut Lab,
    cli: Cli,
    services: PathBuf,
    inventory: PathBuf,
    keys: Vec<String>,
}

impl RelayCluster<'_> {
    /// Provides fresh hosts with slow links.
    fn reset_hosts(&mut self) {
        self.lab.reset_hosts();
        for host in HOSTS {
            self.lab.run(&["limit", host, "80"]);
        }
        self.keys = HOSTS
            .map(|host| self.lab.on(host, PRINT_AUTHORIZED_KEYS))
            .to_vec();
    }

    fn build_args<'a>(&'a self, command: &'a str, more: &[&'a str]) -> Vec<&'a str> {
        let folder: &Path = &self.services;
        // Without `--fan-out`, sdtd would upload directly to as few as five hosts.
        let args = [
            command,
            path_str(&self.inventory),
            "--fan-out",
            "--templates",
            path_str(folder),
        ];
        [&args, more].concat()
    }

    fn deploy(&self) -> CommandOutput {
        self.cli
            .run(&self.build_args("deploy", &["--yes", "--json"]))
    }

    /// Checks that all hosts have the package, and that no key or file of the relay remains.
    fn assert_installed_and_clean(&self) {
        self.cli
            .run(&self.build_args("plan", &["--check"]))
            .assert_success();
        for (host, keys) in HOSTS.iter().zip(&self.keys) {
            let size = self.lab.on(host, "stat -L -c %s /opt/ballast/stone");
            assert_eq!(size.trim(), PACKAGE_SIZE.to_string(), "on {host}");
            assert_eq!(
                &self.lab.on(host, PRINT_AUTHORIZED_KEYS),
                keys,
                "the keys on {host}"
            );
            self.lab.on(
                host,
                "! ls -d /var/lib/sdtd/lab/fan-out /run/sdtd-fan-out* 2>/dev/null",
            );
        }
    }

    fn has_relay_key(&self, host: &str) -> bool {
        self.lab
            .on(host, PRINT_AUTHORIZED_KEYS)
            .contains(RELAY_KEY_COMMENT)
    }
}

pub fn a_package_is_sent_once_despite_faults(lab: &mut Lab) {
    let cli = Cli::new();
    let services = write_large_service(&cli);
    let text = Inventory::new().with_services("services: { ballast: { on: all } }\n");
    let inventory = cli.write_inventory(&text);
    let keys = Vec::new();
    let mut cluster = RelayCluster {
        lab,
        cli,
        services,
        inventory,
        keys,
    };

    relay_without_faults(&mut cluster);
    relay_with_kill_and_power_cut(&mut cluster);
    relay_with_broken_link(&mut cluster);
}

fn relay_without_faults(cluster: &mut RelayCluster<'_>) {
    cluster.reset_hosts();
    let before = count_bytes_sent();
    let output = cluster.deploy().assert_success();
    let sent = count_bytes_sent() - before;

    for pair in HOSTS.windows(2) {
        assert_eq!(
            find_sources(&output, pair[1]),
            BTreeSet::from([pair[0].to_owned()]),
            "to {}",
            pair[1]
        );
    }
    report_progress(&format!(
        "fan-out: {sent} bytes sent for 5 hosts, the package has {PACKAGE_SIZE}"
    ));
    assert!(sent < PACKAGE_SIZE * 3 / 2, "{sent}");
    cluster.assert_installed_and_clean();
}

/// The run's relay key is removed even if the run is killed. On a host that loses power at that
/// time, the next run removes it.
fn relay_with_kill_and_power_cut(cluster: &mut RelayCluster<'_>) {
    cluster.reset_hosts();
    let args = cluster.build_args("deploy", &["--yes", "--json"]);
    let mut running = RunningCommand::start(&mut cluster.cli.sdtd(&args));
    running.wait_until("the third host has received 8 MiB", || {
        cluster.lab.bytes_uploaded("pi3") > 8 << 20
    });
    assert!(
        HOSTS[..4].iter().all(|host| cluster.has_relay_key(host)),
        "the first four hosts must have the relay key"
    );

    cluster.lab.run(&["kill", "pi2"]);
    running.kill();
    let until = Instant::now() + Duration::from_secs(20);
    for host in ["pi1", "pi3", "pi4"] {
        while cluster.has_relay_key(host) {
            assert!(Instant::now() < until, "the key outlives its run on {host}");
            std::thread::sleep(Duration::from_millis(200));
        }
    }

    cluster.lab.run(&["boot", "pi2"]);
    assert!(
        cluster.has_relay_key("pi2"),
        "the key must have survived the power cut"
    );
    let uploaded = cluster.lab.bytes_uploaded("pi3");
    cluster.deploy().assert_success();
    report_progress(&format!(
        "fan-out: {uploaded} bytes had arrived on pi3 before the second run"
    ));
    cluster.assert_installed_and_clean();
}

/// Drops all packets from pi4 to pi3. This machine must then upload to pi4 itself.
fn relay_with_broken_link(cluster: &mut RelayCluster<'_>) {
    cluster.reset_hosts();
    let drop_packets =
        "ip neigh replace 10.77.0.3 lladdr 02:00:00:00:00:99 dev host0 nud permanent";
    cluster.lab.on("pi4", drop_packets);

    let before = count_bytes_sent();
    let output = cluster.deploy().assert_success();
    let sent = count_bytes_sent() - before;

    assert!(
        find_sources(&output, "pi4").contains(""),
        "{:?}",
        find_sources(&output, "pi4")
    );
    let only = BTreeSet::from(["pi4".to_owned()]);
    assert_eq!(
        find_sources(&output, "pi5"),
        only,
        "{}",
        format_transfers(&output)
    );
    let output = output
        .assert_contains(&["pi4: the rest of ballast 1 comes from this machine, not from pi3"]);
    report_progress(&format!(
        "fan-out: {sent} bytes sent with a broken link, in {:?}",
        output.took
    ));
    assert!(sent < PACKAGE_SIZE * 5 / 2, "{sent}");

    cluster.lab.on("pi4", "ip neigh del 10.77.0.3 dev host0");
    cluster.assert_installed_and_clean();
}
