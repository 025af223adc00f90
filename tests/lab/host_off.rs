//! One host of three is off, and later is lost with its data, as when its SD card dies.

use std::process::Command;

use crate::support::cli::{Cli, CommandOutput, RunningCommand, run_with_timeout};
use crate::support::dashboard::wait_for;
use crate::support::harness::report_progress;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{Lab, address};

/// The commands that only read, each with its exit code while a host is off.
const READ_ONLY_COMMANDS: [(&str, i32); 13] = [
    ("status", 4),
    ("topics list", 0),
    ("topics describe conversation", 0),
    ("groups list", 0),
    ("groups describe readers", 0),
    ("consume safe --from beginning", 0),
    ("logs -n 1", 4),
    ("top --once", 0),
    ("check", 4),
    ("plan", 4),
    ("verify", 4),
    ("security status", 0),
    ("history", 0),
];

pub fn zookeeper_cluster_is_usable_with_a_host_off_and_replaces_it(lab: &mut Lab) {
    lose_a_host(
        lab,
        "zookeeper: { servers: [pi1, pi2, pi3] }\n  kafka: { brokers: [pi1, pi2, pi3] }",
        "grep -qx broker.id=1 /var/lib/kafka/broker/meta.properties && cd /var/lib/zookeeper/server \
         && grep -qx 1 myid && ! test -e initialize",
    );
}

pub fn kraft_cluster_is_usable_with_a_host_off_and_replaces_it(lab: &mut Lab) {
    lose_a_host(
        lab,
        "kafka: { version: 4.1.1, controllers: [pi1, pi2, pi3], brokers: [pi1, pi2, pi3] }",
        "grep -qx node.id=1 /var/lib/kafka/broker/meta.properties",
    );
}

/// The script `has_ids` must succeed on the host that replaces the first one.
fn lose_a_host(lab: &mut Lab, services: &str, has_ids: &str) {
    lab.reset_hosts();
    let cli = Cli::new();
    let five = Inventory::new().with_services(&format!("services:\n  {services}\n"));
    let three = without_host(&without_host(&five, "pi4"), "pi5");
    let inventory = cli.write_inventory(&three);
    cli.deploy(&inventory).assert_success();
    create_topics(&cli);

    // The first host is the one that clients try first.
    let dropped = DroppedPackets::of(lab, "pi1");
    wait_for("the broker of pi1 is missed", 90, || {
        let described = run(&cli, "topics describe conversation").combined();
        let is_missed = described.contains("no leader, and no replica but on pi1");
        is_missed.then_some(()).ok_or(described)
    });
    check_read_only_commands(&cli);
    check_writes(&cli);
    check_changes(&cli);

    let mut watch = RunningCommand::start(&mut cli.sdtd(&["status", "--watch"]));
    wait_for_output(&watch, "pi1 does not answer");
    drop(dropped);
    lab.run(&["join", "pi1"]);
    wait_for_output(&watch, "all is well");
    assert!(!watch.has_exited());
    watch.kill();

    lab.run(&["kill", "pi1"]);
    cli.write_inventory(&without_host(&five, "pi4"));
    replace_by_following_the_messages(&cli);
    lab.on("pi5", has_ids);
    run(&cli, "destroy").assert_success();
}

fn without_host(inventory: &str, host: &str) -> String {
    let lines = inventory.lines();
    let kept = lines.filter(|line| !line.starts_with(&format!("  {host}:")));
    kept.map(|line| format!("{line}\n")).collect()
}

#[track_caller]
fn run(cli: &Cli, line: &str) -> CommandOutput {
    let words: Vec<&str> = line.split(' ').chain(["--yes"]).collect();
    cli.run(&words)
}

fn wait_for_output(command: &RunningCommand, text: &str) {
    wait_for(text, 150, || {
        let output = command.stdout_so_far();
        output.contains(text).then_some(()).ok_or(output)
    });
}

fn create_topics(cli: &Cli) {
    for topic in [
        "conversation --partitions 3 --replication 1",
        "doomed --partitions 3 --replication 1",
        "two --partitions 3 --replication 2",
        "strict --partitions 3 --config min.insync.replicas=3",
        "safe --partitions 3",
    ] {
        run(cli, &format!("topics create {topic}")).assert_success();
    }
    for partition in 0..3 {
        let line = format!("produce conversation old-{partition} --partition {partition}");
        run(cli, &line).assert_success();
    }
    run(cli, "produce safe kept").assert_success();
    run(cli, "consume safe --group readers").assert_contains(&["kept"]);
}

fn check_read_only_commands(cli: &Cli) {
    let runs_before = run(cli, "history").stdout.lines().count();
    run(cli, "topics list").assert_contains(&["no writes to 1 partition"]);
    assert_eq!(run(cli, "history").stdout.lines().count(), runs_before);

    for (line, code) in READ_ONLY_COMMANDS {
        let output = run(cli, line).assert_code(code);
        assert!(!output.combined().contains("refused"), "{output}");
        report_progress(&format!(
            "with a host off, `{line}` took {:.1?}",
            output.took
        ));
    }

    let status = run(cli, "status");
    let sentence = "lab: pi1 does not answer; 5 partitions take no writes.";
    assert!(status.stdout.starts_with(sentence), "{status}");
    run(cli, "topics describe strict").assert_contains(&["take no writes: 2 in sync, 3 needed"]);
}

fn check_writes(cli: &Cli) {
    let mut refused = 0;
    for partition in 0..3 {
        run(cli, &format!("produce two hello --partition {partition}")).assert_success();

        // `produce` must fail fast: waiting for its timeout of 1 h would make the test time out.
        let line = format!("produce conversation new --partition {partition} --timeout 1h");
        let written = run(cli, &line);
        if written.code != Some(0) {
            let cause = format!("partition {partition} of conversation takes no writes");
            written.assert_code(1).assert_contains(&[&cause, "pi1"]);
            refused += 1;
        }
    }
    assert_eq!(refused, 1);

    cli.write("long.txt", &"x".repeat(30_000_000));
    let too_long = run(cli, "produce safe --file long.txt --timeout 1h").assert_code(1);
    too_long.assert_contains(&["is too large for topic `safe`"]);
}

fn check_changes(cli: &Cli) {
    run(cli, "topics create later").assert_success();
    run(cli, "produce later hello").assert_success();
    let listing = format!("kcat -b {} -L -t later", address("pi2"));
    let listing = run_with_timeout(&mut cli.shell(&listing), 60);
    listing.assert_contains(&[",1, isrs: "]);
    run(cli, "topics delete doomed").assert_success();
    run(cli, "groups reset readers --to beginning").assert_success();

    let advice = run(cli, "topics describe strict");
    run(cli, &quoted_after(&advice, "sdtd ")).assert_success();
    run(cli, "produce strict hello").assert_success();

    run(cli, "unlock")
        .assert_success()
        .assert_contains(&["pi1", "not locked"]);

    // Only a command that leaves something undone on the unreachable host exits with 3.
    run(cli, "stop --only kafka.broker@pi2").assert_success();
    run(cli, "start")
        .assert_code(3)
        .assert_contains(&["other hosts: done"]);
}

/// Returns the rest of the last text in backticks that begins with `start`.
#[track_caller]
fn quoted_after(output: &CommandOutput, start: &str) -> String {
    let text = output
        .combined()
        .split_whitespace()
        .collect::<Vec<_>>()
        .join(" ");
    let mut quoted = text.split('`').skip(1).step_by(2).collect::<Vec<_>>();
    quoted.reverse();
    let found = quoted.iter().find_map(|span| span.strip_prefix(start));
    found
        .unwrap_or_else(|| panic!("{output}\nnames no `{start}…`"))
        .to_owned()
}

fn replace_by_following_the_messages(cli: &Cli) {
    let unreachable = run(cli, "replace pi1").assert_code(3);
    let replace = quoted_after(&unreachable, "sdtd ").replace("OTHER=ADDRESS", "pi5");

    let refused = run(cli, &replace).assert_code(6);
    let refused = refused.assert_contains(&["pi1 had the only replica", "topic conversation"]);
    let topics = quoted_after(&refused, "--accept-loss ");
    assert_eq!(topics, "conversation");
    let mut replace = format!("{replace} --accept-loss {topics}");

    // With ZooKeeper the other brokers restart, and they have the topic's other partitions.
    let mut replaced = run(cli, &replace);
    if replaced.code == Some(6) {
        replace = format!("{replace} --{}", quoted_after(&replaced, "--"));
        replaced = run(cli, &replace);
    }
    replaced
        .assert_success()
        .assert_contains(&["as you have accepted"]);

    let kept = run(cli, "consume conversation --from beginning").assert_success();
    assert_eq!(kept.stdout.matches("old-").count(), 2, "{kept}");
    for partition in 0..3 {
        run(
            cli,
            &format!("produce conversation again --partition {partition}"),
        )
        .assert_success();
    }
    run(cli, "consume safe --from beginning").assert_contains(&["kept"]);

    let status = run(cli, "status").assert_success();
    let forget = format!("deploy {}", quoted_after(&status, "sdtd deploy "));
    run(cli, &forget).assert_success();
    let status = run(cli, "status").assert_success();
    assert!(!status.combined().contains("pi1"), "{status}");
}

/// A cut link on which packets vanish, as behind a router. It pins the host's ARP entry on the
/// other hosts; otherwise their ARP requests would go unanswered, and connections would fail fast.
struct DroppedPackets(String);

impl DroppedPackets {
    fn of(lab: &mut Lab, host: &str) -> Self {
        let address = address(host);
        let hardware = lab.on(host, "cat /sys/class/net/host0/address");
        let device = format!("$(ip route get {address} | sed -n 's/.* dev \\([^ ]*\\).*/\\1/p')");
        let entry = format!("{address} lladdr {} dev {device}", hardware.trim());

        let pin = format!("ip neighbour replace {entry} nud permanent");
        for other in ["pi2", "pi3"] {
            lab.on(other, &pin);
        }
        run_with_timeout(Command::new("sh").args(["-c", &pin]), 10).assert_success();
        lab.run(&["cut", host]);
        Self(entry)
    }
}

impl Drop for DroppedPackets {
    fn drop(&mut self) {
        let unpin = format!("ip neighbour delete {}", self.0);
        run_with_timeout(Command::new("sh").args(["-c", &unpin]), 10);
    }
}
