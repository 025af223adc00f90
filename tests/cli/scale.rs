//! `sdtd scale` refuses impossible member counts, with a reason and a fix, before it contacts a
//! host.

use std::path::Path;

use sdtd_testkit::ShellTest;

use crate::support::cli::{CommandOutput, run_with_timeout, sdtd_in};

/// An inventory whose hosts would be reached over SSH.
const REMOTE_INVENTORY: &str = "cluster: away\nhosts: { n1: 127.0.8.1, n2: 127.0.8.2, n3: 127.0.8.3 }\n\
    services: { zookeeper: { servers: 1 }, kafka: { brokers: 2 } }\n";

/// Runs sdtd, and fails if it starts `ssh`.
fn run_without_ssh(home: &Path, arguments: &[&str]) -> CommandOutput {
    let fakes = ShellTest::new(&["sh"]);
    let marker = fakes.path_text("contacted");
    fakes.write_program("ssh", &format!(": >'{marker}'; exit 255"));
    let path = std::env::var("PATH").unwrap();

    let mut command = sdtd_in(home, home, arguments);
    command.env("PATH", format!("{}:{path}", fakes.folder().display()));
    let output = run_with_timeout(&mut command, 120);
    assert!(!fakes.path("contacted").exists(), "{output}\nssh was run");
    output
}

/// Creates a temporary home with this inventory.
fn home_with_inventory(text: &str) -> tempfile::TempDir {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("inventory.yaml"), text).unwrap();
    home
}

fn assert_inventory_unchanged(home: &Path, text: &str) {
    let current = std::fs::read_to_string(home.join("inventory.yaml"));
    assert_eq!(current.unwrap(), text);
}

#[test]
fn an_impossible_count_is_refused_before_any_host_is_contacted() {
    let home = home_with_inventory(REMOTE_INVENTORY);
    for (arguments, cause, help) in [
        (
            "--brokers 0",
            "`brokers` must be at least 1",
            "`brokers: 1` or more",
        ),
        (
            "--zookeepers 0",
            "`servers` must be at least 1",
            "`servers: 1` or more",
        ),
        (
            "--brokers 9",
            "`brokers` is 9, but there are only 3 hosts",
            "add hosts",
        ),
        (
            "--zookeepers 5",
            "`servers` is 5, but there are only 3 hosts",
            "add hosts",
        ),
        (
            "--role kafka.broker=4",
            "is 4, but there are only 3 hosts",
            "`brokers: 3`",
        ),
        ("--zookeepers 2", "`servers` must be odd", "write 1 or 3"),
    ] {
        let arguments: Vec<&str> = ["scale", "--yes"]
            .into_iter()
            .chain(arguments.split(' '))
            .collect();
        run_without_ssh(home.path(), &arguments)
            .assert_code(6)
            .assert_contains(&[cause, help]);
        assert_inventory_unchanged(home.path(), REMOTE_INVENTORY);
    }
}

#[test]
fn an_unknown_or_repeated_host_is_refused_before_any_host_is_contacted() {
    let home = home_with_inventory(REMOTE_INVENTORY);
    for (on, cause) in [
        ("n9", "there is no host `n9`"),
        ("n3,n3", "n3 is named twice"),
    ] {
        let arguments = ["scale", "--yes", "--brokers", "3", "--on", on];
        run_without_ssh(home.path(), &arguments)
            .assert_code(2)
            .assert_contains(&[cause]);
        assert_inventory_unchanged(home.path(), REMOTE_INVENTORY);
    }
}

#[test]
fn hosts_that_cannot_take_new_members_are_refused() {
    let pid = std::process::id();
    let host = |n: u32| {
        let address = format!("127.{}.{}.{}", 100 + pid % 75, pid / 75 % 250, 80 + n);
        format!("  n{n}: {{ connection: local, address: {address}, memory: 2G }}\n")
    };
    let hosts: String = (1..=4).map(host).collect();
    let text = format!(
        "cluster: on\nhosts:\n{hosts}services: {{ zookeeper: {{ servers: 1 }}, kafka: {{ brokers: 2 }} }}\n"
    );
    let home = home_with_inventory(&text);

    for (brokers, on, cause) in [
        ("3", "n2", "n2 already has the member kafka.broker@n2"),
        (
            "9",
            "n4",
            "the role has 2 members and needs 9, but `--on` names 1",
        ),
        (
            "0",
            "n4",
            "`--on` places new members, and there are 2 already",
        ),
    ] {
        let arguments = ["scale", "--yes", "--brokers", brokers, "--on", on];
        let output = run_without_ssh(home.path(), &arguments).assert_code(6);
        output.assert_contains(&[cause, "nothing was changed"]);
        assert_inventory_unchanged(home.path(), &text);
    }
}
