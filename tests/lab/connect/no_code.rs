//! `examples/velib/no-code.yaml`, from the deploy to a live chart in a browser.

use std::path::PathBuf;
use std::time::Duration;

use crate::support::browser::Browser;
use crate::support::cli::{Cli, run_with_timeout};
use crate::support::dashboard::{PASSWORD, PASSWORD_HEADER, wait_for};
use crate::support::golden::project_path;
use crate::support::harness::report_progress;
use crate::support::lab::inventory::adapt_to_lab;
use crate::support::lab::{Lab, address};
use crate::support::load::now;

use super::{psql_command, wait_for_connector, wait_for_query_result};

pub fn http_source_feeds_a_table_and_a_live_chart(lab: &mut Lab) {
    let cli = Cli::on_laptop();
    let inventory = deploy_example(lab, &cli, "");
    check_pipeline(lab, &cli);

    cli.run(&["stop", "--only", "postgresql", "--yes"])
        .assert_success();
    let row = wait_for_connector(&cli, "store", |row| row["state"] == "retrying");
    assert!(
        row["detail"].to_string().contains("can't be written"),
        "{row}"
    );

    lab.run(&["kill", "pi1"]);
    lab.run(&["boot", "pi1"]);
    cli.deploy(&inventory).assert_success();
    let newer = format!(
        "select bool_or(time > to_timestamp({})) from stations",
        now() / 1000
    );
    wait_for_query_result(lab, "pi1", &newer, "t");
    // Only the two bad messages lack a row.
    let gaps = "select max(kafka_offset) + 1 - count(*) from stations";
    wait_for_query_result(lab, "pi1", gaps, "2");

    lab.on("pi1", &psql_command("drop table stations"));
    wait_for_query_result(lab, "pi1", gaps, "2");

    // A column type that does not match the rows leaves the connector unchanged.
    let text = std::fs::read_to_string(&inventory).unwrap();
    cli.write_inventory(&text.replace("column.name: text", "column.id: uuid from name"));
    cli.deploy(&inventory)
        .assert_code(1)
        .assert_contains(&["column id can't be", "earlier settings back"]);
    wait_for_connector(&cli, "store", |row| row["healthy"] == true);

    cli.run(&["destroy", "--yes"]).assert_success();
    let left = "find /etc /opt /var/lib /var/log -maxdepth 3 -name 'connect*'; pgrep -x java; true";
    assert_eq!(lab.on("pi1", left), "");
}

pub fn http_source_feeds_a_table_and_a_live_chart_with_security(lab: &mut Lab) {
    let cli = Cli::on_laptop();
    deploy_example(lab, &cli, "security: on\n");
    check_pipeline(lab, &cli);

    let status = cli.run(&["status"]).combined();
    assert!(!status.contains("were refused"), "{status}");
    assert!(std::net::TcpStream::connect((address("pi1"), 8083)).is_err());
}

/// Deploys the example to a host of 2 GB, with these lines before its inventory.
pub fn deploy_example(lab: &mut Lab, cli: &Cli, first_lines: &str) -> PathBuf {
    lab.reset_hosts();
    lab.run(&["memory", "pi1", "2048"]);
    let read = |name| std::fs::read_to_string(project_path("examples/velib").join(name)).unwrap();
    std::fs::create_dir(cli.path("stand-in")).unwrap();
    cli.write("stand-in/api.py", &read("stand-in/api.py"));

    let text = adapt_to_lab(&read("no-code.yaml")).replace(
        "messages: true",
        &format!("messages: true, password: {PASSWORD}"),
    );
    let inventory = cli.write_inventory(&format!("{first_lines}{text}"));
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);
    inventory
}

fn check_pipeline(lab: &Lab, cli: &Cli) {
    let stations = "select count(distinct key), count(distinct name) from stations";
    wait_for_query_result(lab, "pi1", stations, "5|5");

    let mut browser = Browser::open("about:blank");
    browser.send_header(PASSWORD_HEADER);
    browser.visit(&format!("http://{}:7381/charts", address("pi1")));
    let first = browser.wait_for_text(".legend", "Marché", 60);
    wait_for("the chart moves", 60, || {
        let legend = browser.text_of(".legend");
        (legend != first).then_some(()).ok_or(legend)
    });
    browser.check_appearance("charts");
    report_delay(lab, cli, &mut browser);

    let bad = [
        "produce",
        "stations",
        "<html>",
        r#"{"available_bikes":"many"}"#,
    ];
    cli.run(&bad).assert_success();
    browser.wait_for_text(".note", "Not JSON: 1.", 30);
    browser.wait_for_text(".note", "that is no number: 1.", 30);
    wait_for_connector(cli, "store", |row| row["state"] == "rejecting");
    let dead_letters = cli.run(&["consume", "store-dead-letters"]).assert_success();
    assert_eq!(dead_letters.stdout.lines().collect::<Vec<_>>(), bad[2..]);

    browser.visit("overview");
    browser.wait_for_text("main", "store-dead-letters", 30);
    browser.check_appearance("overview-with-connectors");
    browser.visit("topic?name=stations&value=bike_stands&by=name&where=number%3D2");
    assert_eq!(browser.wait_for_text(".legend", "Mairie", 30), "Mairie 34");
    browser.check_appearance("topic-with-chart");
}

/// Reports the time from a message's own timestamp until the page shows its value.
fn report_delay(lab: &Lab, cli: &Cli, browser: &mut Browser) {
    let message = r#"{"name":"Probe","available_bikes":42}"#;
    let shown_at_ms = std::thread::scope(|scope| {
        scope.spawn(|| {
            run_with_timeout(&mut cli.sdtd(&["produce", "stations", message]), 60).assert_success()
        });
        browser.wait_for_text(".legend", "Probe 42", 60);
        now()
    });

    let rows = "from stations where name = 'Probe'";
    wait_for_query_result(lab, "pi1", &format!("select count(*) {rows}"), "1");
    let sent = psql_command(&format!(
        "select (extract(epoch from time) * 1000)::bigint {rows}"
    ));
    let sent_at_ms: u64 = lab.on("pi1", &sent).trim().parse().unwrap();
    let delay = Duration::from_millis(shown_at_ms - sent_at_ms);
    report_progress(&format!(
        "connect: a value is on the chart after {delay:.1?}"
    ));
}
