//! The tables of results in `docs/reference/tested.md`.

use std::time::Duration;

use crate::lab::trials::table;

use super::affected::list_services;
use super::list_tests;
use super::results::{Outcome, Results};

pub const PATH: &str = "docs/reference/tested.md";
/// The services that can't run in the lab, since no package registry has them whole.
const NEVER_RUN: [&str; 2] = ["grafana", "zeppelin"];
const SERVICES_HEADER: &str =
    "| service | tests | passed | failed | no result |\n|---|---|---|---|---|\n";

/// Returns the page with these results in its tables.
pub fn update(page: &str, results: &Results) -> String {
    let page = replace_rows(page, SERVICES_HEADER, &count_by_service(results));
    replace_rows(&page, table::HEADER, &table::format_rows(results))
}

fn replace_rows(page: &str, header: &str, rows: &str) -> String {
    let Some((before, rest)) = page.split_once(header) else {
        panic!("{PATH} needs a table that begins with\n{header}");
    };
    let old_rows = rest.split_inclusive('\n');
    let after: String = old_rows.skip_while(|line| line.starts_with('|')).collect();
    format!("{before}{header}{rows}{after}")
}

fn count_by_service(results: &Results) -> String {
    let format_row = |title: &str, service: Option<&str>| {
        let tests = list_tests().filter(|test| service.is_none_or(|name| test.uses(name)));
        let outcomes: Vec<_> = tests.map(|test| results.outcome(test.name)).collect();
        let [passed, failed, unknown] = [Some(Outcome::Passed), Some(Outcome::Failed), None]
            .map(|wanted| outcomes.iter().filter(|found| **found == wanted).count());
        let all = outcomes.len();
        format!("| {title} | {all} | {passed} | {failed} | {unknown} |\n")
    };

    let services = list_services().into_iter();
    let rows = services.map(|service| format_row(&format!("`{service}`"), Some(&service)));
    rows.chain([format_row("all tests", None)]).collect()
}

pub fn each_service_has_its_row_of_trials() {
    for service in list_services() {
        assert!(
            table::has_row(&service) || NEVER_RUN.contains(&service.as_str()),
            "add {service} to tests/lab/trials/subjects.rs"
        );
    }
}

pub fn only_a_recorded_pass_is_shown_as_one() {
    let empty_page = format!("{SERVICES_HEADER}\n{}", table::HEADER);
    let mut results = Results::default();
    let page = update(&empty_page, &results);
    assert!(
        !page.contains("passes") && !page.contains("loses"),
        "{page}"
    );

    for (outcome, cell, counts) in [
        (Outcome::Passed, "passes", " | 1 | 0 | "),
        (Outcome::Failed, "**fails**", " | 0 | 1 | "),
    ] {
        let trial = "lab::trials::stores::frozen_member";
        results.insert(trial, outcome, Duration::ZERO, "aaaa");
        let page = update(&page, &results);
        let find_row = |start: &str| page.lines().find(|line| line.starts_with(start)).unwrap();

        let expected = format!(
            "| HDFS | no result | no result | {cell} | no result | no result | no result |"
        );
        assert_eq!(find_row("| HDFS |"), expected);
        assert!(!find_row("| Flink |").contains(cell), "{page}");
        assert!(find_row("| `hdfs` |").contains(counts), "{page}");
        assert!(find_row("| `flink` |").contains(" | 0 | 0 | "), "{page}");
    }
}
