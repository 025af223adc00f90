//! Unreachable hosts, and unknown or changed host keys.

use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::support::cli::{Cli, path_str};
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{DEFAULT_CLUSTER, HOSTS, Lab, address, known_hosts, ssh_config};

/// Hosts that are off or cut off are reported quickly, and without a majority nothing changes.
pub fn nothing_changes_without_a_majority_of_hosts(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().text());

    lab.run(&["cut", "pi3"]);
    lab.run(&["cut", "pi4"]);
    lab.run(&["kill", "pi5"]);
    let output = cli
        .run(&["deploy", path_str(&inventory), "--yes"])
        .assert_code(3);
    assert!(
        output.took < Duration::from_secs(25),
        "it took {:?}",
        output.took
    );
    output.assert_contains(&[
        "pi3: unreachable",
        "pi4: unreachable",
        "pi5: unreachable",
        "nothing was changed",
    ]);
    for host in ["pi1", "pi2"] {
        lab.on(host, "! test -e /opt/sdtd && ! test -e /var/lib/sdtd");
    }

    let status = cli
        .run(&["status", path_str(&inventory), "--json"])
        .assert_code(3);
    assert!(
        status.took < Duration::from_secs(30),
        "it took {:?}",
        status.took
    );
    let status: serde_json::Value = serde_json::from_str(&status.stdout).unwrap();
    assert_eq!(
        status["unreachable"],
        serde_json::json!(["pi3", "pi4", "pi5"])
    );

    lab.run(&["join", "pi3"]);
    lab.run(&["join", "pi4"]);
    lab.run(&["boot", "pi5"]);
    cli.run(&["plan", path_str(&inventory)]).assert_success();
}

/// A host that should get a server and a broker is off. The others are deployed anyway, and only
/// that host changes when it returns.
pub fn a_host_that_is_off_is_deployed_when_it_returns(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().text());
    let path = path_str(&inventory);

    lab.run(&["kill", "pi3"]);
    let args = ["deploy", path, "--yes"];
    cli.run(&args).assert_code(3).assert_contains(&[
        "pi3: unreachable",
        "1 host unreachable",
        "kafka.broker@pi5",
    ]);
    for host in ["pi1", "pi2", "pi4", "pi5"] {
        lab.on(host, "systemctl is-active kafka-broker");
    }

    let again = cli.run(&args).assert_code(3);
    again.assert_contains(&["pi3: unreachable", "no change"]);

    lab.run(&["boot", "pi3"]);
    let before = lab.unit_start_times();
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);
    let after = lab.unit_start_times();
    for (unit, began) in &before {
        let is_unchanged = unit.ends_with("pi3") || after.get(unit) == Some(began);
        assert!(is_unchanged, "{unit} was restarted");
    }
    lab.mark_intact(DEFAULT_CLUSTER);
}

/// An unknown key is refused with advice, and only accepted with `--accept-new`. A changed key is
/// always refused.
pub fn unknown_and_changed_host_keys_are_refused(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let known = cli.write("known_hosts", "");
    let config = write_ssh_config(&cli, &known);
    let ssh = format!("{{ config: {} }}", config.display());
    let inventory = cli.write_inventory(
        &Inventory {
            ssh,
            ..Inventory::new()
        }
        .text(),
    );
    let path = path_str(&inventory);

    let unknown = cli.run(&["plan", path]).assert_code(3);
    for host in HOSTS {
        let named = format!("the SSH key of {} is unknown", address(host));
        assert!(
            unknown.combined().contains(&named),
            "{}",
            unknown.combined()
        );
    }
    unknown.assert_contains(&["--accept-new", "ssh 10.77.0.1"]);
    assert_eq!(read(&known), "", "no key may be added");

    cli.run(&["plan", path, "--accept-new"]).assert_success();
    let taken = read(&known);
    assert_eq!(taken.lines().count(), HOSTS.len(), "{taken}");
    cli.run(&["plan", path]).assert_success();

    let wrong = known_hosts_with_wrong_key("pi2");
    std::fs::write(&known, &wrong).unwrap();
    for args in [vec!["plan", path], vec!["plan", path, "--accept-new"]] {
        let refused = cli.run(&args).assert_code(3);
        refused.assert_contains(&["pi2: ", "CHANGED", "ssh-keygen -R 10.77.0.2"]);
        assert_eq!(read(&known), wrong, "the known keys must not change");
    }
    for host in HOSTS {
        lab.on(host, "! test -e /opt/sdtd");
    }
}

fn read(path: &Path) -> String {
    std::fs::read_to_string(path).unwrap()
}

/// Writes a copy of the lab's SSH configuration that uses another known_hosts file.
fn write_ssh_config(cli: &Cli, known: &Path) -> PathBuf {
    let lab = read(&ssh_config());
    let lab_known_hosts = format!("{}", known_hosts().display());
    let ours = lab
        .replace(&lab_known_hosts, path_str(known))
        .replace("StrictHostKeyChecking yes", "");
    assert_ne!(lab, ours, "the lab's configuration names its known hosts");
    cli.write("ssh_config", &ours)
}

/// Returns a known_hosts file in which this host has the key of pi1.
fn known_hosts_with_wrong_key(host: &str) -> String {
    let all = read(&known_hosts());
    let key = |line: &str| line.split_once(' ').map(|(_, key)| key.to_owned());
    let key_of = |host: &str| {
        let address = address(host);
        let names = |line: &&str| {
            line.split(' ')
                .next()
                .is_some_and(|n| n.split(',').any(|n| n == address || n == host))
        };
        all.lines().find(names).and_then(key).unwrap()
    };

    let mut text = String::new();
    for listed in HOSTS {
        let owner = if listed == host { "pi1" } else { listed };
        text.push_str(&format!("{} {}\n", address(listed), key_of(owner)));
    }
    text
}
