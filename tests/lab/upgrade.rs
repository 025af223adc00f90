//! A live cluster is upgraded while clients write and read: first ZooKeeper, then the brokers in
//! two rolls. A downgrade is possible between these.

use std::path::Path;

use sdtd_driver::drill::LoadPhaseKind;

use crate::support::cli::{Cli, path_str};
use crate::support::harness::is_exhaustive;
use crate::support::harness::report_progress;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{Lab, ZOOKEEPER_HOSTS};
use crate::support::load::{Load, ROLL_PAUSE_MS, assert_pause_within};

const SERVICES: &str = "services:\n  zookeeper: { version: 3.6.2, servers: 3 }\n  \
                   kafka: { version: 2.7.0, brokers: [pi1, pi2, pi3] } # the old ones\n";

/// Returns the version that each broker last logged after this prefix. Unlike the files, that shows
/// what is running.
fn read_logged_versions(lab: &Lab, prefix: &str) -> Vec<String> {
    let find = format!("grep -ho '{prefix}[0-9.]*' /var/log/kafka/kafka-broker.log* | tail -1");
    let read_version = |host: &&str| lab.on(host, &find).trim().replace(prefix, "");
    ZOOKEEPER_HOSTS.iter().map(read_version).collect()
}

fn assert_running_version(lab: &Lab, version: &str, protocol: &str) {
    let all = |word: &str| vec![word.to_owned(); 3];
    assert_eq!(read_logged_versions(lab, "Kafka version: "), all(version));
    let protocols = read_logged_versions(lab, "inter.broker.protocol.version = ");
    assert_eq!(
        protocols,
        all(protocol),
        "{version} uses the wrong protocol"
    );
}

/// Runs `upgrade` under load. No acknowledged message may be lost, and writes may only pause
/// briefly.
fn upgrade_under_load(cli: &Cli, inventory: &Path, name: &str, args: &[&str]) {
    let mut load = Load::start(cli, inventory, name);
    load.mark_begin();
    let all = [
        &["upgrade"],
        args,
        &[path_str(inventory), "--yes", "--json"],
    ]
    .concat();
    let output = cli.run(&all).assert_success();
    load.mark_end();

    let verdict = load.finish();
    let during = verdict
        .phases
        .iter()
        .find(|phase| phase.kind == LoadPhaseKind::During);
    let during = during.expect("the verdict has a phase `during`");
    report_progress(&format!(
        "upgrade {}: {:.1} s, {} acknowledged, {} not, writes paused {} ms at most, reads {} ms",
        args.join(" "),
        output.took.as_secs_f64(),
        verdict.acked,
        verdict.unsure.present + verdict.unsure.absent,
        during.producer_pause_ms,
        during.reader_pause_ms,
    ));

    assert_pause_within(during.producer_pause_ms, ROLL_PAUSE_MS);
    assert!(verdict.good, "{verdict:?}");
    cli.assert_up_to_date(inventory);
}

/// ZooKeeper 3.6.2 becomes 3.8.4, Kafka 2.7.0 becomes 3.9.1.
pub fn zookeeper_and_kafka_are_upgraded_under_load(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().with_services(SERVICES));
    let path = path_str(&inventory);
    cli.deploy(&inventory).assert_success();
    assert_running_version(lab, "2.7.0", "2.7");

    let refused = cli.run(&["upgrade", "kafka", "4.1.1", path, "--yes"]);
    assert_eq!(refused.code, Some(6), "{}", refused.combined());

    upgrade_under_load(&cli, &inventory, "servers", &["zookeeper", "3.8.4"]);
    let status = cli.run(&["status", path]).assert_success();
    let servers = status
        .stdout
        .lines()
        .filter(|l| l.contains("zookeeper.server"));
    assert!(servers.clone().count() == 3 && servers.clone().all(|l| l.contains("3.8.4")));
    for host in ZOOKEEPER_HOSTS {
        lab.on(host, "! test -e /etc/zookeeper/log4j.properties");
        lab.on(host, "test -s /var/log/zookeeper/zookeeper-server.log");
    }

    upgrade_under_load(&cli, &inventory, "binaries", &["kafka", "3.9.1"]);
    assert_running_version(lab, "3.9.1", "2.7");
    let written = std::fs::read_to_string(&inventory).unwrap();
    assert!(written.contains("version: 3.9.1, brokers: [pi1, pi2, pi3] } # the old ones"));
    cli.run(&["status", path])
        .assert_success()
        .assert_contains(&["kafka 3.9.1 is not finalized", "stays at 2.7"]);

    if is_exhaustive() {
        upgrade_under_load(&cli, &inventory, "back", &["kafka", "2.7.0"]);
        assert_running_version(lab, "2.7.0", "2.7");
        upgrade_under_load(&cli, &inventory, "forth", &["kafka", "3.9.1"]);
        assert_running_version(lab, "3.9.1", "2.7");
    }

    upgrade_under_load(&cli, &inventory, "protocol", &["kafka", "--finalize"]);
    assert_running_version(lab, "3.9.1", "3.9");
    let downgrade = cli.run(&["upgrade", "kafka", "2.7.0", path, "--yes"]);
    assert_eq!(downgrade.code, Some(6), "{}", downgrade.combined());
    cli.run(&["rollback", path, "--yes"]).assert_code(6);
    cli.assert_up_to_date(&inventory);
}
