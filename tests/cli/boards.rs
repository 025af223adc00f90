//! Hardware faults of a board, faked by sysfs and procfs files below the root of a local host.

use std::fs::Permissions;
use std::os::unix::fs::PermissionsExt as _;

use crate::support::cli::{Cli, CommandOutput};

const DESCRIPTOR: &str = r#"title: A service that sleeps
versions: { "1": {} }
roles:
  server:
    count: { key: { name: servers, default: 1 } }
    run: { command: [/bin/sleep, "600"], stop_within: 5 }
"#;

/// The kernel's files on a board with every fault.
const FAULTY_BOARD_FILES: [(&str, &str); 7] = [
    ("sys/class/hwmon/hwmon1/name", "rpi_volt\n"),
    ("sys/class/hwmon/hwmon1/in0_lcrit_alarm", "1\n"),
    ("sys/devices/platform/soc/soc:firmware/get_throttled", "4\n"),
    ("sys/class/thermal/thermal_zone0/temp", "83250\n"),
    ("sys/fs/ext4/mmcblk0p2/errors_count", "7\n"),
    (
        "proc/self/mountinfo",
        "24 1 179:2 / / ro,noatime shared:1 - ext4 /dev/root ro\n",
    ),
    ("run/systemd/timesync/clock", ""),
];

const FAULT_MESSAGES: [&str; 6] = [
    "The root file system of a is read-only",
    "The disk of a has errors: 7",
    "a has had too little power",
    "a is too hot: 83 °C",
    "The processor of a is throttled",
    "The clock of a is not synchronized",
];

/// A deployed cluster, which is destroyed when dropped.
struct Cluster(Cli);

impl Cluster {
    fn deploy() -> Self {
        let cli = Cli::new();
        cli.write("my/idler/service.yaml", DESCRIPTOR);
        let root = cli.path("board");
        cli.write_inventory(&format!(
            "cluster: c\nhosts:\n  a: {{ connection: local, address: 127.0.9.6, root: {} }}\n\
             services:\n  idler: {{}}\n",
            root.display()
        ));
        let cluster = Self(cli);
        cluster.run(&["deploy"]).assert_success();
        cluster
    }

    fn fake_program(&self, name: &str, script: &str) {
        let path = (self.0).write(
            &format!("board/usr/bin/{name}"),
            &format!("#!/bin/sh\n{script}\n"),
        );
        std::fs::set_permissions(path, Permissions::from_mode(0o755)).unwrap();
    }

    fn run(&self, arguments: &[&str]) -> CommandOutput {
        self.0
            .run(&[arguments, &["--templates", "my", "--yes"]].concat())
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.run(&["destroy"]);
    }
}

#[test]
fn check_status_and_watch_report_each_hardware_fault() {
    let cluster = Cluster::deploy();
    cluster
        .0
        .write("board/sys/class/thermal/thermal_zone0/temp", "48000\n");
    // A read-only mount of a writable file system, as seen under `ProtectSystem=`, is no fault.
    let protected = "24 1 179:2 / / ro,noatime shared:1 - ext4 /dev/root rw\n";
    cluster.0.write("board/proc/self/mountinfo", protected);
    let status = cluster.run(&["status"]).assert_success().stdout;
    assert!(
        status.starts_with("c: all is well, with 1 instance on 1 host."),
        "{status}"
    );

    for (path, text) in FAULTY_BOARD_FILES {
        cluster.0.write(&format!("board/{path}"), text);
    }

    cluster
        .run(&["status"])
        .assert_code(4)
        .assert_contains(&FAULT_MESSAGES);
    cluster
        .run(&["check"])
        .assert_success()
        .assert_contains(&FAULT_MESSAGES);

    // Clear heat and throttling: their alerts fire only after a minute, which `watch` would await.
    for (path, _) in &FAULTY_BOARD_FILES[2..4] {
        cluster.0.write(&format!("board/{path}"), "0\n");
    }
    let watched = cluster.run(&["watch", "--once"]).assert_code(4);
    watched.assert_contains(&FAULT_MESSAGES[..3]);
}

#[test]
fn an_earlier_under_voltage_is_found_in_the_kernels_log_or_by_the_firmwares_tool() {
    let cluster = Cluster::deploy();
    cluster
        .0
        .write("board/sys/class/hwmon/hwmon1/name", "rpi_volt\n");
    cluster
        .0
        .write("board/sys/class/hwmon/hwmon1/in0_lcrit_alarm", "0\n");

    for (program, output, is_found) in [
        ("dmesg", "[ 6.1] hwmon hwmon1: Undervoltage detected!", true),
        ("dmesg", "[ 6.1] Under-voltage detected! (0x00050005)", true),
        ("dmesg", "[ 6.1] hwmon hwmon1: Voltage normalised", false),
        ("vcgencmd", "throttled=0x0", false),
        ("vcgencmd", "throttled=0x50000", true),
    ] {
        cluster.fake_program(program, &format!("echo '{output}'"));
        let status = cluster.run(&["status"]).assert_success().stdout;
        assert_eq!(
            status.contains("a has had too little power"),
            is_found,
            "{output}"
        );
    }
}

#[test]
#[ignore = "slow"]
fn a_slow_board_is_awaited_with_patience_and_else_not_checked() {
    let cluster = Cluster::deploy();
    cluster
        .0
        .write("board/sys/class/thermal/thermal_zone0/temp", "83250\n");
    cluster.fake_program("dmesg", "sleep 17");

    std::thread::scope(|threads| {
        threads.spawn(|| {
            cluster
                .run(&["status", "--patience", "3"])
                .assert_contains(&["a is too hot"])
        });
        let status = cluster.run(&["status"]).assert_code(4);
        status.assert_contains(&["c: not checked: the power, disks and certificates of a."]);
    });
}

#[test]
fn a_card_that_was_written_a_lot_is_named() {
    let cluster = Cluster::deploy();
    let write_counter = |sectors: u64| {
        let counters = format!("1 0 8 1 9 0 {sectors} 5 0 6 6\n");
        cluster.0.write("board/sys/block/mmcblk0/stat", &counters);
        cluster.run(&["status"]).assert_success().stdout
    };

    assert!(
        write_counter(4_000_000).contains("all is well"),
        "2 GB, as of a deploy"
    );
    assert!(write_counter(1 << 40).contains("The card of a wears fast"));
}

#[test]
fn this_machine_is_never_switched_off() {
    let cluster = Cluster::deploy();

    let refused = cluster.run(&["stop", "--poweroff"]).assert_code(2);

    refused.assert_contains(&["a is this machine"]);
    cluster.run(&["status"]).assert_success();
}
