//! SSH connections that persist between runs: the next run reuses them, dead ones are reopened, and
//! `sdtd disconnect` closes them.

use crate::support::cli::{Cli, RunningCommand, path_str};
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab, ssh_config};

/// Returns how many logins a host has seen, including the lab's own connection.
fn count_logins(lab: &Lab, host: &str) -> usize {
    let count = lab.on(
        host,
        "journalctl -q -o cat -u ssh | grep -c '^Accepted publickey for pi ' || true",
    );
    count.trim().parse().unwrap()
}

/// This needs no cluster, since `sdtd exec` connects to all hosts.
pub fn connections_are_reused_between_runs(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let inventory = Inventory {
        ssh: format!("{{ config: {}, persist: 5m }}", ssh_config().display()),
        ..Inventory::new()
    };
    let inventory = cli.write_inventory(&inventory.text());

    // Keep the sockets apart from the user's own, and in a short path.
    let runtime = tempfile::tempdir_in("/tmp").unwrap();
    let sdtd = |args: &[&str]| {
        let mut sdtd = cli.sdtd(args);
        sdtd.env("XDG_RUNTIME_DIR", runtime.path());
        sdtd
    };
    let run = |args: &[&str]| RunningCommand::start(&mut sdtd(args)).wait(60);
    let exec = |command| sdtd(&["exec", "--", "sh", "-c", command]);
    let exec_on_all_hosts = |code| {
        RunningCommand::start(&mut exec("true"))
            .wait(60)
            .assert_code(code)
    };

    let before = HOSTS.map(|host| count_logins(lab, host));
    exec_on_all_hosts(0);
    exec_on_all_hosts(0);
    exec_on_all_hosts(0);
    for (host, before) in HOSTS.into_iter().zip(before) {
        assert_eq!(count_logins(lab, host), before + 1, "{host}: logins");
    }

    // Two concurrent runs: the second opens its own connections.
    let first = RunningCommand::start(&mut exec("sleep 3"));
    exec_on_all_hosts(0);
    first.wait(60).assert_success();
    let before = count_logins(lab, "pi1");
    exec_on_all_hosts(0);
    assert_eq!(
        count_logins(lab, "pi1"),
        before,
        "no new connection is expected"
    );

    // A dead connection is reopened.
    lab.run(&["kill", "pi2"]);
    lab.run(&["boot", "pi2"]);
    exec_on_all_hosts(0);

    // An unreachable host is reported as usual.
    lab.run(&["kill", "pi3"]);
    exec_on_all_hosts(3).assert_contains(&["pi3"]);
    lab.run(&["boot", "pi3"]);
    exec_on_all_hosts(0);

    run(&["disconnect", path_str(&inventory)])
        .assert_success()
        .assert_contains(&["5 connections closed"]);
    run(&["disconnect"])
        .assert_success()
        .assert_contains(&["there are no open connections"]);
    let before = count_logins(lab, "pi1");
    exec_on_all_hosts(0);
    assert_eq!(
        count_logins(lab, "pi1"),
        before + 1,
        "a new connection is expected"
    );
    run(&["disconnect", "--json"])
        .assert_success()
        .assert_contains(&["{\"ended\":5}"]);
}
