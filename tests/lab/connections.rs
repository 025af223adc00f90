//! Connects to the same cluster through a jump host, from another machine, and from two machines
//! concurrently.

use crate::support::cli::{Cli, path_str};
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{DEFAULT_CLUSTER, Lab, ssh_config};

use super::interruptions::start_deploy;

/// All hosts but the first are reached through the first.
pub fn hosts_are_reached_through_a_jump_host(lab: &mut Lab) {
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    let lab_config = ssh_config();
    // `Include` comes first, since everything after a `Host` line applies only to those hosts.
    let config = format!(
        "Include {}\n\nHost 10.77.0.2 10.77.0.3 10.77.0.4 10.77.0.5\n  ProxyJump 10.77.0.1\n",
        lab_config.display()
    );
    let config = cli.write("jump_config", &config);
    let ssh = format!("{{ config: {} }}", config.display());
    let inventory = cli.write_inventory(
        &Inventory {
            ssh,
            ..Inventory::new()
        }
        .text(),
    );

    // An included file could run programs, so the user is asked once.
    cli.run(&["status", "--yes", path_str(&inventory)])
        .assert_success();

    let count = "journalctl -q --no-pager -o cat | grep -c 'Accepted publickey for pi from 10.77.0.1 ' || true";
    let before: u32 = lab.on("pi4", count).trim().parse().unwrap();
    cli.assert_up_to_date(&inventory);
    cli.run(&["verify", path_str(&inventory)]).assert_success();
    cli.run(&["status", path_str(&inventory)]).assert_success();
    let after: u32 = lab.on("pi4", count).trim().parse().unwrap();
    assert!(
        after >= before + 3,
        "each run must log in through the jump host; logins before: {before}, after: {after}"
    );
}

/// The jump host has a login of its own, and turns away each login while another is under way.
pub fn a_busy_jump_host_has_its_own_login(lab: &mut Lab) {
    lab.reset_hosts();
    lab.on(
        "pi1",
        "useradd -m -p '*' gate && cp -r ~pi/.ssh ~gate/ && chown -R gate ~gate/.ssh && \
         sed -i '1i MaxStartups 2' /etc/ssh/sshd_config && systemctl restart ssh",
    );
    let cli = Cli::new();
    let config = format!(
        "Host 10.77.0.1\n  User gate\nHost 10.77.0.* !10.77.0.1\n  ProxyJump 10.77.0.1\nHost *\nInclude {}\n",
        ssh_config().display()
    );
    let config = cli.write("jump_config", &config);
    cli.write_inventory(&format!(
        "cluster: lab\nssh: {{ user: pi, config: {} }}\n\
         hosts: {{ pi2: 10.77.0.2, pi3: 10.77.0.3, pi4: 10.77.0.4, pi5: 10.77.0.5 }}\n\
         services: {{ zookeeper: {{}} }}\n",
        config.display()
    ));
    cli.run(&["plan", "--yes", "--patience", "10"])
        .assert_success();
    let logins = lab.on(
        "pi1",
        "journalctl -q -o cat | grep -c 'Accepted publickey for gate' || true",
    );
    assert!(logins.trim().parse::<u32>().unwrap() >= 4, "{logins}");
}

/// Each lookup of a name that is gone blocks sshd for five seconds, and the service has many ports.
pub fn a_spare_replaces_a_host_whose_name_is_gone(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::on_laptop();
    let ports = Vec::from_iter((0..13).map(|n| format!("p{n}: {}", 7600 + n))).join(", ");
    let descriptor = format!(
        "{{ title: Idler, versions: {{ '1': {{}} }}, roles: {{ server: {{ ports: {{ {ports} }}, \
         count: {{ key: {{ name: servers, default: 3 }} }}, run: {{ command: [/bin/sleep, '900'] }} }} }} }}"
    );
    cli.write("my/idler/service.yaml", &descriptor);
    let inventory = cli.write_inventory(&format!(
        "cluster: lab\nssh: {{ config: {} }}\nhosts:\n  pi1: pi1.local\n  pi2: pi2.local\n  pi3: pi3.local\n\
         services: {{ idler: {{}} }}\n",
        ssh_config().display()
    ));
    let run = |line: &str| {
        cli.run(&Vec::from_iter(line.split(' ').chain([
            "--templates",
            "my",
            "--yes",
        ])))
    };
    run("deploy").assert_success();
    lab.run(&["kill", "pi1"]);

    for command in ["stop", "start", "restart"] {
        run(&format!("{command} --only pi2")).assert_success();
    }
    let exec = ["exec", "--templates", "my", "--only", "pi2", "true"];
    cli.run(&exec).assert_success();
    run("replace pi1 --with pi4")
        .assert_code(2)
        .assert_contains(&["--with pi4=ADDRESS"]);
    run("replace pi1 --with pi2=pi4.local")
        .assert_code(2)
        .assert_contains(&["pi2 at pi2.local"]);
    run("replace pi1 --with pi4=pi4.local").assert_success();
    let text = std::fs::read_to_string(inventory).unwrap();
    assert!(
        text.contains("pi4: pi4.local") && !text.contains("pi1"),
        "{text}"
    );
    run("status")
        .assert_success()
        .assert_contains(&["idler.server@pi4"]);
}

/// Runs the conformance scenarios on a lab host, and compares it with a fake and a local host.
pub fn steps_over_ssh_behave_as_on_fake_hosts(lab: &mut Lab) {
    lab.reset_hosts();
    crate::conformance::run_over_ssh("pi1");
}

/// All state is on the hosts, not on the operator's machine.
pub fn another_machine_finds_nothing_to_do(lab: &mut Lab) {
    lab.use_default_cluster(&Cli::new());
    let another = Cli::new();
    let inventory = another.write_inventory(&Inventory::new().text());
    another.assert_up_to_date(&inventory);
    let output = another.deploy(&inventory).assert_success();
    assert_eq!(output.events().count("step-finished"), 0);
}

/// The second deploy reports who holds the lock and since when, and changes nothing.
pub fn a_concurrent_deploy_reports_the_lock_holder(lab: &mut Lab) {
    lab.reset_hosts();
    let (first, second) = (Cli::new(), Cli::new());
    let default_inventory = first.write_inventory(&Inventory::new().text());
    let other = Inventory {
        requests: 401,
        ..Inventory::new()
    };
    let other = second.write_inventory(&other.text());

    lab.run(&["limit", "pi1", "40"]);
    let mut running = start_deploy(&first, &default_inventory);
    running.wait_until("a package upload has begun", || {
        lab.bytes_uploaded("pi1") > 0
    });

    let refused = second
        .run(&["deploy", path_str(&other), "--yes"])
        .assert_code(5);
    assert!(
        !running.has_exited(),
        "the first deploy must still be running"
    );
    refused.assert_contains(&[
        "the cluster is locked on pi",
        &format!("(process {}, run ", running.pid()),
        " s, last renewed ",
        "--lock-wait",
        "nothing was changed",
    ]);

    running.wait(180).assert_success();
    lab.run(&["limit", "pi1", "0"]);
    first.assert_up_to_date(&default_inventory);
    lab.mark_intact(DEFAULT_CLUSTER);
}
