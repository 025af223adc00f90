//! `examples/sdtd`: two hosts die in turn under its producer, and HBase still has the right counts.

use std::collections::BTreeMap;
use std::time::Duration;

use serde_json::Value;

use super::{run, run_cells};
use crate::support::cli::{Cli, path_str};
use crate::support::dashboard::wait_for;
use crate::support::golden::project_path;
use crate::support::harness::report_progress;
use crate::support::lab::Lab;
use crate::support::lab::inventory::adapt_to_lab;
use crate::support::pages::blocks;

/// The host of JupyterLab in the example.
const NOTEBOOK_HOST: &str = "pi5";
/// Together, these hosts have a member of each role that the counts pass through.
const VICTIMS: [&str; 2] = ["pi1", "pi4"];

/// The number of tweets by the key of their row in HBase.
type Counts = BTreeMap<String, u64>;

pub fn the_counts_in_hbase_are_right_after_hosts_were_killed(lab: &mut Lab) {
    lab.recreate_hosts_with_packages("nftables,haproxy,python3");
    let cli = Cli::on_laptop();
    let example = project_path("examples/sdtd");
    let read = |name: &str| std::fs::read_to_string(example.join(name)).unwrap();
    run(&cli, &format!("cp -R '{}'/. .", path_str(&example))).assert_success();
    cli.write_inventory(&adapt_to_lab(&read("inventory.yaml")));
    for block in blocks(&read("README.md")) {
        let script = "sdtd() { command sdtd \"$@\" --yes; }\n".to_owned() + &block.commands;
        run(&cli, &script).assert_success();
    }
    report_progress("deployed");

    for host in VICTIMS {
        lab.run(&["kill", host]);
        let began = std::time::Instant::now();
        wait_for_new_trends(&cli);
        wait_for_new_rows();
        let seconds = began.elapsed().as_secs();
        report_progress(&format!("without {host}, new counts within {seconds} s"));
        lab.run(&["boot", host]);
        wait_for("the cluster has healed", 900, || {
            std::thread::sleep(Duration::from_secs(15));
            let status = run(&cli, "sdtd status --patience 4");
            (status.code == Some(0))
                .then_some(())
                .ok_or(status.combined())
        });
    }

    run(&cli, "sdtd stop --only producer --yes").assert_success();
    let expected = count_tags_in_topic(&cli);
    wait_for("HBase has the topic's counts", 300, || {
        let found = read_hbase()?;
        (found == expected)
            .then_some(())
            .ok_or(format!("{found:?}\n{expected:?}"))
    });
    let total: u64 = expected.values().sum();
    report_progress(&format!("{total} tags in {} rows", expected.len()));

    let notebook: Value = serde_json::from_str(&read("trends.ipynb")).unwrap();
    let cells = notebook["cells"].as_array().unwrap().iter();
    let cells = cells
        .filter(|cell| cell["cell_type"] == "code")
        .map(|cell| {
            let lines = cell["source"].as_array().unwrap().iter();
            lines.filter_map(Value::as_str).collect::<String>() + "\n# %%\n"
        });
    run_cells(NOTEBOOK_HOST, &cells.collect::<String>())
        .assert_contains(&["raspberrypi", "<Figure"]);
}

/// Waits for a message of the live chart's topic that is written from now on.
fn wait_for_new_trends(cli: &Cli) {
    wait_for("the chart gets a new point", 600, || {
        let read = "timeout 30 kcat -q -C -b 10.77.0.3,10.77.0.4,10.77.0.5 -t trends -o end -c 1";
        let message = run(cli, read).combined();
        message.contains("tweets").then_some(()).ok_or(message)
    });
}

fn wait_for_new_rows() {
    let mut first = None;
    wait_for("HBase gets new counts", 600, || {
        let total: u64 = read_hbase()?.values().sum();
        let has_grown = total > *first.get_or_insert(total);
        has_grown.then_some(()).ok_or(format!("{total}"))
    });
}

fn read_hbase() -> Result<Counts, String> {
    let cell = r#"import cluster, json
print(json.dumps({key.decode(): int(row[b"d:tweets"]) for key, row in cluster.hbase().table("tag_counts").scan()}))"#;
    let output = run_cells(NOTEBOOK_HOST, cell).stdout;
    serde_json::from_str(&output).map_err(|_| output)
}

fn count_tags_in_topic(cli: &Cli) -> Counts {
    let messages = run(cli, "kcat -q -C -e -b 10.77.0.3 -t tweets").assert_success();
    let mut counts = Counts::new();
    for line in messages.stdout.lines() {
        let tweet: Value = serde_json::from_str(line).unwrap();
        let minute = &tweet["created_at"].as_str().unwrap()[..16];
        for word in tweet["text"].as_str().unwrap().split(' ') {
            if let Some(tag) = word.strip_prefix('#') {
                *counts.entry(format!("{minute} {tag}")).or_default() += 1;
            }
        }
    }
    assert!(counts.len() > 50, "{counts:?}");
    counts
}
