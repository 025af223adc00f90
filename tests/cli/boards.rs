//! Hardware faults of a board, faked by sysfs and procfs files below the root of a local host.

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
        .assert_success()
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
fn this_machine_is_never_switched_off() {
    let cluster = Cluster::deploy();

    let refused = cluster.run(&["stop", "--poweroff"]).assert_code(2);

    refused.assert_contains(&["a is this machine"]);
    cluster.run(&["status"]).assert_success();
}
