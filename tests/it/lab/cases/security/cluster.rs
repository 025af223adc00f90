//! A cluster of the security cases, with the commands that they run on it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use sdtd_model::security::{CertificateSpec, DAY};
use sdtd_model::unix_time_seconds;
use sdtd_security::ClusterSecrets;

use crate::lab::chance::Chance;
use crate::lab::hosts::{HOSTS, Lab, address};
use crate::lab::inventory::Inventory;
use crate::lab::laptop::{Laptop, Ran, Running, run_for};
use crate::lab::say;

/// The topic of the user `shop`, and one that it may not use.
const TOPICS: &str = "topics:\n  shop-orders: { partitions: 3 }\n  salaries: { partitions: 1 }\n";
/// Without Java's second compiler, the many restarts need a third less CPU time.
const QUICK_BROKERS: &str = "kafka: { jvm: [-XX:TieredStopAtLevel=1], heap: 256M,";
/// A user whose programs write and read, and one that may only read.
pub const USERS: &str = "users:\n  shop: { read: [shop-*], write: [shop-*], groups: [shop-*] }\n  reports: { read: [shop-notes] }\n";
/// The secrets file in the laptop's home.
pub const SECRETS: &str = "lab.secrets.yaml";

/// A deployed cluster, and all that sdtd has printed about it.
pub struct SecuredCluster {
    pub laptop: Laptop,
    pub printed: RefCell<String>,
}

impl SecuredCluster {
    /// Writes an inventory with these top-level keys for empty hosts.
    pub fn new(lab: &mut Lab, keys: &str) -> Self {
        lab.bare();
        lab.spoiled();
        let laptop = Laptop::new();
        let inventory = Inventory::new().with_services(&format!("{keys}{TOPICS}"));
        let inventory = inventory.replace("memory: 1G", "memory: 3G");
        laptop.inventory(&inventory.replace("kafka: {", QUICK_BROKERS));
        Self {
            laptop,
            printed: RefCell::default(),
        }
    }

    /// Runs sdtd with these arguments, separated by blanks, and `--yes`.
    pub fn try_run(&self, arguments: &str) -> Ran {
        let arguments: Vec<&str> = arguments.split(' ').chain(["--yes"]).collect();
        let ran = self.laptop.run(&arguments);
        self.printed.borrow_mut().push_str(&ran.all());
        ran
    }

    /// Runs a command that must succeed.
    pub fn run(&self, arguments: &str) -> Ran {
        let ran = self.try_run(arguments).expect(0);
        if ran.took.as_secs() >= 10 {
            say(&format!("security: {arguments}: {} s", ran.took.as_secs()));
        }
        ran
    }

    /// Runs a command that changes the cluster, after which a deploy must have nothing to do.
    pub fn change(&self, arguments: &str) -> Ran {
        let ran = self.run(arguments);
        self.run("plan --check");
        ran
    }

    /// Kills a command at a random moment of each of these phases, and then lets it finish.
    pub fn change_with_kills(&self, lab: &Lab, arguments: &str, phases: &[&str]) {
        let mut chance = Chance::new(arguments);
        let words: Vec<&str> = arguments.split(' ').chain(["--yes"]).collect();
        for phase in phases {
            let mut running = Running::start(&mut self.laptop.sdtd(&words));
            running.until(phase, || {
                std::thread::sleep(Duration::from_millis(300));
                recorded_phase(lab) == *phase
            });
            let delay = chance.between(0, 30_000);
            let end = running.age() + Duration::from_millis(delay);
            while running.age() < end && !running.is_over() && recorded_phase(lab) == *phase {
                std::thread::sleep(Duration::from_millis(500));
            }
            running.kill();
            say(&format!("security: killed {delay} ms into `{phase}`"));
        }
        self.change(arguments);
    }

    /// Replaces a text in a file of the laptop.
    pub fn edit(&self, file: &str, old: &str, new: &str) {
        let text = self.read(file);
        assert!(text.contains(old), "{file} has no `{old}`");
        self.laptop.write(file, &text.replacen(old, new, 1));
    }

    /// Returns the text of a file of the laptop.
    pub fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.laptop.path(file)).expect(file)
    }

    /// Returns the operator's secrets.
    pub fn secrets(&self) -> ClusterSecrets {
        serde_yaml::from_str(&self.read(SECRETS)).expect("valid secrets")
    }

    /// Returns what `sdtd users show` prints for a login and a kind of client.
    pub fn client_settings(&self, login: &str, client: &str) -> String {
        let arguments = ["users", "show", login, "--client", client];
        self.laptop.run(&arguments).expect(0).stdout
    }

    /// Returns the codes of the notes on security that `sdtd status` shows.
    pub fn status_codes(&self) -> Vec<String> {
        let status = self.try_run("status --json").stdout;
        let status: Value = serde_json::from_str(&status).expect("a document");
        let notes = status["security"].as_array().into_iter().flatten();
        notes
            .map(|note| note["code"].as_str().expect("a code").to_owned())
            .collect()
    }

    /// Returns all ports that listen on the hosts' addresses, except SSH, each with what a stranger can do there.
    pub fn try_all_ports(&self, lab: &Lab) -> BTreeMap<String, Option<String>> {
        let mut stranger = Command::new("python3");
        stranger.args(["-c", include_str!("stranger.py")]);
        stranger.arg(self.laptop.write("forged.pem", &forge_certificate()));
        for host in HOSTS {
            let sockets = lab.on(host, "ss -Hltn | awk '{ print $4 }'");
            for (bound, port) in sockets.lines().filter_map(|line| line.rsplit_once(':')) {
                if !bound.contains("127.0.0.") && bound != "[::1]" && port != "22" {
                    stranger.arg(format!("{}:{port}", address(host)));
                }
            }
        }
        serde_json::from_str(&run_for(&mut stranger, 300).expect(0).stdout).expect("a document")
    }

    /// Checks that sdtd names every port that listens, and that a stranger gets nothing from those that it calls closed.
    pub fn expect_ports_as_promised(&self, lab: &Lab) {
        let status = self.run("security status --json").stdout;
        let status: Value = serde_json::from_str(&status).expect("a document");
        let mut promised = BTreeMap::new();
        for port in status["ports_when_closed"].as_array().expect("ports") {
            let instance = port["instance"].as_str().expect("an instance");
            let (_, host) = instance.split_once('@').expect("a host");
            promised.insert(format!("{}:{}", address(host), port["port"]), port);
        }
        let tried = self.try_all_ports(lab);
        for (endpoint, answered) in &tried {
            let Some(port) = promised.get(endpoint) else {
                // Java's management agent opens a random port, on which it refuses other hosts.
                let (_, number) = endpoint.split_once(':').expect("a port");
                let is_random = number.parse::<u16>().expect("a port") >= 32768;
                assert!(
                    is_random && answered.is_none(),
                    "sdtd does not name {endpoint}"
                );
                continue;
            };
            // ZooKeeper's port is only open for its counters, unless other services need it.
            let is_open = port["stays_open"]
                .as_str()
                .is_some_and(|text| !text.contains("mntr"));
            assert!(is_open || answered.is_none(), "{port}: {answered:?}");
        }
        let open = tried.values().flatten();
        say(&format!(
            "security: {} ports tried, {} answer",
            tried.len(),
            open.count()
        ));
    }
}

/// Returns the phase that the first host has or is getting.
fn recorded_phase(lab: &Lab) -> String {
    let record = lab.on("pi1", "cat /var/lib/sdtd/lab/record.json");
    let record: Value = serde_json::from_str(&record).expect("a record");
    let phase = record["security"]["state"]["phase"].as_str();
    phase.unwrap_or("plain").to_owned()
}

/// Returns a key with a certificate for `CN=sdtd` from another authority, as PEM.
pub fn forge_certificate() -> String {
    let mut secrets = ClusterSecrets::default();
    let spec = CertificateSpec {
        subject: "sdtd".to_owned(),
        names: ["localhost".to_owned()].into(),
        issuer: secrets.add_authority().expect("an authority").id,
        issued_at: unix_time_seconds(),
        life: DAY,
    };
    let issued = secrets.issue_certificate(&spec).expect("a certificate");
    issued.key + &issued.certificate
}
