//! A host dies for good, and `sdtd replace --with` gives its ids to another host while clients
//! write and read.

use crate::support::cli::{Cli, RunningCommand, path_str};
use crate::support::harness::report_progress;
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;
use crate::support::load::Load;

/// The host that dies, and its replacement.
const DEAD_HOST: &str = "pi2";
const NEW_HOST: &str = "pi5";
/// The dead host has a controller and a broker; its replacement has neither.
const SERVICES: &str = "services:
  kafka: { version: 4.1.1, mode: kraft, controllers: [pi1, pi2, pi3], brokers: [pi1, pi2, pi3, pi4] }
";

/// Switches the host off and replaces it; that run is killed once, and repeated. Then the dead host
/// returns with its old data, and is cleaned up.
pub fn another_host_replaces_a_dead_kraft_controller(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let before = Inventory::new().with_services(SERVICES);
    let inventory = cli.write_inventory(&before);
    let path = path_str(&inventory);
    cli.run(&["deploy", path, "--yes"]).assert_success();

    let mut load = Load::start(&cli, &inventory, "instead");
    load.mark_begin();
    let args = [
        "replace",
        DEAD_HOST,
        "--with",
        NEW_HOST,
        path,
        "--yes",
        "--throttle",
        "8M",
    ];
    let alive = cli.run(&args).assert_code(6);
    alive.assert_contains(&["pi2 still runs", "sdtd stop --only pi2"]);
    assert_eq!(std::fs::read_to_string(&inventory).unwrap(), before);

    lab.run(&["kill", DEAD_HOST]);
    let mut first = RunningCommand::start(&mut cli.sdtd(&args));
    first.wait_until("the new host's broker runs", || {
        lab.try_on(NEW_HOST, "systemctl is-active kafka-broker")
            .code
            == Some(0)
    });
    first.kill();
    let output = cli.run(&args).assert_success();
    load.mark_end();
    let verdict = load.finish();
    report_progress(&format!(
        "replace --with: {:.1} s, {} messages acknowledged",
        output.took.as_secs_f64(),
        verdict.acked
    ));

    lab.on(
        NEW_HOST,
        "grep -qx node.id=2 /var/lib/kafka/broker/meta.properties",
    );
    let after = std::fs::read_to_string(&inventory).unwrap();
    assert!(!after.contains(DEAD_HOST), "{after}");
    cli.run(&args)
        .assert_success()
        .assert_contains(&["no change"]);
    cli.run(&["deploy", path, "--yes"])
        .assert_success()
        .assert_contains(&["no change", "pi2 (replaced by pi5)", "wipe its disk"]);

    lab.run(&["boot", DEAD_HOST]);
    cli.run(&["deploy", path, "--yes"]).assert_success();
    lab.on(
        DEAD_HOST,
        "! test -e /opt/sdtd && ! test -e /var/lib/kafka && ! test -e /var/lib/sdtd && ! pgrep java",
    );
    cli.assert_up_to_date(&inventory);
    cli.run(&["verify", path]).assert_success();
}
