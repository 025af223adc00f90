//! A firewall between the hosts is detected before anything is installed, and the blocked ports are
//! reported.

use std::time::Duration;

use crate::support::cli::{Cli, path_str};
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab};

/// Only port 22 is open, as many firewalls are set up.
pub fn blocked_ports_are_reported_before_any_change(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().text());
    for host in HOSTS {
        lab.run(&["firewall", host, "22"]);
    }

    let check = cli
        .run(&["check", path_str(&inventory)])
        .assert_code(1)
        .assert_contains(&[
            "pi1, pi2, pi3: other hosts can't connect to kafka 9092, zookeeper 2181, 2888, 3888",
            "pi4, pi5: other hosts can't connect to kafka 9092",
            "from 10.77.0.0/24 to any port",
        ]);
    assert!(check.took < Duration::from_secs(30), "{:?}", check.took);

    cli.run(&["deploy", path_str(&inventory), "--yes"])
        .assert_code(1)
        .assert_contains(&["other hosts can't connect to", "nothing was changed"]);
    for host in HOSTS {
        lab.on(host, "! test -e /opt/sdtd && ! test -e /var/lib/sdtd");
    }

    // One host accepts clients, but not the other members of its quorum.
    for host in HOSTS {
        lab.run(&["firewall", host, "22,2181,2888,3888,9092"]);
    }
    lab.run(&["firewall", "pi2", "22,2181,9092"]);
    cli.run(&["check", path_str(&inventory)])
        .assert_code(1)
        .assert_contains(&["pi2: other hosts can't connect to zookeeper 2888, 3888"]);
    lab.run(&["firewall", "pi2", "0"]);
    cli.run(&["check", path_str(&inventory)]).assert_success();
}
