//! A confirmation prompt may stay open for any time: connections are kept alive or reopened, and
//! changes on the hosts in the meantime are noticed.

use std::time::Duration;

use crate::support::cli::{Cli, path_str};
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{Lab, ssh_config};
use crate::support::pty::answer_after;

/// The seconds after which an unused connection is closed.
const IDLE_SECONDS: u64 = 2;

fn sleep_seconds(seconds: u64) {
    std::thread::sleep(Duration::from_secs(seconds));
}

/// The cluster is a single ZooKeeper server, since its size does not matter here.
pub fn a_plan_is_checked_again_after_a_long_prompt(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let write_inventory = |more: &str| {
        let ssh = format!(
            "{{ config: {}, persist: {IDLE_SECONDS}s }}",
            ssh_config().display()
        );
        let hosts = Inventory {
            ssh,
            ..Inventory::new()
        };
        let services = format!("services:\n  zookeeper: {{ servers: [pi1]{more} }}\n");
        cli.write_inventory(&hosts.with_services(&services))
    };
    let path = write_inventory("");

    // Fetch the packages now, so that the prompt below appears quickly.
    cli.run(&[
        "bundle",
        path_str(&path),
        "--out",
        path_str(&cli.path("all.tar")),
    ])
    .assert_success();
    let home = cli.path("");
    let deploy = ["deploy", path_str(&path)];

    answer_after(&home, &deploy, "y", || sleep_seconds(10 + 3 * IDLE_SECONDS))
        .assert_success()
        .assert_contains(&["deployed and verified"]);

    // The connection is lost, and a managed file changes, while the next plan is read.
    write_inventory(", config: { tickTime: 2500 }");
    let output = answer_after(&home, &deploy, "y\ny", || {
        sleep_seconds(5);
        lab.on("pi1", "echo tickTime=1 >>/etc/zookeeper/zoo.cfg");
        lab.run(&["cut", "pi1"]);
        sleep_seconds(20);
        lab.run(&["join", "pi1"]);
    });
    output.assert_success().assert_contains(&[
        "the hosts have changed since the plan was made: pi1: /etc/zookeeper/zoo.cfg",
        "deployed and verified",
    ]);
    cli.assert_up_to_date(&path);
}
