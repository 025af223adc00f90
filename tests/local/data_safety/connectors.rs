//! An API with awkward responses, whose elements go through both connectors into a table.

use serde_json::Value;

use super::{Bench, cases};
use crate::local::backup::make_home_traversable;
use crate::support::dashboard::wait_for;

const PRELUDE: &str = r#"sql() { PGPASSWORD=$(sdtd secret postgresql database_password) psql -qAt -h $N1 -U app app -c "$1"; }"#;

/// The API server. It logs each request as a line in `$APP_DATA/requests`.
const API_SERVER_SOURCE: &str = r#"
import json, os
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

ODD = """{"id": 1, "pm2.5": 12, "at": "2027-01-31T13:45:00+01:00", "day": "2027-01-31", "city": "Besançon"}
{"id": 2, "pm2.5": NaN, "at": 1801399500000, "day": null, "city": "Nice"}
"""

class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        with open(os.environ["APP_DATA"] + "/requests", "a+") as log:
            print(self.path, file=log)
            log.seek(0)
            number = log.read().count(self.path)
        status, headers, body = {
            "/odd": (200, {"Content-Type": "application/x-ndjson; charset=ISO-8859-1"}, ODD),
            "/cut": (200, {}, '{"cut":"ab\\ud83d"}'),
            "/busy": (429, {"Retry-After": "3600"}, ""),
            "/grows": (200, {}, json.dumps([{"n": number}, {"large": "x" * (5000 if number > 3 else 1)}, {"last": number}])),
        }[self.path]
        self.send_response(status)
        for header in headers.items():
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(body.encode("latin-1"))

ThreadingHTTPServer((os.environ["BIND"], int(os.environ["PORT"])), Handler).serve_forever()
"#;

/// Writes the inventory with these connectors. In `connectors`, `API` stands for the API's URL.
fn write_connectors(bench: &Bench, connectors: &str) -> String {
    let api = format!("http://{}:8100", bench.addresses[0]);
    let rest = format!(
        "services:
  kafka: {{ mode: kraft, combined: true, brokers: [n1], heap: 256M, jvm: [-XX:TieredStopAtLevel=1] }}
  connect: {{ workers: [n1] }}
  postgresql: {{ servers: [n1], cache: 32M }}
apps:
  api: {{ from: api, run: python3 api.py, port: 8100, on: [n1] }}
topics: {{ small: {{ partitions: 1, config: {{ max.message.bytes: 2000 }} }}, odd: {{}}, cut: {{}}, dated: {{}} }}
connectors: {{ {} }}",
        connectors.replace("API", &api)
    );
    bench.write_inventory(&rest);
    rest
}

/// Waits until `sdtd status` has this state for a connector, and returns the whole status.
fn wait_for_state(bench: &Bench, name: &str, state: &str) -> Value {
    wait_for(&format!("connector {name} is {state}"), 90, || {
        let status: Value = serde_json::from_str(&bench.run("sdtd status --json").stdout).unwrap();
        let rows = status["connectors"].as_array().unwrap();
        let is_reached = rows
            .iter()
            .any(|row| row["connector"] == name && row["state"] == state);
        let seen = status["connectors"].to_string();
        is_reached.then_some(status).ok_or(seen)
    })
}

pub fn no_element_is_silently_lost_or_changed() {
    let bench = Bench::new(PRELUDE);
    make_home_traversable(&bench.cli);
    bench.cli.write("api/api.py", API_SERVER_SOURCE);
    let _cluster = bench.deploy(&write_connectors(&bench, ""));
    bench.run_cases(cases![
        json_lines_in_latin_1_fill_columns_with_dots_and_dates,
        a_lone_surrogate_is_preserved,
        retry_after_header_is_honored,
        an_ambiguous_date_is_rejected_and_reported,
        an_oversized_element_does_not_block_the_others,
    ]);
}

fn json_lines_in_latin_1_fill_columns_with_dots_and_dates(bench: &Bench) {
    write_connectors(
        bench,
        "poll: { class: HttpSource, config: { url: 'API/odd', interval: 1h, topic: odd } },
  store: { class: PostgresSink, config: { topics: odd, table: odd, column.pm25: numeric from pm2.5,
    column.at: timestamptz, column.day: date, column.city: text, column.typo: text from ctiy } }",
    );
    bench.output("sdtd deploy --yes");

    let query =
        r#"sql "select pm25, at at time zone 'UTC', day, city from odd order by value->'id'""#;
    let expected = "12|2027-01-31 12:45:00|2027-01-31|Besançon\nNaN|2027-01-31 12:45:00||Nice\n";
    wait_for("both rows", 60, || {
        let rows = bench.output(&format!("export PGCLIENTENCODING=UTF8; {query}"));
        (rows == expected).then_some(()).ok_or(rows)
    });
    let status = bench.run("sdtd status --json").assert_success();
    status.assert_contains(&["column typo is NULL in 2 of the last 2 rows", "had NaN"]);
}

fn a_lone_surrogate_is_preserved(bench: &Bench) {
    write_connectors(
        bench,
        "cut: { class: HttpSource, config: { url: 'API/cut', interval: 1h, topic: cut } }",
    );
    bench.output("sdtd deploy --yes");
    assert_eq!(
        bench.output("kcat -q -b $N1:9092 -C -t cut -e"),
        "{\"cut\":\"ab\\ud83d\"}\n"
    );
}

fn retry_after_header_is_honored(bench: &Bench) {
    write_connectors(
        bench,
        "busy: { class: HttpSource, config: { url: 'API/busy', interval: 2s, topic: cut } }",
    );
    // The deploy watches a failing connector for ten seconds.
    bench
        .run("sdtd deploy --yes")
        .assert_code(1)
        .assert_contains(&["status 429"]);
    assert_eq!(
        bench.output("grep -c /busy $(find local -name requests -type f)"),
        "1\n"
    );
}

fn an_ambiguous_date_is_rejected_and_reported(bench: &Bench) {
    write_connectors(
        bench,
        "dates: { class: PostgresSink, config: { topics: dated, table: dated, column.day: date } }",
    );
    bench.output(r#"sdtd deploy --yes; sdtd produce dated '{"day": "01/02/2027"}'"#);

    let status = wait_for_state(bench, "dates", "rejecting");
    assert_eq!(status["findings"][0]["kind"], "ConnectorRejects");
    assert!(
        status
            .to_string()
            .contains("a date must be like 2027-01-31"),
        "{status}"
    );
}

fn an_oversized_element_does_not_block_the_others(bench: &Bench) {
    write_connectors(
        bench,
        "grows: { class: HttpSource, config: { url: 'API/grows', interval: 1s, topic: small } }",
    );
    bench.output("sdtd deploy --yes");

    let status = wait_for_state(bench, "grows", "rejecting");
    assert!(
        status
            .to_string()
            .contains("topic small has refused 1 of 3"),
        "{status}"
    );
    wait_for("the elements around the large one", 60, || {
        let messages = bench.output("kcat -q -b $N1:9092 -C -t small -e");
        let has_all = (1..=10).all(|n| {
            messages.contains(&format!("{{\"n\":{n}}}"))
                && messages.contains(&format!("{{\"last\":{n}}}"))
        });
        has_all.then_some(()).ok_or(messages)
    });
}
