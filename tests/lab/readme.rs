//! The README's inventory and its three commands, on real hosts.

use crate::support::cli::{Cli, run_with_timeout};
use crate::support::golden::project_path;
use crate::support::lab::inventory::adapt_to_lab;
use crate::support::lab::{HOSTS, Lab};
use crate::support::pages::blocks;

pub fn deploy_status_and_scale_work_as_shown(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::on_laptop();
    let readme = std::fs::read_to_string(project_path("README.md")).unwrap();

    let (_, inventory) = readme.split_once("```yaml\n").unwrap();
    let (inventory, after_inventory) = inventory.split_once("```").unwrap();
    let inventory = cli.write_inventory(&adapt_to_lab(inventory));

    // The README's reader confirms the prompts by hand; here `--yes` does.
    let commands = &blocks(after_inventory)[0].commands;
    let script = format!("sdtd() {{ command sdtd \"$@\" --yes; }}\n{commands}");
    run_with_timeout(&mut cli.shell(&script), 900).assert_success();

    for host in HOSTS {
        lab.on(host, "systemctl is-active kafka-broker");
    }
    cli.assert_up_to_date(&inventory);
}
