//! The cluster of the security tests, with the commands that they run on it.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use sdtd_model::security::CertificateSpec;
use sdtd_model::units::DAY;
use sdtd_model::unix_time_seconds;
use sdtd_security::ClusterSecrets;

use crate::support::cli::{Cli, CommandOutput, RunningCommand, run_with_timeout};
use crate::support::harness::report_progress;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{HOSTS, Lab, address};
use crate::support::random::seeded_rng;

/// The topic of the user `shop`, and one that it may not use.
const TOPICS: &str = "topics:\n  shop-orders: { partitions: 3 }\n  salaries: { partitions: 1 }\n";
/// Without the JVM's C2 compiler, the many restarts need a third less CPU time.
const QUICK_BROKERS: &str = "kafka: { jvm: [-XX:TieredStopAtLevel=1], heap: 256M,";
/// A user whose programs write and read, and one that may only read.
pub const USERS: &str = "users:\n  shop: { read: [shop-*], write: [shop-*], groups: [shop-*] }\n  reports: { read: [shop-notes] }\n";
/// The secrets file, in the home of the [`Cli`].
pub const SECRETS_FILE: &str = "lab.secrets.yaml";

/// A deployed cluster, and all that sdtd has printed about it.
pub struct SecuredCluster {
    pub cli: Cli,
    pub printed: RefCell<String>,
}

impl SecuredCluster {
    /// Writes an inventory with these top-level keys for empty hosts.
    pub fn new(lab: &mut Lab, keys: &str) -> Self {
        lab.reset_hosts();
        let cli = Cli::new();
        let inventory = Inventory::new().with_services(&format!("{keys}{TOPICS}"));
        let inventory = inventory.replace("memory: 1G", "memory: 3G");
        cli.write_inventory(&inventory.replace("kafka: {", QUICK_BROKERS));
        Self {
            cli,
            printed: RefCell::default(),
        }
    }

    /// Runs sdtd with these arguments, separated by spaces, and `--yes`.
    pub fn try_run(&self, arguments: &str) -> CommandOutput {
        let arguments: Vec<&str> = arguments.split(' ').chain(["--yes"]).collect();
        let output = self.cli.run(&arguments);
        self.printed.borrow_mut().push_str(&output.combined());
        output
    }

    /// Runs a command that must succeed.
    pub fn run(&self, arguments: &str) -> CommandOutput {
        let output = self.try_run(arguments).assert_success();
        if output.took.as_secs() >= 10 {
            report_progress(&format!(
                "security: {arguments}: {} s",
                output.took.as_secs()
            ));
        }
        output
    }

    /// Runs a command that changes the cluster, after which a deploy must have nothing to do.
    pub fn change(&self, arguments: &str) -> CommandOutput {
        let output = self.run(arguments);
        self.run("plan --check");
        output
    }

    /// Kills a command at a random moment of each of these phases, and then lets it finish.
    pub fn change_with_kills(&self, lab: &Lab, arguments: &str, phases: &[&str]) {
        let mut rng = seeded_rng();
        let args: Vec<&str> = arguments.split(' ').chain(["--yes"]).collect();
        for phase in phases {
            let mut running = RunningCommand::start(&mut self.cli.sdtd(&args));
            running.wait_until(phase, || {
                std::thread::sleep(Duration::from_millis(300));
                recorded_phase(lab) == *phase
            });

            let delay = rng.u64(0..30_000);
            let end = running.elapsed() + Duration::from_millis(delay);
            while running.elapsed() < end && !running.has_exited() && recorded_phase(lab) == *phase
            {
                std::thread::sleep(Duration::from_millis(500));
            }
            running.kill();
            report_progress(&format!("security: killed {delay} ms into `{phase}`"));
        }
        self.change(arguments);
    }

    /// Replaces a text in a file of the operator's home.
    pub fn edit(&self, file: &str, old: &str, new: &str) {
        let text = self.read(file);
        assert!(text.contains(old), "{file} has no `{old}`");
        self.cli.write(file, &text.replacen(old, new, 1));
    }

    /// Reads a file of the operator's home.
    pub fn read(&self, file: &str) -> String {
        std::fs::read_to_string(self.cli.path(file)).expect(file)
    }

    /// Returns the operator's secrets.
    pub fn secrets(&self) -> ClusterSecrets {
        serde_yaml::from_str(&self.read(SECRETS_FILE)).unwrap()
    }

    /// Returns what `sdtd users show` prints for a login and a kind of client.
    pub fn client_settings(&self, login: &str, client: &str) -> String {
        let arguments = ["users", "show", login, "--client", client];
        self.cli.run(&arguments).assert_success().stdout
    }

    /// Returns the codes of the notes on security that `sdtd status` shows.
    pub fn status_codes(&self) -> Vec<String> {
        let status = self.try_run("status --json").stdout;
        let status: Value = serde_json::from_str(&status).unwrap();
        let notes = status["security"].as_array().into_iter().flatten();
        notes
            .map(|note| note["code"].as_str().unwrap().to_owned())
            .collect()
    }

    /// Probes all ports that listen on the hosts' addresses, except SSH. Returns what an
    /// unauthenticated client can do on each.
    pub fn try_all_ports(&self, lab: &Lab) -> BTreeMap<String, Option<String>> {
        let mut stranger = Command::new("python3");
        stranger.args(["-c", include_str!("stranger.py")]);
        stranger.arg(self.cli.write("forged.pem", &forge_certificate()));
        for host in HOSTS {
            let sockets = lab.on(host, "ss -Hltn | awk '{ print $4 }'");
            for (bound, port) in sockets.lines().filter_map(|line| line.rsplit_once(':')) {
                if !bound.contains("127.0.0.") && bound != "[::1]" && port != "22" {
                    stranger.arg(format!("{}:{port}", address(host)));
                }
            }
        }

        serde_json::from_str(&run_with_timeout(&mut stranger, 300).assert_success().stdout).unwrap()
    }

    /// Checks that an unauthenticated client gets no response, except on the ports that
    /// `sdtd security status` lists as open.
    pub fn assert_only_reported_ports_are_open(&self, lab: &Lab) {
        let status = self.run("security status --json").stdout;
        let status: Value = serde_json::from_str(&status).unwrap();
        // ZooKeeper's port is only open for its counters, unless other services need it.
        let exposures = status["open"].as_array().unwrap().iter();
        let promised: Vec<String> = exposures
            .filter(|exposure| {
                exposure["who"] != "hosts" && exposure["can"] != "read health counters"
            })
            .flat_map(|exposure| exposure["ports"].as_array().unwrap())
            .map(|port| format!(":{port}"))
            .collect();

        let tried = self.try_all_ports(lab);
        for (endpoint, answered) in &tried {
            let is_open = promised.iter().any(|port| endpoint.ends_with(port));
            assert!(is_open || answered.is_none(), "{endpoint}: {answered:?}");
        }

        let open = tried.values().flatten();
        report_progress(&format!(
            "security: {} ports tried, {} answer",
            tried.len(),
            open.count()
        ));
    }
}

/// Returns the security phase in the first host's record.
fn recorded_phase(lab: &Lab) -> String {
    let record = lab.on("pi1", "cat /var/lib/sdtd/lab/record.json");
    let record: Value = serde_json::from_str(&record).unwrap();
    let phase = record["security"]["state"]["phase"].as_str();
    phase.unwrap_or("plain").to_owned()
}

/// Returns a key with a certificate for `CN=sdtd` from another authority, as PEM.
pub fn forge_certificate() -> String {
    let mut secrets = ClusterSecrets::default();
    let spec = CertificateSpec {
        subject: "sdtd".to_owned(),
        names: ["localhost".to_owned()].into(),
        issuer: secrets.add_authority().unwrap().id,
        issued_at: unix_time_seconds(),
        life: DAY,
    };
    let issued = secrets.issue_certificate(&spec).unwrap();
    issued.key + &issued.certificate
}
