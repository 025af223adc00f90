//! Secrets of a user-defined service on local hosts. The service leaks them into its log and its
//! probe responses, and sdtd must mask them.

use std::os::unix::fs::PermissionsExt as _;

use super::service::cli_with_store;
use crate::support::cli::{Cli, CommandOutput, run_with_timeout};
use crate::support::golden::list_files_recursively;

const USER_PASSWORD: &str = "correct-horse&<battery";

/// A cluster of the service `store`, with everything that sdtd has printed about it. It is
/// destroyed when dropped.
struct StoreCluster {
    cli: Cli,
    printed: String,
}

impl StoreCluster {
    fn new() -> Self {
        let cluster = Self {
            cli: cli_with_store(),
            printed: String::new(),
        };
        cluster.write_inventory("");
        cluster
    }

    fn write_inventory(&self, settings: &str) {
        self.cli.write_inventory(&format!(
            "cluster: c\nhosts:\n  a: {{ connection: local, address: 127.0.9.1 }}\n  b: {{ connection: local, address: 127.0.9.2 }}\n\
             services:\n  store: {{ replicas: 1, {settings} }}\n"
        ));
    }

    fn run_unrecorded(&self, command: &str) -> CommandOutput {
        let arguments: Vec<&str> = command
            .split(' ')
            .chain(["--templates", "store", "--yes"])
            .collect();
        self.cli.run(&arguments)
    }

    fn run(&mut self, command: &str) -> CommandOutput {
        let output = self.run_unrecorded(command);
        self.printed.push_str(&output.combined());
        output
    }

    fn read_secret(&self, name: &str) -> String {
        self.run_unrecorded(&format!("secret store {name}"))
            .assert_success()
            .combined()
    }

    fn secrets_file(&self, host: &str) -> std::path::PathBuf {
        self.cli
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
    cluster.run("plan").assert_code(2);
    cluster.write_inventory("");
    cluster
        .run("secret store password")
        .assert_code(1)
        .assert_contains(&["SDTD-PLAN-15"]);

    let plan_file = cluster.cli.write("plan.json", "");
    cluster
        .run("plan --verbose --out plan.json")
        .assert_success()
        .assert_contains(&["login ••••"]);
    cluster
        .run("deploy --verbose --plan plan.json")
        .assert_success()
        .assert_contains(&["primary 127.0.9.1:7400"]);
    assert_eq!(
        plan_file.metadata().unwrap().permissions().mode() & 0o777,
        0o600
    );

    let (password, key) = (
        cluster.read_secret("password"),
        cluster.read_secret("data_secret"),
    );
    assert!(password.len() == 32 && password != key);
    cluster.run("plan --check").assert_success();
    cluster.run("scale --store-replicas 1").assert_success();

    // A host that has lost its secrets file gets the secrets from the other host.
    std::fs::remove_file(cluster.secrets_file("a")).unwrap();
    cluster.run("deploy --verbose").assert_success();
    assert_eq!(cluster.read_secret("password"), password);

    // A new password is reloaded by a signal.
    cluster.write_inventory(&format!("password: {USER_PASSWORD}"));
    for command in [
        "plan --json",
        "deploy --json",
        "status",
        "rollback --verbose",
        "deploy",
        "secret",
        "support",
    ] {
        cluster.run(command).assert_success();
        if command.starts_with("rollback") {
            assert_eq!(cluster.read_secret("password"), password);
        }
    }

    let logs = cluster
        .run("logs --only a --lines 100")
        .assert_success()
        .assert_contains(&["login ••••"]);
    assert_eq!(logs.stdout.matches("started").count(), 1);
    assert_eq!(cluster.read_secret("password"), USER_PASSWORD);

    // A fixed secret can't change, and is not generated again.
    cluster.write_inventory("data_secret: another-long-value");
    cluster
        .run("deploy")
        .assert_code(6)
        .assert_contains(&["SDTD-PLAN-06"]);
    cluster.write_inventory("");
    for host in ["a", "b"] {
        std::fs::remove_file(cluster.secrets_file(host)).unwrap();
    }
    cluster
        .run("deploy")
        .assert_code(6)
        .assert_contains(&["SDTD-PLAN-15"]);
    cluster.write_inventory(&format!("password: {USER_PASSWORD}, data_secret: '{key}'"));
    cluster.run("deploy").assert_success();

    let mut public = run_with_timeout(
        &mut cluster
            .cli
            .shell("tar -xzOf sdtd-support-*; cat state/c/runs/*"),
        20,
    )
    .assert_success()
    .combined();
    for file in list_files_recursively(&cluster.cli.path("local")) {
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
    cluster.run("destroy --keep-data").assert_success();
    assert_eq!(cluster.read_secret("data_secret"), key);
    cluster.run("destroy").assert_success();
    cluster.run("deploy").assert_success();
    assert_ne!(cluster.read_secret("data_secret"), key);
}

#[test]
fn output_without_a_final_newline_is_not_a_lost_connection() {
    let cluster = StoreCluster::new();
    let output = cluster
        .cli
        .run(&["exec", "--templates", "store", "--", "printf", "open"]);
    output.assert_success().assert_contains(&["a | open"]);
}

#[test]
fn a_data_marker_that_never_appears_gets_a_warning() {
    let mut cluster = StoreCluster::new();
    let descriptor = std::fs::read_to_string(cluster.cli.path("store/service.yaml")).unwrap();
    cluster.cli.write(
        "store/service.yaml",
        &format!("{descriptor}    data: {{ marker: later }}\n"),
    );
    cluster
        .run("deploy")
        .assert_success()
        .assert_contains(&["SDTD-DATA-01", "replica/later"]);
}
