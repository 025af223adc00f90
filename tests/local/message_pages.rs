//! The dashboard's pages for messages in a browser, and files that `produce` sends, on three brokers.

use serde_json::json;

use crate::support::browser::Browser;
use crate::support::cli::{Cli, path_str};
use crate::support::dashboard::{DashboardProcess, wait_for};

use super::messages::ClusterShell;
use super::{CURRENT_VERSIONS, DestroyOnDrop, read_pid_files, write_inventory};

const CHARTS: &str = "charts:\n  Count: { topic: counter, value: n }\n";
const TOPICS: &str = "  wide: { partitions: 24 }\n  orders: { partitions: 3 }\n";

pub fn files_arrive_as_they_were_meant_and_pages_show_what_is_there() {
    let cli = Cli::new();
    let path = write_inventory(&cli, &CURRENT_VERSIONS, "");
    let inventory = std::fs::read_to_string(&path).unwrap() + TOPICS;
    cli.write_inventory(&format!("{inventory}{CHARTS}"));
    let _cleanup = DestroyOnDrop(&cli, path.clone());
    cli.run(&["deploy", path_str(&path), "--yes"])
        .assert_success();
    let shell = ClusterShell::new(&cli, &path);
    produce_saved_files(&shell);

    let mut command = cli.sdtd(&["dashboard"]);
    let dashboard = DashboardProcess::start(command.env("TZ", "Asia/Tokyo"), "127.0.0.1");
    let browser = &mut Browser::open(&dashboard.link);
    browser.wait_for_text("#time-zone", "Asia/Tokyo", 60);
    dashboard.wait_for_text("/topics", "orders");

    send_and_search(&shell, browser);
    show_newest(&shell, browser);
    draw_charts(&shell, browser, &|charts| {
        cli.write_inventory(&format!("{inventory}{charts}"));
    });
    interrupt_backup(&shell);
    follow_through_faults(&cli, &shell, browser);

    browser.visit("topic?name=orders");
    shell.output("sdtd stop --only kafka --yes");
    dashboard.wait_for_text("/topic?name=orders", "while brokers do not answer");
    send(browser, "late");
    browser.wait_for_text("#refusal", "the brokers do not answer", 30);
    drop(dashboard);
    wait_for("a failed Send is shown", 30, || {
        send(browser, "lost");
        let shown = browser.text_of("#refusal");
        shown.contains("did not answer").then_some(()).ok_or(shown)
    });
}

fn produce_saved_files(shell: &ClusterShell<'_>) {
    shell.output(
        r#"sdtd topics create files --partitions 1 --yes
        printf '\357\273\277{"a":1}\r\n\r\n\r\n' >marked; printf 'é\r\nb\r\n' | iconv -f UTF-8 -t UTF-16 >wide
        sdtd produce files --file marked --file wide; cat wide | sdtd produce files
        printf '[\n  {"a": 1}\n]\n' >array; printf 'ok\n"two\nlines"\n' >t.csv; gzip <marked >packed"#,
    );
    for (command, cause) in [
        ("sdtd produce files --file marked --file array", "jq -c"),
        ("sdtd produce files <t.csv", "line 2: a quoted field"),
        ("cat packed | sdtd produce files", "gzip"),
    ] {
        shell.run(command).assert_code(1).assert_contains(&[cause]);
    }
    shell.output("sdtd consume files --follow --from 0 | head -n 1");
    shell.output(r"printf '\377\376\n' | sdtd produce files --raw");
    shell.output(r#"kcat -b $B -C -q -e -t files >got; printf '{"a":1}\né\nb\né\nb\n\377\376\n' | cmp - got"#);
}

/// Pastes a value into the open page of a topic, and sends it.
fn send(browser: &mut Browser, value: &str) {
    browser.evaluate(&format!(
        "document.querySelector('textarea').select(); document.execCommand('insertText', false, {})",
        json!(value)
    ));
    browser.click("[value=send]");
}

fn send_and_search(shell: &ClusterShell<'_>, browser: &mut Browser) {
    let long = json!({ "id": 99999, "price": 20.0, "city": "lyon", "note": "é\"".repeat(5000) });
    browser.visit("topic?name=orders");
    send(browser, &"x".repeat(70_000));
    browser.wait_for_text("#refusal", "60 kB at most", 30);
    browser.visit("topic?name=orders");
    send(browser, &long.to_string());
    browser.wait_for_text("#verdict", "done", 60);
    assert_eq!(
        shell.output("kcat -b $B -C -q -e -t orders"),
        format!("{long}\n")
    );

    for (condition, shown) in [
        ("id = 99999", "found 1."),
        ("id==99999", "found 1."),
        ("city=lyon AND price=20", "found 1."),
        ("town=lyon", "missing in 1"),
        ("price>3", "not understood"),
    ] {
        browser.visit(&format!("messages?topic=orders&field={condition}"));
        browser.wait_for_text("#search-progress", shown, 30);
    }

    shell.output("echo h | kcat -b $B -P -t orders $(seq -f '-H h%.0f=v' 34)");
    browser.visit("messages?topic=orders");
    browser.wait_for_text("#hits", "And 4 more headers", 30);
}

/// Sends numbers to all partitions, each later than the one before.
fn produce_numbers(shell: &ClusterShell<'_>, first: u32, last: u32) {
    shell.output(&format!(
        r#"now=$(date +%s); for n in $(seq {first} {last}); do
        echo "{{\"key\":\"$n\",\"value\":\"$n\",\"timestamp\":$((now * 1000 + n))}}"; done >numbers
        sdtd produce wide --format json --file numbers"#
    ));
}

fn shown_numbers(browser: &mut Browser) -> Vec<u32> {
    let cells = "[...document.querySelectorAll('#hits .key')].map((cell) => +cell.innerText)";
    serde_json::from_value(browser.evaluate(cells)).unwrap()
}

fn wait_for_newest(browser: &mut Browser, numbers: std::ops::RangeInclusive<u32>) {
    let expected = Vec::from_iter(numbers.rev());
    wait_for("the newest messages come first", 90, || {
        let shown = shown_numbers(browser);
        let is_right = shown.starts_with(&expected);
        is_right.then_some(()).ok_or(format!("{shown:?}"))
    });
}

fn show_newest(shell: &ClusterShell<'_>, browser: &mut Browser) {
    browser.visit("messages?topic=wide&follow=true");
    browser.wait_for_text("#search-progress", "found 0", 30);
    produce_numbers(shell, 1, 300);
    wait_for_newest(browser, 201..=300);

    browser.visit("messages?topic=wide");
    browser.wait_for_text("#search-progress", "The newest 100 ", 30);
    wait_for_newest(browser, 201..=300);
    browser.check_appearance("newest");
}

fn draw_charts(shell: &ClusterShell<'_>, browser: &mut Browser, write_charts: &dyn Fn(&str)) {
    let create = "sdtd topics create counter --partitions 1 --yes";
    shell.output(&format!(
        r#"{create}; sdtd produce counter '{{"n":123456781}}' '{{"n":123456789,"m":5}}'"#
    ));
    browser.visit("charts");
    browser.wait_for_text(".legend", "123,456,789", 60);
    browser.check_appearance("counter");

    write_charts("charts:\n  Other: { topic: counter, value: m }\n");
    browser.wait_for_text(".value-chart h2", "Other", 60);
    browser.wait_for_text(".legend", "m 5", 60);

    shell.output(&format!(
        "sdtd topics delete counter --yes; {create}; sdtd produce counter '{{}}' '{{}}' '{{}}'"
    ));
    browser.wait_for_text(".note", "No value in the last", 60);
    assert_eq!(browser.text_of(".legend"), "");
}

/// The backup ends long before it could have read the topic.
fn interrupt_backup(shell: &ClusterShell<'_>) {
    shell.output(
        "sdtd topics create large --partitions 3 --replication 1 --yes
        seq 5000000 | kcat -b $B -P -t large",
    );
    let mut backup = shell.start("sdtd backup --only kafka --to saved --json");
    backup.wait_until("it copies", || {
        shell.run("find saved -size +100k | grep -q .").code == Some(0)
    });
    backup.interrupt();
    let reports = |text: &str| text.matches("backup-progress").count();
    let before = reports(&backup.stdout_so_far());
    let ended = backup.wait(120).assert_contains(&["SDTD-RUN-04"]);
    assert!(reports(&ended.stdout) <= before + 2, "{ended}");
    assert_eq!(shell.output("ls -A saved"), "");
}

/// Each message is shown once, although the connection drops, and then a leader dies.
fn follow_through_faults(cli: &Cli, shell: &ClusterShell<'_>, browser: &mut Browser) {
    browser.visit("messages?topic=wide&follow=true&from=end");
    browser.wait_for_text("#search-progress", "found 0", 30);
    // This aborts all requests of the page, as a network does.
    browser.evaluate("window.stop()");
    browser.wait_for_text("#search-lost:not([hidden])", "Trying again", 30);
    produce_numbers(shell, 301, 340);
    wait_for_newest(browser, 301..=340);

    let process = &read_pid_files(cli)["kafka-broker@n2"];
    shell.output(&format!(
        "kill -KILL {}",
        process.split(' ').next().unwrap()
    ));
    produce_numbers(shell, 341, 380);
    wait_for_newest(browser, 301..=380);
    assert_eq!(shown_numbers(browser).len(), 80);
}
