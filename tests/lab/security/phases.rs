//! Security is switched on and off again while a program writes and reads, and sdtd is killed in
//! each phase.
//!
//! The listeners differ with the layout of the controllers, and not with Kafka's version. So each
//! layout and each release line is tested once, and not each combination.

use crate::support::lab::{HOSTS, Lab};

use super::cluster::{SecuredCluster, USERS};
use super::leaks::{ProcessWatch, assert_no_leaks};
use super::programs::{PLAINTEXT_SETTINGS, ShopProgram, assert_printed_settings_work};

/// The codes of the notes on an unfinished switch, and on clients that use plaintext.
const UNFINISHED_SWITCH_CODE: &str = "SDTD-SECURITY-02";
const PLAINTEXT_CLIENTS_CODE: &str = "SDTD-SECURITY-09";

/// Kafka 3.9 with ZooKeeper.
pub fn security_is_switched_with_zookeeper(lab: &mut Lab) {
    switch_on_and_off(lab, "{ zookeeper: { servers: 3 }, kafka: { brokers: 3 } }")
}

/// Kafka 3.9 with dedicated controllers.
pub fn security_is_switched_on_kraft_3(lab: &mut Lab) {
    switch_on_and_off(
        lab,
        "{ kafka: { version: 3.9.1, mode: kraft, controllers: 3, brokers: 3 } }",
    )
}

/// Kafka 4 with brokers that are controllers too.
pub fn security_is_switched_on_combined_kraft_4(lab: &mut Lab) {
    switch_on_and_off(
        lab,
        "{ kafka: { version: 4.1.1, combined: true, brokers: 3 } }",
    )
}

fn switch_on_and_off(lab: &mut Lab, services: &str) {
    let cluster = SecuredCluster::new(lab, &format!("services: {services}\n"));
    let processes = ProcessWatch::start();
    cluster.change("deploy");
    // All ports must respond now, or their refusal later would prove nothing.
    let tried = cluster.try_all_ports(lab);
    assert!(tried.values().all(Option::is_some), "{tried:?}");
    let mut program = ShopProgram::start(&cluster, PLAINTEXT_SETTINGS);

    cluster.change_with_kills(lab, "security on", &["open", "moved"]);
    cluster.edit("inventory.yaml", "topics:", &format!("{USERS}topics:"));
    cluster.change("deploy");
    assert_eq!(
        cluster.status_codes(),
        [UNFINISHED_SWITCH_CODE, PLAINTEXT_CLIENTS_CODE]
    );
    program.reconnect(&cluster.client_settings("shop", "python"));
    assert_eq!(cluster.status_codes(), [UNFINISHED_SWITCH_CODE]);

    cluster.change_with_kills(lab, "security on --finalize", &["closed"]);
    assert_eq!(cluster.status_codes(), [""; 0]);
    cluster.run("verify");
    assert_printed_settings_work(&cluster, lab);
    cluster.assert_only_reported_ports_are_open(lab);
    assert_no_leaks(&cluster, lab, processes);

    cluster.change_with_kills(lab, "security off", &["moved", "open"]);
    program.reconnect(PLAINTEXT_SETTINGS);
    cluster.change_with_kills(lab, "security off --finalize", &["plain"]);
    program.finish();
    cluster.run("verify");
    for host in HOSTS {
        assert_eq!(
            lab.on(host, "find /etc -name '*.key.pem' -o -name '*.trust.pem'"),
            ""
        );
    }
}
