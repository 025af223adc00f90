//! `sdtd destroy`, with and without `--keep-data`.

use crate::support::cli::{Cli, path_str};
use crate::support::harness::skip_unless_installed;
use crate::support::lab::inventory::{Inventory, TOPIC};
use crate::support::lab::{DEFAULT_CLUSTER, HOSTS, Lab};

use super::clients::{consume_from, produce_to};
use super::custom_service::assert_nothing_left;

/// After `destroy --keep-data` and a deploy, the messages are still there.
pub fn redeploy_after_keep_data_preserves_messages(lab: &mut Lab) {
    skip_unless_installed("kcat");
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    lab.mark_changed();
    let inventory = cli.write_inventory(&Inventory::new().text());
    let path = path_str(&inventory);
    for partition in 0..10 {
        produce_to(TOPIC, "pi1", partition, &format!("kept {partition}"));
    }

    cli.run(&["destroy", path, "--keep-data", "--yes"])
        .assert_success();
    for host in HOSTS {
        lab.on(
            host,
            "! systemctl cat kafka-broker 2>/dev/null && ! test -e /opt/kafka && ! pgrep java",
        );
        lab.on(host, "test -e /var/lib/kafka/broker/meta.properties");
    }

    cli.deploy(&inventory).assert_success();
    for partition in 0..10 {
        let read = consume_from(TOPIC, "pi5", partition);
        assert!(
            read.contains(&format!("kept {partition}")),
            "{partition}: {read:?}"
        );
    }
    lab.mark_intact(DEFAULT_CLUSTER);
}

/// No file, unit, link, folder or line in `/etc/profile` remains.
pub fn destroy_leaves_nothing_behind(lab: &mut Lab) {
    lab.reset_hosts();
    let before: Vec<Vec<String>> = HOSTS.iter().map(|host| lab.list_all_paths(host)).collect();
    let profile = lab.on("pi1", "cat /etc/profile");
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    lab.mark_changed();
    let inventory = cli.write_inventory(&Inventory::new().text());
    let path = path_str(&inventory);

    cli.run(&["destroy", path])
        .assert_code(2)
        .assert_contains(&["--yes"]);
    cli.run(&["verify", path]).assert_success();

    cli.run(&["destroy", path, "--yes"])
        .assert_success()
        .assert_contains(&["/var/lib/kafka/broker"]);
    for (host, before) in HOSTS.iter().zip(before) {
        assert_nothing_left(host, &before, &lab.list_all_paths(host));
        lab.on(
            host,
            "! pgrep java && ! systemctl list-units --all --no-legend | grep -E 'kafka|zookeeper'",
        );
    }
    assert_eq!(profile, lab.on("pi1", "cat /etc/profile"));

    cli.run(&["destroy", path, "--yes"])
        .assert_success()
        .assert_contains(&["no change"]);
}
