//! Hosts whose disk is too small, or fills up.

use std::time::Duration;

use crate::support::cli::{Cli, CommandOutput, path_str};
use crate::support::harness::wait_until;
use crate::support::lab::inventory::{Inventory, TOPIC};
use crate::support::lab::{DEFAULT_CLUSTER, HOSTS, Lab};

use super::clients::{consume_from, try_produce};
use super::interruptions::start_deploy;

/// The host whose packages are on a small disk.
const SMALL_DISK_HOST: &str = "pi5";

/// A disk that is too small is reported before anything changes. A disk that fills up during an
/// upload or while a package is unpacked stops only its own host. No partial package remains, and
/// freeing space is enough to continue.
pub fn a_full_disk_stops_only_its_own_host(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().text());
    let path = path_str(&inventory);

    lab.run(&["loop", SMALL_DISK_HOST, "/opt/sdtd", "100"]);
    for args in [&["check"][..], &["deploy", "--yes"]] {
        let output = cli.run(&[args, &[path]].concat()).assert_code(1);
        output.assert_contains(&["pi5: ", "MiB are free below /opt/sdtd", "free at least"]);
    }
    for host in HOSTS {
        lab.on(host, "! test -e /opt/sdtd/store && ! test -e /var/lib/sdtd");
    }

    lab.run(&["loop", SMALL_DISK_HOST, "/opt/sdtd", "0"]);
    lab.run(&["loop", SMALL_DISK_HOST, "/opt/sdtd", "700"]);
    lab.run(&["limit", SMALL_DISK_HOST, "40"]);
    // First too little space for the archive, then enough for the archive but not for its contents.
    for (mib, cause) in [(30, ": the host can't store the data: "), (90, " failed: ")] {
        deploy_while_disk_fills(lab, &cli, mib)
            .assert_code(1)
            .assert_contains(&[
                &format!("pi5: package kafka 3.9.2{cause}"),
                "No space left on device",
                "free disk space there",
                "run the same command again",
            ]);
        for host in ["pi1", "pi2", "pi3", "pi4"] {
            lab.on(host, "systemctl is-active kafka-broker");
        }
        let store = lab.on(
            SMALL_DISK_HOST,
            "ls -A /opt/sdtd/store && rm /opt/sdtd/filler",
        );
        let precedes_kafka = |name: &str| name.starts_with("java-") || name.starts_with("ecj-");
        assert!(
            store.lines().all(precedes_kafka),
            "the store has a partly unpacked package: {store}"
        );
    }

    lab.run(&["limit", SMALL_DISK_HOST, "0"]);
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);
    lab.on(SMALL_DISK_HOST, "! ls -A /opt/sdtd/incoming | grep .");
    lab.mark_intact(DEFAULT_CLUSTER);
}

/// Runs a deploy, and fills the small disk while the last package is uploaded.
fn deploy_while_disk_fills(lab: &mut Lab, cli: &Cli, mib: u64) -> CommandOutput {
    let already_uploaded = lab.bytes_uploaded(SMALL_DISK_HOST);
    let mut running = start_deploy(cli, &cli.path("inventory.yaml"));
    let java = "test -e /opt/sdtd/store/java-*";

    // Kafka is uploaded while Java is unpacked. Slow the link down, or on a busy machine the upload
    // would finish before Java is installed.
    if lab.try_on(SMALL_DISK_HOST, java).code != Some(0) {
        let parts = ["batch-started", "install java", SMALL_DISK_HOST];
        let starts_unpacking = |event: &str| parts.iter().all(|part| event.contains(part));
        while !running.stdout_so_far().lines().any(starts_unpacking) {
            assert!(!running.has_exited(), "{}", running.stdout_so_far());
            std::thread::sleep(Duration::from_millis(100));
        }
        lab.run(&["limit", SMALL_DISK_HOST, "4"]);
    }

    running.wait_until("the last package is being uploaded", || {
        lab.try_on(SMALL_DISK_HOST, java).code == Some(0)
            && lab.bytes_uploaded(SMALL_DISK_HOST) > already_uploaded
    });
    // Leave `mib` MiB for the package, including the part that has arrived.
    let script = format!(
        "cd /opt/sdtd && set -- $(df -Pk . | tail -n 1) && part=$(cat incoming/*.part | wc -c) && \
         fallocate -l $(($4 - {mib} * 1024 + part / 1024))k filler"
    );
    lab.on(SMALL_DISK_HOST, &script);
    lab.run(&["limit", SMALL_DISK_HOST, "40"]);
    running.wait(180)
}

/// A broker's data disk fills up. `status` reports it, and the cluster continues without it. Once
/// there is space, the broker recovers by itself and catches up.
pub fn a_broker_recovers_from_a_full_data_disk(lab: &mut Lab) {
    let folder = "/var/lib/kafka";
    lab.reset_hosts();
    lab.run(&["loop", SMALL_DISK_HOST, folder, "600"]);
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().text());
    let path = path_str(&inventory);
    cli.deploy(&inventory).assert_success();

    lab.on(
        SMALL_DISK_HOST,
        &format!("! cat /dev/zero >{folder}/filler"),
    );
    let status = || cli.run(&["status", path]);
    let block = "x".repeat(500_000);
    wait_until("`status` reports the broker", 90, || {
        let _ = (0..10).all(|n| try_produce(TOPIC, "pi1", n, &block).status.success());
        status().code == Some(4)
    });
    status().assert_contains(&["kafka.broker@pi5"]);

    let refused = cli.run(&["deploy", path, "--yes"]).assert_code(1);
    refused.assert_contains(&[
        "pi5: ",
        "MiB are free below /var/lib/kafka",
        "free at least",
    ]);

    // The broker restarts in a loop and rejoins until the next write, so the producer must retry.
    let messages: Vec<String> = (0..3).map(|n| format!("meanwhile {n}")).collect();
    for (n, message) in (0..).zip(&messages) {
        let is_acknowledged = || try_produce(TOPIC, "pi1", n, message).status.success();
        wait_until("the other brokers accept the message", 90, is_acknowledged);
    }

    lab.on(SMALL_DISK_HOST, &format!("rm {folder}/filler"));
    wait_until("the broker has recovered", 90, || status().code == Some(0));
    cli.assert_up_to_date(&inventory);
    for (n, message) in (0..).zip(&messages) {
        let read = consume_from(TOPIC, SMALL_DISK_HOST, n);
        assert!(read.contains(message), "{message} is not among {read:?}");
    }
}
