//! All hosts are rebooted one after another, while clients write and read.

use crate::support::cli::{Cli, RunningCommand, path_str};
use crate::support::harness::report_progress;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{DEFAULT_CLUSTER, HOSTS, Lab};
use crate::support::load::Load;

/// The seconds that five reboots may take.
const TIMEOUT: u64 = 900;

/// Afterwards each host has a new boot id, no message is lost, and the plan is empty.
pub fn all_hosts_are_rebooted_under_load(lab: &mut Lab) {
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    lab.mark_changed();
    let inventory = cli.write_inventory(&Inventory::new().text());
    let path = path_str(&inventory);
    let read_boot_ids =
        |lab: &Lab| HOSTS.map(|host| lab.on(host, "cat /proc/sys/kernel/random/boot_id"));
    let before = read_boot_ids(lab);

    let mut load = Load::start(&cli, &inventory, "reboots");
    load.mark_begin();
    let args = ["maintain", "--all", "-i", path, "--yes", "--", "reboot"];
    let output = RunningCommand::start(&mut cli.sdtd(&args))
        .wait(TIMEOUT)
        .assert_success();
    load.mark_end();
    let verdict = load.finish();
    report_progress(&format!(
        "maintain: {:.1} s, {} messages acknowledged",
        output.took.as_secs_f64(),
        verdict.acked
    ));

    for (host, (old, new)) in HOSTS.iter().zip(before.iter().zip(read_boot_ids(lab))) {
        assert_ne!(old, &new, "{host} was not rebooted");
    }
    cli.assert_up_to_date(&inventory);

    // Instances are started again after a command that does not reboot, and after one that fails.
    let on = ["maintain", "pi1", "-i", path, "--yes", "--"];
    let starts = lab.unit_start_times();
    cli.run(&[&on[..], &["touch", "/root/maintained"]].concat())
        .assert_success();
    lab.on("pi1", "rm /root/maintained");
    let after = lab.unit_start_times();
    assert!(starts["kafka-broker@pi1"] < after["kafka-broker@pi1"]);
    assert_eq!(starts["kafka-broker@pi2"], after["kafka-broker@pi2"]);

    let failed = cli
        .run(&[&on[..], &["echo too bad; exit 3"]].concat())
        .assert_code(1);
    failed.assert_contains(&["pi1", "ended with exit 3", "too bad"]);
    cli.run(&["status", path]).assert_success();
    cli.assert_up_to_date(&inventory);
    lab.mark_intact(DEFAULT_CLUSTER);
}
