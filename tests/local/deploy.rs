//! Kafka is deployed, used, changed and destroyed, in each supported version.

use crate::support::cli::{Cli, RunningCommand, path_str};
use crate::support::locks::write_lock_owner;

use super::{
    CURRENT_VERSIONS, DestroyOnDrop, OTHER_VERSIONS, Versions, first_address, messages,
    read_pid_files, run_tool, write_inventory,
};

pub fn kafka_2_with_zookeeper_is_deployed_used_and_rolled() {
    deploy_use_and_roll(&OTHER_VERSIONS[0]);
}

pub fn kraft_3_is_deployed_used_and_rolled() {
    deploy_use_and_roll(&OTHER_VERSIONS[1]);
}

pub fn combined_kraft_4_is_deployed_used_and_rolled() {
    deploy_use_and_roll(&OTHER_VERSIONS[2]);
}

fn deploy_use_and_roll(versions: &Versions) {
    let cli = Cli::new();
    let path = write_inventory(&cli, versions, "");
    let cleanup = DestroyOnDrop(&cli, path.clone());

    cli.run(&["deploy", path_str(&path), "--yes"])
        .assert_success()
        .assert_contains(&["deployed and verified"]);
    cli.assert_up_to_date(&path);
    cli.run(&["status"])
        .assert_success()
        .assert_contains(versions.status_texts);

    use_kafka_tools(&cli, &first_address(&path));
    let shell = messages::ClusterShell::new(&cli, &path);
    messages::share_groups_with_other_clients(&shell);
    if versions.services.contains("version: 4.") {
        messages::share_incremental_group(&shell);
    }

    write_inventory(&cli, versions, "queued.max.requests: 400");
    cli.run(&["deploy", "--yes"]).assert_success();
    cli.run(&["verify"]).assert_success();
    cli.run(&["destroy", "--yes"]).assert_success();
    drop(cleanup);
}

pub fn a_cluster_is_deployed_changed_stopped_and_destroyed() {
    let cli = Cli::new();
    let path = write_inventory(&cli, &CURRENT_VERSIONS, "");
    let cleanup = DestroyOnDrop(&cli, path.clone());

    cli.run(&["deploy", path_str(&path), "--yes"])
        .assert_success()
        .assert_contains(&["quorum: ", "round-trip: through each of 3 brokers"])
        .assert_contains(&["deployed and verified"]);
    let before = read_pid_files(&cli);
    assert_eq!(before.len(), 6, "{before:?}");

    // A second deploy changes and restarts nothing. sdtd remembers the inventory.
    cli.run(&["deploy"])
        .assert_success()
        .assert_contains(&["no change"]);
    cli.assert_up_to_date(&path);
    assert_eq!(read_pid_files(&cli), before);

    cli.run(&["status"])
        .assert_success()
        .assert_contains(CURRENT_VERSIONS.status_texts);
    cli.run(&["verify"]).assert_success();
    cli.run(&["topics", "describe", "kept"]).assert_success();
    use_kafka_tools(&cli, &first_address(&path));
    refuse_outdated_topic_changes(&cli, &first_address(&path));

    check_logs_exec_and_history(&cli);

    // A changed broker setting restarts only the brokers.
    write_inventory(&cli, &CURRENT_VERSIONS, "queued.max.requests: 400");
    cli.run(&["plan", "--check"]).assert_code(10);
    cli.run(&["deploy", "--yes"]).assert_success();
    let after = read_pid_files(&cli);
    for (unit, process) in &before {
        let restarted = after.get(unit) != Some(process);
        assert_eq!(restarted, unit.starts_with("kafka"), "{unit}");
    }

    cli.run(&["stop", "--yes", "--timings"])
        .assert_success()
        .assert_contains(&["apply", "█"]);
    cli.run(&["status"]).assert_code(4);
    cli.run(&["start", "--yes"]).assert_success();
    cli.run(&["verify"]).assert_success();

    cli.run(&["destroy", "--yes"]).assert_success();
    assert!(read_pid_files(&cli).is_empty());
    assert!(!cli.path("local/tried/n1/var").exists());
    drop(cleanup);
}

/// Checks that a command with `--yes` refuses if its topic changes while it waits for the lock.
fn refuse_outdated_topic_changes(cli: &Cli, address: &str) {
    cli.run(&["topics", "create", "late", "--yes"])
        .assert_success();
    let grow = format!("kafka-topics.sh --bootstrap-server {address}:9092 --alter --topic late");
    for (command, partitions) in [("alter late --partitions 4", 2), ("delete late", 3)] {
        let owners = ["n1", "n2", "n3"].map(|host| {
            let state_folder = cli.path(&format!("local/tried/{host}/var/lib/sdtd/tried"));
            write_lock_owner(&state_folder, "other")
        });
        let shown = cli.write("shown", "");
        let script = format!("exec sdtd topics {command} --yes --lock-wait 600 >shown");
        let mut waiting = RunningCommand::start(&mut cli.shell(&script));
        waiting.wait_until("the change is shown", || {
            std::fs::read_to_string(&shown).is_ok_and(|lines| lines.contains("partitions"))
        });

        run_tool(cli, &format!("{grow} --partitions {partitions}"));
        for owner in owners {
            std::fs::remove_file(owner).unwrap();
        }
        let refused = waiting.wait(600).assert_code(6);
        refused.assert_contains(&["SDTD-PLAN-01", "nothing was changed"]);
    }
    cli.run(&["topics", "delete", "late", "--yes"])
        .assert_success();
}

/// Checks `logs`, `exec` and `history`.
fn check_logs_exec_and_history(cli: &Cli) {
    let logs = cli
        .run(&["logs", "-n", "2", "--only", "kafka"])
        .assert_success();
    assert!(!logs.stdout.contains("zookeeper.server"), "{}", logs.stdout);
    logs.assert_contains(&["kafka.broker@n1 | ", "kafka.broker@n3 | "]);
    cli.run(&["logs", "--only", "n9"]).assert_code(2);

    let args = [
        "exec",
        "--only",
        "n1",
        "--only",
        "n3",
        "--",
        "echo",
        "it's $HOME",
    ];
    let stdout = cli.run(&args).assert_success().stdout;
    let mut lines: Vec<&str> = stdout.lines().collect();
    lines.sort_unstable();
    assert_eq!(lines, ["n1 | it's $HOME", "n3 | it's $HOME"]);
    cli.run(&["exec", "echo to stderr >&2; exit 7"])
        .assert_code(1)
        .assert_contains(&["n2 | to stderr", "n2: the command ended with exit code 7"]);

    cli.run(&["history"])
        .assert_success()
        .assert_contains(&["deployed and verified", "no change"]);
    let listed = cli.run(&["history", "--json"]).assert_success();
    let listed: serde_json::Value = serde_json::from_str(&listed.stdout).unwrap();
    let first = listed["runs"][0]["run"].as_str().unwrap();
    cli.run(&["history", "show", first])
        .assert_success()
        .assert_contains(&["start kafka.broker", "deployed and verified"]);
    cli.run(&["history", "show", first, "--timings"])
        .assert_success()
        .assert_contains(&["start kafka.broker", "verify", "█"]);
    cli.run(&["history", "show", "nothing"]).assert_code(2);
}

/// Runs the commands that the README and the quick start suggest.
pub(super) fn use_kafka_tools(cli: &Cli, address: &str) {
    let create = ["topics", "create", "hello", "--partitions", "3", "--yes"];
    cli.run(&create).assert_success();
    let server = format!("--bootstrap-server {address}:9092");
    let listed = run_tool(cli, &format!("kafka-topics.sh {server} --list"));
    assert!(listed.lines().any(|line| line == "hello"), "{listed}");

    run_tool(
        cli,
        &format!("echo hi | kafka-console-producer.sh {server} --topic hello"),
    );
    let consume = format!(
        "kafka-console-consumer.sh {server} --topic hello --from-beginning --max-messages 1"
    );
    assert_eq!(run_tool(cli, &consume).trim(), "hi");

    // Each tool finds its main class in this version, and prints its usage.
    let tools = r#"for tool in "$KAFKA_HOME"/bin/kafka-*.sh; do "$tool" --help 2>&1 || true; done"#;
    let usages = run_tool(cli, tools);
    assert!(
        !usages.contains("ClassNotFoundException") && !usages.contains("NoClassDefFound"),
        "{usages}"
    );
    assert!(run_tool(cli, r#"cat "$KAFKA_HOME/config/server.properties""#).contains("log.dirs="));

    let kcat = format!("kcat -b {address}:9092 -t hello -q");
    let both = format!("echo ho | {kcat} -P && {kcat} -C -o beginning -e | sort");
    assert_eq!(run_tool(cli, &both), "hi\nho\n");

    let deleted = cli
        .run(&["topics", "delete", "hello", "--yes", "--json"])
        .assert_success();
    let deleted: serde_json::Value = serde_json::from_str(&deleted.stdout).unwrap();
    assert_eq!(deleted["deleted"][0], "hello");
}
