//! The dashboard in a real browser, while brokers and hosts die. `SDTD_SCREENSHOTS=FOLDER` saves
//! screenshots of each state.

use std::time::{Duration, Instant};

use crate::support::browser::Browser;
use crate::support::cli::{Cli, RunningCommand, run_with_timeout};
use crate::support::dashboard::{DashboardProcess, wait_for, wait_until_page_is_healthy};
use crate::support::harness::report_progress;
use crate::support::lab::inventory::{Inventory, TOPIC};
use crate::support::lab::{HOSTS, Lab};
use crate::support::load::slack;

/// The default cluster under a light load, with its dashboard open in a browser.
struct WatchedCluster {
    browser: Browser,
    dashboard: DashboardProcess,
    _load: RunningCommand,
    cli: Cli,
}

/// Runs a test on the default cluster with its dashboard, and waits until the cluster is healthy
/// again. Skips the test without Chromium.
fn with_watched_cluster(lab: &mut Lab, test: fn(&mut Lab, &mut WatchedCluster)) {
    let cli = Cli::new();
    lab.use_default_cluster(&cli);
    cli.write_inventory(&format!("drills: allowed\n{}", Inventory::new().text()));
    cli.run(&[
        "topics",
        "create",
        "page-views",
        "--partitions",
        "5",
        "--yes",
    ])
    .assert_success();

    let load = [
        "produce",
        "page-views",
        "--sample",
        "clicks",
        "--rate",
        "200",
        "--timeout",
        "10m",
    ];
    let load = RunningCommand::start(&mut cli.sdtd(&load));

    let dashboard = DashboardProcess::start(&mut cli.sdtd(&["dashboard"]), "127.0.0.1");
    let browser = Browser::open(&dashboard.link);
    let mut cluster = WatchedCluster {
        browser,
        dashboard,
        _load: load,
        cli,
    };

    cluster.wait_until_healthy();
    test(lab, &mut cluster);
    cluster.wait_until_healthy();

    drop(cluster._load);
    cluster
        .cli
        .run(&["topics", "delete", "page-views", "--yes"])
        .assert_success();
}

impl WatchedCluster {
    fn wait_until_healthy(&mut self) {
        wait_until_page_is_healthy(|| self.browser.text_of("#sentence"));
    }

    /// Fills in the form of an action, confirms each of its questions, and checks that it succeeds.
    fn run_action(&mut self, kind: &str, fields: &[(&str, &str)]) {
        let (browser, button) = (&mut self.browser, format!("[value={kind}]"));
        let previous = browser.text_of("#action h2");
        for (name, value) in fields {
            browser.evaluate(&format!(
                "document.querySelector('{button}').form.elements.{name}.value = '{value}'"
            ));
        }

        browser.click(&button);
        wait_for(kind, 600, || {
            let shown = browser.text_of("#action");
            if browser.text_of("#action h2") == previous {
                return Err(browser.text_of("main"));
            }
            browser.evaluate("document.querySelector('[value=yes]')?.click()");
            (!browser.text_of("#verdict").is_empty())
                .then_some(())
                .ok_or(shown)
        });

        let (verdict, output) = (browser.text_of("#verdict"), browser.text_of("#action"));
        report_progress(&format!("dashboard: {kind}: {verdict}"));
        assert_eq!(
            browser.evaluate("document.querySelectorAll('#verdict .bad').length"),
            0,
            "{output}"
        );
    }

    /// Checks that the open page shows the cause within 3 s, that pages load within 1 s, and that
    /// the charts keep updating.
    fn assert_cause_is_reported(&mut self, name: &str, sentence: &str) {
        let began = Instant::now();
        self.browser
            .wait_for_text("#sentence", sentence, 3 * slack() + 1);
        let (named_after, mut slowest) = (began.elapsed(), Duration::ZERO);

        for path in [
            "/",
            "/topics",
            "/groups",
            "/instances",
            "/logs",
            "/runs",
            "/messages",
            "/actions",
            "/metrics",
        ] {
            let began = Instant::now();
            assert_eq!(self.dashboard.fetch(path).status, 200, "{path}");
            slowest = slowest.max(began.elapsed());
        }
        report_progress(&format!(
            "dashboard: {name}: named after {named_after:.1?}, slowest page {slowest:.0?}"
        ));
        assert!(slowest < Duration::from_secs(slack()));

        self.browser.check_appearance(name);
        let chart = "document.querySelector('.chart canvas').toDataURL()";
        let before = self.browser.evaluate(chart);
        wait_for("the charts are updated", 20, || {
            (self.browser.evaluate(chart) != before)
                .then_some(())
                .ok_or_else(String::new)
        });
    }
}

/// Every page shows the cluster's state, hostile messages are escaped, and a frozen broker is
/// reported.
pub fn every_page_shows_the_cluster(lab: &mut Lab) {
    with_watched_cluster(lab, |lab, cluster| {
        cluster
            .cli
            .run(&[
                "consume",
                "page-views",
                "--group",
                "<b>shop",
                "--count",
                "50",
            ])
            .assert_success();

        let (browser, dashboard) = (&mut cluster.browser, &cluster.dashboard);
        dashboard.wait_for_text("/groups", "shop");
        for (name, address, text) in [
            ("topics", "topics", TOPIC),
            ("topic", "topic?name=page-views", "<b>shop"),
            ("groups", "groups", "page-views"),
            ("group", "group?name=%3Cb%3Eshop", "page-views"),
            ("instances", "instances", "leader"),
            ("logs", "logs?contains=leader+epoch", "Leader page-views-"),
            ("runs", "runs", "done"),
            ("overview", "overview", "messages/s"),
        ] {
            browser.visit(address);
            browser.wait_for_text("main", text, 30);
            browser.check_appearance(name);
        }

        browser.click("#language");
        browser.wait_for_text("main", "Ce qui s’est passé", 10);
        browser.check_appearance("french");
        browser.click("#language");
        cluster.wait_until_healthy();

        cluster
            .browser
            .visit("messages?topic=page-views&follow=true&contains=late-arrival");
        wait_for("the page follows the topic", 60, || {
            cluster
                .cli
                .run(&["produce", "page-views", "late-arrival"])
                .assert_success();
            let hits = cluster.browser.text_of("#hits");
            hits.contains("late-arrival").then_some(()).ok_or(hits)
        });

        show_hostile_messages(cluster);
        search_many_messages(cluster);

        cluster.browser.visit("overview");
        lab.on("pi5", "systemctl kill -s STOP kafka-broker");
        cluster.assert_cause_is_reported("frozen", "kafka.broker@pi5 is frozen");
        lab.on("pi5", "systemctl kill -s CONT kafka-broker");
        cluster
            .browser
            .wait_for_text("ol.marks", "kafka.broker@pi5 runs again", 20);
    })
}

/// Messages with a script, a 64-bit number, invalid UTF-8 or 5 MB of text are shown as plain text,
/// and the large message can be downloaded.
fn show_hostile_messages(cluster: &mut WatchedCluster) {
    let script = "<script>alert(1)</script><img src=x onerror=alert(2)>";
    let lines = format!(
        "{script}\n{{\"id\":18446744073709551615}}\n{}\n",
        "x".repeat(5_000_000)
    );
    std::fs::write(
        cluster.cli.path("hostile"),
        [lines.as_bytes(), b"a\xff\xfeb\n"].concat(),
    )
    .unwrap();
    let commands =
        "sdtd topics create hostile --partitions 1 --config max.message.bytes=6000000 --yes
        sdtd produce hostile --raw --file hostile";
    run_with_timeout(&mut cluster.cli.shell(commands), 120).assert_success();

    let browser = &mut cluster.browser;
    browser.visit("messages?topic=hostile");
    browser.wait_for_text("#search-progress", "Reached the end", 30);
    let shown = browser.text_of("#hits");
    for text in [
        script,
        "18446744073709551615",
        r"a\xff\xfeb",
        "xxx…",
        "Download all 5.0 MB",
    ] {
        assert!(
            shown.contains(text) && shown.len() < 4000,
            "no {text} in {shown}"
        );
    }

    assert_eq!(
        browser.evaluate("document.querySelectorAll('#hits img, #hits script').length"),
        0
    );
    browser.check_appearance("messages");

    let download = cluster
        .dashboard
        .fetch("/message?topic=hostile&partition=0&offset=2");
    assert!(download.body.len() == 5_000_000 && download.head.contains("attachment"));
    cluster
        .cli
        .run(&["topics", "delete", "hostile", "--yes"])
        .assert_success();
}

/// A search reads all messages in constant memory. A search that stops at its limit resumes
/// without a gap or a duplicate.
fn search_many_messages(cluster: &mut WatchedCluster) {
    let count = 10_000_000;
    let commands = format!(
        "sdtd topics create many --partitions 3 --replication 1 --yes
         seq -f '<%.0f>' {count} | sdtd produce many"
    );
    run_with_timeout(&mut cluster.cli.shell(&commands), 900).assert_success();

    let (browser, mut peaks) = (&mut cluster.browser, Vec::new());
    for from in ["-20000", "start"] {
        browser.visit(&format!(
            "messages?topic=many&contains=%3C{count}%3E&from={from}"
        ));
        browser.wait_for_text("#search-progress", "Reached the end", 900);
        peaks.push(cluster.dashboard.peak_memory_kb());
    }

    let progress = browser.text_of("#search-progress").replace(',', "");
    assert!(
        progress.contains(&format!("Read {count} of")) && progress.contains("found 1."),
        "{progress}"
    );
    report_progress(&format!(
        "dashboard: memory after a search of 60,000 and of {count} messages: {peaks:?} kB"
    ));
    assert!(peaks[1] < peaks[0] + 20_000);

    browser.visit("messages?topic=many&from=-50");
    browser.wait_for_text("#search-progress", "there may be more", 30);
    let mut shown = browser.text_of("#hits tbody");
    browser.click("#resume-search");
    browser.wait_for_text("#search-progress", "Reached the end", 30);
    shown += &browser.text_of("#hits tbody");
    let values: std::collections::BTreeSet<_> = shown
        .split('<')
        .skip(1)
        .map(|rest| rest.split('>').next())
        .collect();
    assert_eq!((values.len(), shown.matches('<').count()), (150, 150));
    cluster
        .cli
        .run(&["topics", "delete", "many", "--yes"])
        .assert_success();
}

/// Returns the seconds within the hour of the time in a banner's sentence.
fn seconds_of_since(banner: &str) -> u64 {
    let time = banner.split(", since ").nth(1).unwrap();
    time[3..5].parse::<u64>().unwrap() * 60 + time[6..8].parse::<u64>().unwrap()
}

/// A broker is killed, all are stopped, and a host is switched off. The page reports each outage,
/// and clears it afterwards.
pub fn outages_are_reported_and_clear_after_recovery(lab: &mut Lab) {
    with_watched_cluster(lab, |lab, cluster| {
        lab.on("pi4", "systemctl kill -s KILL kafka-broker");
        cluster.assert_cause_is_reported("killed", "kafka.broker@pi4 is down");
        cluster.wait_until_healthy();

        std::thread::scope(|threads| {
            let (lab, command) = (
                &*lab,
                "systemctl kill -s KILL kafka-broker; systemctl stop kafka-broker",
            );
            for host in HOSTS {
                threads.spawn(move || lab.on(host, command));
            }
        });
        cluster.assert_cause_is_reported("all-down", "kafka.broker@pi1 is down");
        cluster
            .browser
            .wait_for_text("#status", "kafka.broker@pi5 is down", 10);
        cluster
            .browser
            .wait_for_text("#status", "It was killed.", 20);
        cluster
            .dashboard
            .wait_for_text("/log-lines?only=pi5", "INFO");
        // A dashboard that starts later learns from systemd since when the broker is down.
        let stopped = cluster.browser.text_of("#sentence");
        std::thread::sleep(Duration::from_secs(10));
        let later = DashboardProcess::start(&mut cluster.cli.sdtd(&["dashboard"]), "127.0.0.1");
        let page = later.wait_for_text("/", "It was killed.");
        let delay_s = (seconds_of_since(&page) + 3600 - seconds_of_since(&stopped) + 5) % 3600;
        assert!(
            delay_s < 10 && !page.contains("or earlier"),
            "{stopped}\n{page}"
        );
        drop(later);

        for host in HOSTS {
            lab.on(host, "systemctl start kafka-broker");
        }
        cluster.wait_until_healthy();

        // Without its link the host can't even close its connections.
        lab.run(&["cut", "pi3"]);
        cluster.assert_cause_is_reported("host-off", "pi3 does not answer");
        lab.run(&["kill", "pi3"]);
        cluster.dashboard.wait_for_text("/log-lines", "pi3");
        let late = DashboardProcess::start(&mut cluster.cli.sdtd(&["dashboard"]), "127.0.0.1");
        let page = late.wait_for_text("/", "pi3 does not answer, since");
        assert!(page.contains("or earlier."), "{page}");

        lab.run(&["boot", "pi3"]);
        lab.run(&["join", "pi3"]);
        cluster.wait_until_healthy();
        wait_until_page_is_healthy(|| late.fetch("/").text());
    })
}

/// An action shows its plan and changes nothing until it is confirmed; a drill ends with its
/// verdict.
pub fn an_action_waits_for_confirmation(lab: &mut Lab) {
    with_watched_cluster(lab, |lab, cluster| {
        let (browser, starts) = (&mut cluster.browser, lab.unit_start_times());
        browser.visit("actions");
        for (answer, result) in [("no", "cancelled"), ("yes", "done")] {
            browser.evaluate(
                "document.querySelector('[value=restart]').form.target.value = 'kafka.broker@pi5'",
            );
            // A second click within a moment would count as a double click.
            std::thread::sleep(Duration::from_secs(1));
            browser.click("[value=restart]");
            let plan = browser.wait_for_text("#action", "Carry out this plan?", 60);
            assert!(
                plan.contains("sdtd restart --only kafka.broker@pi5") && plan.contains("Plan: "),
                "{plan}"
            );
            assert_eq!(
                cluster
                    .dashboard
                    .post_form("/answer-action", "question=1-0&answer=yes")
                    .status,
                409
            );
            assert_eq!(
                cluster
                    .dashboard
                    .post_form("/start-action", "kind=rebalance")
                    .status,
                409
            );
            assert_eq!(lab.unit_start_times(), starts);
            browser.check_appearance("plan");
            browser.click(&format!("[value={answer}]"));
            browser.wait_for_text("#verdict", result, 180);
        }

        let restarted: Vec<_> = lab
            .unit_start_times()
            .into_iter()
            .filter(|(unit, start)| starts[unit] != *start)
            .collect();
        assert!(
            restarted.len() == 1 && restarted[0].0 == "kafka-broker@pi5",
            "{restarted:?}"
        );
        cluster.wait_until_healthy();

        let browser = &mut cluster.browser;
        browser.click("[value=drill]");
        let plan = browser.wait_for_text("#action", "Carry out this plan?", 60);
        assert!(plan.contains("A partition leader is killed"), "{plan}");
        browser.click("[value=yes]");
        browser.wait_for_text("#status", "is down", 120);
        browser.wait_for_text("#status", "A run of sdtd is under way", 5);
        let verdict = browser.wait_for_text("#verdict", "lost 0, writes paused", 300);
        report_progress(&format!("dashboard: {verdict}"));
        browser.check_appearance("drill");

        browser.visit("runs");
        browser.evaluate("[...document.querySelectorAll('tbody tr')].find(row => row.innerText.includes('restart')).querySelector('a').click()");
        browser.wait_for_text("#live", "Plan: ", 10);
        browser.check_appearance("run");
    })
}

/// The page removes a broker and adds it again, changes a topic's replicas, rebalances, and
/// restores an emptied host.
pub fn actions_scale_rebalance_and_replace(lab: &mut Lab) {
    with_watched_cluster(lab, |lab, cluster| {
        lab.mark_changed();
        cluster.browser.visit("actions");
        for count in ["4", "5"] {
            cluster.run_action("scale", &[("target", "kafka.broker"), ("count", count)]);
            cluster
                .dashboard
                .wait_for_text("/metrics", &format!("kafka_brokers {count}"));
            cluster.wait_until_healthy();
        }

        cluster.run_action("replicate", &[("target", "page-views"), ("count", "4")]);
        cluster.dashboard.wait_for_text(
            "/metrics",
            "kafka_topic_partition_replicas{partition=\"0\",topic=\"page-views\"} 4",
        );
        cluster.run_action("rebalance", &[]);

        lab.run(&["kill", "pi4"]);
        super::replace::boot_with_empty_disk(lab, "pi4");
        cluster.run_action("replace", &[("target", "pi4")]);
        lab.on("pi4", "systemctl is-active kafka-broker");
    })
}

/// A topic is created, written, reset and deleted in the browser, each time by a command of sdtd.
pub fn the_console_manages_a_topic_and_a_group(lab: &mut Lab) {
    with_watched_cluster(lab, |_, cluster| {
        cluster.browser.visit("actions");
        cluster.run_action("create", &[("target", "notes"), ("count", "2")]);
        cluster.dashboard.wait_for_text("/topics", "notes");

        let message = r#"{"city":"\u00c9vry","bikes":7}"#;
        cluster.browser.visit("topic?name=notes");
        cluster
            .browser
            .wait_for_text("main", "min.insync.replicas", 30);
        cluster.browser.check_appearance("console");
        let escaped = message.replace('\\', "\\\\");
        cluster.run_action("send", &[("key", "k"), ("value", &escaped)]);
        cluster.browser.visit("messages?topic=notes");
        cluster
            .browser
            .wait_for_text("main", "\"city\": \"Évry\"", 30);

        let consume = ["consume", "notes", "--group", "readers", "--count", "1"];
        assert_eq!(cluster.cli.run(&consume).stdout.trim(), message);
        cluster.dashboard.wait_for_text("/groups", "readers");
        cluster.browser.visit("group?name=readers");
        cluster.run_action("reset", &[("value", "start")]);
        assert_eq!(cluster.cli.run(&consume).stdout.trim(), message);

        let has_topic = |cli: &Cli| cli.run(&["topics", "list"]).stdout.contains("notes");
        let browser = &mut cluster.browser;
        browser.visit("topic?name=notes");
        browser.click("[value=delete]");
        browser.wait_for_text("#action", "Carry out this plan?", 60);
        assert!(has_topic(&cluster.cli));
        browser.click("[value=yes]");
        browser.wait_for_text("#verdict", "done", 60);
        assert!(!has_topic(&cluster.cli));
    });
}
