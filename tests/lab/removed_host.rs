//! A host is removed from the inventory while it still has instances.

use crate::support::cli::{Cli, path_str};
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;
use crate::support::load::Load;

/// The other hosts' records still list the removed host. While it is unreachable, nothing changes.
/// Otherwise its instances are drained under load, and nothing of sdtd remains on it.
pub fn a_host_that_left_the_inventory_is_drained(lab: &mut Lab) {
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    lab.mark_changed();
    let before = lab.unit_start_times();
    let original = Inventory::new().text();
    let inventory = cli.write_inventory(&original);
    let mut load = Load::start(&cli, &inventory, "removed");

    // The inventory stays valid: four hosts are enough for three servers and four brokers.
    let lines = original.lines().filter(|line| !line.starts_with("  pi3:"));
    let fewer: String = lines.map(|line| format!("{line}\n")).collect();
    cli.write_inventory(&fewer.replace("brokers: 5", "brokers: 4"));
    let deploy = ["deploy", path_str(&inventory), "--yes"];

    lab.run(&["cut", "pi3"]);
    let stuck = cli.run(&deploy).assert_code(6);
    stuck.assert_contains(&[
        "pi3",
        "zookeeper.server@pi3",
        "kafka.broker@pi3",
        "put it back",
    ]);
    lab.run(&["join", "pi3"]);
    assert_eq!(before, lab.unit_start_times(), "no unit may be restarted");

    load.mark_begin();
    cli.run(&deploy).assert_success();
    load.mark_end();
    load.finish();
    lab.on(
        "pi3",
        "! test -e /opt/sdtd && ! test -e /var/lib/kafka && ! test -e /var/lib/sdtd && ! pgrep java",
    );
    cli.assert_up_to_date(&inventory);
}
