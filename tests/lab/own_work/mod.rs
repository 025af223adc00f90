//! `sdtd shell`, `sdtd connect` and the notebook, on hosts behind their firewall.

pub mod all_services;
pub mod faults;

use crate::support::lab::{address, ssh_config};

/// Returns an inventory of the first hosts for the user `pw`, followed by `rest`.
fn inventory(hosts: usize, rest: &str) -> String {
    let config = ssh_config();
    let mut text = format!(
        "cluster: lab\nssh: {{ config: {}, user: pw }}\nhosts:\n",
        config.display()
    );
    for host in (1..=hosts).map(|n| format!("pi{n}")) {
        text += &format!("  {host}: {{ address: {}, memory: 6G }}\n", address(&host));
    }
    text + rest
}
