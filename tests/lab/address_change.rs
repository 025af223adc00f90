//! A host gets a new address, and then a new name. It keeps its data and its ids.

use std::path::Path;
use std::time::Duration;

use crate::support::cli::{Cli, path_str};
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;
use crate::support::load::Load;

const SERVICES: &str = "services:
  kafka: { version: 3.9.1, mode: kraft, controllers: [pi1, pi2, pi3], brokers: [pi1, pi2, pi3] }
";
/// The delay before the deploy. A user notices a new address only long after all connections to the
/// old address have timed out.
const TIME_UNTIL_NOTICED: Duration = Duration::from_secs(90);

/// KRaft controllers remember each other's addresses, and in Kafka 3.9 they do not pick up a
/// change by themselves.
pub fn kraft_3_follows_a_new_address(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let first = Inventory::new().with_services(SERVICES);
    let inventory = cli.write_inventory(&first);
    cli.deploy(&inventory).assert_success();

    let mut load = Load::start(&cli, &inventory, "moved");
    load.mark_begin();
    lab.run(&["address", "pi2", "10.77.0.22"]);
    let moved = first.replace("address: 10.77.0.2,", "address: 10.77.0.22,");
    cli.write_inventory(&moved);
    std::thread::sleep(TIME_UNTIL_NOTICED);
    cli.deploy(&inventory).assert_success();
    load.mark_end();
    assert!(load.finish().good, "messages were lost");
    assert_all_in_sync(&cli, &inventory);

    let renamed = moved
        .replace("  pi2:", "  attic:")
        .replace("pi1, pi2, pi3", "pi1, attic, pi3");
    cli.write_inventory(&renamed);
    let plan = cli.run(&["plan", path_str(&inventory)]).assert_success();
    plan.assert_contains(&["pi2 is now called attic"]);
    cli.deploy(&inventory).assert_success();
    assert_all_in_sync(&cli, &inventory);

    let destroy = cli.run(&["destroy", path_str(&inventory), "--yes"]);
    destroy.assert_success();
    lab.run(&["address", "pi2", "10.77.0.2"]);
}

/// Fails unless the plan is empty and all three brokers are in sync.
fn assert_all_in_sync(cli: &Cli, inventory: &Path) {
    cli.assert_up_to_date(inventory);
    let status = cli
        .run(&["status", path_str(inventory)])
        .assert_success()
        .stdout;
    let brokers = status.lines().filter(|line| line.contains("kafka.broker@"));
    assert_eq!(
        brokers.filter(|line| line.contains("in sync")).count(),
        3,
        "{status}"
    );
}
