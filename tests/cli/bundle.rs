//! `sdtd bundle`: packages are collected on one machine, and deployed from an offline one.

use std::path::PathBuf;
use std::process::Command;

use crate::support::cli::{CommandOutput, path_without_build_tools, run_with_timeout, sdtd_in};
use crate::support::simulator::packages::tar;

/// A service whose only source is unreachable, so its package has to be supplied as a file.
pub const CANDLE_DESCRIPTOR: &str = r#"title: Burns
user: root
versions: { "1": {} }
package:
  link: /opt/candle
  links: { config/server.properties: "{{ paths.config }}/server.properties" }
  file_names: ["candle_2.1?-{{ version }}.t*"]
  sources: [{ archive: { url: "http://127.0.0.1:1/candle-{{ version }}.tar" } }]
tools: [{ name: candle, command: echo made here }]
roles:
  flame:
    count: everywhere
    memory: { overhead: 1 }
    run: { command: [/bin/sh, "{{ paths.home }}/flame.sh"] }
"#;

pub const INVENTORY: &str = "cluster: lit\nhosts: { n1: { connection: local, memory: 1G } }\n\
                         services: { candle: { on: [n1] } }\n";

/// An operator's machine with the inventory and the service, but no package cache, Maven, Go or
/// pip.
pub struct Machine(tempfile::TempDir);

impl Machine {
    pub fn new() -> Self {
        let machine = Self(tempfile::tempdir().unwrap());
        machine.write("inventory.yaml", INVENTORY.as_bytes());
        machine.write("odd/candle/service.yaml", CANDLE_DESCRIPTOR.as_bytes());
        machine
    }

    /// Creates a machine that has the package in the folder `own`.
    fn with_package() -> Self {
        let machine = Self::new();
        machine.write(
            "own/candle-1.tar",
            &tar("candle-1/flame.sh", "exec sleep 900\n"),
        );
        machine
    }

    pub fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }

    pub fn write(&self, name: &str, bytes: &[u8]) {
        let path = self.path(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, bytes).unwrap();
    }

    pub fn sdtd(&self, arguments: &[&str]) -> CommandOutput {
        let mut command = sdtd_in(self.0.path(), &self.path("home"), arguments);
        command
            .args(["--templates", "odd"])
            .env("PATH", path_without_build_tools(&self.path("bin")))
            .env_remove("JAVA_HOME")
            // A bare Debian has no certificate authorities either.
            .env("SSL_CERT_FILE", "/dev/null")
            .env("SSL_CERT_DIR", "/nonexistent");
        run_with_timeout(&mut command, 60)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        if self.path("home/local").exists() {
            let _ = self.sdtd(&["destroy", "--yes", "--quiet"]);
        }
    }
}

/// Creates a bundle, and copies it to a second machine. Returns that machine and the bundle.
fn copy_bundle_to_offline_machine() -> (Machine, Vec<u8>) {
    let online = Machine::with_package();
    online
        .sdtd(&["bundle", "--packages", "own"])
        .assert_success()
        .assert_contains(&["candle 1 for ", "sdtd-packages-lit.tar: 1 package for "]);
    let bytes = std::fs::read(online.path("sdtd-packages-lit.tar")).unwrap();

    let offline = Machine::new();
    offline.write("b.tar", &bytes);
    (offline, bytes)
}

#[test]
fn a_cluster_is_deployed_from_a_bundle_alone() {
    let (offline, _) = copy_bundle_to_offline_machine();
    offline
        .sdtd(&["deploy", "--yes"])
        .assert_code(1)
        .assert_contains(&["no package of candle 1 for ", "is unreachable"]);
    offline
        .sdtd(&["plan", "--packages", "b.tar", "-v"])
        .assert_success()
        .assert_contains(&["start candle-flame"]);
    offline
        .sdtd(&["deploy", "--yes", "--packages", "b.tar"])
        .assert_success()
        .assert_contains(&["bundle (file ", "deployed and verified"]);
    offline
        .sdtd(&["plan", "--check", "--packages", "b.tar"])
        .assert_success();
}

#[test]
fn an_unpacked_bundle_is_accepted() {
    let (offline, _) = copy_bundle_to_offline_machine();
    let mut unpack = Command::new("tar");
    unpack.args(["-xf", "b.tar"]).current_dir(offline.0.path());
    run_with_timeout(&mut unpack, 120).assert_success();

    let folder = "sdtd-packages-lit";
    offline
        .sdtd(&["deploy", "--yes", "--packages", folder])
        .assert_success()
        .assert_contains(&["bundle (file ", "deployed and verified"]);
}

#[test]
fn a_damaged_bundle_is_refused() {
    let (offline, bytes) = copy_bundle_to_offline_machine();
    let assert_refused = |bytes: &[u8], reason: &str| {
        offline.write("b.tar", bytes);
        offline
            .sdtd(&["deploy", "--yes", "--packages", "b.tar"])
            .assert_code(1)
            .assert_contains(&["b.tar is ", reason, "make a new one with `sdtd bundle`"]);
    };

    let mut damaged = bytes.clone();
    let at = find_offset(&bytes, b"exec sleep");
    damaged[at] ^= 1;
    assert_refused(&damaged, "is damaged: the SHA-256 of");

    let mut damaged = bytes.clone();
    let at = find_offset(&bytes, b"\"strip\": 1");
    damaged[at + 9] = b'3';
    assert_refused(&damaged, "sdtd-packages.json was changed");

    assert_refused(&bytes[..700], "not a bundle of packages, or incomplete");
    assert_refused(b"PK\x03\x04", "not a bundle of packages, or incomplete");
    assert!(!offline.path("home/local/lit/n1/opt").exists());
}

fn find_offset(bytes: &[u8], needle: &[u8]) -> usize {
    let mut windows = bytes.windows(needle.len());
    windows.position(|window| window == needle).unwrap()
}

#[test]
fn a_version_missing_from_the_bundle_is_reported() {
    let (offline, _) = copy_bundle_to_offline_machine();
    offline.write(
        "odd/candle/service.yaml",
        CANDLE_DESCRIPTOR.replace("\"1\":", "\"2\":").as_bytes(),
    );
    offline
        .sdtd(&["deploy", "--yes", "--packages", "b.tar"])
        .assert_code(1)
        .assert_contains(&[
            "no package of candle 2 for ",
            "bundle b.tar: has only 1 for ",
        ]);
}

#[test]
fn packages_that_cannot_be_bundled_are_reported_for_each_architecture() {
    let offline = Machine::new();
    offline
        .sdtd(&["bundle", "--arch", "aarch64,armhf", "--out", "x.tar"])
        .assert_code(1)
        .assert_contains(&[
            "no package of candle 1 for aarch64",
            "no package of candle 1 for armhf",
            "127.0.0.1:1 is unreachable",
            "no bundle was written",
        ]);
    assert!(!offline.path("x.tar").exists() && !offline.path("x.tar.part").exists());

    offline
        .sdtd(&["bundle", "--out", "no/x.tar"])
        .assert_code(2)
        .assert_contains(&["the folder no does not exist"]);
    offline
        .sdtd(&["bundle", "--arch", "vax"])
        .assert_code(2)
        .assert_contains(&["not one of x86_64"]);

    let remote_inventory = INVENTORY.replace("connection: local", "address: 10.0.0.1");
    let remote_inventory = remote_inventory.replace(
        "candle: { on: [n1] }",
        "zookeeper: { servers: 1 }, java: { source: distribution }",
    );
    offline.write("inventory.yaml", remote_inventory.as_bytes());
    offline
        .sdtd(&["bundle"])
        .assert_code(2)
        .assert_contains(&["java 21 for ", "it comes from the hosts' distribution"]);
}
