//! Client programs that share no code with sdtd: one in Python, `kcat`, and Kafka's console tools.

use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;

use serde::Deserialize;

use sdtd_model::format::shell::quote;

use crate::support::cli::{CommandOutput, RunningCommand, path_str, run_with_timeout};
use crate::support::harness::report_progress;
use crate::support::lab::Lab;

use super::cluster::SecuredCluster;

/// The settings of the Python program without security.
pub const PLAINTEXT_SETTINGS: &str =
    "settings = {'bootstrap.servers': '10.77.0.1:9092,10.77.0.2:9092,10.77.0.4:9092'}";

/// Installs `confluent-kafka` unless it is there, and returns its folder.
fn install_python_client() -> PathBuf {
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("confluent-kafka");
    let script = "[ -e librdkafka.so.1 ] || {
        python3 -m pip install --quiet --upgrade --only-binary :all: --target . 'confluent-kafka>=2.6.1' &&
        cp confluent_kafka.libs/* . && ln -s librdkafka-*.so* librdkafka.so.1; }";
    std::fs::create_dir_all(&folder).unwrap();
    let mut install = Command::new("sh");
    run_with_timeout(install.args(["-c", script]).current_dir(&folder), 300).assert_success();
    folder
}

/// The counters of `client.py`.
#[derive(Debug, Default, Deserialize)]
struct ProgramState {
    connections: u32,
    acknowledged: u64,
    unread: u64,
    refused: Vec<String>,
    longest_pause_ms: u64,
}

/// A running program that writes with acks=all, and reads everything back.
pub struct ShopProgram {
    running: RunningCommand,
    settings: PathBuf,
    state: PathBuf,
}

impl ShopProgram {
    /// Starts the client, and waits until its writes are acknowledged.
    pub fn start(cluster: &SecuredCluster, settings: &str) -> Self {
        let settings = cluster.cli.write("client-settings.py", settings);
        let state = cluster.cli.path("program.json");
        let mut python = Command::new("python3");
        python.args([
            "-c",
            include_str!("client.py"),
            path_str(&settings),
            path_str(&state),
        ]);
        let mut program = Self {
            running: RunningCommand::start(python.env("PYTHONPATH", install_python_client())),
            settings,
            state,
        };
        program.wait_for_writes();
        program
    }

    fn read_state(&self) -> ProgramState {
        let text = std::fs::read_to_string(&self.state).unwrap_or_default();
        serde_json::from_str(&text).unwrap_or_default()
    }

    /// Waits until the counters fulfil a condition; fails as soon as a write is refused.
    fn wait_until(&mut self, holds: impl Fn(&ProgramState) -> bool) {
        for _ in 0..1200 {
            let state = self.read_state();
            assert!(state.refused.is_empty(), "{state:?}");
            if holds(&state) {
                return;
            }
            if self.running.has_exited() {
                self.running
                    .wait_until("the program keeps running", || false);
            }
            std::thread::sleep(Duration::from_millis(100));
        }
        panic!("the program makes no progress: {:?}", self.read_state());
    }

    /// Waits until 200 more messages are acknowledged.
    pub fn wait_for_writes(&mut self) {
        let wanted = self.read_state().acknowledged + 200;
        self.wait_until(|state| state.acknowledged >= wanted);
    }

    fn write_settings(&self, settings: &str) {
        let new = self.settings.with_extension("new");
        std::fs::write(&new, settings).unwrap();
        std::fs::rename(&new, &self.settings).unwrap();
    }

    /// Makes the client reconnect with these settings, and waits until it writes again.
    pub fn reconnect(&mut self, settings: &str) {
        let before = self.read_state().connections;
        self.write_settings(&format!("{settings}\n# {before}\n"));
        self.wait_until(|state| state.connections > before);
        self.wait_for_writes();
    }

    /// Stops the client, and checks that no write was refused and that every acknowledged message
    /// was read back.
    pub fn finish(mut self) {
        self.wait_for_writes();
        self.write_settings("");
        let (limit, path) = (self.running.elapsed().as_secs() + 180, self.state);
        self.running.wait(limit).assert_success();
        let state = std::fs::read_to_string(path).unwrap();
        let state: ProgramState = serde_json::from_str(&state).unwrap();
        assert!(state.refused.is_empty() && state.unread == 0, "{state:?}");
        report_progress(&format!(
            "security: {} acknowledged, none refused, none lost, longest pause {} ms",
            state.acknowledged, state.longest_pause_ms
        ));
    }
}

/// Runs a shell script in which `kcat` has these settings.
/// kcat uses the Python package's librdkafka: versions before 2.6.1 can't authenticate to Kafka 4.
pub fn run_kcat(cluster: &SecuredCluster, settings: &str, script: &str) -> CommandOutput {
    let mut shell = cluster.cli.shell(script);
    shell.env(
        "KCAT_CONFIG",
        cluster.cli.write("client-kcat.conf", settings),
    );
    run_with_timeout(shell.env("LD_LIBRARY_PATH", install_python_client()), 60)
}

/// Checks that `kcat` gets no metadata with these settings, and that it names `reason`.
///
/// `kcat`'s exit code varies: it exits while librdkafka's threads are still connecting, and
/// occasionally a thread crashes in OpenSSL, which is being unloaded.
pub fn assert_kcat_is_refused(cluster: &SecuredCluster, settings: &str, reason: &str) {
    let output = run_kcat(cluster, settings, "kcat -L -m 3")
        .assert_contains(&[reason, "Failed to acquire metadata"]);
    assert_ne!(output.code, Some(0), "{}", output.combined());
}

/// Checks that `kcat` and Kafka's console tools exchange messages with the settings that `sdtd
/// users show` prints.
pub fn assert_printed_settings_work(cluster: &SecuredCluster, lab: &Lab) {
    cluster.run("topics create shop-notes --partitions 1");
    let kcat = cluster.client_settings("shop", "kcat");
    run_kcat(cluster, &kcat, "echo from-kcat | kcat -P -t shop-notes").assert_success();

    let java = cluster.client_settings("shop", "java");
    let java = java.replace(path_str(&cluster.cli.path("")), "/tmp/");
    cluster.cli.write("client-java.properties", &java);
    let mut copy = cluster.cli.shell(&format!(
        "tar -c client-java.properties lab.ca.pem | ssh -F {} pi1 tar -x -C /tmp",
        quote(path_str(&crate::support::lab::ssh_config()))
    ));
    run_with_timeout(&mut copy, 60).assert_success();
    let options = "--bootstrap-server 10.77.0.1:9094 --topic shop-notes";
    let read = lab.on("pi1", &format!(
        "cd /tmp; echo from-java | /opt/kafka/bin/kafka-console-producer.sh {options} --producer.config client-java.properties &&
        /opt/kafka/bin/kafka-console-consumer.sh {options} --consumer.config client-java.properties \
            --group shop-console --from-beginning --max-messages 2 --timeout-ms 60000 && rm client-java.properties"
    ));
    assert!(read.ends_with("from-kcat\nfrom-java\n"), "{read}");

    run_kcat(cluster, &kcat, "kcat -C -e -t shop-notes")
        .assert_success()
        .assert_contains(&["from-java"]);
    let listed = run_kcat(cluster, &kcat, "kcat -L").assert_success().stdout;
    assert!(
        listed.contains("shop-orders") && !listed.contains("salaries"),
        "{listed}"
    );
}
