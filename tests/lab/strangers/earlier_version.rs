//! A cluster of an earlier sdtd, whose path is in `SDTD_EARLIER`, gets the hardened units.

use std::process::Command;

use crate::support::cli::{Cli, path_str, run_with_timeout};
use crate::support::harness::skip;
use crate::support::lab::Lab;
use crate::support::load::Load;

use super::{inventory, run};

const SERVICES: &str = "services:
  zookeeper: { servers: 3, heap: 128M }
  kafka: { brokers: 3, heap: 256M }
";

pub fn a_running_cluster_is_hardened_in_one_roll(lab: &mut Lab) {
    let Some(earlier) = std::env::var_os("SDTD_EARLIER") else {
        skip("SDTD_EARLIER does not name an sdtd from before the firewall");
    };
    lab.reset_hosts();
    let cli = Cli::new();
    let path = cli.write_inventory(&inventory(3, SERVICES));
    let mut deploy = Command::new(earlier);
    deploy
        .args(["deploy", path_str(&path), "--yes"])
        .env("SDTD_HOME", cli.path(""));
    run_with_timeout(&mut deploy, 900).assert_success();

    let owned = "find /etc /opt ! -user root ! -type l -perm -o=r";
    let score = "systemd-analyze security --threshold=39 kafka-broker zookeeper-server";
    assert_ne!(lab.on("pi1", owned), "");
    assert_ne!(lab.try_on("pi1", score).code, Some(0));

    let mut load = Load::start(&cli, &path, "hardened");
    load.mark_begin();
    run(&cli, "deploy");
    load.mark_end();
    load.finish();

    for host in ["pi1", "pi2", "pi3"] {
        assert_eq!(lab.on(host, owned), "", "{host}");
        lab.on(host, score);
        let journal = lab.on(host, "journalctl --identifier systemd");
        for unit in ["zookeeper-server", "kafka-broker"] {
            let starts = journal.matches(&format!("Started {unit}.service")).count();
            assert_eq!(starts, 2, "{unit} on {host}");
        }
    }
    cli.assert_up_to_date(&path);
}
