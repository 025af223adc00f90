//! `sdtd support`: the bundle has all the diagnostics, and none of the planted secrets.

use std::collections::BTreeMap;
use std::io::Read as _;
use std::os::unix::fs::PermissionsExt as _;
use std::path::{Path, PathBuf};

use sdtd::support::{SupportInput, gather_bundle};
use sdtd_facts::FileFact;
use sdtd_inventory::InventoryVariables;

use crate::support::cli::{CommandOutput, run_with_timeout, sdtd_in};
use crate::support::simulator::Simulator;
use crate::support::simulator::with_paused_time;

/// The prefix of every planted secret.
const SECRET_PREFIX: &str = "hunter-";

const INVENTORY: &str = r#"cluster: c   # the password=hunter-0
hosts:
  n1: { connection: local, memory: 1G }
  n2: { connection: local, memory: 1G }
  n3: { connection: local, memory: 1G }
services:
  zookeeper: { servers: 3 }
  kafka:
    brokers: 3
    config:
      num.partitions: 7
      ssl.keystore.password: hunter-1
      sasl.jaas.config: 'x.Login required username="me" password="hunter-2";'
      ssl.cipher.suites: '${NO_TELLING_NAME},${UNSET:-hunter-4}'
x: { db-password: hunter-5, key: &k 'hunter-5' }
"#;

/// A service log with secrets that only their value or their context can identify.
const LOG_WITH_SECRETS: &str = "a good line
connected with hunter-1 as hunter-2 by hunter-3, hunter-4, hunter-6 and hunter-7
	ssl.key.password = hunter-8
see http://me:hunter-9@example.org/x
-----BEGIN RSA PRIVATE KEY-----
hunter-10
-----END RSA PRIVATE KEY-----
{\"token\":\"hunter-11\"}
java -Djavax.net.ssl.keyStorePassword=hunter-12 Main --password hunter-13
";

/// An operator's machine with secrets planted in every place that the bundle collects.
struct Machine(tempfile::TempDir);

impl Machine {
    fn new() -> Self {
        let machine = Self(tempfile::tempdir().unwrap());
        machine.write("inventory.yaml", INVENTORY);
        // An older password is still on the host.
        machine.write(
            "home/local/c/n1/etc/kafka/server.properties",
            "num.partitions=6\nssl.keystore.password=hunter-6\n",
        );
        machine.write(
            "home/local/c/n1/var/log/kafka/kafka-broker.log",
            LOG_WITH_SECRETS,
        );

        // The ledger marks these files as managed by the cluster.
        let host_path = |path: &str| {
            machine
                .0
                .path()
                .join("home/local/c/n1")
                .join(path)
                .display()
                .to_string()
        };
        let ledger = format!(
            "+ folder \"{}\"\n+ file \"{}\"\n+ tree \"{}\"\n",
            host_path("etc/kafka"),
            host_path("etc/kafka/server.properties"),
            host_path("var/log/kafka")
        );
        machine.write("home/local/c/n1/var/lib/sdtd/c/ledger", &ledger);

        let run = r#"{"v":1,"at_ms":1,"event":"note","text":"an old run said hunter-1\nmy.token: hunter-14"}"#;
        machine.write(
            "home/state/c/runs/1-1.jsonl",
            &format!("{run}\n{{\"v\":1,\"cut password=hunter-15"),
        );
        machine.write(
            "home/state/c/bench.jsonl",
            include_str!("../fixtures/report/bench.jsonl"),
        );
        machine
    }

    fn write(&self, name: &str, text: &str) {
        let path = self.0.path().join(name);
        std::fs::create_dir_all(path.parent().unwrap()).unwrap();
        std::fs::write(path, text).unwrap();
    }

    fn sdtd(&self, arguments: &[&str]) -> CommandOutput {
        let mut command = sdtd_in(self.0.path(), &self.0.path().join("home"), arguments);
        command
            .env("NO_TELLING_NAME", "hunter-3")
            .env("MY_API_TOKEN", "hunter-7");
        run_with_timeout(&mut command, 60)
    }

    /// Returns the path of the support bundle.
    fn bundle_path(&self) -> PathBuf {
        let entries = std::fs::read_dir(self.0.path()).unwrap();
        let mut entries = entries.map(|entry| entry.unwrap().path());
        let is_bundle = |path: &PathBuf| path.extension().is_some_and(|end| end == "gz");
        entries.find(is_bundle).unwrap()
    }
}

/// Returns the files of a bundle by path, without the top-level folder.
fn unpack_bundle(path: &Path) -> BTreeMap<String, String> {
    let file = std::fs::File::open(path).unwrap();
    let mut archive = tar::Archive::new(flate2::read::GzDecoder::new(file));
    let mut found = BTreeMap::new();
    for entry in archive.entries().unwrap() {
        let mut entry = entry.unwrap();
        let name = entry.path().unwrap().display().to_string();
        let (_, name) = name.split_once('/').unwrap_or(("", ""));
        let (name, mut text) = (name.to_owned(), String::new());
        entry.read_to_string(&mut text).unwrap();
        found.insert(name, text);
    }
    found
}

fn assert_no_secrets<K: AsRef<str>>(entries: impl Iterator<Item = (K, String)>) {
    for (name, text) in entries {
        let line = text.lines().find(|line| line.contains(SECRET_PREFIX));
        assert_eq!(line, None, "{}", name.as_ref());
    }
}

#[test]
fn the_bundle_has_all_diagnostics_and_no_secret() {
    let machine = Machine::new();
    machine
        .sdtd(&["support"])
        .assert_success()
        .assert_contains(&["sdtd-support-c-", ".tar.gz"]);
    let file = machine.bundle_path();
    let mode = std::fs::metadata(&file).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);

    let entries = unpack_bundle(&file);
    assert_no_secrets(entries.iter().map(|(name, text)| (name, text.clone())));

    let wanted = "instances/kafka.broker@n1/wanted/etc/kafka/server.properties";
    for (name, expected_texts) in [
        ("README.txt", vec!["Support information on the cluster `c`"]),
        (
            "sdtd.txt",
            vec![
                concat!("sdtd ", env!("CARGO_PKG_VERSION")),
                "system: Linux",
                "service kafka: ",
            ],
        ),
        (
            "inventory.yaml",
            vec!["num.partitions: 7", "ssl.keystore.password: ••••"],
        ),
        (
            "plan.txt",
            vec!["start kafka-broker", "sasl.jaas.config=••••"],
        ),
        ("plan.json", vec!["\"waves\""]),
        ("check.txt", vec!["memory"]),
        ("check.json", vec!["\"verdict\""]),
        ("bench.json", vec!["998627"]),
        ("status.json", vec!["kafka.broker@n3"]),
        ("hosts/n2/facts.json", vec!["\"memory_mb\""]),
        ("hosts/n2/system.txt", vec!["kernel: Linux"]),
        (
            "hosts/n1/files/etc/kafka/server.properties",
            vec!["num.partitions=6"],
        ),
        (
            wanted,
            vec!["num.partitions=7", "ssl.keystore.password=••••"],
        ),
        (
            "instances/kafka.broker@n1/log.txt",
            vec!["a good line", "connected with ••••"],
        ),
        ("runs/1-1.jsonl", vec!["an old run said ••••"]),
    ] {
        let text = entries
            .get(name)
            .unwrap_or_else(|| panic!("no {name} in {:?}", entries.keys()));
        for expected in expected_texts {
            assert!(
                text.contains(expected),
                "{name}: no `{expected}` in:\n{text}"
            );
        }
    }
}

#[test]
#[ignore = "slow"]
fn the_bundle_is_written_to_the_given_path() {
    let machine = Machine::new();
    let output = machine
        .sdtd(&["support", "--json", "--out", "for-them.tar.gz"])
        .assert_success();
    let document: serde_json::Value = serde_json::from_str(&output.stdout).unwrap();
    assert_eq!(document["file"], "for-them.tar.gz");
    assert_eq!(document["missed"], serde_json::json!([]));
    assert!(unpack_bundle(&machine.bundle_path()).contains_key("README.txt"));

    machine
        .sdtd(&["support", "--out", "no/such/folder.tar.gz"])
        .assert_code(1)
        .assert_contains(&["no/such/folder.tar.gz: "]);
}

const SMALL_INVENTORY: &str = "cluster: small
hosts: { h1: 10.0.0.1, h2: 10.0.0.2, h3: 10.0.0.3 }
services:
  zookeeper: { servers: 3 }
  kafka: { brokers: 3, config: { ssl.keystore.password: hunter-1 } }
";

#[test]
fn an_unreachable_host_is_reported_and_the_others_are_collected() {
    let state = tempfile::tempdir().unwrap();
    with_paused_time(async {
        let mut simulator = Simulator::new();
        SMALL_INVENTORY.clone_into(&mut simulator.inventory);
        assert!(
            simulator
                .deploy()
                .await
                .is_ok_and(|output| output.report.is_complete())
        );

        // The new password is not deployed yet: the hosts have the old one, and a service logs it.
        simulator.inventory = SMALL_INVENTORY.replace("hunter-1", "hunter-2");
        let log = FileFact {
            text: "no luck with hunter-1\n".to_owned(),
            mode: "0644".to_owned(),
            owner: "root".to_owned(),
        };
        let path = "/var/log/kafka/kafka-broker.log".to_owned();
        simulator.edit_host("h1", |host| _ = host.files.insert(path, log));
        simulator.edit_host("h3", |host| host.dead = true);

        let (session, _collected) = simulator.create_session();
        let input = SupportInput {
            inventory: &simulator.inventory,
            variables: &InventoryVariables::new(),
            state: state.path(),
            lines: 10,
            now: 0,
        };
        let gathered = gather_bundle(&session, input).await;

        assert_eq!(gathered.missed.len(), 1, "{:?}", gathered.missed);
        let entries = gathered.bundle.entries();
        let path_text = |name: &Path| name.display().to_string();
        assert_no_secrets(
            entries
                .iter()
                .map(|(name, text)| (path_text(name), text.clone())),
        );
        let text = |name: &str| entries[Path::new(name)].as_str();
        assert!(
            text("README.txt").contains("h3: "),
            "{}",
            text("README.txt")
        );
        assert!(
            text("plan.txt").contains("restart kafka-broker"),
            "{}",
            text("plan.txt")
        );
        assert_eq!(
            text("instances/kafka.broker@h1/log.txt"),
            "no luck with ••••\n"
        );
        assert!(!entries.contains_key(Path::new("hosts/h3/facts.json")));
        assert!(text("hosts/h2/files/var/lib/sdtd/small/record.json").contains("placement"));
    });
}
