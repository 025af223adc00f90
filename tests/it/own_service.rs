//! A user's own service on local hosts. It writes its secrets into its log and into the answers of its probes.

use std::os::unix::fs::PermissionsExt as _;

use crate::authoring::laptop_with_store;
use crate::golden::below;
use crate::lab::laptop::{Laptop, Ran, run_for};

const GIVEN: &str = "correct-horse&<battery";

/// A cluster of the service `store`, with everything that sdtd has printed about it. It is destroyed when dropped.
struct StoreCluster {
    laptop: Laptop,
    printed: String,
}

impl StoreCluster {
    fn new() -> Self {
        let cluster = Self {
            laptop: laptop_with_store(),
            printed: String::new(),
        };
        cluster.write_inventory("");
        cluster
    }

    fn write_inventory(&self, settings: &str) {
        self.laptop.inventory(&format!(
            "cluster: c\nhosts:\n  a: {{ connection: local, address: 127.0.9.1 }}\n  b: {{ connection: local, address: 127.0.9.2 }}\n\
             services:\n  store: {{ replicas: 1, {settings} }}\n"
        ));
    }

    fn run_unrecorded(&self, command: &str) -> Ran {
        let arguments: Vec<&str> = command
            .split(' ')
            .chain(["--templates", "store", "--yes"])
            .collect();
        self.laptop.run(&arguments)
    }

    fn run(&mut self, command: &str) -> Ran {
        let ran = self.run_unrecorded(command);
        self.printed.push_str(&ran.all());
        ran
    }

    fn read_secret(&self, name: &str) -> String {
        self.run_unrecorded(&format!("secret store {name}"))
            .expect(0)
            .all()
    }

    fn secrets_file(&self, host: &str) -> std::path::PathBuf {
        self.laptop
            .path(&format!("local/c/{host}/var/lib/sdtd/c/secrets.json"))
    }
}

impl Drop for StoreCluster {
    fn drop(&mut self) {
        self.write_inventory("");
        self.run_unrecorded("destroy");
    }
}

#[test]
fn secrets_are_generated_once_kept_on_the_hosts_and_never_shown() {
    let mut cluster = StoreCluster::new();
    cluster.write_inventory("password: short");
    cluster.run("plan").expect(2);
    cluster.write_inventory("");
    cluster
        .run("secret store password")
        .expect(1)
        .says(&["SDTD-PLAN-15"]);
    let plan_file = cluster.laptop.write("plan.json", "");
    cluster
        .run("plan --verbose --out plan.json")
        .expect(0)
        .says(&["login ••••"]);
    cluster
        .run("deploy --verbose --plan plan.json")
        .expect(0)
        .says(&["primary 127.0.9.1:7400"]);
    assert_eq!(
        plan_file.metadata().unwrap().permissions().mode() & 0o777,
        0o600
    );
    let (password, key) = (
        cluster.read_secret("password"),
        cluster.read_secret("data_secret"),
    );
    assert!(password.len() == 32 && password != key);
    cluster.run("plan --check").expect(0);
    cluster.run("scale --store-replicas 1").expect(0);

    // A host that lost them gets them from the other.
    std::fs::remove_file(cluster.secrets_file("a")).unwrap();
    cluster.run("deploy --verbose").expect(0);
    assert_eq!(cluster.read_secret("password"), password);

    // A new password is reloaded by a signal.
    cluster.write_inventory(&format!("password: {GIVEN}"));
    for command in [
        "plan --json",
        "deploy --json",
        "status",
        "rollback --verbose",
        "deploy",
        "secret",
        "support",
    ] {
        cluster.run(command).expect(0);
        if command.starts_with("rollback") {
            assert_eq!(cluster.read_secret("password"), password);
        }
    }
    let logs = cluster
        .run("logs --only a --lines 100")
        .expect(0)
        .says(&["login ••••"]);
    assert_eq!(logs.stdout.matches("started").count(), 1);
    assert_eq!(cluster.read_secret("password"), GIVEN);

    // A fixed secret can't change, and is not generated again.
    cluster.write_inventory("data_secret: another-long-value");
    cluster.run("deploy").expect(6).says(&["SDTD-PLAN-06"]);
    cluster.write_inventory("");
    for host in ["a", "b"] {
        std::fs::remove_file(cluster.secrets_file(host)).unwrap();
    }
    cluster.run("deploy").expect(6).says(&["SDTD-PLAN-15"]);
    cluster.write_inventory(&format!("password: {GIVEN}, data_secret: '{key}'"));
    cluster.run("deploy").expect(0);

    let mut public = run_for(
        &mut cluster
            .laptop
            .shell("tar -xzOf sdtd-support-*; cat state/c/runs/*"),
        20,
    )
    .expect(0)
    .all();
    for file in below(&cluster.laptop.path("local")) {
        if file
            .metadata()
            .is_ok_and(|data| data.permissions().mode() & 0o004 != 0)
        {
            public.push_str(&std::fs::read_to_string(file).unwrap_or_default());
        }
    }
    for secret in [&password, &key, "battery"] {
        let mut lines = cluster.printed.lines().chain(public.lines());
        assert_eq!(lines.find(|line| line.contains(secret)), None);
    }

    // Kept data keep their secrets; a new cluster has other ones.
    cluster.write_inventory("");
    cluster.run("destroy --keep-data").expect(0);
    assert_eq!(cluster.read_secret("data_secret"), key);
    cluster.run("destroy").expect(0);
    cluster.run("deploy").expect(0);
    assert_ne!(cluster.read_secret("data_secret"), key);
}

#[test]
fn output_without_a_final_line_break_is_no_lost_connection() {
    let cluster = StoreCluster::new();
    let ran = cluster
        .laptop
        .run(&["exec", "--templates", "store", "--", "printf", "open"]);
    ran.expect(0).says(&["a | open"]);
}

#[test]
fn a_data_marker_that_never_appears_gets_a_warning() {
    let mut cluster = StoreCluster::new();
    let descriptor = std::fs::read_to_string(cluster.laptop.path("store/service.yaml")).unwrap();
    cluster.laptop.write(
        "store/service.yaml",
        &format!("{descriptor}    data: {{ marker: later }}\n"),
    );
    cluster
        .run("deploy")
        .expect(0)
        .says(&["SDTD-DATA-01", "replica/later"]);
}
