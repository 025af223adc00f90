//! Warns of settings of a host's system that harm a cluster: Wi-Fi power saving, and a journal in
//! memory.
//!
//! Reading them starts several programs, so they are no facts, and only `sdtd check` asks for them.

use std::time::Duration;

use tokio::task::JoinSet;
use tracing::debug;

use sdtd_host::RemoteHost;
use sdtd_inventory::HostConnection;
use sdtd_model::error_code::ErrorCode;
use sdtd_model::id::HostName;
use sdtd_plan::{CheckKind, HostCheck, PlanInput};

use crate::session::Session;

const SCRIPT: &str = include_str!("system_settings.sh");
const SCRIPT_TIMEOUT: Duration = Duration::from_secs(15);

// The last drop-in by name wins. Ubuntu has `default-wifi-powersave-on.conf`, and Raspberry Pi OS
// has `40-rpi-volatile-storage.conf`.
const NETWORK_MANAGER_REMEDY: &str = "/etc/NetworkManager/conf.d/zz-powersave-off.conf with the two \
    lines `[connection]` and `wifi.powersave=2`";
const UDEV_REMEDY: &str = "/etc/udev/rules.d/99-powersave-off.rules with this as one line: \
    `ACTION==\"add\", ENV{DEVTYPE}==\"wlan\", RUN+=\"/usr/sbin/iw dev $name set power_save off\"`, \
    install the package `iw`";
const JOURNAL_REMEDY: &str = "the folder /etc/systemd/journald.conf.d, and in it zz-persistent.conf \
    with the three lines `[Journal]`, `Storage=persistent` and `SystemMaxUse=200M`";

/// Returns a warning for each harmful setting of the reachable SSH hosts.
pub async fn check_system_settings(session: &Session, input: PlanInput<'_>) -> Vec<HostCheck> {
    let mut asking = JoinSet::new();
    for (name, host) in input.cluster.listed_hosts() {
        if matches!(host.connection, HostConnection::Ssh { .. }) {
            let (name, remotes) = (name.clone(), session.fleet.hosts());
            asking.spawn(async move { Some(check_host(&name, remotes.get(&name)?).await) });
        }
    }

    let by_host = asking.join_all().await.into_iter().flatten();
    let mut checks: Vec<HostCheck> = by_host.flatten().collect();
    checks.sort_by_key(|check| input.cluster.hosts.get_index_of(&check.host));
    checks
}

async fn check_host(host: &HostName, remote: &RemoteHost) -> Vec<HostCheck> {
    let script = format!("root=''\n{SCRIPT}");
    let mut checks = Vec::new();
    let mut add_line = |line: &str| checks.extend(parse_warning(host, line));
    if let Err(error) = remote
        .run_script(&script, SCRIPT_TIMEOUT, &mut add_line)
        .await
    {
        debug!(%host, %error, "could not read the system's settings");
    }
    checks
}

/// Converts a line of the script into a warning; `None` for any other line.
fn parse_warning(host: &HostName, line: &str) -> Option<HostCheck> {
    match line.split(' ').collect::<Vec<_>>()[..] {
        ["wifi", "network-manager", interface] => {
            Some(wifi_warning(host, interface, NETWORK_MANAGER_REMEDY))
        }
        ["wifi", "udev", interface] => Some(wifi_warning(host, interface, UDEV_REMEDY)),
        ["journal", "volatile"] => {
            let found = "the system's log (journal) is only in memory, so each reboot loses the \
                         logs of apps and of the kernel";
            let help = format!("as root on the host, create {JOURNAL_REMEDY}, and reboot");
            let check = HostCheck::pass(CheckKind::Journal, host, found);
            Some(check.warn(ErrorCode::JournalInMemory, help))
        }
        _ => None,
    }
}

fn wifi_warning(host: &HostName, interface: &str, remedy: &str) -> HostCheck {
    let found = format!(
        "Wi-Fi power saving is on for {interface}, so the host responds late and misses requests for its name"
    );
    let help = format!("as root on the host, create {remedy}, and reboot");
    HostCheck::pass(CheckKind::Wifi, host, found).warn(ErrorCode::WifiPowerSaving, help)
}

#[cfg(test)]
mod tests {
    use sdtd_testkit::ShellTest;

    use super::*;

    /// Runs the script with stubs that print these texts, and returns each warning's help.
    fn remedies(test: &ShellTest, [iw, nmcli, journald]: [&str; 3]) -> Vec<String> {
        for (name, text) in [("iw", iw), ("nmcli", nmcli), ("systemd-analyze", journald)] {
            test.write_program(name, &format!("echo '{text}'"));
        }
        let output = test.run(&format!("root=$PWD\n{SCRIPT}"));
        let host = "pi1".parse().unwrap();
        let lines = output.stdout.lines();
        lines
            .map(|line| parse_warning(&host, line).unwrap().help.unwrap())
            .collect()
    }

    #[test]
    fn power_saving_is_named_for_an_interface_in_use() {
        for test in ShellTest::in_each_shell() {
            let ask = |iw, nmcli| remedies(&test, [iw, nmcli, "Storage=persistent"]).concat();
            test.write("sys/class/net/eth0/operstate", "up\n");
            test.write("sys/class/net/wlan0/phy80211", "");
            test.write("sys/class/net/wlan0/operstate", "down\n");
            assert_eq!(ask("Power save: on", ""), "");

            test.write("sys/class/net/wlan0/operstate", "up\n");
            assert_eq!(ask("Power save: off", ""), "");
            assert!(ask("Power save: on", "100 (connected)").contains(NETWORK_MANAGER_REMEDY));
            assert!(ask("Power save: on", "10 (unmanaged)").contains(UDEV_REMEDY));
        }
    }

    #[test]
    fn the_last_storage_setting_decides_whether_the_journal_is_in_memory() {
        for test in ShellTest::in_each_shell() {
            let warns = |settings| !remedies(&test, ["", "", settings]).is_empty();
            assert!(warns("#Storage=auto"));

            test.write("var/log/journal/system.journal", "");
            assert!(!warns("#Storage=volatile"));
            assert!(warns("#Storage=auto\nStorage=volatile"));
            assert!(!warns("Storage=volatile\nStorage=persistent"));
        }
    }
}
