//! The firewall is switched on under load, and follows the cluster until it is destroyed.

use crate::support::cli::Cli;
use crate::support::dashboard::wait_for;
use crate::support::lab::Lab;
use crate::support::load::Load;

use super::{STRANGER, assert_reachable, inventory, reachable_ports, run, try_run};

const SERVICES: &str = "services:
  zookeeper: { servers: [pi1], heap: 128M }
  kafka: { brokers: 3, heap: 256M }
";
/// A firewall that admits only this machine, on which the load runs.
const FIREWALL: &str = "firewall: { allow: [10.77.0.254] }\n";
const IPV6_ADDRESS: &str = "fd77::1";

pub fn only_allowed_clients_connect_while_the_cluster_changes(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let path = cli.write_inventory(&inventory(3, &format!("{SERVICES}firewall: off\n")));
    let warning = "anyone on this network can read, write and delete all topics through kafka";
    for command in ["check", "deploy", "security status"] {
        run(&cli, command).assert_contains(&[warning, "firewall:"]);
    }

    lab.on(
        "pi1",
        &format!("ip address add {IPV6_ADDRESS}/64 dev host0 nodad"),
    );
    lab.on(STRANGER, "ip address add fd77::5/64 dev host0 nodad");
    // A port that no descriptor names, and one of other software.
    listen_as(lab, "kafka", 20001);
    listen_as(lab, "pi", 20002);
    assert_reachable(lab, "pi1", &[22, 2181, 9092, 20001, 20002]);

    let mut load = Load::start(&cli, &path, "guarded");
    load.mark_begin();
    assert_connected_stranger_stops_the_deploy(lab, &cli);
    cli.write_inventory(&inventory(3, &format!("{SERVICES}{FIREWALL}")));
    run(&cli, "security status").assert_contains(&[warning]);
    run(&cli, "deploy").assert_contains(&["anyone at 10.77.0.254 can read", "Restart  nothing"]);
    assert_reachable(lab, "pi1", &[22, 20002]);
    assert_eq!(reachable_ports(lab, IPV6_ADDRESS), [22, 20002].into());

    // Debian's own nftables.service also flushes the ruleset. sdtd's table must come back.
    lab.on("pi1", "nft flush ruleset; nft add table inet mine");
    wait_for_table(lab, "pi1");

    cli.write_inventory(&inventory(4, &format!("{SERVICES}{FIREWALL}")));
    run(&cli, "scale --brokers 4");
    lab.run(&["kill", "pi4"]);
    lab.run(&["boot", "pi4"]);
    wait_for("all is well", 120, || {
        let status = cli.run(&["status"]);
        (status.code == Some(0))
            .then_some(())
            .ok_or(status.combined())
    });
    assert_reachable(lab, "pi4", &[22]);

    lab.run(&["kill", "pi3"]);
    let four_brokers = SERVICES.replace("brokers: 3", "brokers: 4");
    cli.write_inventory(&inventory(5, &format!("{four_brokers}{FIREWALL}")));
    run(&cli, "replace pi3 --with pi5");
    run(&cli, "deploy --forget pi3");
    assert!(!lab.on("pi1", "nft list ruleset").contains("10.77.0.3"));
    load.mark_end();
    load.finish();

    run(&cli, "destroy");
    assert_eq!(lab.on("pi1", "nft list tables"), "table inet mine\n");
    lab.on(
        "pi1",
        "! ls /etc/systemd/system/ /etc/systemd/system/*/ | grep sdtd",
    );
}

fn assert_connected_stranger_stops_the_deploy(lab: &Lab, cli: &Cli) {
    let client = "bash -c 'exec 3<>/dev/tcp/10.77.0.2/9092; sleep 600'";
    lab.on(STRANGER, &format!("systemd-run --unit client {client}"));
    cli.write_inventory(&inventory(3, SERVICES));
    try_run(cli, "deploy")
        .assert_code(6)
        .assert_contains(&["firewall: { allow: { kafka: [10.77.0.5] } }"]);
    assert_eq!(lab.on("pi1", "nft list tables"), "");
    lab.on(STRANGER, "systemctl stop client");
}

pub fn sdtd_works_through_ssh_and_follows_new_addresses(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let rest = "services:\n  kafka: { mode: kraft, controllers: [pi1], brokers: 2, heap: 256M }\n";
    cli.write_inventory(&inventory(3, rest));
    run(&cli, "check");
    run(&cli, "deploy");
    run(&cli, "topics create notes");
    run(&cli, "produce notes kept");

    for n in 1..=3 {
        let host = format!("pi{n}");
        lab.run(&["address", &host, &format!("10.77.0.2{n}")]);
        lab.run(&["kill", &host]);
        lab.run(&["boot", &host]);
    }
    let moved = inventory(3, rest).replace("10.77.0.", "10.77.0.2");
    cli.write_inventory(&moved);
    run(&cli, "deploy");
    run(&cli, "consume notes --from beginning").assert_contains(&["kept"]);
    assert_eq!(reachable_ports(lab, "10.77.0.21"), [22].into());

    cli.write_inventory(&format!("{moved}firewall: off\n"));
    run(&cli, "deploy").assert_contains(&["remove the firewall", "anyone on this network"]);
    assert_eq!(lab.on("pi1", "nft list tables"), "");
}

fn listen_as(lab: &Lab, user: &str, port: u16) {
    let program = format!(
        r#"my $s = IO::Socket::IP->new(LocalHost => "::", LocalPort => {port}, V6Only => 0, Listen => 99) or die $@; sleep"#
    );
    lab.on("pi1", &format!(
        "echo '{program}' >/tmp/{port}.pl
        systemd-run --uid={user} -p BindsTo=zookeeper-server.service perl -MIO::Socket::IP /tmp/{port}.pl
        until ss -Hltn sport = {port} | grep -q .; do sleep 0.2; done"
    ));
}

fn wait_for_table(lab: &Lab, host: &str) {
    wait_for("the table", 60, || {
        let tables = lab.on(host, "nft list tables");
        tables.contains("sdtd-lab").then_some(()).ok_or(tables)
    });
}
