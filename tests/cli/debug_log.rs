//! The debug log: it shows why a deploy failed, and has none of the planted secrets.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD_NO_PAD;
use serde_json::Value as Json;

use sdtd_model::digest::to_hex;

use super::service::cli_with_store;
use crate::support::cli::{Cli, CommandOutput, run_with_timeout};
use crate::support::debug_log::{assert_has_entry, last_debug_log};

/// An inventory whose password ends in characters that each file format escapes differently.
const INVENTORY: &str = r#"cluster: c
hosts:
  n1: { connection: local, address: 127.0.9.11 }
  n2: { connection: local, address: 127.0.9.12 }
  n3: { connection: local, address: 127.0.9.13 }
services:
  store: { primaries: [n1], replicas: [n2, n3], password: "planted-password'&\"<" }
"#;

const SUDO_PASSWORD: &str = "planted-for-sudo";

/// A line of a file that is sent to the hosts. It is not masked, so it stays out of the log only if
/// payloads are never logged.
const PAYLOAD_LINE: &str = "# a line in a file";

/// A hook that fails on one host, and prints the service's secrets there.
const LEAKING_HOOK: &str = r#"#!/bin/sh
[ "$SDTD_HOST" = n2 ] || exit 0
echo "the disk /dev/sdb is missing" >&2
cat "$SDTD_CONFIG/store.conf" >&2
exit 2
"#;

/// A cluster of the service `store` that has [`LEAKING_HOOK`]. It is destroyed when dropped.
struct FailingCluster(Cli);

impl FailingCluster {
    fn new() -> Self {
        let cli = cli_with_store();
        cli.write_inventory(INVENTORY);
        cli.write("store/hooks/prepare.sh", LEAKING_HOOK);

        let init = "    init: [{ name: prepare, hook: hooks/prepare.sh }]";
        for (name, line) in [
            ("store/service.yaml", init),
            ("store/start.sh.j2", PAYLOAD_LINE),
        ] {
            let text = fs::read_to_string(cli.path(name)).unwrap();
            cli.write(name, &format!("{text}{line}\n"));
        }
        Self(cli)
    }

    /// Runs a command with `filter` as `SDTD_LOG`.
    fn run(&self, filter: &str, command: &str) -> CommandOutput {
        let mut sdtd = self.0.sdtd(&["--templates", "store", "--yes"]);
        sdtd.args(command.split(' '))
            .env("SDTD_LOG", filter)
            .env("SDTD_SUDO_PASSWORD", SUDO_PASSWORD);
        run_with_timeout(&mut sdtd, 300)
    }
}

impl Drop for FailingCluster {
    fn drop(&mut self) {
        self.run("", "destroy");
    }
}

/// Fails if a text contains a secret verbatim, in hexadecimal, or at any offset of Base64 data.
#[track_caller]
fn assert_no_secret(text: &str, secret: &str) {
    let bytes = secret.as_bytes();
    let mut forms = vec![secret.to_owned(), to_hex(bytes)];
    // Base64 encodes groups of three bytes, and one of them begins at one of these offsets.
    for offset in 0..3 {
        let whole_groups = (bytes.len() - offset) / 3 * 3;
        forms.push(STANDARD_NO_PAD.encode(&bytes[offset..offset + whole_groups]));
    }

    for form in forms {
        assert_eq!(text.lines().find(|line| line.contains(&form)), None);
    }
}

#[test]
fn the_log_has_the_failed_hook_its_host_and_its_stderr() {
    let cluster = FailingCluster::new();

    let output = cluster.run("", "deploy").assert_code(1);

    assert!(!output.combined().contains("DEBUG"), "{output}");
    let path = last_debug_log(&cluster.0, "c");
    assert_eq!(path.metadata().unwrap().permissions().mode() & 0o777, 0o600);

    let log = fs::read_to_string(path).unwrap();
    let reason = "stderr=the disk /dev/sdb is missing";
    assert_has_entry(&log, &["sending a script", "host=n2", "hooks/prepare.sh"]);
    assert_has_entry(&log, &["did not succeed", "host=n2", "prepare (once)"]);
    assert_has_entry(&log, &["the script failed", "host=n2", reason]);
    assert_has_entry(&log, &["the script ended", "host=n3", "exit=0", "took="]);
    assert_has_entry(&log, &["wave{title=", "host{name=n2}", "did not succeed"]);
    assert_has_entry(&log, &["not all steps were done"]);
    assert_eq!(log.matches("a step did not succeed").count(), 1, "{log}");

    // The debug log must not be listed as a run of its own.
    let history = cluster.run("", "history --json").assert_success();
    let history: Json = serde_json::from_str(&history.stdout).unwrap();
    assert_eq!(history["runs"].as_array().unwrap().len(), 1);
}

#[test]
fn no_secret_is_in_the_log_on_the_screen_or_in_the_support_bundle() {
    let cluster = FailingCluster::new();

    // The first run generates a secret and sends it to the hosts. The second reads it from there.
    let mut logs = String::new();
    for _ in 0..2 {
        let output = cluster.run("trace", "deploy --json").assert_code(1);
        for line in output.stdout.lines() {
            assert!(serde_json::from_str::<Json>(line).is_ok(), "{line}");
        }
        assert_has_entry(&output.stderr, &["the script failed", "unlock ••••"]);

        logs += &output.stderr;
        logs += &fs::read_to_string(last_debug_log(&cluster.0, "c")).unwrap();
    }
    assert_no_secret(&logs, PAYLOAD_LINE);

    cluster.run("", "support --out help.tgz").assert_success();
    let unpack = |files: &str| {
        let script = format!("tar -xzOf help.tgz --wildcards '{files}'");
        let output = run_with_timeout(&mut cluster.0.shell(&script), 60);
        output.assert_success().stdout
    };
    assert_has_entry(&unpack("*.debug.log"), &["the script failed", "/dev/sdb"]);

    let generated = cluster.run("", "secret store data_secret").assert_success();
    let everything = logs + &unpack("*");
    for secret in ["planted-password", SUDO_PASSWORD, generated.stdout.trim()] {
        assert_no_secret(&everything, secret);
    }
}

#[test]
fn sdtd_log_filters_the_output_and_an_invalid_filter_is_reported() {
    let cluster = FailingCluster::new();

    let output = cluster.run("sdtd_host=debug", "plan").assert_success();
    assert_has_entry(&output.stderr, &["DEBUG", "sdtd_host::", "collect facts"]);
    assert!(!output.stderr.contains("sdtd::event"), "{output}");
    assert!(!output.stdout.contains("DEBUG"), "{output}");

    cluster
        .run("degub", "plan")
        .assert_code(2)
        .assert_contains(&["SDTD_LOG has `degub`", "SDTD_LOG=debug"]);
}
