//! `sdtd report`, from the recorded results of a real benchmark and a real drill.

use crate::support::cli::Cli;
use crate::support::golden::project_path;

const INVENTORY: &str = "cluster: c
hosts: { a: { connection: local, address: 127.0.9.7 } }
services:
  kafka:
    mode: kraft
    controllers: 1
    brokers: 1
    config: { ssl.key.password: planted, client.id: '<b>|bold' }
";

fn cli_with_results() -> Cli {
    let cli = Cli::new();
    cli.write_inventory(INVENTORY);
    for name in ["bench.jsonl", "drills.jsonl"] {
        let recorded = project_path("tests/fixtures/report").join(name);
        let text = std::fs::read_to_string(recorded).unwrap();
        cli.write(&format!("state/c/{name}"), &format!("{{ damaged\n{text}"));
    }
    cli
}

#[test]
fn the_html_has_charts_and_a_timeline_and_no_secret() {
    let cli = cli_with_results();

    cli.run(&["report"]).assert_success();

    let html = std::fs::read_to_string(cli.path("c-report.html")).unwrap();
    assert_eq!(
        html.matches("<polyline class=\"line\"").count(),
        2,
        "{html}"
    );
    for text in [
        "A partition leader is killed",
        "all are in sync",
        "passed",
        "&lt;b&gt;|bold",
    ] {
        assert!(html.contains(text), "no `{text}` in {html}");
    }
    assert!(!html.contains("planted"), "{html}");
}

#[test]
fn the_markdown_can_be_french() {
    let cli = cli_with_results();

    cli.run(&["report", "--language", "fr", "--out", "r.md"])
        .assert_success();

    let markdown = std::fs::read_to_string(cli.path("r.md")).unwrap();
    for text in [
        "### Un leader de partition est tué",
        "xychart-beta",
        r"\<b\>\|bold",
    ] {
        assert!(markdown.contains(text), "no `{text}` in {markdown}");
    }
}

#[test]
fn an_unknown_output_extension_is_refused() {
    let cli = cli_with_results();

    cli.run(&["report", "--out", "inventory.yaml"])
        .assert_code(2);

    let inventory = std::fs::read_to_string(cli.path("inventory.yaml")).unwrap();
    assert_eq!(inventory, INVENTORY);
}
