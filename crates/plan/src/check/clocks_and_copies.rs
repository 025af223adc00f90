//! Compares hosts with each other: their clocks, and whether they are copies of one system image.

use std::collections::BTreeMap;

use sdtd_facts::HostFacts;
use sdtd_inventory::HostConnection;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;
use sdtd_model::units::format_rough_duration;

use crate::render::context::RenderContext;

use super::{CheckKind, HostCheck};

/// The clock check fails if a host's clock is more than this many seconds from the hosts' median.
const FAILING_SKEW: u64 = 60;
/// The clock skew in seconds above which the check warns. Hosts respond at different moments, so a
/// few seconds are noise.
const WARNING_SKEW: u64 = 10;
/// The offset from the operator's clock, in seconds, above which the check warns. Boards without a
/// battery or a time server agree with each other, and are all wrong.
const WARNING_OFFSET: u64 = 10 * 60;

/// Compares the hosts that sdtd reaches over SSH. Local hosts are all the same machine.
pub(super) fn cluster_checks(context: &RenderContext<'_>) -> Vec<HostCheck> {
    let is_listed_ssh_host = |host: &HostName| {
        let host = context.cluster.hosts.get(host);
        host.is_some_and(|h| !h.leaving && matches!(h.connection, HostConnection::Ssh { .. }))
    };
    let hosts: Vec<(&HostName, &HostFacts)> = context
        .facts
        .iter()
        .filter(|(name, _)| is_listed_ssh_host(name))
        .collect();
    let mut all = clock_checks(&hosts);
    all.extend(copied_image_checks(&hosts));
    all
}

fn clock_checks(hosts: &[(&HostName, &HostFacts)]) -> Vec<HostCheck> {
    let mut times: Vec<i64> = hosts.iter().map(|(_, facts)| facts.time).collect();
    times.sort_unstable();
    let Some(median) = times.get(times.len() / 2).copied() else {
        return Vec::new();
    };

    let help = "synchronize its clock with the network: `timedatectl set-ntp true`";
    let mut checks = Vec::new();
    for (name, facts) in hosts {
        let skew = facts.time - median;
        let found = format!("its clock differs from the other hosts' by {skew:+} s");
        checks.push(if skew.unsigned_abs() > FAILING_SKEW {
            HostCheck::pass(CheckKind::Clock, name, found).fail(ErrorCode::ClockSkewed, help)
        } else if skew.unsigned_abs() > WARNING_SKEW {
            HostCheck::pass(CheckKind::Clock, name, found).warn(ErrorCode::ClockSkewed, help)
        } else if facts.clock_offset.unsigned_abs() > WARNING_OFFSET {
            wrong_clock_warning(name, facts.clock_offset)
        } else {
            HostCheck::pass(CheckKind::Clock, name, "same as the other hosts'")
        });
    }
    checks
}

fn wrong_clock_warning(host: &HostName, offset: i64) -> HostCheck {
    let amount = format_rough_duration(offset.unsigned_abs());
    let direction = if offset < 0 { "behind" } else { "ahead of" };
    let found = format!(
        "its clock is {amount} {direction} this machine's, so services may refuse new data or delete it early"
    );
    let help = "run `timedatectl set-ntp true` on the machine whose clock is wrong; without a time \
                server, `sudo date --set 'YYYY-MM-DD HH:MM'`";
    HostCheck::pass(CheckKind::Clock, host, found).warn(ErrorCode::ClockSkewed, help)
}

/// Warns of hosts with the same host name or machine ID, as copies of one system image have.
fn copied_image_checks(hosts: &[(&HostName, &HostFacts)]) -> Vec<HostCheck> {
    let mut names: BTreeMap<&str, &HostName> = BTreeMap::new();
    let mut ids: BTreeMap<&str, &HostName> = BTreeMap::new();
    let mut all = Vec::new();
    for (name, facts) in hosts {
        if let Some(other) = names.insert(&facts.hostname, name) {
            let found = format!("it has the same host name as {other}: `{}`", facts.hostname);
            let check = HostCheck::pass(CheckKind::Identity, name, found);
            all.push(check.warn(
                ErrorCode::HostIdentityCopied,
                "give it its own name: `hostnamectl set-hostname …`",
            ));
        }

        let id = facts.machine_id.as_str();
        if let Some(other) = ids.insert(id, name).filter(|_| !id.is_empty()) {
            let found = format!("it has the same machine id as {other}: its disk is a copy");
            let help = "empty its /etc/machine-id and reboot: it gets a new one";
            all.push(
                HostCheck::pass(CheckKind::Identity, name, found)
                    .warn(ErrorCode::HostIdentityCopied, help),
            );
        }
    }
    all
}

#[cfg(test)]
mod tests {
    use sdtd_model::id::CpuArchitecture;

    use super::*;
    use crate::check::CheckVerdict;

    #[test]
    fn hosts_that_agree_on_a_wrong_time_are_warned_of() {
        let check_offset = |clock_offset| {
            let facts = HostFacts {
                clock_offset,
                ..HostFacts::bare("pi1", CpuArchitecture::Aarch64, 1024)
            };
            clock_checks(&[(&"pi1".parse().unwrap(), &facts)]).remove(0)
        };
        assert_eq!(check_offset(-30).verdict, CheckVerdict::Pass);
        let check = check_offset(-3 * 86_400);
        assert_eq!(check.verdict, CheckVerdict::Warn);
        assert!(check.found.contains("3 days behind"), "{}", check.found);
    }
}
