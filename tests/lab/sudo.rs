//! Users with and without sudo.

use crate::support::cli::{Cli, path_str};
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{Lab, ssh_config};
use crate::support::pty::in_terminal;

use super::custom_service::{pulse_inventory, services_folder};

/// Returns the `ssh:` value for another login name.
fn ssh_settings(user: &str) -> String {
    format!("{{ config: {}, user: {user} }}", ssh_config().display())
}

/// sudo is denied, or asks for a password, which is typed on a terminal: first a wrong one, then
/// the right one.
pub fn sudo_may_be_denied_or_ask_for_a_password(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    for user in ["nosudo", "pw"] {
        let inventory = Inventory {
            ssh: ssh_settings(user),
            ..Inventory::new()
        };
        let inventory = cli.write_inventory(&inventory.text());
        let output = cli
            .run(&["deploy", path_str(&inventory), "--yes"])
            .assert_code(3);
        output.assert_contains(&[
            "pi1: sudo was denied",
            "pi5: sudo was denied",
            "--ask-become-pass",
        ]);
    }

    let folder = services_folder();
    let default_ssh = Inventory::new().ssh;
    let inventory =
        cli.write_inventory(&pulse_inventory("tick").replace(&default_ssh, &ssh_settings("pw")));
    let build_args = |command| {
        vec![
            command,
            path_str(&inventory),
            "--templates",
            path_str(&folder),
            "--ask-become-pass",
            "--yes",
        ]
    };

    let wrong = in_terminal(&cli.path("."), &build_args("plan"), "not-it").assert_code(3);
    assert!(
        !wrong.combined().contains("not-it"),
        "the password must not be shown: {}",
        wrong.combined()
    );
    wrong.assert_contains(&["sudo was denied"]);

    let right = in_terminal(&cli.path("."), &build_args("deploy"), "lab").assert_success();
    right.assert_contains(&["deployed and verified"]);
    in_terminal(&cli.path("."), &build_args("status"), "lab")
        .assert_success()
        .assert_contains(&["tick"]);
    in_terminal(&cli.path("."), &build_args("destroy"), "lab").assert_success();
}
