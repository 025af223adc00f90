//! A live KRaft cluster gains and loses controllers, and is upgraded, while clients write and read.

use std::path::Path;

use sdtd_driver::drill::LoadPhaseKind;

use crate::support::cli::{Cli, path_str};
use crate::support::harness::report_progress;
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;
use crate::support::load::{Load, ROLL_PAUSE_MS, assert_pause_within};

const SERVICES: &str =
    "services:\n  kafka: { version: 3.9.1, mode: kraft, controllers: 1, brokers: 3 } # ours\n";

/// Runs a command under load. No acknowledged message may be lost, and writes may only pause
/// briefly.
fn run_under_load(cli: &Cli, inventory: &Path, name: &str, args: &[&str]) {
    let mut load = Load::start(cli, inventory, name);
    load.mark_begin();
    let all = [args, &[path_str(inventory), "--yes"]].concat();
    let output = cli.run(&all).assert_success();
    load.mark_end();

    let verdict = load.finish();
    let during = verdict
        .phases
        .iter()
        .find(|phase| phase.kind == LoadPhaseKind::During);
    let during = during.expect("the verdict has a phase `during`");
    report_progress(&format!(
        "{}: {:.1} s, {} acknowledged, {} not, writes paused {} ms at most, reads {} ms",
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

/// Checks that this many controllers are in sync, and that exactly one is active.
fn assert_voters(cli: &Cli, inventory: &Path, count: usize) {
    let status = cli
        .run(&["status", path_str(inventory)])
        .assert_success()
        .stdout;
    let controllers = status
        .lines()
        .filter(|line| line.contains("kafka.controller@"));
    let controllers: Vec<&str> = controllers.collect();
    let in_sync = controllers.iter().filter(|line| line.contains("in sync"));
    assert_eq!(
        (controllers.len(), in_sync.count()),
        (count, count),
        "{status}"
    );

    let active = controllers
        .iter()
        .filter(|line| line.contains(" controller "));
    assert_eq!(active.count(), 1, "{status}");
}

/// One controller becomes three, five, and three again. Then Kafka 4 comes and goes.
pub fn controllers_are_scaled_and_an_upgrade_is_undone_under_load(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = cli.write_inventory(&Inventory::new().with_services(SERVICES));
    cli.deploy(&inventory).assert_success();

    for (n, count) in [3, 5, 3].into_iter().enumerate() {
        let name = format!("step-{n}");
        run_under_load(
            &cli,
            &inventory,
            &name,
            &["scale", "--controllers", &count.to_string()],
        );
        assert_voters(&cli, &inventory, count);
    }

    let written = std::fs::read_to_string(&inventory).unwrap();
    assert!(
        written.contains("controllers: 3, brokers: 3 } # ours"),
        "{written}"
    );

    let even = cli.run(&["scale", "--controllers", "2", path_str(&inventory), "--yes"]);
    assert_eq!(even.code, Some(6), "{}", even.combined());

    // `main_job` finalizes such an upgrade.
    run_under_load(&cli, &inventory, "forth", &["upgrade", "kafka", "4.1.1"]);
    cli.run(&["status"])
        .assert_success()
        .assert_contains(&["kafka 4.1.1 is not finalized"]);
    run_under_load(&cli, &inventory, "back", &["upgrade", "kafka", "3.9.1"]);
    assert_voters(&cli, &inventory, 3);
    cli.run(&["destroy", "--yes"]).assert_success();
}
