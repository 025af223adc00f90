//! The lab: five real hosts with systemd and sshd, which tests deploy to, inspect and break.
//!
//! A machine has one lab, so its tests run one after another. A test may leave its cluster for the
//! next one, which saves a deploy; each test also works alone.
//!
//! `SDTD_LAB_KEEP=1` leaves the hosts of the first failed test as they are, for inspection.

pub mod cql;
pub mod grafana;
pub mod inventory;
pub mod observer;
pub mod quorum;

use std::collections::BTreeMap;
use std::fs::File;
use std::path::PathBuf;
use std::process::{Command, Stdio};
use std::sync::{Mutex, PoisonError};

use libtest_mimic::{Completion, Failed};

use inventory::Inventory;

use super::cli::{Cli, CommandOutput, path_str, run_with_timeout};
use super::golden::project_path;
use super::harness::{host_logs_folder, is_switched_on, report_progress, run_cluster_test, skip};

pub const HOSTS: [&str; 5] = ["pi1", "pi2", "pi3", "pi4", "pi5"];
/// The address of this machine in the lab's network.
pub const OPERATOR_ADDRESS: &str = "10.77.0.254";
/// The hosts on which the default cluster has a ZooKeeper server.
pub const ZOOKEEPER_HOSTS: [&str; 3] = ["pi1", "pi2", "pi3"];
/// The name of the cluster of [`Inventory::new`], for [`Lab::mark_intact`].
pub const DEFAULT_CLUSTER: &str = "default";

/// The exit code of `lab/lab` on a machine that can't run it.
const EXIT_CANNOT_RUN: i32 = 77;

/// The lab of this process, once a test has needed it.
static LAB: Mutex<Option<Lab>> = Mutex::new(None);

/// The address of a host.
pub fn address(host: &str) -> String {
    format!("10.77.0.{}", host.trim_start_matches("pi"))
}

fn directory() -> PathBuf {
    let configured = std::env::var_os("SDTD_LAB").map(PathBuf::from);
    configured.unwrap_or_else(|| "/var/tmp/sdtd-lab".into())
}

/// The ssh configuration that reaches the hosts.
pub fn ssh_config() -> PathBuf {
    directory().join("ssh_config")
}

/// The `known_hosts` file with the lab's host keys.
pub fn known_hosts() -> PathBuf {
    directory().join("known_hosts")
}

/// Runs a test in the lab. The first test starts the lab.
pub fn run_lab_test(name: &str, test: impl FnOnce(&mut Lab)) -> Result<Completion, Failed> {
    // A failed test poisons the mutex, and the next one resets the hosts.
    let lock_lab = || LAB.lock().unwrap_or_else(PoisonError::into_inner);
    run_cluster_test(
        name,
        || {
            let mut lab = lock_lab();
            let lab = lab.get_or_insert_with(Lab::start);
            if lab.state == HostsState::Kept {
                skip("the hosts of an earlier failure are kept");
            }
            test(lab);
        },
        || {
            if let Some(lab) = lock_lab().as_mut() {
                lab.save_logs_after_failure();
            }
        },
    )
}

/// Takes the lab down, if a test has started it.
pub fn take_down() {
    let Some(lab) = LAB.lock().unwrap_or_else(PoisonError::into_inner).take() else {
        return;
    };
    if lab.state == HostsState::Kept {
        report_progress("the hosts are left as they are; `lab/lab down` removes them");
    } else {
        // No test is running any more, so there is no transcript for this command.
        let down = Command::new(project_path("lab/lab")).arg("down").output();
        assert!(down.as_ref().unwrap().status.success(), "{down:?}");
    }
}

/// The state in which the previous test has left the hosts.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum HostsState {
    /// The hosts are untouched.
    Fresh,
    /// A test has left the cluster with this name, and it is healthy.
    Cluster(&'static str),
    Unknown,
    /// A test has failed, and the hosts are kept unchanged for inspection.
    Kept,
}

/// The five hosts.
pub struct Lab {
    state: HostsState,
    sockets: tempfile::TempDir,
    _user_lock: File,
}

fn run_lab_script(arguments: &[&str]) -> CommandOutput {
    let mut command = Command::new(project_path("lab/lab"));
    command.args(arguments).stdin(Stdio::null());
    // The first `up` builds a root file system for each architecture, emulated ones slowly.
    run_with_timeout(&mut command, 3600)
}

/// Waits until no other test run or benchmark uses the lab.
fn lock_lab_for_this_run() -> File {
    // Not in TMPDIR, which each run has for itself. `bench/run` takes the same lock.
    let file = File::create("/tmp/sdtd-lab-user.lock").unwrap();
    if file.try_lock().is_err() {
        report_progress("waiting for another run that uses the lab");
        file.lock().unwrap();
    }
    file
}

/// Returns the marker file that distinguishes a lab started by tests from one started by hand.
/// `lab/lab down` removes it with the hosts.
fn tests_marker() -> PathBuf {
    directory().join("hosts/.started-by-tests")
}

impl Lab {
    fn start() -> Self {
        let base = run_lab_script(&["base"]);
        if base.code == Some(EXIT_CANNOT_RUN) {
            skip(base.combined().trim_start_matches("lab: skipped: "));
        }
        base.assert_success();

        let user_lock = lock_lab_for_this_run();
        assert!(
            !directory().join("nodes").exists() || tests_marker().exists(),
            "a lab is up that the tests did not start. They need it empty: \
             run `lab/lab down` when you are done with it, and then the tests again"
        );
        let mut lab = Self {
            state: HostsState::Unknown,
            sockets: tempfile::tempdir().unwrap(),
            _user_lock: user_lock,
        };
        lab.recreate_hosts(&[]);
        lab.state = HostsState::Fresh;
        lab
    }

    /// Replaces the hosts by new ones, with these options of `lab/lab up`.
    /// Skips the test if this machine can't provide them.
    pub fn recreate_hosts(&mut self, options: &[&str]) {
        self.run(&["down"]);
        std::fs::create_dir_all(directory().join("hosts")).unwrap();
        File::create(tests_marker()).unwrap();

        let up = run_lab_script(&[&["up"], options].concat());
        if up.code == Some(EXIT_CANNOT_RUN) {
            skip(&up.combined());
        }
        up.assert_success();
    }

    /// Replaces the hosts by new ones that also have these packages, separated by commas.
    pub fn recreate_hosts_with_packages(&mut self, packages: &str) {
        self.run(&["down"]);
        std::fs::create_dir_all(directory().join("hosts")).unwrap();
        File::create(tests_marker()).unwrap();

        let mut up = Command::new(project_path("lab/lab"));
        up.arg("up").env("SDTD_LAB_WITH", packages);
        run_with_timeout(up.stdin(Stdio::null()), 3600).assert_success();
        self.mark_changed();
    }

    /// Runs a command of `lab/lab`, which must succeed.
    #[track_caller]
    pub fn run(&mut self, arguments: &[&str]) {
        self.mark_changed();
        run_lab_script(arguments).assert_success();
    }

    /// Provides hosts on which nothing has been done.
    pub fn reset_hosts(&mut self) {
        if self.state != HostsState::Fresh {
            self.recreate_hosts(&[]);
        }
        self.mark_changed();
    }

    /// Writes the default inventory, and deploys it unless an earlier test has left that cluster.
    /// A test that changes the cluster calls [`Self::mark_changed`] next.
    #[track_caller]
    pub fn use_default_cluster(&mut self, cli: &Cli) {
        let inventory = cli.write_inventory(&Inventory::new().text());
        if !self.has_cluster(DEFAULT_CLUSTER) {
            self.reset_hosts();
            cli.deploy(&inventory).assert_success();
            self.mark_intact(DEFAULT_CLUSTER);
        }
    }

    /// Records that the next test can't rely on the hosts' state.
    pub fn mark_changed(&mut self) {
        self.state = HostsState::Unknown;
    }

    /// Records that the hosts have the healthy cluster with this name, for the next test to use.
    pub fn mark_intact(&mut self, cluster: &'static str) {
        self.state = HostsState::Cluster(cluster);
    }

    /// Whether an earlier test has left the cluster with this name.
    pub fn has_cluster(&self, cluster: &'static str) -> bool {
        self.state == HostsState::Cluster(cluster)
    }

    fn save_logs_after_failure(&mut self) {
        self.state = if is_switched_on("SDTD_LAB_KEEP") {
            HostsState::Kept
        } else {
            HostsState::Unknown
        };
        let saved = run_lab_script(&["logs", path_str(&host_logs_folder())]);
        if saved.code != Some(0) {
            report_progress(&format!("the hosts' logs could not be saved:\n{saved}"));
        }
    }

    /// Runs a script as root on a host, and returns its standard output. It must succeed.
    #[track_caller]
    pub fn on(&self, host: &str, script: &str) -> String {
        self.try_on(host, script).assert_success().stdout
    }

    /// Runs a script as root on a host.
    pub fn try_on(&self, host: &str, script: &str) -> CommandOutput {
        let mut command = Command::new("ssh");
        command.arg("-F").arg(ssh_config());
        let path = format!("ControlPath={}/%h", self.sockets.path().display());
        command.args(["-o", "ControlMaster=auto", "-o", "ControlPersist=20", "-o"]);
        command.args([&path, host, "sudo", "-n", "sh", "-c"]);
        command.arg(format!("'{}'", script.replace('\'', r"'\''")));
        command.stdin(Stdio::null());
        run_with_timeout(&mut command, 180)
    }

    /// Returns how many bytes a host has received over its link.
    pub fn bytes_received(&self, host: &str) -> u64 {
        let path = format!("/sys/class/net/vb-{host}/statistics/tx_bytes");
        let count = std::fs::read_to_string(path).unwrap();
        count.trim().parse().unwrap()
    }

    /// Returns how many bytes of the current package upload have arrived on a host.
    pub fn bytes_uploaded(&self, host: &str) -> u64 {
        let script = "cat /opt/sdtd/incoming/*.part 2>/dev/null | wc -c";
        self.on(host, script).trim().parse().unwrap()
    }

    /// When each unit of each host was last started, in microseconds since boot.
    pub fn unit_start_times(&self) -> BTreeMap<String, u64> {
        let mut starts = BTreeMap::new();
        for host in HOSTS {
            let script = "for u in zookeeper-server kafka-broker; do \
                echo $u $(systemctl show --value -p ExecMainStartTimestampMonotonic $u); done";
            for line in self.on(host, script).lines() {
                let (unit, at) = line.split_once(' ').unwrap_or((line, "0"));
                let at = at.parse().unwrap_or(0);
                starts.insert(format!("{unit}@{host}"), at);
            }
        }
        starts
    }

    /// Lists the files, links and folders that sdtd may manage on a host, with their type, mode,
    /// owner, times, inode and size.
    pub fn list_managed_files(&self, host: &str) -> String {
        self.on(
            host,
            "find /opt /etc /var/lib/sdtd -xdev -printf '%p %y %m %u %T@ %C@ %i %s %l\\n' | sort",
        )
    }

    /// Lists all paths on a host, except those that the operating system changes by itself.
    pub fn list_all_paths(&self, host: &str) -> Vec<String> {
        let script = "find / -xdev \\( -path /proc -o -path /sys -o -path /run -o -path /dev -o -path /tmp \
            -o -path /var/tmp -o -path /var/log/journal -o -path /var/lib/systemd -o -path /var/cache \
            -o -path /home \\) -prune -o -printf '%p\\n' | sort";
        self.on(host, script).lines().map(str::to_owned).collect()
    }
}
