//! Failing HTTP APIs and misconfigured connectors, beside a connector that works.

use crate::support::cli::{Cli, CommandOutput, run_with_timeout};
use crate::support::dashboard::send_request;
use crate::support::lab::inventory::Inventory;
use crate::support::lab::{Lab, address};

use super::wait_for_connector;

const WRONG_KEY: &str = "a-key-that-is-wrong";
const WORKING_SERVICES: &str = r#"
services:
  kafka: { mode: kraft, combined: true, brokers: [pi1] }
  connect: { workers: [pi2] }
apps:
  api: { from: ./api, run: python3 api.py, port: 8100, on: [pi3] }
topics: { answers: {}, unlocked: {} }
connectors:
  good:
    class: HttpSource
    config: { url: "http://10.77.0.3:8100/", items: results, key: id, changes_only: true, interval: 1s, topic: answers }
  locked:
    class: HttpSource
    config: { url: "http://10.77.0.3:8100/locked", header.Authorization: "Bearer ${API_KEY}", topic: unlocked }
"#;
const FAILING_CONNECTORS: &str = r#"
  down: { class: HttpSource, config: { url: "http://10.77.0.3:8101/", topic: answers } }
  slow: { class: HttpSource, config: { url: "http://10.77.0.3:8100/slow", timeout: 1s, topic: answers } }
  html: { class: HttpSource, config: { url: "http://10.77.0.3:8100/html?key=${API_KEY}", topic: answers } }
  large: { class: HttpSource, config: { url: "http://10.77.0.3:8100/large", topic: answers } }
  no-class: { class: FileStreamSource, config: { file: /etc/connect/values.properties, topic: answers } }
  no-unit: { class: HttpSource, config: { url: "http://10.77.0.3:8100/", interval: 5, topic: answers } }
"#;

pub fn each_failure_is_reported_and_other_connectors_keep_running(lab: &mut Lab) {
    lab.reset_hosts();
    let cli = Cli::new();
    std::fs::create_dir(cli.path("api")).unwrap();
    cli.write("api/api.py", include_str!("api.py"));
    let failing =
        Inventory::new().with_services(&format!("{WORKING_SERVICES}{FAILING_CONNECTORS}"));
    cli.write_inventory(&failing);

    let causes = [
        "locked: 10.77.0.3:8100 answers with status 401",
        "down: 10.77.0.3:8101 can't be reached",
        "slow: 10.77.0.3:8100 does not answer within 1s",
        "html: 10.77.0.3:8100 answers with HTML",
    ];
    let deploy = run_with_key(&cli, WRONG_KEY, "deploy --yes --verbose")
        .assert_code(1)
        .assert_contains(&causes)
        .assert_contains(&[
            "no-class: the workers have no class `FileStreamSource`",
            "no-unit: `interval` must be a time with its unit",
        ]);
    let status = run_with_key(&cli, WRONG_KEY, "status")
        .assert_code(4)
        .assert_contains(&causes)
        .assert_contains(&["large: element 1 of an answer has 1500016 bytes and is left out"]);

    let stored = run_with_key(&cli, WRONG_KEY, "consume connect-configs")
        .assert_contains(&["${sdtd:secret.html.url}"]);
    let logs = lab.on(
        "pi2",
        "cat /var/log/connect/*; journalctl -u connect-worker",
    );
    for text in [deploy.combined(), status.combined(), stored.stdout, logs] {
        assert!(!text.contains(WRONG_KEY), "{text}");
    }
    assert_rest_api_requires_authentication();

    let working = Inventory::new().with_services(WORKING_SERVICES);
    let inventory = cli.write_inventory(&working.replace("${API_KEY}", "the-right-key"));
    cli.deploy(&inventory).assert_success();
    cli.assert_up_to_date(&inventory);
    cli.run(&["status"]).assert_success();
    cli.run(&["consume", "unlocked"])
        .assert_contains(&["results"]);
    cli.run(&["consume", "answers", "--format", "json"])
        .assert_contains(&[r#""key":"2""#, "12345678901234567890.10", "the large one"]);

    // An invalid configuration leaves the connector unchanged.
    let text = std::fs::read_to_string(&inventory).unwrap();
    cli.write_inventory(&text.replace("interval: 1s", "interval: soon"));
    cli.deploy(&inventory)
        .assert_code(1)
        .assert_contains(&["it goes on with its earlier settings"]);
    wait_for_connector(&cli, "good", |row| row["state"] == "running");
}

fn run_with_key(cli: &Cli, key: &str, line: &str) -> CommandOutput {
    let mut command = cli.sdtd(&line.split(' ').collect::<Vec<_>>());
    run_with_timeout(command.env("API_KEY", key), 900)
}

fn assert_rest_api_requires_authentication() {
    let worker = format!("{}:8083", address("pi2"));
    for line in [
        "GET /connectors",
        "GET /sdtd/connectors",
        "GET /health/../connectors",
        "DELETE /connectors/good",
        "PUT /admin/loggers/root",
    ] {
        let status = send_request(&worker, line, &[], "").status;
        assert!(matches!(status, 400 | 401), "{line}: {status}");
    }

    // Workers authenticate this request with a signature instead of the password.
    let json = ["Content-Type: application/json"];
    let response = send_request(&worker, "POST /connectors/good/tasks", &json, "[{}]");
    assert_eq!(response.status, 400, "{}", response.text());
}
