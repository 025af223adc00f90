//! Checks the system of a single host: service manager, disks, names and settings.

use sdtd_facts::{HostFacts, UnitFact};
use sdtd_inventory::{Host, HostConnection};
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;

use crate::desired::DesiredInstance;
use crate::hosts::preflight_fixes::PreflightFix;
use crate::render::context::RenderContext;

use super::{CheckKind, HostCheck};

/// The free space in MiB that a host needs before its first instance starts.
const MIN_FREE_MB: u64 = 500;
/// The free space in MiB below which the disk check warns.
const LOW_DISK_MB: u64 = 2048;
/// The free space in MiB below which a disk counts as full, and may be the cause of a crash loop.
const FULL_DISK_MB: u64 = 16;
/// The highest `vm.swappiness` without a warning. Above it JVMs are swapped out, which makes their
/// pauses long.
const MAX_SWAPPINESS: u32 = 10;

/// Reports a host's system, and checks its disks. On SSH hosts it also checks systemd, names and
/// swappiness.
pub(super) fn system_checks(
    context: &RenderContext<'_>,
    host: &Host,
    facts: &HostFacts,
    desired: &[DesiredInstance],
) -> Vec<HostCheck> {
    let mut all = vec![HostCheck::pass(
        CheckKind::System,
        &host.name,
        format!("{}, {}, login with root rights", facts.os, facts.arch),
    )];
    if matches!(host.connection, HostConnection::Ssh { .. }) {
        all.push(service_manager_check(host, facts));
        all.extend(own_name_check(context, host, facts));
        all.extend(swappiness_check(host, facts));
    }

    let here = desired.iter().filter(|d| d.member.id.host == host.name);
    let units = here.filter_map(|d| facts.units.get(&d.member.unit));
    if context.placement.instances_on(&host.name).any(|_| true) {
        all.extend(disk_checks(host, facts, min_free_mb(units)));
    }
    all
}

/// Returns the warning that sudo asks for a password which is not stored, so that no timer can run
/// sdtd.
#[must_use]
pub fn sudo_password_check(host: &HostName, user: &str) -> HostCheck {
    let help = "to be asked no more, store it with `sdtd secret --store-sudo-password`";
    let found = format!("sudo asks for the password of {user}");
    HostCheck::pass(CheckKind::Sudo, host, found).warn(ErrorCode::SudoNeedsPassword, help)
}

fn service_manager_check(host: &Host, facts: &HostFacts) -> HostCheck {
    if facts.systemd {
        return HostCheck::pass(CheckKind::Supervisor, &host.name, "systemd");
    }
    HostCheck::pass(CheckKind::Supervisor, &host.name, "systemd is not running").fail(
        ErrorCode::ServiceManagerMissing,
        "use a system with systemd, such as Debian, Ubuntu or Raspberry Pi OS",
    )
}

/// Checks that a host resolves its own name, which each `sudo` looks up; `None` if it has no tool
/// to look up names.
fn own_name_check(
    context: &RenderContext<'_>,
    host: &Host,
    facts: &HostFacts,
) -> Option<HostCheck> {
    let name = &facts.hostname;
    if let Some(address) = facts.resolves.get(name) {
        let found = format!("{name} is {address}");
        return Some(HostCheck::pass(CheckKind::HostName, &host.name, found));
    }
    // A name of the inventory gets its line in /etc/hosts from the deploy.
    if !facts.looks_up || host.address.eq_ignore_ascii_case(name) {
        return None;
    }

    let fix = PreflightFix::for_own_name(context.cluster, name);
    let fix = fix.filter(|fix| fix.can_write(facts));
    // If other hosts reach the host by this name, the name must not resolve to loopback.
    let line = match fix {
        Some(_) => format!("`127.0.1.1 {name}`"),
        None => format!("its real address and `{name}`"),
    };
    let found = format!("it can't resolve its own name `{name}`");
    let help = format!("add {line} to its /etc/hosts; otherwise each sudo may take seconds");
    let check = HostCheck::pass(CheckKind::HostName, &host.name, found);
    Some(check.warn(ErrorCode::NameNotResolved, help).with_fix(fix))
}

/// Warns if the kernel swaps too readily; `None` if the setting is unknown.
fn swappiness_check(host: &Host, facts: &HostFacts) -> Option<HostCheck> {
    let now = facts.swappiness?;
    let check = HostCheck::pass(
        CheckKind::Swappiness,
        &host.name,
        format!("vm.swappiness is {now}"),
    );
    if now <= MAX_SWAPPINESS {
        return Some(check);
    }

    let help = "set `vm.swappiness=1` in its /etc/sysctl.d, or Java processes pause when their memory was swapped out";
    let fix = Some(PreflightFix::Swappiness { now }).filter(|fix| fix.can_write(facts));
    Some(check.warn(ErrorCode::SwappinessHigh, help).with_fix(fix))
}

/// Returns the free MiB below which the disk check fails. Where instances run already, little space
/// must not stop a deploy, unless one of them keeps crashing on a full disk.
fn min_free_mb<'a>(units: impl Iterator<Item = &'a UnitFact>) -> u64 {
    let min_for_unit = |unit: &UnitFact| {
        if unit.is_crash_looping() {
            FULL_DISK_MB
        } else {
            0
        }
    };
    let running = units.filter(|unit| unit.active || unit.is_crash_looping());
    running.map(min_for_unit).max().unwrap_or(MIN_FREE_MB)
}

/// Checks the free space of each file system: fails below `min_mb` MiB, and warns below 2 GiB.
fn disk_checks(host: &Host, facts: &HostFacts, min_mb: u64) -> Vec<HostCheck> {
    let mut checks = Vec::new();
    for (path, disk) in &facts.disks {
        let free = disk.free_mb;
        let found = format!("{free} of {} MiB are free below {path}", disk.total_mb);
        let check = HostCheck::pass(CheckKind::Disk, &host.name, found);

        checks.push(if free < min_mb {
            check.fail(
                ErrorCode::DiskTooFull,
                format!("free at least {MIN_FREE_MB} MiB"),
            )
        } else if free < LOW_DISK_MB {
            let help = format!(
                "free at least {LOW_DISK_MB} MiB, keep less data, or put `data:` on a larger disk"
            );
            check.warn(ErrorCode::DiskTooFull, help)
        } else {
            check
        });
    }
    checks
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_low_disk_is_told_how_much_room_it_needs() {
        let text = "{ cluster: c, hosts: { a: a.local }, services: { idler: {} } }";
        let descriptor = "{ title: Idler, versions: { '1': {} }, roles: { one: { count: everywhere, run: { command: [/bin/x] } } } }";
        let (cluster, _) = crate::tests::setup::load_with_service(text, "idler", descriptor);
        let mut facts = HostFacts::bare("a", sdtd_model::id::CpuArchitecture::X86_64, 1024);
        let disk = sdtd_facts::DiskSpace {
            total_mb: 1930,
            free_mb: 1914,
            mount_point: None,
        };
        facts.disks.insert("/mnt/sd".to_owned(), disk);

        let checks = disk_checks(&cluster.hosts[0], &facts, MIN_FREE_MB);
        let help = checks[0].help.as_deref().unwrap();
        assert!(
            help.starts_with("free at least 2048 MiB") && !help.contains("retention"),
            "{help}"
        );
    }

    #[test]
    fn min_free_space_applies_to_new_and_crash_looping_units() {
        let unit = |state: &str, restarts| UnitFact {
            active: state == "active",
            state: state.into(),
            restarts,
            uptime_s: Some(5),
            ..UnitFact::default()
        };
        let (runs, crash_looping) = (unit("active", 0), unit("active", 3));
        let least = |units: &[&UnitFact]| min_free_mb(units.iter().copied());
        assert_eq!(least(&[]), MIN_FREE_MB);
        assert_eq!(least(&[&unit("inactive", 0)]), MIN_FREE_MB);
        assert_eq!(least(&[&runs, &unit("inactive", 0)]), 0);
        assert_eq!(least(&[&runs, &crash_looping]), FULL_DISK_MB);
        assert_eq!(least(&[&unit("activating", 1)]), FULL_DISK_MB);
    }
}
