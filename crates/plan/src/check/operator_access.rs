//! Whether the firewall admits the machine that sdtd runs on, where users open pages and start
//! their clients.
//!
//! Each host has the file `operators`, with a line `ADDRESS MAC SECONDS` for each machine that has
//! run sdtd: its IPv4 address, its MAC address or `-` if it is on another link, and the host's time
//! of that run. `admission.rs` in `sdtd-run` writes the file, and `firewall.sh.j2` reads it.

use std::net::{IpAddr, Ipv4Addr};

use sdtd_facts::HostFacts;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;

use crate::hosts::firewall::{ADMISSION_SECONDS, FirewallPaths};
use crate::hosts::paths::HostPaths;
use crate::input::PlanInput;

use super::{CheckKind, HostCheck};

/// A host whose firewall is to admit the operator's machine.
pub struct AdmissionTarget<'a> {
    /// The host's name.
    pub host: &'a HostName,
    /// The address at which clients reach the host.
    pub address: Ipv4Addr,
    /// The path of the file `operators`.
    pub file: String,
    /// The path of the script that loads the firewall, which may not exist yet.
    pub script: String,
    facts: &'a HostFacts,
    input: PlanInput<'a>,
}

/// Lists the responding hosts that have or get a firewall, and on which sdtd is root.
#[must_use]
pub fn list_admission_targets(input: PlanInput<'_>) -> Vec<AdmissionTarget<'_>> {
    let cluster = input.cluster;
    if cluster.firewall.is_none() {
        return Vec::new();
    }
    let known = &input.state.addresses;
    let targets = cluster.hosts.iter().filter_map(|(name, host)| {
        Some(AdmissionTarget {
            host: name,
            facts: input.facts.get(name).filter(|facts| facts.user == "root")?,
            address: host.address.parse().ok().or_else(|| known.of(host))?,
            file: HostPaths::new(cluster, host).operators_file(),
            script: FirewallPaths::new(cluster, host).helper.script,
            input,
        })
    });
    targets.collect()
}

impl AdmissionTarget<'_> {
    /// Whether the machine at `own` is admitted for hours to come: as a host, under `allow`, or by an
    /// entry that is not half used.
    #[must_use]
    pub fn admits(&self, own: Ipv4Addr) -> bool {
        let mut hosts = self.input.facts.values();
        let mut allowed = self
            .input
            .cluster
            .firewall
            .iter()
            .flat_map(|rules| &rules.all);
        own.is_loopback()
            || hosts.any(|host| host.addresses.contains(&own))
            || allowed.any(|network| network.contains(&IpAddr::V4(own)))
            || self.facts.files.get(&self.file).is_some_and(|file| {
                let mac = self.facts.mac_addresses.get(&own).map(String::as_str);
                has_fresh_entry(&file.text, own, mac, self.facts.time)
            })
    }

    /// Returns the check for a machine that is admitted.
    #[must_use]
    pub fn pass(&self, own: Ipv4Addr) -> HostCheck {
        let found = format!("it admits this machine at {own}");
        HostCheck::pass(CheckKind::Firewall, self.host, found)
    }

    /// Returns the check for a machine whose SSH connection comes from `source`, which is not its
    /// own address. It is at most a warning: sdtd itself needs nothing but SSH.
    #[must_use]
    pub fn check_foreign_source(&self, source: IpAddr) -> HostCheck {
        let seen = format!("your SSH connection comes from {source}");
        let firewall = self.input.cluster.firewall.iter();
        let mut allowed = firewall.flat_map(|rules| rules.clients_of(rules.by_service.keys()));
        if allowed.any(|network| network.contains(&source)) {
            return HostCheck::pass(CheckKind::Firewall, self.host, seen + ", which is allowed");
        }
        self.warn(&format!(
            "{seen}, which other machines may share (NAT, WSL or a jump host)"
        ))
    }

    /// Returns the warning that the machine is not admitted, for this reason.
    #[must_use]
    pub fn warn(&self, reason: &str) -> HostCheck {
        let found = format!("the firewall does not admit this machine: {reason}");
        let help = "`sdtd connect` brings the services to `localhost`, through SSH. An address that \
                    is yours alone can go under `firewall.allow`";
        HostCheck::pass(CheckKind::Firewall, self.host, found)
            .warn(ErrorCode::OperatorNotAllowed, help)
    }
}

fn has_fresh_entry(text: &str, own: Ipv4Addr, mac: Option<&str>, now: i64) -> bool {
    let prefix = format!("{own} {} ", mac.unwrap_or("-"));
    let times = text.lines().filter_map(|line| line.strip_prefix(&prefix));
    let mut ages = times.filter_map(|time| now.checked_sub(time.parse().ok()?));
    ages.any(|age| (0..ADMISSION_SECONDS / 2).contains(&age))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_entry_is_renewed_when_half_used_from_the_future_or_of_another_machine() {
        let own = Ipv4Addr::new(10, 0, 0, 9);
        let text = "10.0.0.90 - 100\n10.0.0.9 02:00:00:00:00:01 100\n";
        let is_fresh = |mac, now| has_fresh_entry(text, own, mac, now);
        let mac = Some("02:00:00:00:00:01");

        assert!(is_fresh(mac, 100));
        assert!(!is_fresh(mac, 100 + ADMISSION_SECONDS / 2));
        assert!(!is_fresh(mac, 99));
        assert!(!is_fresh(Some("02:00:00:00:00:02"), 100));
        assert!(!is_fresh(None, 100));
    }
}
