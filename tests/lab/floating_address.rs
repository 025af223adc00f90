//! When a host dies or only its load balancer stops, the floating address moves to another host,
//! and pages are still served.

use std::net::TcpStream;
use std::time::{Duration, Instant};

use crate::support::cli::{Cli, path_str};
use crate::support::harness::report_progress;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab};

use super::hadoop::pages::assert_pages_survive;

/// The floating address, which is not the address of any host.
const FLOATING_ADDRESS: &str = "10.77.0.100";
const SERVICES: &str = "services:\n  zeppelin: { servers: [pi1, pi4] }\n  haproxy: {}\n  \
                        keepalived: { address: 10.77.0.100/24, interface: host0 }\n";
/// The longest that a failover may take.
const FAILOVER_TIMEOUT: Duration = Duration::from_secs(30);

pub fn the_address_moves_when_its_host_fails(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    let path = cli.write_inventory(&Inventory::new().with_services(SERVICES));
    cli.deploy(&path).assert_success();
    cli.assert_up_to_date(&path);
    wait_for_address_on(lab, "pi1", &HOSTS);

    lab.on("pi1", "systemctl stop haproxy-proxy");
    wait_for_address_on(lab, "pi2", &HOSTS);
    lab.on("pi1", "systemctl start haproxy-proxy");
    wait_for_address_on(lab, "pi1", &HOSTS);

    lab.run(&["kill", "pi1"]);
    let page = assert_pages_survive(&HOSTS[1..], "pi1");
    report_progress(&format!(
        "floating: the longest wait for a page {:.1} s",
        page.as_secs_f64()
    ));
    wait_for_address_on(lab, "pi2", &HOSTS[1..]);

    lab.run(&["boot", "pi1"]);
    wait_for_address_on(lab, "pi1", &HOSTS);
    cli.assert_up_to_date(&path);

    // A configuration that keepalived rejects fails the deploy, and the old one stays in effect.
    let wrong = SERVICES.replace("10.77.0.100/24", "10.77.0.300/24");
    cli.write_inventory(&Inventory::new().with_services(&wrong));
    let refused = cli.run(&["deploy", path_str(&path), "--yes"]);
    assert_ne!(refused.code, Some(0), "{}", refused.combined());
    wait_for_address_on(lab, "pi1", &HOSTS);

    cli.write_inventory(&Inventory::new().with_services(SERVICES));
    cli.deploy(&path).assert_success();
    cli.run(&["destroy", path_str(&path), "--yes"])
        .assert_success();
    assert_eq!(find_hosts_with_address(lab, &HOSTS), [""; 0]);
}

fn find_hosts_with_address<'a>(lab: &Lab, hosts: &[&'a str]) -> Vec<&'a str> {
    let script = format!("ip -4 address | grep -q ' {FLOATING_ADDRESS}/'");
    let has = |host: &&&str| lab.try_on(host, &script).code == Some(0);
    hosts.iter().filter(has).copied().collect()
}

/// Waits until only this host has the address, and the load balancer accepts connections there.
fn wait_for_address_on(lab: &Lab, host: &str, hosts: &[&str]) {
    let began = Instant::now();
    let endpoint = format!("{FLOATING_ADDRESS}:19090").parse().unwrap();
    loop {
        let has = find_hosts_with_address(lab, hosts);
        let answers = TcpStream::connect_timeout(&endpoint, Duration::from_secs(1)).is_ok();
        if has == [host] && answers {
            break;
        }
        let late = began.elapsed() > FAILOVER_TIMEOUT;
        assert!(
            !late,
            "the address is on {has:?} instead of {host}; the load balancer answers: {answers}"
        );
    }
    let took = began.elapsed().as_secs_f64();
    report_progress(&format!(
        "floating: {host} has the address after {took:.1} s"
    ));
}
