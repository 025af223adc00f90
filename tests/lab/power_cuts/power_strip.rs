//! All hosts lose power simultaneously, while clients on this machine write to them.

use std::collections::BTreeSet;
use std::io::Write as _;
use std::process::Stdio;
use std::time::Duration;

use crate::lab::connect::{no_code, psql_command, wait_for_query_result};
use crate::support::cli::{Cli, RunningCommand, run_with_timeout};
use crate::support::dashboard::{DashboardProcess, wait_for};
use crate::support::harness::report_progress;
use crate::support::lab::{Lab, address};

use super::{
    BOARDS, TOPIC, ZOOKEEPER_SERVICES, boot_and_check_canaries, deploy, wait_until_healthy,
    write_canaries,
};

/// The pause between two writes of a client.
const WRITE_INTERVAL: Duration = Duration::from_millis(10);
/// How many lines a client must have printed before a cut; nearly each is an acknowledgement.
const MIN_CLIENT_LINES: usize = 150;
/// Behaves like upstream's default, which leaves flushing to the kernel's writeback.
const NO_FLUSH_CONFIG: &str =
    "config: { log.flush.interval.messages: 1000000000, log.flush.interval.ms: 3600000 }";

/// Runs a client that writes each line of its stdin, and cuts the hosts' power after `duration`.
/// Returns what the client has printed; the hosts are still off.
fn cut_under_client(
    lab: &mut Lab,
    cli: &Cli,
    (hosts, duration): (&[&str], Duration),
    client: &str,
    line_of: impl Fn(u64) -> String + Send + 'static,
) -> String {
    write_canaries(lab, hosts);
    let mut command = cli.shell(&format!("exec {client} 2>&1"));
    let mut running = RunningCommand::start(command.stdin(Stdio::piped()));
    let mut input = running.take_stdin();
    let feeder = std::thread::spawn(move || {
        for n in 0.. {
            if writeln!(input, "{}", line_of(n)).is_err() {
                return;
            }
            std::thread::sleep(WRITE_INTERVAL);
        }
    });

    std::thread::sleep(duration);
    // A busy machine needs longer.
    wait_for("the client has written enough", 120, || {
        let printed = running.stdout_so_far();
        (printed.lines().count() > MIN_CLIENT_LINES)
            .then_some(())
            .ok_or(printed)
    });
    lab.run(&[&["unplug"], hosts].concat());
    let printed = running.stdout_so_far();
    running.kill();
    feeder.join().unwrap();
    printed
}

/// Cuts the power while kcat produces. Returns the number of acknowledged messages, and how many of
/// those are lost.
fn cut_under_kcat(lab: &mut Lab, cli: &Cli, hosts: &[&str], duration: Duration) -> (usize, usize) {
    let tag = format!("{:x}", fastrand::u32(..));
    let kcat = format!("kcat -b {} -t {TOPIC}", address("pi1"));
    let producer = format!("{kcat} -P -v -v -X acks=all -X linger.ms=0 -K :");
    // kcat reads its input in blocks of 1 KiB.
    let prefix = tag.clone();
    let line_of = move |n| format!("{n}:{prefix} {n} {:>1024}", "");
    let printed = cut_under_client(lab, cli, (hosts, duration), &producer, line_of);

    // `% Message delivered to partition 0 (offset 12) on broker 1`
    let reports = printed
        .lines()
        .filter(|line| line.contains("Message delivered"));
    let acknowledged: BTreeSet<String> = reports
        .map(|line| {
            let mut numbers = line
                .split([' ', ')'])
                .filter(|word| word.parse::<u64>().is_ok());
            format!(
                "{} {} {tag}",
                numbers.next().unwrap(),
                numbers.next().unwrap()
            )
        })
        .collect();
    assert!(acknowledged.len() > 100, "{printed}");

    boot_and_check_canaries(lab, hosts);
    wait_until_healthy(cli);
    let consumer = format!("{kcat} -C -e -q -f '%p %o %s\\n' | cut -d ' ' -f 1-3");
    let stored = run_with_timeout(&mut cli.shell(&consumer), 120).assert_success();
    let stored: BTreeSet<String> = stored.stdout.lines().map(str::to_owned).collect();
    (acknowledged.len(), acknowledged.difference(&stored).count())
}

pub fn a_topic_that_opts_out_loses_a_few_seconds_and_status_warns(lab: &mut Lab) {
    let cli = deploy(lab, &BOARDS, ZOOKEEPER_SERVICES);
    let opt_out = "sed -i 's/partitions: 3/&, config: { flush.messages: 1000000 }/' inventory.yaml
        sdtd topics apply --yes";
    run_with_timeout(&mut cli.shell(opt_out), 60).assert_success();
    // `status` must not warn after a cut of a single host, nor after a cut that follows a clean
    // stop.
    lab.run(&["unplug", "pi2"]);
    lab.run(&["boot", "pi2"]);
    assert!(wait_until_healthy(&cli).contains("all is well"));
    cli.run(&["stop", "--yes"]).assert_success();
    lab.run(&[&["unplug"], &BOARDS[..]].concat());
    lab.run(&[&["boot"], &BOARDS[..]].concat());
    assert!(wait_until_healthy(&cli).contains("all is well"));

    let (acknowledged, lost) = cut_under_kcat(lab, &cli, &BOARDS, Duration::from_secs(20));
    report_progress(&format!(
        "{lost} of {acknowledged} messages of 20 s are lost"
    ));
    assert!(lost < acknowledged / 4);

    let status = wait_until_healthy(&cli);
    let loss = "kafka may have lost the messages of the last 3 seconds";
    assert!(
        status.contains(loss) && !status.contains("all is well"),
        "{status}"
    );
    let dashboard = DashboardProcess::start(&mut cli.sdtd(&["dashboard"]), "127.0.0.1");
    dashboard.wait_for_text("/", loss);
}

/// A single broker with ZooKeeper keeps its leader epoch through a restart, so nothing in Kafka's
/// protocol reveals the truncation.
pub fn consumers_rewind_after_log_truncation(lab: &mut Lab) {
    let services =
        format!("zookeeper: {{ servers: 1 }}\n  kafka: {{ brokers: 1, {NO_FLUSH_CONFIG} }}");
    let hosts = &BOARDS[..1];
    let cli = deploy(lab, hosts, &services);
    let shell = |script: &str| run_with_timeout(&mut cli.shell(script), 120).assert_success();
    let produce = |range: &str| shell(&format!("seq {range} | sdtd produce {TOPIC} --partition 0"));
    let consume = |group: &str| shell(&format!("sdtd consume {TOPIC} --group {group}"));

    produce("1 100");
    lab.on("pi1", "sync -f /var/lib/kafka");
    let follow = ["consume", TOPIC, "--follow", "--from", "start"];
    let mut follower = RunningCommand::start(&mut cli.sdtd(&follow));
    produce("101 200");
    consume("early");
    consume("late");
    let has_printed = |follower: &RunningCommand, n: u64| {
        follower
            .stdout_so_far()
            .lines()
            .any(|line| line == n.to_string())
    };
    wait_for("the follower has read all", 60, || {
        has_printed(&follower, 200)
            .then_some(())
            .ok_or_else(String::new)
    });

    // Sync only the committed offsets, so that they survive and point beyond the truncated log.
    lab.on(
        "pi1",
        "sync /var/lib/kafka/broker/__consumer_offsets-*/*.log",
    );
    let signal =
        |name: &str, follower: &RunningCommand| shell(&format!("kill -{name} {}", follower.pid()));
    signal("STOP", &follower);
    lab.run(&["unplug", "pi1"]);
    lab.run(&["boot", "pi1"]);

    let remedy = format!("sdtd groups reset early --topic {TOPIC} --partition 0");
    wait_for("the group is named", 300, || {
        let status = cli.run(&["status"]);
        let text = status.combined();
        let is_named = text.contains("group early is beyond the end") && text.contains(&remedy);
        (is_named && status.code == Some(4))
            .then_some(())
            .ok_or(text)
    });
    cli.run(&["groups", "describe", "early"])
        .assert_contains(&["SDTD-GROUP-03"]);

    produce("1001 1050");
    assert!(
        consume("early").stdout.contains("1001\n"),
        "while the offset is beyond the end"
    );
    produce("1051 1300");
    assert!(
        consume("late").stdout.contains("1001\n"),
        "after the log has grown again"
    );

    signal("CONT", &follower);
    wait_for("the follower has read the new messages", 120, || {
        assert!(!follower.has_exited());
        has_printed(&follower, 1300)
            .then_some(())
            .ok_or_else(String::new)
    });
    let printed = follower.stdout_so_far();
    let expected: String = (1..=200)
        .chain(1001..=1300)
        .map(|n| format!("{n}\n"))
        .collect();
    assert_eq!(printed, expected);
    follower.kill();
}

/// The table keeps rows of messages that the topic has lost, and gets one for each new message.
pub fn the_bikes_example_has_a_row_for_every_message(lab: &mut Lab) {
    let cli = Cli::on_laptop();
    let inventory = no_code::deploy_example(lab, &cli, "");
    let text = std::fs::read_to_string(&inventory).unwrap();
    let shell = |script: &str| run_with_timeout(&mut cli.shell(script), 120).assert_success();

    for round in 0..3 {
        if round == 2 {
            // The worst case: the log grows past the group's offset before the sink reads again.
            let changed = text.replace("brokers: 1", &format!("brokers: 1, {NO_FLUSH_CONFIG}"));
            cli.write_inventory(&changed);
            cli.run(&["deploy", "--yes", "--accept-unavailable"])
                .assert_success();
            lab.on("pi1", "systemctl disable connect-worker && sync -f /etc");
        }
        write_canaries(lab, &["pi1"]);
        std::thread::sleep(Duration::from_secs(15));
        lab.on("pi1", "sync /var/lib/kafka/node/__consumer_offsets-*/*.log");
        lab.run(&["unplug", "pi1"]);
        boot_and_check_canaries(lab, &["pi1"]);
        if round == 2 {
            shell("until sdtd topics list; do sleep 1; done");
            shell("seq 500 | sed 's/.*/{\"number\": &}/' | sdtd produce stations");
            lab.on("pi1", "systemctl enable --now connect-worker");
        }
        wait_until_healthy(&cli);

        let list = format!(
            "kcat -b {} -t stations -C -e -q -f '(%o, %T),'",
            address("pi1")
        );
        let messages = shell(&list).stdout;
        let missing = format!(
            "select count(*) from (values {}) as message (place, ms) where not exists (select from \
             stations where kafka_offset = place and round(extract(epoch from time) * 1000) = ms)",
            messages.trim_end_matches(',')
        );
        wait_for_query_result(lab, "pi1", &missing, "0");
        let reused = "select count(*) - count(distinct kafka_offset) from stations";
        let reused = lab.on("pi1", &psql_command(reused));
        let count = messages.matches('(').count();
        report_progress(&format!(
            "{count} messages have rows; {} offsets were reused",
            reused.trim()
        ));
    }
}

/// Jupyter itself syncs neither checkpoints nor the later chunks of an upload.
pub fn jupyter_keeps_checkpoints_and_uploads(lab: &mut Lab) {
    let cli = deploy(lab, &["pi1"], "jupyter: {}");
    let prelude = format!(
        r#"base=http://{}:8888
        send() {{ curl -fsS -b jar -c jar -H "X-XSRFToken: $(awk '/_xsrf/ {{ print $7 }}' jar)" "$@"; }}
        : >jar
        send $base/login >/dev/null
        send $base/login --data-urlencode "password=$(sdtd secret jupyter password)"
        contents=$base/api/contents
        "#,
        address("pi1")
    );
    let run = |script: &str| {
        run_with_timeout(&mut cli.shell(&format!("{prelude}{script}")), 120).assert_success()
    };
    let cut = |lab: &mut Lab, script: &str| {
        write_canaries(lab, &["pi1"]);
        run(script);
        lab.run(&["unplug", "pi1"]);
        boot_and_check_canaries(lab, &["pi1"]);
        wait_until_healthy(&cli);
    };
    let revert = "send -X POST $contents/mine.ipynb/checkpoints/checkpoint";

    // Saving a new notebook also creates its checkpoint.
    cut(
        lab,
        r#"send -X PUT $contents/mine.ipynb -d '{"type": "notebook", "content":
            {"cells": [], "metadata": {"title": "my work"}, "nbformat": 4, "nbformat_minor": 5}}'
        for chunk in 1 2 -1; do
            send -X PUT $contents/data.csv -d '{"type": "file", "format": "text", "chunk": '$chunk', "content": "part'$chunk';"}'
        done"#,
    );
    run(&format!("{revert}; send $contents/mine.ipynb")).assert_contains(&["my work"]);
    cut(lab, revert);
    run("send $contents/mine.ipynb").assert_contains(&["my work"]);
    run("send $contents/data.csv").assert_contains(&["part1;part2;part-1;"]);

    // A power cut under an earlier sdtd may have left an empty checkpoint.
    lab.on(
        "pi1",
        ": >/var/lib/jupyter/server/files/.ipynb_checkpoints/mine-checkpoint.ipynb",
    );
    run(&format!("{revert} || true; send $contents/mine.ipynb")).assert_contains(&["my work"]);
}
