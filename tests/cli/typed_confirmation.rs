//! Irreversible commands run only after the cluster's name has been typed on a terminal.

use std::path::{Path, PathBuf};

use crate::support::cli::{CommandOutput, path_str, run_with_timeout, sdtd_in};
use crate::support::golden::project_path;
use crate::support::pty::in_terminal;

/// Writes an inventory of one local host, at an address that depends on this process's id.
fn write_inventory(home: &Path, services: &str) -> PathBuf {
    let pid = std::process::id();
    let address = format!("127.{}.{}.77", 100 + pid % 75, pid / 75 % 250);
    let host = format!("{{ connection: local, address: {address}, memory: 1G }}");
    let path = home.join("inventory.yaml");
    let text = format!("cluster: tried\nhosts: {{ n1: {host} }}\nservices: {services}\n");
    std::fs::write(&path, text).unwrap();
    path
}

fn sdtd(home: &Path, arguments: &[&str]) -> CommandOutput {
    run_with_timeout(&mut sdtd_in(home, home, arguments), 60)
}

/// A deployed cluster of a trivial service. It is destroyed when dropped.
struct Cluster {
    home: tempfile::TempDir,
    templates: PathBuf,
}

impl Cluster {
    fn new() -> Self {
        let home = tempfile::tempdir().unwrap();
        write_inventory(home.path(), "{ lamp: {} }");
        let templates = project_path("tests/fixtures/services");
        let cluster = Self { home, templates };
        cluster.run(&["deploy", "--yes"]).assert_success();
        cluster
    }

    fn with_templates<'a>(&'a self, arguments: &[&'a str]) -> Vec<&'a str> {
        [arguments, &["--templates", path_str(&self.templates)]].concat()
    }

    fn run(&self, arguments: &[&str]) -> CommandOutput {
        sdtd(self.home.path(), &self.with_templates(arguments))
    }

    /// Runs `destroy` on a terminal, and types this answer.
    fn destroy_with_answer(&self, answer: &str) -> CommandOutput {
        in_terminal(self.home.path(), &self.with_templates(&["destroy"]), answer)
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        let _ = self.run(&["destroy", "--yes"]);
    }
}

#[test]
fn destroy_needs_the_cluster_name_typed() {
    let cluster = Cluster::new();
    for answer in ["y", "yes", "Tried", "trie", "tried2", ""] {
        let output = cluster.destroy_with_answer(answer).assert_code(2);
        output.assert_contains(&[
            "Type the cluster's name to confirm (tried): ",
            "nothing was",
        ]);
        cluster.run(&["status"]).assert_success();
    }

    cluster.run(&["destroy"]).assert_code(2).assert_contains(&[
        "deleting the cluster needs your confirmation",
        "add `--yes`",
    ]);
    cluster.run(&["status"]).assert_success();

    let output = cluster.destroy_with_answer("tried").assert_success();
    let plan = "the cluster is being destroyed";
    assert_eq!(output.stdout.matches(plan).count(), 1, "{}", output.stdout);
    assert!(!cluster.home.path().join("local/tried/n1/opt/lamp").exists());
}

#[test]
fn finalizing_a_migration_needs_the_cluster_name_typed() {
    let home = tempfile::tempdir().unwrap();
    let services =
        "{ zookeeper: { servers: 1 }, kafka: { mode: kraft, controllers: 1, brokers: 1 } }";
    let path = write_inventory(home.path(), services);
    let before = std::fs::read(&path).unwrap();

    let finalize = ["migrate", "kraft", "--finalize"];
    for answer in ["y", "kraft", ""] {
        in_terminal(home.path(), &finalize, answer)
            .assert_code(2)
            .assert_contains(&[
                "After this the cluster can't return from `kraft` to `zookeeper`",
                "(tried): ",
            ])
            .assert_contains(&["nothing was changed"]);
    }
    sdtd(home.path(), &finalize)
        .assert_code(2)
        .assert_contains(&["finalizing needs your confirmation"]);
    assert_eq!(std::fs::read(&path).unwrap(), before);
}
