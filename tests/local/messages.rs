//! `produce`, `consume`, `groups`, `top` and `bench` on a real cluster, checked against kcat and
//! Kafka's own tools.

use std::path::Path;
use std::process::Command;

use serde_json::Value;

use crate::support::cli::{Cli, CommandOutput, RunningCommand, path_str, run_with_timeout};

use super::{CURRENT_VERSIONS, DestroyOnDrop, first_address, read_pid_files, write_inventory};

/// A shell in which `sdtd` and Kafka's tools work, and `$B` is a broker.
pub struct ClusterShell<'a> {
    cli: &'a Cli,
    prelude: String,
}

impl<'a> ClusterShell<'a> {
    pub fn new(cli: &'a Cli, inventory: &Path) -> Self {
        let env = cli.path("local/tried/n1/env.sh");
        // With `rdkafka`, cargo's library path would give kcat our librdkafka, which lacks most
        // codecs.
        let prelude = format!(
            "unset LD_LIBRARY_PATH; . '{}'; B={}:9092",
            env.display(),
            first_address(inventory)
        );
        Self { cli, prelude }
    }

    fn command(&self, script: &str) -> Command {
        self.cli.shell(&format!("{}\n{script}", self.prelude))
    }

    pub fn run(&self, script: &str) -> CommandOutput {
        run_with_timeout(&mut self.command(script), 120)
    }

    pub fn start(&self, script: &str) -> RunningCommand {
        // A script's background jobs ignore SIGINT. A JVM that inherits this can't be interrupted.
        let script = format!("exec env --default-signal=INT {script}");
        RunningCommand::start(&mut self.command(&script))
    }

    pub fn output(&self, script: &str) -> String {
        self.run(script).assert_success().stdout
    }

    fn run_for_numbers(&self, script: &str) -> Vec<u32> {
        let mut numbers: Vec<u32> = self
            .output(script)
            .lines()
            .map(|line| line.parse().expect(line))
            .collect();
        numbers.sort_unstable();
        numbers
    }

    fn json(&self, script: &str) -> Value {
        serde_json::from_str(&self.output(script)).unwrap()
    }

    fn describe_group(&self, name: &str) -> Value {
        let listed: Value = serde_json::from_str(
            self.run("sdtd groups list --json")
                .stdout
                .lines()
                .next()
                .unwrap(),
        )
        .unwrap();
        listed["groups"]
            .as_array()
            .unwrap()
            .iter()
            .find(|group| group["name"] == name)
            .cloned()
            .unwrap_or_default()
    }

    /// Returns how many partitions each member of a group has, sorted.
    fn count_assigned_partitions(&self, name: &str) -> Vec<usize> {
        let members = self.describe_group(name)["members"]
            .as_array()
            .cloned()
            .unwrap_or_default();
        let mut shares: Vec<usize> = members
            .iter()
            .map(|member| member["partitions"].as_array().unwrap().len())
            .collect();
        shares.sort_unstable();
        shares
    }
}

const CONSOLE_CONSUMER: &str = "kafka-console-consumer.sh --bootstrap-server $B --topic numbers";

pub fn produce_consume_and_groups_agree_with_other_clients() {
    let cli = Cli::new();
    let path = write_inventory(&cli, &CURRENT_VERSIONS, "");
    let _cleanup = DestroyOnDrop(&cli, path.clone());
    cli.run(&["deploy", path_str(&path), "--yes"])
        .assert_success();
    let shell = ClusterShell::new(&cli, &path);

    for name in ["messages", "consumer-groups"] {
        let path = crate::support::golden::project_path(&format!("docs/guides/{name}.md"));
        for block in crate::support::pages::blocks(&std::fs::read_to_string(path).unwrap()) {
            shell.output(&block.commands);
        }
    }

    share_groups_with_other_clients(&shell);
    reset_offsets(&shell);
    copy_unusual_messages(&shell);
    refuse_bad_input(&shell);
    follow_and_watch(&shell);
    run_benchmarks(&shell);
    run_commands_without_two_brokers(&shell);
}

/// Each client resumes from the offsets that another has committed, and the clients share the
/// partitions, whichever of them is the group leader.
pub fn share_groups_with_other_clients(shell: &ClusterShell<'_>) {
    shell.output("sdtd topics create numbers --partitions 3 --yes; seq 30 | sed 's/.*/&:&/' >keyed; sdtd produce numbers --key-separator : --compress --file keyed");
    let mut read = shell.run_for_numbers("sdtd consume numbers --group relay -n 10");
    read.extend(shell.run_for_numbers(&format!(
        "{CONSOLE_CONSUMER} --group relay --from-beginning --max-messages 10"
    )));
    read.extend(shell.run_for_numbers("sdtd consume numbers --group relay"));
    read.sort_unstable();
    assert_eq!(read, (1..=30).collect::<Vec<_>>());

    shell.output("sdtd groups reset relay --by -2 --yes");
    assert_eq!(shell.run_for_numbers("kafka-consumer-groups.sh --bootstrap-server $B --describe --group relay | awk '/numbers/ { print $6 }'"), [2, 2, 2]);
    assert_eq!(
        shell
            .run_for_numbers("kcat -b $B -q -e -G relay numbers")
            .len(),
        6
    );
    assert_eq!(shell.describe_group("relay")["lag"], 0);

    let (ours, java) = (
        "sdtd consume numbers --group relay --follow",
        format!("{CONSOLE_CONSUMER} --group relay"),
    );
    let mut members = Vec::new();
    for (command, shares) in [
        (ours, &[3][..]),
        ("kcat -b $B -q -G relay numbers", &[1, 2]),
        (&java, &[1, 1, 1]),
    ] {
        let mut member = shell.start(command);
        member.wait_until("the member has its partitions", || {
            shell.count_assigned_partitions("relay") == shares
        });
        members.push(member);
    }

    shell
        .run("kafka-consumer-groups.sh --bootstrap-server $B --describe --group relay --members")
        .assert_contains(&["sdtd"]);
    shell
        .run("sdtd groups reset relay --to start --yes")
        .assert_code(6)
        .assert_contains(&["SDTD-GROUP-02", "rdkafka at", "sdtd at"]);
    shell.run("sdtd groups delete relay --yes").assert_code(6);
    assert_eq!(shell.describe_group("relay")["lag"], 0);

    // Another client becomes the leader, and assigns a partition to sdtd's consumer.
    stop(members.remove(0)).assert_success();
    members.push(shell.start(ours));
    members[2].wait_until("the member has its partitions", || {
        shell.count_assigned_partitions("relay") == [1, 1, 1]
    });

    shell.output("kafka-console-producer.sh --bootstrap-server $B --topic numbers --property parse.key=true --property key.separator=: <keyed");
    members[2].wait_until("all is read", || shell.describe_group("relay")["lag"] == 0);
    let counts: Vec<usize> = members
        .into_iter()
        .map(|member| stop(member).stdout.lines().count())
        .collect();
    assert!(
        counts.iter().sum::<usize>() == 30 && !counts.contains(&0),
        "{counts:?}"
    );
    assert_eq!(
        shell.run_for_numbers("kcat -b $B -C -q -e -t numbers -f '%k %p\\n' | sort -u | wc -l"),
        [30],
        "both producers choose the same partition for a key"
    );
}

/// A group with the protocol of KIP-848 can be described, and accepts sdtd's classic member.
pub fn share_incremental_group(shell: &ClusterShell<'_>) {
    let mut java = shell.start(&format!(
        "{CONSOLE_CONSUMER} --group modern --consumer-property group.protocol=consumer"
    ));
    java.wait_until("it has all partitions", || {
        shell.count_assigned_partitions("modern") == [3]
    });
    let mut ours = shell.start("sdtd consume numbers --group modern --follow");
    ours.wait_until("the member has its partitions", || {
        shell.count_assigned_partitions("modern") == [1, 2]
    });
    stop(ours).assert_success();
    stop(java);
    shell.output("sdtd groups reset modern --to start --yes");
    assert_eq!(shell.describe_group("modern")["lag"], 60);
}

fn stop(running: RunningCommand) -> CommandOutput {
    running.interrupt();
    running.wait(600)
}

fn reset_offsets(shell: &ClusterShell<'_>) {
    shell.output(
        "sdtd consume numbers --group other --from -4 -n 1; sdtd groups reset other --to -4 --yes",
    );
    for (target, lag) in [
        ("--to start", 60),
        ("--to end --dry-run", 60),
        ("--to 5", 45),
        ("--by 1 --partition 2", 44),
        ("--to end", 0),
        ("--to '1 hour ago'", 60),
        ("--to 2200-01-01", 0),
        ("--to-group other", 12),
        ("--by -999", 60),
    ] {
        shell.output(&format!("sdtd groups reset relay {target} --yes"));
        assert_eq!(shell.describe_group("relay")["lag"], lag, "{target}");
    }

    shell
        .run("sdtd groups reset relay --to end")
        .assert_code(2)
        .assert_contains(&["0 → ", "skip 60"]);

    shell
        .run("sdtd consume numbers --group relay >/dev/full")
        .assert_code(1);
    assert_eq!(
        shell.describe_group("relay")["lag"],
        60,
        "what was not delivered is not committed"
    );
    shell.output("sdtd groups delete other --yes");
    assert!(shell.describe_group("other").is_null());
}

fn copy_unusual_messages(shell: &ClusterShell<'_>) {
    shell.output(r#"for topic in odd copy; do sdtd topics create $topic --config max.message.bytes=6000000 --yes; done
        printf '{"id":18446744073709551615}' >m1; printf '\033[2J\377\000\n' >m2; head -c 5000000 /dev/urandom >m3; yes | head -c 9999 >m4
        kcat -b $B -P -t odd -k key -H trace=7 -X message.max.bytes=6000000 m1 m2 m3
        for codec in gzip snappy lz4 zstd; do kcat -b $B -P -t odd -z $codec m4; done
        sdtd consume odd --json | sdtd produce copy --json
        for topic in odd copy; do kcat -b $B -C -q -e -t $topic -f '%k %h %T %s' >$topic; done
        cmp odd copy"#);

    assert_eq!(
        shell.output("sdtd consume copy -n 2"),
        "{\"id\":18446744073709551615}\n\\u{1b}[2J\\xff\\u{0}\\n\n"
    );
    assert_eq!(
        shell.output("sdtd consume copy --from 1 -n 1 --format hex"),
        "1b5b324aff000a\n"
    );
    assert_eq!(
        shell.run_for_numbers("sdtd consume numbers --key 7"),
        [7, 7]
    );
    shell
        .run("sdtd consume copy --where id=18446744073709551615")
        .assert_contains(&["read 7 messages, showed 1"]);

    shell
        .run("sdtd consume odd --json | sdtd produce kept --format json")
        .assert_code(1)
        .assert_contains(&[
            "max.message.bytes=8388608",
            "acknowledged before that: 2 messages",
        ]);

    // Batches are split until the topic accepts them.
    shell.output("sdtd topics create narrow --config max.message.bytes=2000 --yes; seq 3000 >lines; sdtd produce narrow <lines; sdtd consume narrow | cmp - lines");
}

fn refuse_bad_input(shell: &ClusterShell<'_>) {
    shell.run(r#"printf '%s\n' '{"value":"1"}' '{"value":"2"}' '{"value":' '{"value":"4"}' | sdtd produce narrow --format json"#).assert_code(1).assert_contains(&["SDTD-TOPIC-10", "line 3", "2 messages sent before"]);
    assert_eq!(
        shell.run_for_numbers("sdtd consume narrow --from 3000"),
        [1, 2]
    );
    for command in [
        "echo 1 | sdtd produce numbrs",
        "sdtd consume numbrs --group relai",
        "sdtd groups reset relay --topic numbrs --to end --yes",
    ] {
        shell
            .run(command)
            .assert_code(1)
            .assert_contains(&["SDTD-TOPIC-01", "`numbers`"]);
    }
    shell
        .run("sdtd groups reset relai --topic numbers --to end --yes")
        .assert_code(1)
        .assert_contains(&["SDTD-GROUP-01", "`relay`"]);
    assert!(
        !shell.output("sdtd topics list").contains("numbrs")
            && shell.describe_group("relai").is_null()
    );
}

fn follow_and_watch(shell: &ClusterShell<'_>) {
    let follower = shell.start("sdtd consume kept --follow --max-rate 5");
    let producer = shell.start("sdtd produce kept --sample tweets --rate 500");
    let snapshot = &shell.json("sdtd top --json")["snapshot"];
    assert_eq!(snapshot["missing"], serde_json::json!([]));
    let topic = snapshot["topics"]
        .as_array()
        .unwrap()
        .iter()
        .find(|topic| topic["name"] == "kept")
        .unwrap();
    assert!(topic["messages_per_s"].as_f64() > Some(0.0), "{topic}");
    let server = &snapshot["instances"][0];
    assert!(
        server["metrics"]["stored_nodes"].as_f64() > Some(10.0)
            && server["process"]["memory_bytes"].as_u64() > Some(10 << 20),
        "{server}"
    );
    stop(producer).assert_success();

    let mut waiting =
        shell.start("sdtd consume narrow --follow --contains late -n 1 --from start 2>notes");
    waiting.wait_until("it follows", || {
        shell.run("grep -q following notes").code == Some(0)
    });
    shell.output(
        "sdtd topics alter narrow --partitions 2 --yes; sdtd produce narrow late --partition 1",
    );
    waiting
        .wait(120)
        .assert_success()
        .assert_contains(&["late"]);
    stop(follower)
        .assert_success()
        .assert_contains(&["skipped", "hashtags"]);
}

fn run_benchmarks(shell: &ClusterShell<'_>) {
    shell
        .run("sdtd bench --rate 100G --for 24h --yes")
        .assert_code(6)
        .assert_contains(&["SDTD-BENCH-01"]);

    let steady = &shell.json("sdtd bench --rate 200K --for 3s --yes --json")["result"]["steady"];
    assert!(
        (1..=600).contains(&steady["acknowledged"]["messages"].as_u64().unwrap()),
        "{steady}"
    );
    assert_eq!(
        steady["acknowledged"]["messages"],
        steady["read_back"]["messages"]
    );
    shell
        .run("sdtd bench --rate 200K --for 3s --yes")
        .assert_success()
        .assert_contains(&["% since", "ran on this machine"]);

    let mut bench = shell.start("sdtd bench --rate 200K --for 10m --yes");
    bench.wait_until("its topic exists", || {
        shell.output("kcat -b $B -L").contains("sdtd-bench")
    });
    stop(bench).assert_code(130);
    shell.output("while kcat -b $B -L | grep -q sdtd-bench; do sleep 1; done");
}

/// A process that is killed when this value is dropped.
struct FrozenProcess(String);

impl Drop for FrozenProcess {
    fn drop(&mut self) {
        let _ = Command::new("kill").args(["-KILL", &self.0]).status();
    }
}

/// A producer survives a killed broker without loss or duplicates. With a second broker frozen, all
/// commands still terminate.
fn run_commands_without_two_brokers(shell: &ClusterShell<'_>) {
    shell.output("sdtd topics create single --partitions 3 --replication 1 --yes; sdtd produce single --key-separator : <keyed
        sdtd topics create failover --partitions 3 --yes; seq 5000 | sed 's/.*/&:&/' >many");
    let [killed, frozen] = ["n2", "n1"].map(|host| {
        read_pid_files(shell.cli)[&format!("kafka-broker@{host}")]
            .split(' ')
            .next()
            .unwrap()
            .to_owned()
    });

    let mut producer = shell
        .start("sdtd produce failover --key-separator : --file many --rate 1000 --timeout 90s");
    producer.wait_until("it writes", || {
        !shell.output("sdtd consume failover -n 1").is_empty()
    });
    shell.output(&format!("kill -KILL {killed}"));
    producer.wait(120).assert_success();
    assert_eq!(
        shell.run_for_numbers("sdtd consume failover --timeout 60s"),
        (1..=5000).collect::<Vec<_>>()
    );

    let frozen = FrozenProcess(frozen);
    shell.output(&format!("kill -STOP {}", frozen.0));
    let both = &["kafka.broker@n1", "kafka.broker@n2"][..];
    let cases = [
        ("sdtd groups list", both),
        ("sdtd groups describe relay", both),
        ("sdtd groups reset relay --to end --yes", both),
        ("sdtd bench --yes", both),
        ("sdtd top", &["FROZEN", "DOWN", "is frozen"]),
        (
            "sdtd consume single",
            &["SDTD-TOPIC-09", "2 of 3 partitions"],
        ),
        ("sdtd consume single --group relay", &["error[SDTD-"]),
        (
            "sdtd produce single --key-separator : --file keyed --timeout 10s",
            &["error[SDTD-", "broker"],
        ),
    ];
    for (running, expected) in cases.map(|(command, expected)| (shell.start(command), expected)) {
        let output = running.wait(120).assert_contains(expected);
        eprintln!(
            "without two brokers: {expected:?} within {:.0?}",
            output.took
        );
    }
}
