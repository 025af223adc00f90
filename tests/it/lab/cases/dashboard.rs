//! The dashboard in a real browser, while brokers and hosts die. `SDTD_SCREENSHOTS=FOLDER` saves pictures of each state.

use std::time::{Duration, Instant};

use crate::dashboard::browser::Browser;
use crate::dashboard::server::{DashboardProcess, wait_for};
use crate::lab::hosts::{HOSTS, Lab};
use crate::lab::inventory::{Inventory, TOPIC};
use crate::lab::laptop::{Laptop, Running, run_for};
use crate::lab::load::slack;
use crate::lab::say;

use super::Done;

/// The usual cluster under a light load, with its dashboard open in a browser.
struct WatchedCluster {
    browser: Browser,
    dashboard: DashboardProcess,
    _load: Running,
    laptop: Laptop,
}

/// Runs a test on the usual cluster with its dashboard, and waits until all is well again; skips it without Chromium.
fn with_watched_cluster(lab: &mut Lab, test: fn(&mut Lab, &mut WatchedCluster)) -> Done {
    let laptop = Laptop::new();
    lab.deployed(&laptop);
    laptop.inventory(&format!("drills: allowed\n{}", Inventory::new().text()));
    laptop
        .run(&[
            "topics",
            "create",
            "page-views",
            "--partitions",
            "5",
            "--yes",
        ])
        .expect(0);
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
    let load = Running::start(&mut laptop.sdtd(&load));
    let dashboard = DashboardProcess::start(&mut laptop.sdtd(&["dashboard"]), "127.0.0.1");
    let Some(browser) = Browser::open(&dashboard.link) else {
        return Done::Skipped("chromium is not installed".to_owned());
    };
    let mut cluster = WatchedCluster {
        browser,
        dashboard,
        _load: load,
        laptop,
    };
    cluster.wait_until_well();
    test(lab, &mut cluster);
    cluster.wait_until_well();
    drop(cluster._load);
    cluster
        .laptop
        .run(&["topics", "delete", "page-views", "--yes"])
        .expect(0);
    Done::Passed
}

/// Waits until a page names no outage and no partition. The lab's machine may be busy or full, which a page then says.
pub(super) fn wait_until_page_is_well(mut read_page: impl FnMut() -> String) {
    wait_for("all is well", 180, || {
        let page = read_page();
        let sentence = page
            .rsplit("id=\"sentence\"")
            .next()
            .unwrap()
            .split("</p>")
            .next()
            .unwrap();
        let harmless = [
            "All is well",
            "The CPU of",
            "The data disk of",
            "A metric of",
        ];
        harmless
            .iter()
            .any(|text| sentence.contains(text))
            .then_some(())
            .ok_or(page)
    });
}

impl WatchedCluster {
    fn wait_until_well(&mut self) {
        wait_until_page_is_well(|| self.browser.text_of("#sentence"));
    }

    /// Fills in the form of an action, confirms each of its questions, and checks that it succeeds.
    fn carry_out_action(&mut self, kind: &str, fields: &[(&str, &str)]) {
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
        say(&format!("dashboard: {kind}: {verdict}"));
        assert_eq!(
            browser.evaluate("document.querySelectorAll('#verdict .bad').length"),
            0,
            "{output}"
        );
    }

    /// Checks that the open page names a culprit within 3 s, that pages answer within 1 s, and that charts move on.
    fn expect_culprit(&mut self, name: &str, sentence: &str) {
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
        say(&format!(
            "dashboard: {name}: named after {named_after:.1?}, slowest page {slowest:.0?}"
        ));
        assert!(slowest < Duration::from_secs(slack()));
        self.browser.check_appearance(name);
        let chart = "document.querySelector('.chart canvas').toDataURL()";
        let before = self.browser.evaluate(chart);
        wait_for("the charts move on", 20, || {
            (self.browser.evaluate(chart) != before)
                .then_some(())
                .ok_or_else(String::new)
        });
    }
}

/// Every page shows what the cluster has, hostile messages stay text, and a frozen broker is named.
pub fn pages(lab: &mut Lab) -> Done {
    with_watched_cluster(lab, |lab, cluster| {
        cluster
            .laptop
            .run(&[
                "consume",
                "page-views",
                "--group",
                "<b>shop",
                "--count",
                "50",
            ])
            .expect(0);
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
        cluster.wait_until_well();
        cluster
            .browser
            .visit("messages?topic=page-views&follow=true&contains=late-arrival");
        wait_for("the page follows the topic", 60, || {
            cluster
                .laptop
                .run(&["produce", "page-views", "late-arrival"])
                .expect(0);
            let hits = cluster.browser.text_of("#hits");
            hits.contains("late-arrival").then_some(()).ok_or(hits)
        });
        show_hostile_messages(cluster);
        search_many_messages(cluster);
        cluster.browser.visit("overview");
        lab.on("pi5", "systemctl kill -s STOP kafka-broker");
        cluster.expect_culprit("frozen", "kafka.broker@pi5 is frozen");
        lab.on("pi5", "systemctl kill -s CONT kafka-broker");
        cluster
            .browser
            .wait_for_text(".marks", "kafka.broker@pi5 runs again", 20);
    })
}

/// A script, a 64-bit number, invalid UTF-8 and 5 MB are shown as they are, and the large one can be downloaded.
fn show_hostile_messages(cluster: &mut WatchedCluster) {
    let script = "<script>alert(1)</script><img src=x onerror=alert(2)>";
    let lines = format!(
        "{script}\n{{\"id\":18446744073709551615}}\n{}\n",
        "x".repeat(5_000_000)
    );
    std::fs::write(
        cluster.laptop.path("hostile"),
        [lines.as_bytes(), b"a\xff\xfeb\n"].concat(),
    )
    .unwrap();
    let commands =
        "sdtd topics create hostile --partitions 1 --config max.message.bytes=6000000 --yes
        sdtd produce hostile --file hostile";
    run_for(&mut cluster.laptop.shell(commands), 120).expect(0);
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
        .laptop
        .run(&["topics", "delete", "hostile", "--yes"])
        .expect(0);
}

/// A search reads all messages in flat memory, and one that stops at its limit goes on without a gap or a repetition.
fn search_many_messages(cluster: &mut WatchedCluster) {
    let count = if crate::full() { 10_000_000 } else { 200_000 };
    let commands = format!(
        "sdtd topics create many --partitions 3 --replication 1 --yes
         seq -f '<%.0f>' {count} | sdtd produce many"
    );
    run_for(&mut cluster.laptop.shell(&commands), 900).expect(0);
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
    say(&format!(
        "dashboard: memory after a search of 60,000 and of {count} messages: {peaks:?} kB"
    ));
    assert!(peaks[1] < peaks[0] + 20_000);
    browser.visit("messages?topic=many&from=-50");
    browser.wait_for_text("#search-progress", "there may be more", 30);
    let mut shown = browser.text_of("#hits tbody");
    browser.click("#resume-search");
    browser.wait_for_text("#search-progress", "Reached the end", 30);
    shown += &browser.text_of("#hits tbody");
    let values = std::collections::BTreeSet::from_iter(
        shown.split('<').skip(1).map(|rest| rest.split('>').next()),
    );
    assert_eq!((values.len(), shown.matches('<').count()), (150, 150));
    cluster
        .laptop
        .run(&["topics", "delete", "many", "--yes"])
        .expect(0);
}

/// A broker is killed, all are stopped, and a host is switched off: the page names each, and heals by itself.
pub fn outages(lab: &mut Lab) -> Done {
    with_watched_cluster(lab, |lab, cluster| {
        lab.on("pi4", "systemctl kill -s KILL kafka-broker");
        cluster.expect_culprit("killed", "kafka.broker@pi4 is down");
        cluster.wait_until_well();
        std::thread::scope(|threads| {
            let (lab, command) = (
                &*lab,
                "systemctl kill -s KILL kafka-broker; systemctl stop kafka-broker",
            );
            for host in HOSTS {
                threads.spawn(move || lab.on(host, command));
            }
        });
        cluster.expect_culprit("all-down", "kafka.broker@pi1 is down");
        cluster
            .browser
            .wait_for_text("#status", "kafka.broker@pi5 is down", 10);
        cluster
            .browser
            .wait_for_text("#status", "It was killed.", 20);
        cluster
            .dashboard
            .wait_for_text("/log-lines?only=pi5", "INFO");
        for host in HOSTS {
            lab.on(host, "systemctl start kafka-broker");
        }
        cluster.wait_until_well();
        // Without its link the host can't even close its connections.
        lab.run(&["cut", "pi3"]);
        cluster.expect_culprit("host-off", "Host pi3 does not answer");
        lab.run(&["kill", "pi3"]);
        cluster.dashboard.wait_for_text("/log-lines", "pi3");
        let late = DashboardProcess::start(&mut cluster.laptop.sdtd(&["dashboard"]), "127.0.0.1");
        late.wait_for_text("/", "Host pi3 does not answer");
        lab.run(&["boot", "pi3"]);
        lab.run(&["join", "pi3"]);
        cluster.wait_until_well();
        wait_until_page_is_well(|| late.fetch("/").text());
    })
}

/// An action shows its plan and changes nothing until it is confirmed; a drill ends with its verdict.
pub fn actions(lab: &mut Lab) -> Done {
    with_watched_cluster(lab, |lab, cluster| {
        let (browser, starts) = (&mut cluster.browser, lab.starts());
        browser.visit("actions");
        for (answer, result) in [("no", "nothing was changed"), ("yes", "done")] {
            browser.evaluate(
                "document.querySelector('[value=restart]').form.target.value = 'kafka.broker@pi5'",
            );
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
            assert_eq!(lab.starts(), starts);
            browser.check_appearance("plan");
            browser.click(&format!("[value={answer}]"));
            browser.wait_for_text("#verdict", result, 180);
        }
        let restarted = Vec::from_iter(
            lab.starts()
                .into_iter()
                .filter(|(unit, start)| starts[unit] != *start),
        );
        assert!(
            restarted.len() == 1 && restarted[0].0 == "kafka-broker@pi5",
            "{restarted:?}"
        );
        cluster.wait_until_well();
        let browser = &mut cluster.browser;
        browser.click("[value=drill]");
        let plan = browser.wait_for_text("#action", "Carry out this plan?", 60);
        assert!(plan.contains("A partition leader is killed"), "{plan}");
        browser.click("[value=yes]");
        browser.wait_for_text("#status", "is down", 120);
        browser.wait_for_text("#status", "A run of sdtd is under way", 5);
        let verdict = browser.wait_for_text("#verdict", "lost 0, writes paused", 300);
        say(&format!("dashboard: {verdict}"));
        browser.check_appearance("drill");
        browser.visit("runs");
        browser.evaluate("[...document.querySelectorAll('tbody tr')].find(row => row.innerText.includes('restart')).querySelector('a').click()");
        browser.wait_for_text("#live", "Plan: ", 10);
        browser.check_appearance("run");
    })
}

/// The page removes a broker and adds it again, changes a topic's replicas, rebalances, and restores an emptied host.
pub fn moves(lab: &mut Lab) -> Done {
    with_watched_cluster(lab, |lab, cluster| {
        lab.spoiled();
        cluster.browser.visit("actions");
        for count in ["4", "5"] {
            cluster.carry_out_action("scale", &[("target", "kafka.broker"), ("count", count)]);
            cluster
                .dashboard
                .wait_for_text("/metrics", &format!("kafka_brokers {count}"));
            cluster.wait_until_well();
        }
        cluster.carry_out_action("replicate", &[("target", "page-views"), ("count", "4")]);
        cluster.dashboard.wait_for_text(
            "/metrics",
            "kafka_topic_partition_replicas{partition=\"0\",topic=\"page-views\"} 4",
        );
        cluster.carry_out_action("rebalance", &[]);
        lab.run(&["kill", "pi4"]);
        super::replace::new_card(lab, "pi4");
        cluster.carry_out_action("replace", &[("target", "pi4")]);
        lab.on("pi4", "systemctl is-active kafka-broker");
    })
}
