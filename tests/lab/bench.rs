//! Brokers that this machine can't reach: messages go through tunnels, and `sdtd bench` finds three
//! injected bottlenecks.

use serde_json::{Value, json};

use crate::support::cli::{Cli, run_with_timeout};
use crate::support::harness::report_progress;
use crate::support::lab::Lab;
use crate::support::lab::inventory::Inventory;

const DATA_FOLDER: &str = "/var/lib/kafka";

pub fn bench_identifies_each_injected_bottleneck(lab: &mut Lab) {
    lab.reset_hosts();
    lab.run(&["loop", "pi3", DATA_FOLDER, "8000"]);
    let cli = Cli::new();
    let services = "services:\n  zookeeper: { servers: [pi4] }\n  kafka: { brokers: [pi1, pi2, pi3] }\ntopics:\n  numbers: { partitions: 3 }\n";
    // Only the hosts and the lab's SSH configuration know these names.
    let inventory = cli.write_inventory(
        &Inventory::new()
            .with_services(services)
            .replace("10.77.0.", "pi"),
    );
    cli.deploy(&inventory).assert_success();
    run_with_timeout(&mut cli.shell("seq 50000 >lines; sdtd produce numbers <lines; sdtd consume numbers --group far | sort -n | cmp - lines"), 120).assert_success();

    // This also warms the brokers up.
    let unlimited = run_bench(&cli);
    assert_eq!(unlimited["load_on"], json!(["pi4", "pi5"]));
    for (command, limit, bottleneck) in [
        (&["limit", "pi1"][..], "24", "network"),
        (&["cpu", "pi2"], "5", "cpu"),
        (&["disk", "pi3", DATA_FOLDER], "3", "disk"),
    ] {
        lab.on("pi3", &format!("sync -f {DATA_FOLDER}"));
        lab.run(&[command, &[limit]].concat());
        let result = run_bench(&cli);
        lab.run(&[command, &["0"]].concat());
        assert_eq!(
            (
                &result["verdict"]["bottleneck"],
                &result["verdict"]["hosts"]
            ),
            (&json!(bottleneck), &json!([command[1]])),
            "{result}"
        );
    }

    lab.run(&["kill", "pi1"]);
    cli.run(&["top"]).assert_success().assert_contains(&[
        "4/5 hosts up",
        "3/4 instances running",
        "pi1 does not answer",
    ]);
    lab.run(&["boot", "pi1"]);
    cli.run(&["destroy", "--yes"]).assert_success();
    lab.on("pi4", "test ! -e /var/lib/sdtd/lab");
}

/// Runs a benchmark at a rate that each of the limits prevents, and returns its result.
fn run_bench(cli: &Cli) -> Value {
    let output = cli
        .run(&[
            "bench", "--rate", "30M", "--size", "50K", "--for", "15s", "--yes", "--json",
        ])
        .assert_success();
    let result = serde_json::from_str::<Value>(&output.stdout).unwrap()["result"].take();
    report_progress(&format!("bench: {}", result["verdict"]["summary"]));
    result
}
